//! The explanation of a request. Its JSON keys and values are a stable interface.

use portcullis_model::{Listener, Origin, Rule};
use portcullis_proxy::{Reason, grpc_answer};
use portcullis_routing::Matched;
use serde::Serialize;

use super::candidates::{Candidate, MatchView};
use super::query::RequestQuery;
use super::scheme_name;
use crate::effective_policies::PolicyView;
use crate::offline::UnservedRoute;

/// What happens to a request, and why. Fields that do not apply are omitted.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explanation {
    pub(crate) outcome: Outcome,
    /// The status of a local reply. A rejected connection has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<u16>,
    /// The grpc-status of a trailers-only local reply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) grpc_status: Option<u8>,
    /// The reason code of a local reply, as in access logs and metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<&'static str>,
    /// The reason as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// The Location of a redirect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) location: Option<String>,
    pub(crate) request: RequestView,
    /// The address and port of the listeners, without the port offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls: Option<Tls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<Object>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listener: Option<ListenerView>,
    /// The filters that run before route matching, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) listener_filters: Vec<FilterView>,
    /// The port's other listeners that match the host, and why they lost.
    pub(crate) rival_listeners: Vec<LosingListener>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) route: Option<Object>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule: Option<RuleView>,
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    pub(crate) matched: Option<MatchView>,
    pub(crate) filters: Vec<FilterView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeouts: Option<TimeoutsView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) retry: Option<RetryView>,
    /// The policies in effect: the listener's, then the rule's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) policies: Vec<PolicyView>,
    pub(crate) backends: Vec<BackendView>,
    /// Every other rule whose hostname matches, in order of precedence.
    pub(crate) candidates: Vec<Candidate>,
    /// If nothing matches: the near misses, closest first.
    pub(crate) nearest: Vec<String>,
    /// Routes for this host and port that are attached to listeners which are not served.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) not_served: Vec<UnservedRoute>,
}

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    /// It is sent to a backend.
    Forward,
    /// It gets a redirect.
    Redirect,
    /// The matching rule produces a local reply.
    Respond,
    /// No rule matches: the gateway responds with an error or closes the connection.
    Reject,
}

/// The request in canonical form.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestView {
    pub(crate) method: String,
    pub(crate) scheme: &'static str,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) query: Option<String>,
}

/// A Kubernetes object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Object {
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// What happens in the TLS handshake.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Tls {
    /// The SNI; absent if the client connects to an IP address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server_name: Option<String>,
    /// The listener that the SNI selected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listener: Option<ListenerView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) certificate: Option<CertificateView>,
}

/// The certificate presented to a client that supports every key type.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CertificateView {
    pub(crate) object: Object,
    pub(crate) names: Vec<String>,
    /// The earliest expiry in the chain, in RFC 3339 format.
    pub(crate) not_after: String,
    /// Whether one of the names matches the SNI.
    pub(crate) names_server: bool,
}

/// A listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListenerView {
    pub(crate) name: String,
    /// The Gateway or ListenerSet that defines it.
    pub(crate) owner: Object,
    pub(crate) port: u16,
    pub(crate) protocol: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hostname: Option<String>,
}

/// Another listener that matches the host.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LosingListener {
    pub(crate) listener: ListenerView,
    /// Why it was not selected.
    pub(crate) lost: String,
}

/// A rule of the route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RuleView {
    /// Its zero-based index in `spec.rules`.
    pub(crate) index: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
}

