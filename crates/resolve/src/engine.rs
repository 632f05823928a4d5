//! What the engine can do, and whose Gateways are ours: inputs of resolution that no object holds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{CipherSuite, Curve, LogSubject, SignatureScheme, TlsVersion, UpstreamScope};

use crate::envoy_proxy::{self, BootstrapJudge, FieldEffect};
use crate::listeners::Protocol;

/// The `controllerName` of GatewayClasses that the native data plane serves.
pub const NATIVE_CONTROLLER: &str = "portcullis.dev/gateway-controller";

/// The `controllerName` of GatewayClasses that Envoy serves.
pub const ENVOY_CONTROLLER: &str = "portcullis.dev/envoy-gateway-controller";

/// The engine that will serve the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Engine {
    /// What it can do.
    pub capabilities: Capabilities,
    /// Where the objects come from, which decides whose classes are ours.
    pub source: Source,
    /// Where backends may be.
    pub upstreams: UpstreamScope,
    /// Where it runs.
    pub placement: Placement,
    /// Whether ports count as bound while nobody has tried to bind them: where statuses are shown and nothing
    /// is served.
    pub assume_bound: bool,
}

/// Where an engine runs, which decides which Gateways share addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// On this machine, whose addresses Gateways share.
    Machine,
    /// Each Gateway, or all that are merged, has engines of its own with a network of their own: they bind the ports of
    /// its listeners whatever other Gateways do, and are reached by Services.
    Fleets,
}

/// Where objects come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// From files, where every GatewayClass is ours whatever its controllerName, so that any vendor's
    /// manifests run as they are.
    Files,
    /// From a cluster, where the classes of these controllerNames are ours.
    Cluster(Vec<Arc<str>>),
}

/// What an engine serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// The listener protocols.
    pub protocols: BTreeSet<Protocol>,
    /// The kinds of routes.
    pub route_kinds: BTreeSet<Kind>,
    /// The TLS versions.
    pub tls_versions: BTreeSet<TlsVersion>,
    /// The suites of TLS 1.2.
    pub cipher_suites: BTreeSet<CipherSuite>,
    /// The groups for key exchange.
    pub curves: BTreeSet<Curve>,
    /// The schemes that it signs with.
    pub signature_schemes: BTreeSet<SignatureScheme>,
    /// Whether each endpoint of a backend can be sent a server name of its own.
    pub endpoint_names: bool,
    /// Whether it can connect to an HTTP backend over TLS without offering ALPN.
    pub omits_alpn: bool,
    /// The Gateway API features that are in effect, for `GatewayClass.status.supportedFeatures`.
    pub features: BTreeSet<&'static str>,
    /// What lines of access logs can be about.
    pub log_subjects: BTreeSet<LogSubject>,
    /// Whether access logs have the operators that Envoy alone knows.
    pub envoy_log_operators: bool,
    /// Whether telemetry is told in other ways than OpenTelemetry's protocol and gzip: to Zipkin and Datadog, by Brotli and
    /// Zstandard.
    pub every_telemetry_format: bool,
    /// What tells whether a bootstrap may be changed like that, where bootstraps may be changed.
    pub bootstrap: Option<BootstrapJudge>,
    /// What becomes of each field of an EnvoyProxy, by path below `spec`.
    pub envoy_proxy: BTreeMap<&'static str, FieldEffect>,
}

/// Features of the Gateway API that the native data plane has in effect.
///
/// Source: the feature names of the Gateway API v1.7.0 (`pkg/features`). Files and clusters tell the same, though there is
/// nothing to label where no Service stands for a Gateway.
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
    /// What the native data plane serves.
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
            route_kinds: BTreeSet::from([
                Kind::HttpRoute,
                Kind::GrpcRoute,
                Kind::TlsRoute,
                Kind::TcpRoute,
                Kind::UdpRoute,
            ]),
            tls_versions: BTreeSet::from([TlsVersion::V1_2, TlsVersion::V1_3]),
            cipher_suites: tls.cipher_suites.into_iter().collect(),
            curves: BTreeSet::from([Curve::X25519MlKem768, Curve::X25519, Curve::P256, Curve::P384]),
            signature_schemes: tls.signature_schemes.into_iter().collect(),
            endpoint_names: true,
            omits_alpn: true,
            features: NATIVE_FEATURES.iter().copied().collect(),
            log_subjects: BTreeSet::from([LogSubject::Everything, LogSubject::Requests]),
            envoy_log_operators: false,
            every_telemetry_format: false,
            bootstrap: None,
            envoy_proxy: envoy_proxy::native(),
        }
    }
}

