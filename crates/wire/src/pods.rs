//! The pods whose calls a proxy of the mesh intercepts.
//!
//! The proxy accepts connections in these pods, so they are sent with the resource type of ports. Ports are sent last,
//! so a pod is never enrolled before the proxy has its routes.

use std::sync::Arc;

use portcullis_ads::{ReceivedResource, Resource, ResourceType};
use serde::{Deserialize, Serialize};

use crate::cbor;

/// Precedes the UID in a resource's name.
const PREFIX: &str = "pod:";

/// A client of the mesh.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct EnrolledPod {
    /// The pod's namespace, which selects the consumer routes.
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
