//! Retry policies.
//!
//! Most rules have the default policy, which is therefore set on the cluster. Repeated on each route, it would make up half
//! of a table's size, and a third of Envoy's time to apply a change. But a cluster's policy overrides a route's. So a rule
//! with a policy of its own uses a second Envoy cluster for the same backend, which has no policy.

use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::config::route::v3::RetryPolicy;
use envoy_types::pb::envoy::config::route::v3::retry_policy::{
    RetryBackOff, RetryHostPredicate, retry_host_predicate,
};
use envoy_types::pb::envoy::extensions::retry::host::previous_hosts::v3::PreviousHostsPredicate;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::{
    Alpn, Cluster, Filter, Listener, ResendPolicy, Retry, RetryTrigger, Rule, Timeouts, UpstreamProtocol,
};

use super::RuleContext;
use super::matching::{header, with_header_match};
use super::proto::{Action, Route};
use crate::values::{any, duration, matcher, number, regex};

/// The conditions that are retried by default: connection failures, and streams that the backend refused without
/// processing them.
const UNPROCESSED_CONDITIONS: &str = "connect-failure,refused-stream";

/// The idempotent methods (RFC 9110 §9.2.2).
const IDEMPOTENT_METHODS: &str = "GET|HEAD|PUT|DELETE|OPTIONS|TRACE";

/// How often Envoy may select an endpoint again, to find one that the request has not tried. The number is high because the
/// least-request balancer favours the endpoint that has just failed, which has the fewest active requests. With two
/// endpoints, it selects that one three times in four.
const HOST_SELECTION_ATTEMPTS: i64 = 50;

/// The retries of the default policy. One retry would be too few: two endpoints often fail together, because they are on
/// the same node.
const CONNECT_RETRIES: u32 = 2;

/// The retries of the default policy if the backend may speak HTTP/2. Such a backend refuses streams beyond its limit and
/// after its GOAWAY, and a retry may be refused again on the next connection, so more retries are needed. Envoy has a single
/// count for all conditions, so the number applies to connection failures too.
const HTTP2_RETRIES: u32 = 10;

/// Envoy's own defaults. A value that equals them is left out of the configuration.
const ENVOY_DEFAULT_RETRIES: u32 = 1;
const ENVOY_DEFAULT_BACKOFF: Duration = Duration::from_millis(25);

/// The maximum backoff as a multiple of the base, as in Envoy's default.
const MAX_BACKOFF_FACTOR: u32 = 10;

/// How much of a request body Envoy keeps for a retry, in bytes. Envoy goes on reading the body while it waits to connect
/// again, and responds 507 if the body exceeds this limit. The limit cannot be much higher, because every upload may take
/// this much memory.
const RETRY_BUFFER_BYTES: u64 = 8 << 20;
/// Envoy's default limit for buffered bodies, in bytes.
const ENVOY_DEFAULT_BUFFER_BYTES: u64 = 1 << 20;

/// The body buffer limit of a listener's virtual hosts. `None` if a policy or an EnvoyPatchPolicy sets the buffer limit of
/// the listener's connections. Envoy then uses that limit, which a limit here would override.
pub(super) fn host_buffer_limit(listener: &Listener) -> Option<UInt64Value> {
    let mut patches = listener.tuning.patches.iter().flat_map(|set| &set.patches);
    let is_patched = patches.any(|patch| patch.operation.contains("buffer_limit_bytes"));
    if is_patched || listener.client.socket.buffer_bytes.is_some() {
        return None;
    }
    Some(UInt64Value { value: RETRY_BUFFER_BYTES })
}

/// The body buffer limit of a rule's routes. `None` if they inherit that of the virtual host or connection.
pub(super) fn route_buffer_limit(rule: &Rule, listener: &Listener) -> Option<UInt64Value> {
    // The same limit bounds the bodies that Lua scripts and external processors can buffer. The virtual host raises it only
    // for the sake of retries, so a rule with such an extension goes back to Envoy's default.
    let host_limit = host_buffer_limit(listener);
    let has_extension =
        rule.filters.iter().any(|filter| matches!(filter, Filter::Lua(_) | Filter::ExtProc(_)));
    let lowered_limit =
        (has_extension && host_limit.is_some()).then_some(UInt64Value { value: ENVOY_DEFAULT_BUFFER_BYTES });

    let Some(rule_bytes) = rule.options.as_ref().and_then(|options| options.body_buffer_bytes) else {
        return lowered_limit;
    };

    // A rule's own limit can only raise the one that would otherwise apply.
    let connection_bytes = listener.client.socket.buffer_bytes.map_or(ENVOY_DEFAULT_BUFFER_BYTES, u64::from);
    let inherited_bytes = lowered_limit.or(host_limit).map_or(connection_bytes, |limit| limit.value);
    Some(UInt64Value { value: inherited_bytes.max(rule_bytes.into()) })
}

