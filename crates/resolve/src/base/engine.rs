//! The inputs of resolution that are not Kubernetes objects: what the *engine* can do, and which GatewayClasses we manage.
//!
//! The engine is the proxy that will serve the configuration: either our own (*native*) proxy, or Envoy.

mod bootstrap;
mod capability;
mod field_effects;
mod ignored_fields;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::Kind;
use portcullis_api::gateway_class::own_controller_name;
use portcullis_api::ingress::is_built_in_controller;
use portcullis_model::{
    CipherSuite, Curve, EndpointAddress, FilterKind, FilterKinds, LogSubject, NamedTlsValue, SignatureScheme,
    TlsVersion, UpstreamScope,
};

use crate::base::protocol::Protocol;
use crate::base::route_kinds::RouteKind;
use ignored_fields::{IGNORED_BY_ENVOY, IGNORED_BY_NATIVE};

pub use bootstrap::BootstrapValidator;
pub use capability::Capability;
pub(crate) use field_effects::FIELDS;
pub use field_effects::FieldEffect;
pub use ignored_fields::IgnoredField;
pub use portcullis_api::gateway_class::{ENVOY_CONTROLLER, NATIVE_CONTROLLER};

/// Envoy Gateway's `controllerName`. If we manage a class with this name, we interpret its objects as Envoy Gateway does.
pub(crate) const ENVOY_GATEWAY_CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";

/// The data plane (native or Envoy) that will serve the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Engine {
    /// The features that the engine supports.
    pub capabilities: Capabilities,
    /// Where the objects come from, which decides which classes we manage.
    pub source: Source,
    /// The addresses at which backends are allowed.
    pub upstreams: UpstreamScope,
    /// Where the engine runs.
    pub placement: Placement,
    /// Set by commands that show statuses without serving, so that no engine will ever report what it has bound. Ports then
    /// count as bound, and downloads and ACME certificates as skipped.
    pub assume_bound: bool,
    /// The service that counts global rate limits. Without one, a policy that has such a limit is invalid.
    pub rate_limit_service: Option<RateLimitService>,
    /// Whether EnvoyPatchPolicies are enabled. Only Envoy can apply them.
    pub applies_patches: bool,
    /// Whether the Lua scripts and Wasm modules of policies are refused.
    pub refuses_lua_and_wasm: bool,
    /// The settings of the mesh, in which routes may have a Service as their parent. With `None`, such parents are left to
    /// other controllers.
    pub mesh: Option<MeshOptions>,
}

/// The settings of the mesh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MeshOptions {
    /// Whether a route in its Service's namespace needs a ReferenceGrant for backends in other namespaces.
    pub requires_grants: bool,
}

/// An instance of Envoy's rate limit service, reached by gRPC in plaintext.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RateLimitService {
    /// Where the service listens. The operator chooses the address, so resolution does not check it against
    /// [`Engine::upstreams`].
    pub address: EndpointAddress,
    /// The time allowed for the service's response.
    pub timeout: Duration,
    /// Whether requests get 500 when the service fails. Otherwise they pass.
    pub fail_closed: bool,
}

impl RateLimitService {
    /// The service at `host:port`, with Envoy's defaults: a timeout of 20 ms, and failing open. `None` if the address
    /// has no host or no port.
    #[must_use]
    pub fn at(address: &str) -> Option<RateLimitService> {
        let address = if let Ok(socket) = address.parse() {
            EndpointAddress::Socket(socket)
        } else {
            let (host, port) = address.rsplit_once(':')?;
            // A colon in the host means an IPv6 address that lacks its brackets or its port. It cannot be a DNS name.
            if host.contains(':') {
                return None;
            }
            EndpointAddress::from_dns_name(host, port.parse().ok()?)?
        };
        Some(RateLimitService { address, timeout: Duration::from_millis(20), fail_closed: false })
    }
}

/// Where an engine runs, which decides which Gateways share addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// On this machine, whose addresses Gateways share.
    Machine,
    /// In a fleet (a group of proxy pods) per Gateway, or per set of merged Gateways. A fleet has its own network
    /// namespace, so it binds its listeners' ports regardless of other Gateways, and is exposed by Services.
    Fleets,
}

