//! The schema and the Rust type of every *served* version of a kind, which is a version that its CRD offers, such as `v1`.

use std::sync::LazyLock;

use serde_json::Value;

use super::{ReadError, Schema, SchemaType, earlier_releases};
use crate::{
    backend::Backend,
    backend_tls_policy::BackendTlsPolicy,
    cel::routes::RULE_NAMES,
    envoy_proxy::EnvoyProxy,
    gateway::Gateway,
    gateway_class::GatewayClass,
    grpc_route::GrpcRoute,
    http_route::HttpRoute,
    http_route_filter::HttpRouteFilter,
    inference_pool::InferencePool,
    kind::Kind,
    l4_route::{TcpRoute, UdpRoute},
    listener_set::ListenerSet,
    object::Object,
    policy::{
        BackendTrafficPolicy, ClientTrafficPolicy, EnvoyExtensionPolicy, EnvoyPatchPolicy, SecurityPolicy,
    },
    reference_grant::ReferenceGrant,
    route::MAX_RULES,
    tls_route::{MAX_SERVER_NAMES, TlsRoute},
    xbackend::XBackend,
    xbackend_traffic_policy::XBackendTrafficPolicy,
    xtelemetry_policy::XTelemetryPolicy,
};

/// One served version of one of our kinds.
#[derive(Debug)]
pub(crate) struct ServedVersion {
    pub(crate) kind: Kind,
    version: &'static str,
    pub(crate) schema: Schema,
    /// The schema that also accepts objects written for earlier releases. `None` if `schema` already does.
    relaxed: Option<Schema>,
    /// Decodes a valid value.
    pub(crate) read: fn(Value) -> Result<Object, ReadError>,
}

impl ServedVersion {
    /// The schema that admits the shapes of every supported Gateway API release.
    pub(crate) fn schema_of_any_release(&self) -> &Schema {
        self.relaxed.as_ref().unwrap_or(&self.schema)
    }
}

/// A served version of a kind, or `None` for built-in kinds and unserved versions.
pub(crate) fn served(kind: Kind, version: &str) -> Option<&'static ServedVersion> {
    static SERVED: LazyLock<Vec<ServedVersion>> = LazyLock::new(|| {
        let versions = |kind: Kind| kind.versions().iter().map(move |version| (kind, *version));
        let all = Kind::ALL.iter().copied().flat_map(versions);
        all.filter_map(|(kind, version)| build_served_version(kind, version)).collect()
    });
    SERVED.iter().find(|served| served.kind == kind && served.version == version)
}

impl ServedVersion {
    pub(crate) fn new<T: SchemaType + Into<Object>>(kind: Kind, version: &'static str) -> ServedVersion {
        let mut schema = T::schema();
        if version == "v1alpha2" {
            relax_to_v1alpha2(&mut schema);
        }
        let relaxed = earlier_releases::relaxed(kind, &schema);
        ServedVersion { kind, version, schema, relaxed, read: |value| T::read(value).map(Into::into) }
    }
}

fn build_served_version(kind: Kind, version: &'static str) -> Option<ServedVersion> {
    let build = match kind {
        Kind::GatewayClass => ServedVersion::new::<GatewayClass>,
        Kind::Gateway => ServedVersion::new::<Gateway>,
        Kind::ListenerSet => ServedVersion::new::<ListenerSet>,
        Kind::HttpRoute => ServedVersion::new::<HttpRoute>,
        Kind::GrpcRoute => ServedVersion::new::<GrpcRoute>,
        Kind::TlsRoute => ServedVersion::new::<TlsRoute>,
        Kind::TcpRoute => ServedVersion::new::<TcpRoute>,
        Kind::UdpRoute => ServedVersion::new::<UdpRoute>,
        Kind::ReferenceGrant => ServedVersion::new::<ReferenceGrant>,
        Kind::BackendTlsPolicy => ServedVersion::new::<BackendTlsPolicy>,
        Kind::Backend => ServedVersion::new::<Backend>,
        Kind::EnvoyProxy => ServedVersion::new::<EnvoyProxy>,
        Kind::ClientTrafficPolicy => ServedVersion::new::<ClientTrafficPolicy>,
        Kind::BackendTrafficPolicy => ServedVersion::new::<BackendTrafficPolicy>,
        Kind::HttpRouteFilter => ServedVersion::new::<HttpRouteFilter>,
        Kind::XBackend => ServedVersion::new::<XBackend>,
        Kind::XBackendTrafficPolicy => ServedVersion::new::<XBackendTrafficPolicy>,
        Kind::XTelemetryPolicy => ServedVersion::new::<XTelemetryPolicy>,
        Kind::SecurityPolicy => ServedVersion::new::<SecurityPolicy>,
        Kind::EnvoyExtensionPolicy => ServedVersion::new::<EnvoyExtensionPolicy>,
        Kind::EnvoyPatchPolicy => ServedVersion::new::<EnvoyPatchPolicy>,
        Kind::InferencePool => ServedVersion::new::<InferencePool>,
        Kind::Service
        | Kind::Pod
        | Kind::EndpointSlice
        | Kind::Secret
        | Kind::ConfigMap
        | Kind::Namespace
        | Kind::Ingress
        | Kind::IngressClass
        | Kind::ClusterTrustBundle => return None,
    };
    Some(build(kind, version))
}

/// In v1alpha2, TLSRoutes, TCPRoutes and UDPRoutes may have several rules, and a TLSRoute's hostnames are optional
/// and have no CEL rules.
fn relax_to_v1alpha2(schema: &mut Schema) {
    if let Some(rules) = schema.field_mut(&["spec", "rules"]) {
        *rules = rules.clone().items(1, MAX_RULES).rules(&[&RULE_NAMES]);
    }
    if let Some(hostnames) = schema.field_mut(&["spec", "hostnames"]) {
        let mut relaxed = hostnames.clone().items(0, MAX_SERVER_NAMES).optional();
        relaxed.schema.rules.clear();
        *hostnames = relaxed;
    }
}
