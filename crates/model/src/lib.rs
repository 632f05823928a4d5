//! The description of what to serve. Resolution (`portcullis-resolve`) produces it, and both engines, the native
//! proxy and Envoy, consume it.
//!
//! No Kubernetes type appears here. Everything is parsed and valid: a [`Certificate`] has a key that matches its
//! leaf, a [`Pattern`] compiles, a [`HostPattern`] is lower case. Each part records the object it came from
//! ([`Origin`]), so that logs, `explain` and rejections can name it.
//!
//! Read in this order: [`Model`] (bound addresses), [`Listener`], [`Route`] and [`Rule`] (HTTP routing),
//! [`L4Route`], [`Filter`] and [`FilterChain`], [`Cluster`] and [`Endpoints`] (backends). Policies are already
//! applied: they appear as [`ClientOptions`], filters, [`RuleOptions`] and a cluster's [`TrafficPolicy`].
//!
//! Parts are shared by [`Arc`]: equal parts of two successive models are the same allocation, so an engine can find
//! changes by comparing pointers. Collections that may have thousands of items are a [`SharedList`] or a
//! [`SharedMap`], which find their changes without visiting the rest.
#![forbid(unsafe_code)]

mod access_log;
mod backend_tls_defaults;
mod browser_page;
mod certificate;
mod client_header;
mod client_options;
mod cluster;
mod connection_options;
mod cpu_limit;
mod deprecated;
mod effective_policy;
mod extras;
mod filters;
mod forwarding;
mod header;
mod header_mutations;
mod hostname;
mod ingress;
mod interner;
mod key_type;
mod l4_route;
mod limit_key;
mod listener;
mod listener_options;
mod matching;
mod nginx_metrics;
mod origin;
mod path;
mod path_variants;
mod pattern;
mod pem;
mod protection;
mod reason;
mod retry;
mod route;
mod rule_options;
mod secret_parameters;
mod serial;
mod shared_list;
mod shared_map;
mod string_match;
mod template;
mod tls;
mod topology;
mod traffic_policy;
mod trust;
mod upstream_scope;
mod upstream_tls;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

pub use access_log::{
    AccessLog, Field, FormatError, FormatString, JsonField, LogFormat, LogSubject, Operator, Part, StartTime,
};
pub use backend_tls_defaults::{BackendTlsDefaults, InheritedTls};
pub use browser_page::BrowserPage;
pub use certificate::{Certificate, CertificateError};
#[doc(hidden)]
pub use client_header::ClientHeader;
pub use client_options::{
    CertificateDetail, ClientConnectionOptions, ClientHeaderOptions, ClientIpDetection, ClientIpSource,
    ClientOptions, ClientTimeouts, ClientTlsOptions, EscapedSlashes, Http1Options, NormalizedPath,
    PathOptions, ProxyProtocolMode, RequestIdMode, SessionResumption, SocketOptions, UnderscoreAction,
    XfccMode, XfccOptions,
};
pub use cluster::{
    Cluster, ClusterKey, Endpoint, EndpointAddress, EndpointState, Endpoints, EndpointsKey, UpstreamProtocol,
};
pub use connection_options::{Http2Keepalive, Http2Options, TcpKeepalive};
pub use cpu_limit::CpuLimit;
pub use deprecated::*;
pub use effective_policy::{EffectiveField, EffectivePolicy};
pub use extras::{ExtrasError, RuleExtras, is_alpn_protocol};
pub use filters::*;
pub use forwarding::{ForwardedHost, Forwarding, SchemeDetection, SchemePorts};
pub use header::{HeaderName, HeaderValue};
pub use header_mutations::{HeaderMutation, HeaderMutations, HeaderWrite, HeaderWriteAction};
pub use hostname::{HostPattern, HostRank, Hostname, is_bare_address};
pub use ingress::{INGRESS_PROBE_PATH, RequestHandling, ingress_path};
pub use key_type::KeyType;
pub use l4_route::{L4Route, L4Routes, Transport};
#[doc(hidden)]
pub use limit_key::LimitKey;
pub use listener::{
    ACME_TLS_ALPN, ConsumerNamespace, Listener, ListenerChange, ListenerId, ListenerProtocol, Port,
    RouteOrder,
};
pub use listener_options::{
    Exposition, ListenerOptions, LogService, LogServiceKind, MetricSink, RequestIdUse, Sampler,
    SamplingFraction, SpanNames, Statistics, Tag, Tracer, Tracing, XdsPatch, XdsPatchSet,
};
pub use matching::{CallMatch, CookieMatch, HeaderMatch, Match, PathMatch, QueryMatch, ValueMatch};
pub use nginx_metrics::{CanaryLabel, NginxMetricLabels};
pub use origin::{Age, Origin, QualifiedName, RuleId};
pub use path::{PathError, ReplacementPath, canonical_path};
pub use path_variants::{MAX_PATH_VARIANTS, TooManyVariants, many_path_variants, path_variants};
pub use pattern::{Pattern, PatternError, Substitution};
pub use pem::PemError;
pub use protection::{
    Access, Encryption, Exemptions, ListenerGuards, OpenRequest, Protection, ProtectionCategory,
    ProtectionComparer, ProtectionLoss, Protections, Reach, Requirement, RequirementError, Requirements,
    list_items,
};
#[doc(hidden)]
pub use protection::{AuthenticationSkip, ConditionalProtection, SkippingClients};
pub use reason::Reason;
pub use retry::{ResendPolicy, Retry, RetryOptions, RetryTrigger};
pub use route::{Action, Failure, FailureReason, Forward, Route, Rule, Target, Timeouts, WeightedBackend};
pub use rule_options::{CatchAll, IngressProxying, PathRank, PathSource, RuleOptions, RuleTracing, Upgrade};
pub use secret_parameters::SecretParameters;
pub use serial::REDACTED;
pub use shared_list::{Difference, Items, SharedList};
pub use shared_map::SharedMap;
pub use string_match::StringMatch;
pub use template::{Template, TemplatePart};
pub use tls::{
    Alpn, CertificateChecks, CipherSuite, ClientMode, ClientValidation, Curve, HostTls, NamedTlsValue,
    SanKind, SanMatch, SignatureScheme, TlsOptions, TlsServer, TlsVersion,
};
pub use topology::{Hints, Locality, Selection};
pub use traffic_policy::{
    AdmissionControl, BackendUtilization, CircuitBreaker, ConsistentHash, DnsFamily, DnsOptions, HashCookie,
    HashKey, HealthCheck, HealthCheckLog, HealthEvent, HttpProbe, LoadBalancer, LoadBalancerModule,
    OutOfBandReports, OutlierDetection, Preconnect, Probe, ProbeVersion, ProxyProtocolVersion, RetryBudget,
    RetryLimit, TrafficPolicy, UpstreamConnectionOptions, UpstreamHttp1Options, ZoneAwareness,
};
pub use trust::{CaBundle, CaError, CaSet};
pub use upstream_scope::UpstreamScope;
pub use upstream_tls::{SubjectName, Trust, UpstreamName, UpstreamTls};

