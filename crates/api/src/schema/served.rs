//! The schema and the Rust type of every served version of a kind.

use std::sync::LazyLock;

use serde_json::Value;

use super::{Described, ReadError, Schema, earlier_releases};
use crate::{
    backend::Backend,
    backend_tls_policy::BackendTlsPolicy,
    cel::routes::RULE_NAMES,
    envoy_proxy::EnvoyProxy,
    gateway::Gateway,
    gateway_class::GatewayClass,
    grpc_route::GrpcRoute,
    http_route::HttpRoute,
    kind::Kind,
    l4_route::{TcpRoute, UdpRoute},
    listener_set::ListenerSet,
    object::Object,
    reference_grant::ReferenceGrant,
    route::MAX_RULES,
    tls_route::{MAX_SERVER_NAMES, TlsRoute},
};

/// A version of a kind of ours.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) kind: Kind,
    version: &'static str,
    pub(crate) schema: Schema,
    /// The schema that also admits the shapes of earlier releases, where there are any.
    relaxed: Option<Schema>,
    /// Reads what fits the schema.
    pub(crate) read: fn(Value) -> Result<Object, ReadError>,
}

impl Served {
    /// The schema that admits the shapes of every supported Gateway API release.
    pub(crate) fn schema_of_any_release(&self) -> &Schema {
        self.relaxed.as_ref().unwrap_or(&self.schema)
    }
}

/// A version of a kind; none for the core kinds, and for versions that are not served.
pub(crate) fn served(kind: Kind, version: &str) -> Option<&'static Served> {
    static SERVED: LazyLock<Vec<Served>> = LazyLock::new(|| {
        let versions = |kind: Kind| kind.versions().iter().map(move |version| (kind, *version));
        let all = Kind::ALL.iter().copied().flat_map(versions);
        all.filter_map(|(kind, version)| of_kind(kind, version)).collect()
    });
    SERVED.iter().find(|served| served.kind == kind && served.version == version)
}

impl Served {
    pub(crate) fn of<T: Described + Into<Object>>(kind: Kind, version: &'static str) -> Served {
        let mut schema = T::schema();
        if version == "v1alpha2" {
            relax_to_v1alpha2(&mut schema);
        }
        let relaxed = earlier_releases::relaxed(kind, &schema);
        Served { kind, version, schema, relaxed, read: |value| T::read(value).map(Into::into) }
    }
}

fn of_kind(kind: Kind, version: &'static str) -> Option<Served> {
    let of_type = match kind {
        Kind::GatewayClass => Served::of::<GatewayClass>,
        Kind::Gateway => Served::of::<Gateway>,
        Kind::ListenerSet => Served::of::<ListenerSet>,
        Kind::HttpRoute => Served::of::<HttpRoute>,
        Kind::GrpcRoute => Served::of::<GrpcRoute>,
        Kind::TlsRoute => Served::of::<TlsRoute>,
        Kind::TcpRoute => Served::of::<TcpRoute>,
        Kind::UdpRoute => Served::of::<UdpRoute>,
        Kind::ReferenceGrant => Served::of::<ReferenceGrant>,
        Kind::BackendTlsPolicy => Served::of::<BackendTlsPolicy>,
        Kind::Backend => Served::of::<Backend>,
        Kind::EnvoyProxy => Served::of::<EnvoyProxy>,
        // Only a part of their CRDs is described: see `admission::policies`.
        Kind::SecurityPolicy
        | Kind::ClientTrafficPolicy
        | Kind::BackendTrafficPolicy
        | Kind::EnvoyExtensionPolicy
        | Kind::EnvoyPatchPolicy => return None,
        Kind::Service
        | Kind::EndpointSlice
        | Kind::Secret
        | Kind::ConfigMap
        | Kind::Namespace
        | Kind::ClusterTrustBundle => return None,
    };
    Some(of_type(kind, version))
}

/// In v1alpha2, TLSRoutes, TCPRoutes and UDPRoutes have several rules, and TLSRoutes may lack
/// host names, which then have no rules either.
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
