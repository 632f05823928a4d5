//! [`Bucket`]: a key into the store's secondary indexes.
//!
//! A bucket answers a question such as "which HTTPRoutes attach to this Gateway?" without a scan of all objects.

use portcullis_api::{Kind, ObjectKey};
use std::sync::Arc;

/// The objects of one kind that have something in common.
///
/// A bucket counts as changed only when an object enters or leaves it. If a member changes and stays in the bucket, the
/// store reports only that member's key as changed.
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
    /// and EndpointSlices by their `kubernetes.io/service-name` label. An Ingress attaches to its IngressClass, and an
    /// IngressClass to the Gateway that it names.
    Parent(ObjectKey),
    /// Objects that refer to this one without attaching to it: by `backendRefs`, `certificateRefs`,
    /// `caCertificateRefs`, `parametersRef`, or a reference in a filter.
    Reference(ObjectKey),
    /// Objects that may have a regular expression with a counted repetition, such as `a{100}`. The test is rough: any
    /// regular expression that contains a `{` counts, and so does any CEL condition.
    Repetitions,
    /// Policies whose `targetSelectors` select objects of this kind.
    Selecting(Kind),
    /// Ingresses that have this name in their `server-alias` annotation.
    Alias(Arc<str>),
    /// Ingresses, HTTPRoutes and GRPCRoutes that have exactly this host; wildcards are not expanded. Objects that name
    /// no host are under the empty string.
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