/// Where objects come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// From files. Every GatewayClass is managed regardless of its controllerName, so that any vendor's manifests
    /// run unchanged.
    Files,
    /// From a cluster. The classes with these controllerNames are managed. The first is the installation's own.
    Cluster(Vec<Arc<str>>),
}

/// The features that an engine supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// The listener protocols.
    pub protocols: BTreeSet<Protocol>,
    /// The kinds of routes.
    pub route_kinds: BTreeSet<Kind>,
    /// The HTTP filters. A rule or listener that needs any other responds with 500.
    pub filters: FilterKinds,
    /// The TLS versions.
    pub tls_versions: BTreeSet<TlsVersion>,
    /// The cipher suites of TLS 1.2 and below.
    pub cipher_suites: BTreeSet<CipherSuite>,
    /// The key exchange groups.
    pub curves: BTreeSet<Curve>,
    /// The signature schemes.
    pub signature_schemes: BTreeSet<SignatureScheme>,
    /// Whether the engine can use an Ed25519 certificate over QUIC, and choose between one and an RSA certificate.
    pub selects_ed25519: bool,
    /// Whether each endpoint of a backend can have its own SNI.
    pub endpoint_names: bool,
    /// Whether the engine can connect to an HTTP backend over TLS without offering ALPN.
    pub omits_alpn: bool,
    /// Whether the engine checks what a DNS name resolves to against [`Engine::upstreams`] for L4 routes, as for HTTP.
    pub checks_l4_addresses: bool,
    /// Whether a session that is kept in a header can have an absolute timeout.
    pub expires_header_sessions: bool,
    /// Whether an injected credential is hidden from format strings, such as those of access logs, whichever header it is
    /// in. Otherwise it is hidden only in `Authorization`.
    pub redacts_any_credential: bool,
    /// Whether a fallback backend can have filters of its own, and sticky sessions.
    pub filters_fallback_backends: bool,
    /// The supported Gateway API features, for `GatewayClass.status.supportedFeatures`.
    pub features: BTreeSet<&'static str>,
    /// The supported types of access log.
    pub log_subjects: BTreeSet<LogSubject>,
    /// Whether access log formats support Envoy's full set of operators.
    pub envoy_log_operators: bool,
    /// Whether Lua scripts have Envoy's whole API, and can be given access to files and environment variables.
    pub whole_lua_api: bool,
    /// Whether Zipkin and Datadog tracing are supported in addition to OpenTelemetry.
    pub every_telemetry_format: bool,
    /// Validates a modified bootstrap. `None` if the bootstrap cannot be modified.
    pub bootstrap: Option<BootstrapValidator>,
    /// The effect of each EnvoyProxy field, by path below `spec`.
    pub envoy_proxy: BTreeMap<&'static str, FieldEffect>,
    /// The fields of policies that the engine cannot honour.
    pub ignored_policy_fields: &'static [IgnoredField],
}

/// The Gateway API features that the native data plane supports.
///
/// Source: the feature names of the Gateway API v1.7.1 (`pkg/features`). The list is the same for files and clusters. It
/// includes `GatewayInfrastructure` even where a Gateway has no Service to put the infrastructure labels on.
const NATIVE_FEATURES: &[&str] = &[
    "BackendTLSPolicy",
    "BackendTLSPolicySANValidation",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "GRPCRouteRequestHeaderModifier",
    "ClusterTrustBundle",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayAddressRoutability",
    "GatewayAddressRoutabilityCluster",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayFrontendClientCertificateValidationInsecureFallback",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayInfrastructure",
    "GatewayListenerFilters",
    "GatewayPort8080",
    "GatewayRouteHostnameIntersectionPrecedence",
    "GatewayStaticAddresses",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteBackendURLRewrite",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteExternalAuth",
    "HTTPRouteExternalAuthForwardBody",
    "HTTPRouteExternalAuthHTTP",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteRetryCodes",
    "HTTPRouteRetryConnectionError",
    "HTTPRouteSchemeRedirect",
    "ListenerSet",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
    "UDPRoute",
];