/// Whether a rule has the default policy.
pub(super) fn is_default(rule: &Rule) -> bool {
    rule.retry.is_none() && rule.timeouts.backend_request.is_none()
}

/// The default policy: a request that was not processed is retried on another endpoint.
pub(crate) fn default_policy(cluster: &Cluster) -> RetryPolicy {
    let policy = policy(None, &Timeouts::default());
    if may_speak_http2(cluster) { with_http2_retries(policy) } else { policy }
}

/// The policy to set on a rule's routes. `None` for the default policy, which is set on the clusters.
pub(super) fn route_policy(rule: &Rule, context: &RuleContext<'_>) -> Option<RetryPolicy> {
    if is_default(rule) {
        return None;
    }

    let mut policy = policy(rule.retry.as_deref(), &rule.timeouts);
    policy.per_try_idle_timeout = rule.proxying().map(|proxying| duration(proxying.read_timeout));

    // The *resend* policy says when to retry a request that the backend may already have processed. If it applies to any
    // method, its conditions are added here. If it applies only to idempotent methods, `with_idempotent_retries` adds them.
    if let Some(retry) = &rule.retry
        && let Some(resend) = &retry.options.resend
        && resend.any_method
    {
        ResendConditions::from_policy(resend).add_to(&mut policy);
    }

    // A rule that has only a timeout retries as often as the default policy would.
    if rule.retry.is_none() && context.has_backend(rule, may_speak_http2) {
        return Some(with_http2_retries(policy));
    }
    Some(policy)
}

/// Whether requests to a cluster may use HTTP/2: always, by following the client's protocol, or by ALPN.
fn may_speak_http2(cluster: &Cluster) -> bool {
    let offers_http2 = |protocols: &[Alpn]| protocols.contains(&Alpn::H2);
    let may_negotiate = cluster.tls.as_ref().is_some_and(|tls| tls.alpn.as_deref().is_none_or(offers_http2));
    cluster.key.protocol == UpstreamProtocol::Http2 || cluster.policy.use_client_protocol || may_negotiate
}

fn with_http2_retries(policy: RetryPolicy) -> RetryPolicy {
    RetryPolicy { num_retries: Some(number(HTTP2_RETRIES)), ..policy }
}

/// The policy for the requests that a filter sends to a service, such as an authorization check. Envoy's type for this has
/// no list of status codes, so that list is left out.
pub(crate) fn service_retries(retry: &Retry) -> core::RetryPolicy {
    let RetryBackOff { base_interval, max_interval } = back_off(retry.backoff, retry.options.max_backoff);
    core::RetryPolicy {
        retry_on: policy(Some(retry), &Timeouts::default()).retry_on,
        num_retries: Some(number(retry.attempts)),
        retry_back_off: Some(core::BackoffStrategy { base_interval, max_interval }),
        ..core::RetryPolicy::default()
    }
}

/// If a rule retries idempotent requests after more kinds of failure than other requests, adds copies of its routes
/// that match those methods. The copies come first. They are needed because Envoy cannot limit one retry condition to
/// some methods.
pub(super) fn with_idempotent_retries(rule: &Rule, routes: Vec<Route>) -> Vec<Route> {
    let Some(extra_conditions) = idempotent_conditions(rule) else { return routes };
    let is_idempotent = header(":method", matcher(MatchPattern::SafeRegex(regex(IDEMPOTENT_METHODS))));

    let mut all_routes = Vec::with_capacity(2 * routes.len());
    for mut copy in routes.iter().cloned() {
        if let Some(Action::Route(action)) = &mut copy.action
            && let Some(policy) = &mut action.retry_policy
        {
            extra_conditions.add_to(policy);
            all_routes.push(with_header_match(copy, &is_idempotent));
        }
    }
    all_routes.extend(routes);
    all_routes
}

/// Retry conditions for a request that an endpoint may have processed.
struct ResendConditions<'r> {
    /// Whether resets and per-try timeouts are retried. Envoy counts a timeout as a reset, so it retries both or neither. For a
    /// resend policy, this is set only if the policy asks for both.
    resets_and_timeouts: bool,
    /// The statuses that are retried.
    codes: &'r [u16],
}

