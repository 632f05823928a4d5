//! Tells a proxy of the service mesh which pods are *enrolled*, meaning that the proxy intercepts their calls.
//!
//! The proxy accepts connections inside each such pod, much as it does on a port. So pods are sent as resources of the
//! same type as ports, and a prefix of the name tells them apart. That type is sent after all others, so the proxy
//! always has its routes before it intercepts a pod's calls.

use std::sync::Arc;

use portcullis_ads::{ReceivedResource, Resource, ResourceType};
use serde::{Deserialize, Serialize};

use crate::cbor;

/// Precedes the UID in a resource's name.
const PREFIX: &str = "pod:";

/// A pod whose outgoing calls the mesh proxy intercepts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct EnrolledPod {
    /// The pod's namespace. Routes that this namespace has for the Services of other namespaces apply to the pod's calls.
    pub namespace: Arc<str>,
    /// The pod's name.
    pub name: Arc<str>,
}

impl EnrolledPod {
    /// The resource type with which pods are sent.
    pub const KIND: ResourceType = ResourceType::NativePort;

    /// Encodes the pod with this UID.
    #[must_use]
    pub fn resource(&self, uid: &str) -> Arc<Resource> {
        cbor::resource(EnrolledPod::KIND, format!("{PREFIX}{uid}").into(), self, Vec::new())
    }

    /// The UID in the name of a pod's resource. `None` if the name is that of an ordinary port.
    #[must_use]
    pub fn uid(resource_name: &str) -> Option<&str> {
        resource_name.strip_prefix(PREFIX)
    }

    /// Decodes a pod.
    ///
    /// # Errors
    /// A one-line cause, if the body is not that of a pod.
    pub fn decode(resource: &ReceivedResource) -> Result<EnrolledPod, String> {
        cbor::read(&resource.body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Proxies of other releases rely on this encoding.
    #[test]
    fn a_pod_keeps_its_name_and_encoding() {
        let resource = EnrolledPod { namespace: "shop".into(), name: "a".into() }.resource("1-2");
        assert_eq!((&*resource.name, EnrolledPod::uid(&resource.name)), ("pod:1-2", Some("1-2")));
        assert_eq!(resource.body.value, b"\xa2inamespacedshopdnameaa");
    }
}