impl Capabilities {
    /// The capabilities of the native data plane.
    #[must_use]
    pub fn native() -> Capabilities {
        let tls = portcullis_model::TlsOptions::default();
        Capabilities {
            protocols: BTreeSet::from([
                Protocol::Http,
                Protocol::Https,
                Protocol::Http3,
                Protocol::Tls,
                Protocol::Tcp,
                Protocol::Udp,
            ]),
            route_kinds: RouteKind::ALL.map(RouteKind::kind).into(),
            filters: FilterKinds::ALL
                .without(FilterKind::Wasm)
                .without(FilterKind::DynamicModule)
                .without(FilterKind::GrpcJsonTranscoder),
            tls_versions: BTreeSet::from([TlsVersion::V1_2, TlsVersion::V1_3]),
            cipher_suites: tls.cipher_suites.into_iter().collect(),
            curves: Curve::NAMES.iter().map(|(_, curve)| *curve).collect(),
            signature_schemes: tls.signature_schemes.into_iter().collect(),
            selects_ed25519: true,
            endpoint_names: true,
            omits_alpn: true,
            checks_l4_addresses: true,
            expires_header_sessions: true,
            redacts_any_credential: true,
            filters_fallback_backends: true,
            features: NATIVE_FEATURES.iter().copied().collect(),
            log_subjects: BTreeSet::from([
                LogSubject::Everything,
                LogSubject::Connections,
                LogSubject::Requests,
                LogSubject::Attempts,
            ]),
            envoy_log_operators: false,
            whole_lua_api: false,
            every_telemetry_format: false,
            bootstrap: None,
            envoy_proxy: field_effects::native(),
            ignored_policy_fields: IGNORED_BY_NATIVE,
        }
    }

    /// The capabilities of Envoy.
    #[must_use]
    pub fn envoy() -> Capabilities {
        let mut envoy = Capabilities::native();
        envoy.filters = FilterKinds::ALL.without(FilterKind::ClientConcurrencyLimit);
        envoy.tls_versions.extend([TlsVersion::V1_0, TlsVersion::V1_1]);
        envoy.cipher_suites.extend(CipherSuite::NAMES.iter().map(|(_, suite)| *suite));

        envoy.selects_ed25519 = false;
        envoy.endpoint_names = false;
        envoy.omits_alpn = false;
        envoy.checks_l4_addresses = false;
        envoy.expires_header_sessions = false;
        envoy.redacts_any_credential = false;
        envoy.filters_fallback_backends = false;

        envoy.envoy_log_operators = true;
        envoy.whole_lua_api = true;
        envoy.every_telemetry_format = true;

        envoy.envoy_proxy = field_effects::envoy();
        envoy.ignored_policy_fields = IGNORED_BY_ENVOY;
        envoy
    }
}

impl Engine {
    /// Envoy, serving objects from files.
    #[must_use]
    pub fn envoy_from_files() -> Engine {
        let mut capabilities = Capabilities::envoy();
        field_effects::adjust_for_single_process(&mut capabilities.envoy_proxy);
        Engine { capabilities, ..Engine::native_from_files() }
    }

    /// The native data plane, serving objects from files.
    #[must_use]
    pub fn native_from_files() -> Engine {
        let mut capabilities = Capabilities::native();
        field_effects::adjust_for_single_process(&mut capabilities.envoy_proxy);
        Engine {
            capabilities,
            source: Source::Files,
            upstreams: UpstreamScope::Anywhere,
            placement: Placement::Machine,
            assume_bound: false,
            rate_limit_service: None,
            applies_patches: false,
            refuses_lua_and_wasm: false,
            mesh: None,
        }
    }

    /// The native data plane, serving objects from a cluster.
    #[must_use]
    pub fn native_in_cluster(upstreams: UpstreamScope) -> Engine {
        let source = Source::Cluster(vec![NATIVE_CONTROLLER.into()]);
        Engine { capabilities: Capabilities::native(), source, upstreams, ..Engine::native_from_files() }
    }