/// A filter and what it does to this request.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "type")]
pub(crate) enum FilterView {
    RequestHeaderModifier(HeadersView),
    ResponseHeaderModifier(HeadersView),
    RequestRedirect {
        location: String,
        status: u16,
    },
    #[serde(rename = "URLRewrite")]
    UrlRewrite {
        #[serde(skip_serializing_if = "Option::is_none")]
        host: Option<Change>,
        #[serde(skip_serializing_if = "Option::is_none")]
        path: Option<Change>,
    },
    #[serde(rename_all = "camelCase")]
    Compression {
        codings: Vec<String>,
        /// In bytes.
        min_length: u32,
    },
    RequestMirror {
        object: Object,
        #[serde(skip_serializing_if = "Option::is_none")]
        port: Option<u16>,
        /// The percentage of requests that are mirrored.
        share: f64,
    },
    ExternalAuth {
        object: Object,
        #[serde(skip_serializing_if = "Option::is_none")]
        port: Option<u16>,
        /// The path of the check request, without the query; absent for gRPC.
        #[serde(skip_serializing_if = "Option::is_none")]
        path: Option<String>,
    },
    #[serde(rename = "CORS")]
    Cors(CorsView),
    RequestBuffer {
        /// In bytes.
        limit: u32,
    },
    ResponseOverride {
        summary: String,
    },
    FaultInjection {
        summary: String,
    },
    SessionPersistence {
        summary: String,
    },
    LocalRateLimit {
        summary: String,
    },
    GlobalRateLimit {
        summary: String,
    },
    BandwidthLimit {
        summary: String,
    },
    CredentialInjection {
        summary: String,
    },
    Csrf {
        summary: String,
    },
    ApiKeyAuth {
        summary: String,
    },
    BasicAuth {
        summary: String,
    },
    Oidc {
        summary: String,
    },
    Jwt {
        summary: String,
    },
    Lua {
        summary: String,
    },
    ExtProc {
        summary: String,
    },
    Wasm {
        summary: String,
    },
    DynamicModule {
        summary: String,
    },
    Authorization {
        summary: String,
    },
}

/// A CORS policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CorsView {
    pub(crate) allow_origins: Vec<String>,
    pub(crate) allow_credentials: bool,
    pub(crate) allow_methods: Vec<String>,
    pub(crate) allow_headers: Vec<String>,
    pub(crate) expose_headers: Vec<String>,
    /// In seconds.
    pub(crate) max_age: Option<u32>,
    /// Whether the request's Origin is allowed; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) origin_allowed: Option<bool>,
}

/// A value before and after a filter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Change {
    pub(crate) before: String,
    pub(crate) after: String,
}

/// Header modifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HeadersView {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) set: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) add: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) remove: Vec<String>,
}

/// Timeouts, as Gateway API durations.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimeoutsView {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) request: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backend_request: Option<String>,
}

/// A retry policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RetryView {
    /// The most retries after the first attempt.
    pub(crate) attempts: u32,
    /// The statuses that are retried, in addition to connection failures and requests that the backend refused to
    /// process.
    pub(crate) codes: Vec<u16>,
    /// The base backoff, as a Gateway API duration.
    pub(crate) backoff: String,
}

/// A backend and its share.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackendView {
    pub(crate) object: Object,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u16>,
    pub(crate) weight: u32,
    /// Whether it gets requests only while the other backends are unhealthy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fallback: bool,
    /// Its percentage of the requests.
    pub(crate) share: f64,
    pub(crate) filters: Vec<FilterView>,
    /// The Host and path that it receives.
    pub(crate) host: String,
    pub(crate) path: String,
    pub(crate) endpoints: Vec<EndpointView>,
    /// Set if its share of requests gets a local reply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
}

/// An endpoint of a backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EndpointView {
    pub(crate) address: String,
    /// `ready` or `draining`.
    pub(crate) state: &'static str,
    /// Whether it currently receives requests.
    pub(crate) used: bool,
    /// Set if it is unused because endpoints closer to the proxy are preferred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) nearer: Option<TopologyHint>,
    /// The remaining ejection time on a running proxy, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ejected_for_seconds: Option<u64>,
    /// Whether a running proxy has it in slow start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) slow_start: bool,
    /// Whether it fails an active health check on a running proxy, or waits for its first.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unhealthy: bool,
}

/// The topology hint by which other endpoints are preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TopologyHint {
    /// They are hinted for the proxy's node.
    Node,
    /// They are hinted for the proxy's zone.
    Zone,
}

/// Why a request reaches no rule.
#[derive(Clone, Debug)]
pub(super) struct Rejection {
    status: Option<u16>,
    pub(super) reason: Reason,
    pub(super) message: String,
}

