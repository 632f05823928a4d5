//! [`Bucket`]: a key into the store's secondary indexes.

use portcullis_api::{Kind, ObjectKey};
use std::sync::Arc;

/// The objects of one kind that have something in common.
///
/// A bucket changes when an object enters or leaves it. A change to a member itself is reported under the member's
/// key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bucket {
    /// The kind of the members.
    pub kind: Kind,
    /// What the members have in common.
    pub by: By,
}

/// What the members of a [`Bucket`] have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum By {
    /// The members have only their kind in common.
    Kind,
    /// Objects in this namespace.
    Namespace(Arc<str>),
    /// Gateways that name this GatewayClass.
    Class(Arc<str>),
    /// Objects that attach to this one: routes by `parentRefs`, ListenerSets by `parentRef`, policies by `targetRefs`,
    /// EndpointSlices by their `kubernetes.io/service-name` label.
    Parent(ObjectKey),
    /// Objects that refer to this one without attaching to it: by `backendRefs`, `certificateRefs`,
    /// `caCertificateRefs`, `parametersRef`, or a reference in a filter.
    Reference(ObjectKey),
    /// Objects with a regular expression that may have a counted repetition: it contains a `{`, or is in CEL.
    Repetitions,
    /// Policies whose `targetSelectors` select objects of this kind.
    Selecting(Kind),
    /// Ingresses that have this name in `server-alias`.
    Alias(Arc<str>),
    /// Ingresses, HTTPRoutes and GRPCRoutes that have this host, as it is written. The empty host stands for none.
    Host(Arc<str>),
    /// Pods that have a label, as `namespace:name=value`.
    Label(Arc<str>),
}

impl Bucket {
    /// All objects of a kind.
    pub fn all(kind: Kind) -> Self {
        Self { kind, by: By::Kind }
    }

    /// The objects of a kind in a namespace.
    pub fn in_namespace(kind: Kind, namespace: impl Into<Arc<str>>) -> Self {
        Self { kind, by: By::Namespace(namespace.into()) }
    }

    /// The Gateways of a class.
    pub fn gateways_of(class: impl Into<Arc<str>>) -> Self {
        Self { kind: Kind::Gateway, by: By::Class(class.into()) }
    }

    /// The objects of a kind that attach to `parent`.
    pub fn attached(kind: Kind, parent: ObjectKey) -> Self {
        Self { kind, by: By::Parent(parent) }
    }

    /// The objects of a kind that refer to `target` other than as their parent.
    pub fn referring(kind: Kind, target: ObjectKey) -> Self {
        Self { kind, by: By::Reference(target) }
    }

    /// The policies of a kind that select objects of the kind `target` by label.
    pub fn selecting(kind: Kind, target: Kind) -> Self {
        Self { kind, by: By::Selecting(target) }
    }

    /// The Pods of a namespace that have a label with this value.
    pub fn pods_with_label(namespace: &str, name: &str, value: &str) -> Self {
        Self { kind: Kind::Pod, by: By::Label(format!("{namespace}:{name}={value}").into()) }
    }

    /// The EndpointSlices of a Service.
    pub fn endpoints_of(service: ObjectKey) -> Self {
        Self::attached(Kind::EndpointSlice, service)
    }
}
