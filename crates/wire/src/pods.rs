//! The pods whose calls a proxy of the mesh intercepts.
//!
//! They are where that proxy accepts connections, so they are resources of the type for ports. Those are sent last, and so a
//! pod is never enrolled ahead of its routes.

use std::sync::Arc;

use portcullis_ads::{ReceivedResource, Resource, ResourceType};
use serde::{Deserialize, Serialize};

use crate::cbor;

/// Precedes the UID in a resource's name.
const PREFIX: &str = "pod:";

/// A client of the mesh.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct EnrolledPod {
    /// Its namespace, which selects the consumer routes.
    pub namespace: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
}

impl EnrolledPod {
    /// The type of its resource.
    pub const KIND: ResourceType = ResourceType::NativePort;

    /// Encodes the pod with this UID.
    #[must_use]
    pub fn resource(&self, uid: &str) -> Arc<Resource> {
        cbor::resource(EnrolledPod::KIND, format!("{PREFIX}{uid}").into(), self, Vec::new())
    }

    /// The UID in the name of a resource, if that is a pod's.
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