impl Rejection {
    /// A local reply with this status.
    pub(super) fn with(status: u16, reason: Reason, message: String) -> Rejection {
        Rejection { status: Some(status), reason, message }
    }

    /// The connection is closed without a response.
    pub(super) fn closed(reason: Reason, message: String) -> Rejection {
        Rejection { status: None, reason, message }
    }

    /// Whether a typo in the host, port or path could be the cause.
    pub(super) fn may_be_a_typo(&self) -> bool {
        !matches!(
            self.reason,
            Reason::BadRequest
                | Reason::AmbiguousPath
                | Reason::Misdirected
                | Reason::NoCertificate
                | Reason::FilterUnresolved
        )
    }
}

impl Explanation {
    pub(super) fn new(query: &RequestQuery) -> Explanation {
        Explanation {
            outcome: Outcome::Reject,
            status: None,
            grpc_status: None,
            reason: None,
            message: None,
            location: None,
            request: RequestView {
                method: query.method.clone(),
                scheme: scheme_name(query.scheme),
                host: query.host().map_or_else(|_| query.server.clone(), std::borrow::Cow::into_owned),
                port: query.port,
                path: query.path.clone(),
                query: query.query.clone(),
            },
            address: None,
            tls: None,
            gateway: None,
            listener: None,
            listener_filters: Vec::new(),
            rival_listeners: Vec::new(),
            route: None,
            rule: None,
            matched: None,
            filters: Vec::new(),
            timeouts: None,
            retry: None,
            policies: Vec::new(),
            backends: Vec::new(),
            candidates: Vec::new(),
            nearest: Vec::new(),
            not_served: Vec::new(),
        }
    }

    /// The endpoints of each backend, with its object and port.
    pub(super) fn endpoints(&mut self) -> impl Iterator<Item = (&Object, Option<u16>, &mut [EndpointView])> {
        self.backends.iter_mut().map(|one| (&one.object, one.port, &mut *one.endpoints))
    }

    pub(super) fn reject(&mut self, rejection: Rejection, grpc: bool) {
        self.outcome = Outcome::Reject;
        self.reason = Some(rejection.reason.as_str());
        self.message = Some(rejection.message);
        self.status = rejection.status;
        if grpc {
            self.convert_to_grpc();
        }
    }

    /// Converts a local error reply to a gRPC trailers-only response.
    pub(super) fn convert_to_grpc(&mut self) {
        if let Some(status) = self.status.filter(|status| *status >= 400) {
            let (status, grpc_status) = grpc_answer(status);
            (self.status, self.grpc_status) = (Some(status), Some(grpc_status));
        }
    }

    pub(super) fn set_listener(&mut self, listener: &Listener) {
        self.gateway = Some(Object::of(&listener.id.gateway));
        self.listener = Some(ListenerView::of(listener));
    }

    pub(super) fn set_rule(&mut self, matched: &Matched<'_, ()>) {
        let rule = matched.entry().rule();
        self.route = Some(Object::of(&rule.id.route));
        self.rule = Some(RuleView::of(rule));
        self.matched = MatchView::of(rule, matched.match_index(), matched.hostname());
    }
}

impl Object {
    pub(super) fn of(origin: &Origin) -> Object {
        Object {
            kind: origin.kind.as_ref().to_owned(),
            namespace: origin.namespace.as_ref().to_owned(),
            name: origin.name.as_ref().to_owned(),
        }
    }
}

impl RuleView {
    pub(super) fn of(rule: &Rule) -> RuleView {
        RuleView { index: rule.id.index, name: rule.id.name.as_deref().map(str::to_owned) }
    }
}

impl ListenerView {
    pub(super) fn of(listener: &Listener) -> ListenerView {
        let hostname = listener.hostname.to_string();
        ListenerView {
            name: listener.id.name.as_ref().to_owned(),
            owner: Object::of(&listener.id.owner),
            port: listener.port,
            protocol: listener.protocol.as_str(),
            hostname: (hostname != "*").then_some(hostname),
        }
    }
}