impl Capabilities {
    /// What Envoy serves.
    #[must_use]
    pub fn envoy() -> Capabilities {
        let mut envoy = Capabilities::native();
        envoy.endpoint_names = false;
        envoy.omits_alpn = false;
        envoy.log_subjects.extend([LogSubject::Connections, LogSubject::Attempts]);
        envoy.envoy_log_operators = true;
        envoy.every_telemetry_format = true;
        envoy.envoy_proxy = envoy_proxy::envoy();
        envoy
    }
}

impl Engine {
    /// Envoy, serving objects from files.
    #[must_use]
    pub fn envoy_from_files() -> Engine {
        let mut capabilities = Capabilities::envoy();
        envoy_proxy::of_process(&mut capabilities.envoy_proxy);
        Engine { capabilities, ..Engine::native_from_files() }
    }

    /// The native data plane, serving objects from files.
    #[must_use]
    pub fn native_from_files() -> Engine {
        let mut capabilities = Capabilities::native();
        envoy_proxy::of_process(&mut capabilities.envoy_proxy);
        Engine {
            capabilities,
            source: Source::Files,
            upstreams: UpstreamScope::Anywhere,
            placement: Placement::Machine,
            assume_bound: false,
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
        capabilities.envoy_proxy = envoy_proxy::in_fleets(capabilities.envoy_proxy);
        Engine { capabilities, source, upstreams, placement: Placement::Fleets, ..Engine::envoy_from_files() }
    }

    /// Fleets of our own data plane, serving objects from a cluster.
    #[must_use]
    pub fn native_fleets(upstreams: UpstreamScope) -> Engine {
        let source = Source::Cluster(vec![NATIVE_CONTROLLER.into()]);
        let mut capabilities = Capabilities::native();
        capabilities.envoy_proxy = envoy_proxy::in_fleets(capabilities.envoy_proxy);
        Engine {
            capabilities,
            source,
            upstreams,
            placement: Placement::Fleets,
            ..Engine::native_from_files()
        }
    }

    /// The `controllerName`s of the classes that are ours; none where all are.
    #[must_use]
    pub fn controllers(&self) -> Vec<Arc<str>> {
        match &self.source {
            Source::Files => Vec::new(),
            Source::Cluster(names) => names.clone(),
        }
    }

    /// Whether it is Envoy.
    #[must_use]
    pub fn is_envoy(&self) -> bool {
        self.capabilities.envoy_log_operators
    }

    /// The same engine where nothing is served: ports count as bound unless somebody says otherwise.
    #[must_use]
    pub fn assuming_bound(mut self) -> Engine {
        self.assume_bound = true;
        self
    }

    /// The same engine where EnvoyProxies may change the bootstrap, as far as this lets them.
    #[must_use]
    pub fn judging_bootstraps(mut self, judge: BootstrapJudge) -> Engine {
        let effect = match self.placement {
            Placement::Machine => FieldEffect::OfProcess,
            Placement::Fleets => FieldEffect::Takes,
        };
        self.capabilities.bootstrap = Some(judge);
        self.capabilities.envoy_proxy.insert("bootstrap", effect);
        self
    }

    /// Whether classes of this controllerName are ours.
    pub(crate) fn owns(&self, controller_name: &str) -> bool {
        match &self.source {
            Source::Files => true,
            Source::Cluster(names) => names.iter().any(|name| **name == *controller_name),
        }
    }
}