/// An address and port that a socket is bound to. An engine may be configured to add a fixed offset to every port.
/// That offset is not included here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BindAddress {
    /// The local address; the unspecified address means every address of its family.
    pub ip: IpAddr,
    /// The port that the Gateway's listeners name, 1 to 65535.
    pub port: u16,
    /// TCP or UDP.
    pub transport: Transport,
}

impl BindAddress {
    /// An address and port for TCP.
    #[must_use]
    pub const fn tcp(ip: IpAddr, port: u16) -> BindAddress {
        BindAddress { ip, port, transport: Transport::Tcp }
    }
}

/// What is served at each bound address. Addresses with the same listeners share the [`Port`].
pub type Ports = BTreeMap<BindAddress, Arc<Port>>;

/// Everything that an engine serves.
#[derive(Clone, Debug, Default)]
pub struct Model {
    /// The ports, when all proxies share one network and serve all Gateways. Empty if the model has `fleets` instead.
    pub ports: Ports,
    /// The ports of each fleet. A *fleet* is a group of identically configured proxies. Each fleet has its own network,
    /// so two fleets can bind the same address. A fleet is named after the Gateway that it serves. If a GatewayClass
    /// merges its Gateways into one fleet, the fleet is named after the GatewayClass.
    pub fleets: Arc<BTreeMap<Origin, Arc<Ports>>>,
    /// How to connect to each backend. Every [`Target::Cluster`] of a rule has an entry.
    pub clusters: Arc<SharedMap<ClusterKey, Arc<Cluster>>>,
    /// The endpoints of each backend. Every cluster's `endpoints` key has an entry, possibly empty.
    pub endpoints: Arc<SharedMap<EndpointsKey, Arc<Endpoints>>>,
}

impl Model {
    /// The model that the proxies of one fleet serve: the fleet's ports, with all clusters and endpoints. `None` if the
    /// fleet serves nothing.
    #[must_use]
    pub fn of_fleet(&self, fleet: &Origin) -> Option<Model> {
        Some(Model {
            ports: Ports::clone(self.fleets.get(fleet)?),
            // The fleet's ports have become `ports`, and a model has either those or `fleets`.
            fleets: Arc::default(),
            clusters: Arc::clone(&self.clusters),
            endpoints: Arc::clone(&self.endpoints),
        })
    }
}
