//! The values by which objects are indexed: their parents, references and regular expressions.
//!
//! With such an index, the control plane finds the objects that a change affects, without searching all of them.
//!
//! Each API type declares in its `object!` definition which of these values it holds. A new field of such a type is
//! therefore indexed without further registration.

use crate::{
    kind::{Kind, canonical_group},
    names::{Group, KindName, Namespace, ObjectKey, ObjectName},
    object::Object,
    schema::SchemaType,
};

/// A value in an object's spec by which the object is indexed.
#[derive(Clone, Copy, Debug)]
pub enum IndexedValue<'a> {
    /// An object that the indexed one attaches to. A [`PolicyTargetRef`](crate::references::PolicyTargetRef) is not
    /// listed, because its meaning depends on the kind of the policy.
    Parent(Reference<'a>),
    /// An object that the indexed one refers to without attaching to it.
    Reference(Reference<'a>),
    /// A regular expression that the control plane compiles.
    Pattern(&'a str),
    /// A CEL expression that may have regular expressions.
    Condition(&'a str),
}

/// The fields that all types of references share.
#[derive(Clone, Copy, Debug)]
pub struct Reference<'a> {
    pub(crate) group: &'a Group,
    pub(crate) kind: &'a KindName,
    pub(crate) namespace: Option<&'a Namespace>,
    pub(crate) name: &'a ObjectName,
}

impl Reference<'_> {
    /// The object that the reference names. `None` if its kind is unknown.
    pub fn target(self, default_namespace: &str) -> Option<ObjectKey> {
        let kind = Kind::of_reference(canonical_group(self.group.as_str()), self.kind.as_str())?;
        let namespace = self.namespace.map_or(default_namespace, Namespace::as_str);
        Some(ObjectKey::new(kind, namespace, self.name.as_str()))
    }
}

impl Object {
    /// Calls `visit` with each indexed value of the object's spec, in the order of the fields.
    pub fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut(IndexedValue<'a>)) {
        match self {
            Self::GatewayClass(object) => object.spec.visit_indexed(visit),
            Self::Gateway(object) => object.spec.visit_indexed(visit),
            Self::ListenerSet(object) => object.spec.visit_indexed(visit),
            Self::HttpRoute(object) => object.spec.visit_indexed(visit),
            Self::GrpcRoute(object) => object.spec.visit_indexed(visit),
            Self::TlsRoute(object) => object.spec.visit_indexed(visit),
            Self::TcpRoute(object) => object.spec.visit_indexed(visit),
            Self::UdpRoute(object) => object.spec.visit_indexed(visit),
            Self::ReferenceGrant(object) => object.spec.visit_indexed(visit),
            Self::BackendTlsPolicy(object) => object.spec.visit_indexed(visit),
            Self::Backend(object) => object.spec.visit_indexed(visit),
            Self::EnvoyProxy(object) => object.spec.visit_indexed(visit),
            Self::ClientTrafficPolicy(object) => object.spec.visit_indexed(visit),
            Self::BackendTrafficPolicy(object) => object.spec.visit_indexed(visit),
            Self::HttpRouteFilter(object) => object.spec.visit_indexed(visit),
            Self::XBackend(object) => object.spec.visit_indexed(visit),
            Self::XBackendTrafficPolicy(object) => object.spec.visit_indexed(visit),
            Self::XTelemetryPolicy(object) => object.spec.visit_indexed(visit),
            Self::SecurityPolicy(object) => object.spec.visit_indexed(visit),
            Self::EnvoyExtensionPolicy(object) => object.spec.visit_indexed(visit),
            Self::EnvoyPatchPolicy(object) => object.spec.visit_indexed(visit),
            Self::InferencePool(object) => object.spec.visit_indexed(visit),
            Self::Service(_)
            | Self::Pod(_)
            | Self::Ingress(_)
            | Self::IngressClass(_)
            | Self::EndpointSlice(_)
            | Self::Secret(_)
            | Self::ConfigMap(_)
            | Self::Namespace(_)
            | Self::ClusterTrustBundle(_) => {}
        }
    }
}

/// Visits a field whose references name parents, and reports each `Reference` in it as a `Parent`.
pub(crate) fn visit_parents<'a>(field: &'a impl SchemaType, visit: &mut dyn FnMut(IndexedValue<'a>)) {
    field.visit_indexed(&mut |value| match value {
        IndexedValue::Reference(parent) => visit(IndexedValue::Parent(parent)),
        other => visit(other),
    });
}