impl ResendConditions<'_> {
    fn from_policy(resend: &ResendPolicy) -> ResendConditions<'_> {
        ResendConditions {
            resets_and_timeouts: resend.after_reset && resend.after_timeout,
            codes: &resend.codes,
        }
    }

    fn add_to(&self, policy: &mut RetryPolicy) {
        if self.resets_and_timeouts {
            policy.retry_on.push_str(",reset");
        }
        if !self.codes.is_empty() {
            policy.retry_on.push_str(",retriable-status-codes");
            policy.retriable_status_codes.extend(self.codes.iter().copied().map(u32::from));
        }
    }
}

/// The retry conditions that apply only to idempotent requests. `None` if there are none.
///
/// If the rule has a resend policy, these are its conditions. Otherwise the only such condition is the `backendRequest`
/// timeout, and not even that if the rule has its own list of triggers.
fn idempotent_conditions(rule: &Rule) -> Option<ResendConditions<'_>> {
    let options = &rule.retry.as_ref()?.options;
    let conditions = match &options.resend {
        Some(resend) if resend.any_method => return None,
        Some(resend) => ResendConditions::from_policy(resend),
        None => ResendConditions {
            resets_and_timeouts: options.triggers.is_none() && rule.timeouts.backend_request.is_some(),
            codes: &[],
        },
    };
    (conditions.resets_and_timeouts || !conditions.codes.is_empty()).then_some(conditions)
}

/// Envoy's retry policy for a rule's settings, or for the default ones if `retry` is `None`. Each retry goes to another
/// endpoint if possible. Values that equal Envoy's defaults are left out.
fn policy(retry: Option<&Retry>, timeouts: &Timeouts) -> RetryPolicy {
    // As in the Gateway API, `attempts` counts the retries, without the first try.
    let attempts = retry.map_or(CONNECT_RETRIES, |retry| retry.attempts);
    let codes = retry.map_or(&[][..], |retry| &*retry.codes);
    let backoff = retry.map_or(Retry::DEFAULT_BACKOFF, |retry| retry.backoff);
    let max_backoff = retry.and_then(|retry| retry.options.max_backoff);

    let mut conditions = match retry.and_then(|retry| retry.options.triggers.as_ref()) {
        None => vec![UNPROCESSED_CONDITIONS],
        Some(triggers) => triggers.iter().copied().filter_map(condition).collect(),
    };
    if !codes.is_empty() {
        conditions.push("retriable-status-codes");
    }
    RetryPolicy {
        retry_on: conditions.join(","),
        num_retries: (attempts != ENVOY_DEFAULT_RETRIES).then(|| number(attempts)),
        per_try_timeout: timeouts.backend_request.map(duration),
        retriable_status_codes: codes.iter().map(|code| u32::from(*code)).collect(),
        retry_back_off: (backoff != ENVOY_DEFAULT_BACKOFF || max_backoff.is_some())
            .then(|| back_off(backoff, max_backoff)),
        retry_host_predicate: vec![RetryHostPredicate {
            name: "envoy.retry_host_predicates.previous_hosts".to_owned(),
            config_type: Some(retry_host_predicate::ConfigType::TypedConfig(any(&PreviousHostsPredicate {}))),
        }],
        host_selection_retry_max_attempts: HOST_SELECTION_ATTEMPTS,
        ..RetryPolicy::default()
    }
}

/// Envoy's name for a trigger. `None` for a gRPC status that the model does not allow.
fn condition(trigger: RetryTrigger) -> Option<&'static str> {
    Some(match trigger {
        RetryTrigger::ServerError => "5xx",
        RetryTrigger::GatewayError => "gateway-error",
        RetryTrigger::Reset => "reset",
        RetryTrigger::ResetBeforeRequest => "reset-before-request",
        RetryTrigger::ConnectFailure => "connect-failure",
        RetryTrigger::Conflict => "retriable-4xx",
        RetryTrigger::RefusedStream => "refused-stream",
        RetryTrigger::GrpcStatus(1) => "cancelled",
        RetryTrigger::GrpcStatus(4) => "deadline-exceeded",
        RetryTrigger::GrpcStatus(8) => "resource-exhausted",
        RetryTrigger::GrpcStatus(13) => "internal",
        RetryTrigger::GrpcStatus(14) => "unavailable",
        RetryTrigger::GrpcStatus(_) => return None,
    })
}

fn back_off(backoff: Duration, max_backoff: Option<Duration>) -> RetryBackOff {
    // Envoy's backoff is in whole milliseconds, and at least one. Its base must not exceed its maximum.
    let base = backoff.min(max_backoff.unwrap_or(backoff)).max(Duration::from_millis(1));
    let max = max_backoff.unwrap_or(base.saturating_mul(MAX_BACKOFF_FACTOR)).max(base);
    RetryBackOff { base_interval: Some(duration(base)), max_interval: Some(duration(max)) }
}