    /// Fleets of Envoys, serving objects from a cluster.
    #[must_use]
    pub fn envoy_fleets(upstreams: UpstreamScope) -> Engine {
        let source = Source::Cluster(vec![ENVOY_CONTROLLER.into()]);
        let mut capabilities = Capabilities::envoy();
        capabilities.envoy_proxy = field_effects::adjust_for_fleets(capabilities.envoy_proxy);
        Engine { capabilities, source, upstreams, placement: Placement::Fleets, ..Engine::envoy_from_files() }
    }

    /// Fleets of our own data plane, serving objects from a cluster.
    #[must_use]
    pub fn native_fleets(upstreams: UpstreamScope) -> Engine {
        let source = Source::Cluster(vec![NATIVE_CONTROLLER.into()]);
        let mut capabilities = Capabilities::native();
        capabilities.envoy_proxy = field_effects::adjust_for_fleets(capabilities.envoy_proxy);
        Engine {
            capabilities,
            source,
            upstreams,
            placement: Placement::Fleets,
            ..Engine::native_from_files()
        }
    }

    /// The `controllerName`s of the classes that we manage. Empty if we manage all classes.
    #[must_use]
    pub fn controllers(&self) -> Vec<Arc<str>> {
        match &self.source {
            Source::Files => Vec::new(),
            Source::Cluster(names) => names.clone(),
        }
    }

    /// Makes the engine manage only the GatewayClasses and IngressClasses with this controller name. Has no effect if `name`
    /// is `None`, or if objects come from files, where every class is managed.
    #[must_use]
    pub fn with_own_controller_name(mut self, name: Option<&Arc<str>>) -> Engine {
        if let (Source::Cluster(managed), Some(name)) = (&mut self.source, name) {
            *managed = vec![Arc::clone(name)];
        }
        self
    }

    /// The controller name that the installation has instead of the built-in ones, if any.
    pub(crate) fn own_controller_name(&self) -> Option<&str> {
        match &self.source {
            Source::Files => None,
            Source::Cluster(names) => own_controller_name(names).map(|name| &**name),
        }
    }

    /// Whether the IngressClasses with this `controller` are meant for this installation. When objects come from files,
    /// callers additionally accept a `controller` that is the `controllerName` of some GatewayClass.
    #[must_use]
    pub fn owns_ingress_classes(&self, controller: &str) -> bool {
        match self.own_controller_name() {
            Some(_) => self.owns(controller),
            None => is_built_in_controller(controller),
        }
    }

    /// Also manages the classes with these `controllerName`s, which another controller served before. From files, every
    /// class is managed already.
    #[must_use]
    pub fn with_controller_names(mut self, names: &[Arc<str>]) -> Engine {
        if let Source::Cluster(managed) = &mut self.source {
            managed.extend(names.iter().cloned());
        }
        self
    }

    /// Whether the engine is Envoy. No field records that directly, so this tests a capability that only Envoy has. To ask
    /// what an engine can do, use [`Self::has`].
    #[must_use]
    pub fn is_envoy(&self) -> bool {
        self.capabilities.envoy_log_operators
    }

    /// Makes ports count as bound unless a report says otherwise. For commands that do not serve.
    #[must_use]
    pub fn assuming_bound(mut self) -> Engine {
        self.assume_bound = true;
        self
    }

    /// Lets EnvoyProxies modify the bootstrap, subject to `validator`.
    #[must_use]
    pub fn with_bootstrap_validator(mut self, validator: BootstrapValidator) -> Engine {
        let effect = match self.placement {
            Placement::Machine => FieldEffect::OfProcess,
            Placement::Fleets => FieldEffect::Takes,
        };
        self.capabilities.bootstrap = Some(validator);
        self.capabilities.envoy_proxy.insert("bootstrap", effect);
        self
    }

    /// Whether we manage classes with this controllerName.
    pub(crate) fn owns(&self, controller_name: &str) -> bool {
        match &self.source {
            Source::Files => true,
            Source::Cluster(names) => names.iter().any(|name| **name == *controller_name),
        }
    }
}
