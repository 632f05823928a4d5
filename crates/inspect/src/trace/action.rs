//! Fills in the part of a request's `Explanation` that follows from its matched rule: the rule's filters, its backends
//! with their endpoints, and the outcome (forward, redirect or local reply).
//!
//! The filters are only described here, as `FilterView`s. They are run by the `evaluation` module.

use std::sync::Arc;
use std::time::Duration;

use portcullis_filters::{CompiledRedirect, rewritten};
use portcullis_model::{
    Action, AuthProtocol, Compression, Cors, DynamicRewrite, Endpoint, EndpointState, Endpoints,
    ExternalAuth, Failure, Filter, FilterChain, HeaderModifier, HeaderName, HeaderValue, HostSource,
    ListOrWildcard, Listener, Locality, Mirror, Model, Origins, PathRewrite, Reason, Redirect,
    RedirectPortTooHigh, ResendPolicy, Retry, RewriteUrl, Rule, Selection, Substitution, Target,
    WeightedBackend,
};

use super::authentication_skip::{SkipView, is_skipped};
use super::explanation::{
    BackendView, Change, CorsView, EndpointView, Explanation, FilterView, HeadersView, Object, Outcome,
    RetryView, TimeoutsView, TopologyHint,
};
use super::matching::RuleMatch;
use super::preparation::Client;
use super::query::RequestQuery;
use super::{
    access_control, endpoint_picker, extension_filters, ingress_filters, policy_filters, security_filters,
};
use crate::credentials;
use crate::effective_policies::PolicyView;
use crate::fallbacks::{SKIPPED_BACKEND, can_fall_back};

/// The host and path of a request before its rule's rewrites and redirects apply. Those apply at the end of the filter
/// chain.
struct Url<'r> {
    /// The Host header as sent, with port and case, which is what backends receive.
    authority: &'r str,
    path: &'r str,
    /// The path that the rule matched. It differs from `path` if an nginx snippet has rewritten the path since.
    matched_path: &'r str,
    /// The length of the matched path prefix, which a prefix rewrite replaces.
    prefix_len: Option<usize>,
}

/// Records the rule, its protections, its filters in the order in which they run, its backends and the outcome of its
/// action.
///
/// `query` is the request as it is at the end of the filter chain, before rewrites, and with a canonical path.
/// `matched_path` is the path that the rule matched, which a filter may have changed since.
pub(super) fn record(
    model: &Model,
    listener: &Arc<Listener>,
    rule_match: RuleMatch<'_>,
    matched_path: &str,
    query: &RequestQuery,
    client: Client,
    explanation: &mut Explanation,
) {
    let rule = rule_match.rule();
    explanation.set_rule(&rule_match.matched);
    explanation.served_by = Some((Arc::clone(listener), Arc::clone(rule)));

    let is_skipped_by_client = |filter: &Filter| is_skipped(rule, filter, client);
    explanation.protected_by =
        access_control::protected_by_unskipped(listener, rule, rule_match.is_preflight, is_skipped_by_client);

    let prefix_len = rule_match.matched.prefix_len();
    let url = Url { authority: query.authority(), path: &query.path, matched_path, prefix_len };
    let mut filters = listener.filter_chain(rule, None).rule;
    filters.retain(|filter| !is_skipped_by_client(filter));
    explanation.filters = filters.iter().map(|filter| url.view_in_rule(filter, Some(rule), query)).collect();
    explanation.skip_authentication = SkipView::new(rule, client);

    explanation.timeouts = timeouts(rule);
    explanation.retry = rule.retry.as_deref().map(retry);
    let policies = rule.options.iter().flat_map(|options| options.effective_policies());
    explanation.policies.extend(policies.map(|policy| PolicyView::new(policy)));

    match &rule.action {
        Action::Fail(failure) => {
            respond(explanation, failure.status, failure.reason.as_str(), &failure.message);
        }
        Action::Respond(response) => {
            let status = response.status.unwrap_or(200);
            respond(explanation, status, Reason::DirectResponse.as_str(), "the rule has a direct response");
        }
        Action::Redirect(redirect) => match url.location(redirect, rule, listener, query) {
            Ok(location) => record_redirect(redirect.status, &location, explanation),
            Err(error) => respond(explanation, 500, Reason::RuleInvalid.as_str(), &error.to_string()),
        },
        Action::Forward(forward) => {
            let primaries = forward.backends.iter().filter(|backend| !backend.is_fallback);
            let total_weight: u64 = primaries.map(|backend| u64::from(backend.weight)).sum();

            let mut backends = Vec::with_capacity(forward.backends.len());
            for backend in &forward.backends {
                let chain = listener.filter_chain(rule, Some(backend));
                backends.push(backend_view(model, &chain, backend, total_weight, &url, query));
            }
            if can_fall_back(model, &forward.backends) {
                skip_backends_without_endpoints(&mut backends);
            }
            explanation.backends = backends;
            explanation.outcome = Outcome::Forward;
            record_error_if_all_backends_fail(explanation);
        }
    }

    if rule_match.is_preflight {
        record_preflight(query, rule, explanation);
    }
}

/// Replaces the 503 of each backend without endpoints by a remark, for a rule whose fallback can serve.
fn skip_backends_without_endpoints(backends: &mut [BackendView]) {
    for backend in backends {
        if backend.reason == Some(Reason::NoEndpoint.as_str()) {
            backend.status = None;
            backend.reason = None;
            backend.message = Some(SKIPPED_BACKEND.to_owned());
        }
    }
}

fn record_redirect(status: u16, location: &[u8], explanation: &mut Explanation) {
    let location = String::from_utf8_lossy(location).into_owned();
    explanation.filters.push(FilterView::RequestRedirect { location: location.clone(), status });
    explanation.redirect(status, location);
}

/// Describes an ExternalAuth filter for a request with this path.
pub(super) fn view_of_auth(auth: &ExternalAuth, path: &str) -> FilterView {
    let auth_path = match &auth.protocol {
        AuthProtocol::Http { path_prefix, .. } => {
            let path_override = auth.options.as_ref().and_then(|options| options.path_override.as_deref());
            match path_override {
                Some(path_override) => Some(path_override.to_owned()),
                None => Some(format!("{path_prefix}{path}")),
            }
        }
        AuthProtocol::Grpc => None,
    };
    FilterView::ExternalAuth { object: Object::from_origin(&auth.origin), port: auth.port, path: auth_path }
}

/// Records that the CORS filter responds instead of a backend.
fn record_preflight(query: &RequestQuery, rule: &Rule, explanation: &mut Explanation) {
    let allowed = match (rule.cors(), query.header("origin")) {
        (Some(cors), Some(origin)) => cors.allows(origin),
        _ => false,
    };
    let message = if allowed { "the origin is allowed" } else { "the origin is not allowed" };
    respond(explanation, 200, Reason::Preflight.as_str(), message);

    // `record` has listed the rule's backends, but a preflight request reaches none of them.
    explanation.backends.clear();
}

/// Records that the proxy responds itself, with a local reply.
pub(super) fn respond(explanation: &mut Explanation, status: u16, reason: &'static str, message: &str) {
    explanation.outcome = Outcome::Respond;
    explanation.status = Some(status);
    explanation.reason = Some(reason);
    explanation.message = Some(message.to_owned());
}

/// If no backend with a weight can serve the request, records the error of the one with the largest weight.
///
/// A backend or its endpoint picker may fail only because it has no endpoints at the moment. That is a temporary
/// state, and not a property of the configuration. So if at least one backend fails for that reason, the status is
/// recorded, but the outcome stays `Forward`.
pub(super) fn record_error_if_all_backends_fail(explanation: &mut Explanation) {
    let weighted: Vec<&BackendView> =
        explanation.backends.iter().filter(|backend| backend.weight > 0).collect();
    // A backend has a status only if it cannot serve.
    if weighted.iter().any(|backend| backend.status.is_none()) {
        return;
    }

    let is_transient = weighted.iter().any(|backend| backend.lacks_endpoints());
    // `max_by_key` returns the last of equals, so reversing gives the first.
    let heaviest = weighted.into_iter().rev().max_by_key(|backend| backend.weight).cloned();
    if let Some(BackendView { status: Some(status), reason: Some(reason), message, .. }) = heaviest {
        respond(explanation, status, reason, &message.unwrap_or_default());

        // `respond` has just set the outcome to `Respond`. Undo that for a transient failure.
        explanation.outcome = if is_transient { Outcome::Forward } else { Outcome::Respond };
    }
}

/// Describes one backend: its share of `total_weight`, its endpoints, the host and path that it receives, and the local
/// reply if it cannot serve.
fn backend_view(
    model: &Model,
    chain: &FilterChain<'_>,
    backend: &WeightedBackend,
    total_weight: u64,
    url: &Url<'_>,
    query: &RequestQuery,
) -> BackendView {
    let endpoints = match &backend.target {
        Target::Cluster(key) => model.endpoints.get(&key.endpoints),
        Target::Fail(_) => None,
    };
    let endpoints = endpoints.map_or_default(|endpoints| endpoint_views(endpoints, &query.locality));

    let (status, reason, message) = match local_reply(model, backend, &endpoints) {
        Some(reply) => (Some(reply.status), Some(reply.reason), Some(reply.message)),
        None => (None, None, None),
    };
    let (host, path) = url.forwarded(chain, query);
    let share = if backend.is_fallback {
        0.0
    } else {
        f64::from(backend.weight) * 100.0 / (total_weight.max(1) as f64)
    };
    let filters = chain.backend.iter().map(|filter| match filter {
        Filter::EndpointPicker(picker) => FilterView::EndpointPicker(endpoint_picker::view_in(model, picker)),
        other => url.view(other, query),
    });

    BackendView {
        object: Object::from_origin(&backend.origin),
        port: backend.port,
        weight: backend.weight,
        fallback: backend.is_fallback,
        fallback_level: backend.fallback_level,
        share,
        filters: filters.collect(),
        host,
        path,
        endpoints,
        status,
        reason,
        message,
    }
}

/// What the proxy responds in place of a backend that cannot serve.
struct LocalReply {
    status: u16,
    reason: &'static str,
    message: String,
}

/// The local reply to requests for a backend with these endpoints. `None` if the backend can serve.
fn local_reply(model: &Model, backend: &WeightedBackend, endpoints: &[EndpointView]) -> Option<LocalReply> {
    let cluster_key = match &backend.target {
        Target::Cluster(key) => key,
        Target::Fail(Failure { status, reason, message }) => {
            let message = message.as_ref().to_owned();
            return Some(LocalReply { status: *status, reason: reason.as_str(), message });
        }
    };

    // A dynamic forward proxy resolves the request's host, and so needs no configured endpoints.
    if model.clusters.get(cluster_key).is_some_and(|cluster| cluster.is_dynamic_resolver) {
        return None;
    }
    // An InferencePool's endpoint picker is called first, so its failure takes precedence over missing endpoints.
    if let Some((status, reason, message)) = endpoint_picker::failure(model, backend) {
        return Some(LocalReply { status, reason, message });
    }
    if endpoints.iter().any(|endpoint| endpoint.used) {
        return None;
    }
    let message = "it has no available endpoint".to_owned();
    Some(LocalReply { status: 503, reason: Reason::NoEndpoint.as_str(), message })
}

/// The endpoints, and whether a proxy at this locality uses each.
pub(super) fn endpoint_views(endpoints: &Endpoints, locality: &Locality) -> Vec<EndpointView> {
    let selection = Selection::of(endpoints, locality);
    endpoints.endpoints.iter().map(|endpoint| endpoint_view(endpoint, selection, locality)).collect()
}

fn endpoint_view(endpoint: &Endpoint, selection: Selection, locality: &Locality) -> EndpointView {
    let used = selection.includes(endpoint, locality);
    let state = match endpoint.state {
        EndpointState::Draining => "draining",
        EndpointState::Ready => "ready",
    };

    // Topology-aware routing leaves a ready endpoint unused if others are nearer to the proxy.
    let nearer = match (endpoint.state, selection) {
        (EndpointState::Ready, Selection::SameNode) if !used => Some(TopologyHint::Node),
        (EndpointState::Ready, Selection::SameZone) if !used => Some(TopologyHint::Zone),
        _ => None,
    };

    EndpointView {
        address: endpoint.address.to_string(),
        state,
        used,
        nearer,
        ejected_for_seconds: None,
        slow_start: false,
        unhealthy: false,
        consecutive_failures: None,
    }
}

/// Describes one filter for a request, without knowing which path prefix its rule has matched.
pub(crate) fn filter_view(filter: &Filter, rule: Option<&Rule>, query: &RequestQuery) -> FilterView {
    let url =
        Url { authority: query.authority(), path: &query.path, matched_path: &query.path, prefix_len: None };
    url.view_in_rule(filter, rule, query)
}

impl Url<'_> {
    /// Describes a filter like `view`. For a client rate limit it also shows the key, which is stored in the rule and
    /// not in the filter.
    fn view_in_rule(&self, filter: &Filter, rule: Option<&Rule>, query: &RequestQuery) -> FilterView {
        if let (Filter::ClientRateLimit(limit), Some(rule)) = (filter, rule) {
            let extras = rule.parse_extras().ok();
            let key = extras.as_ref().and_then(|extras| extras.limit_key(limit));
            return ingress_filters::rate_limit(limit, key);
        }
        self.view(filter, query)
    }

    /// Describes a filter. A rewrite is shown as what it does to this URL.
    fn view(&self, filter: &Filter, query: &RequestQuery) -> FilterView {
        match filter {
            Filter::RequestHeaders(modifier) => FilterView::RequestHeaderModifier(headers(modifier)),
            Filter::ResponseHeaders(modifier) => FilterView::ResponseHeaderModifier(headers(modifier)),
            Filter::Rewrite(rewrite) => self.rewrite_view(rewrite),
            Filter::Mirror(mirror) => mirror_view(mirror),
            // External authorization runs before the snippets, so its service gets the path before their rewrites.
            Filter::Auth(auth) => view_of_auth(auth, self.matched_path),
            Filter::Cors(cors) => FilterView::Cors(cors_view(cors, query)),
            Filter::Compression(compression) => compression_view(compression),
            Filter::DynamicRewrite(rewrite) => self.dynamic_rewrite_view(rewrite, query),
            Filter::ResponseOverride(filter) => {
                FilterView::ResponseOverride { summary: policy_filters::response_override(filter) }
            }
            Filter::Fault(filter) => FilterView::FaultInjection { summary: policy_filters::fault(filter) },
            Filter::Session(filter) => {
                FilterView::SessionPersistence { summary: policy_filters::session(filter) }
            }
            Filter::RequestBuffer(filter) => FilterView::RequestBuffer { limit: filter.limit },
            Filter::LocalRateLimit(filter) => FilterView::LocalRateLimit {
                summary: policy_filters::rate_limit("local", filter.rules.iter()),
            },
            Filter::GlobalRateLimit(filter) => FilterView::GlobalRateLimit {
                summary: policy_filters::rate_limit("global", filter.rules.iter().map(|rule| &rule.limit)),
            },
            Filter::BandwidthLimit(filter) => {
                FilterView::BandwidthLimit { summary: policy_filters::bandwidth(filter) }
            }
            Filter::Credential(filter) => {
                FilterView::CredentialInjection { summary: policy_filters::credential(filter) }
            }
            Filter::Csrf(filter) => FilterView::Csrf { summary: security_filters::csrf(filter) },
            Filter::ApiKeyAuth(filter) => {
                FilterView::ApiKeyAuth { summary: security_filters::api_key_auth(filter) }
            }
            Filter::BasicAuth(filter) => {
                FilterView::BasicAuth { summary: security_filters::basic_auth(filter) }
            }
            Filter::Oidc(filter) => FilterView::Oidc { summary: security_filters::oidc(filter) },
            Filter::Jwt(filter) => FilterView::Jwt { summary: security_filters::jwt(filter) },
            Filter::BodyLimit(filter) => ingress_filters::body_limit(*filter),
            Filter::ClientRateLimit(filter) => ingress_filters::rate_limit(filter, None),
            Filter::ClientCertificate(filter) => ingress_filters::client_certificate(filter),
            Filter::ClientConcurrencyLimit(filter) => ingress_filters::concurrency_limit(filter),
            Filter::Directives(filter) => ingress_filters::directives(filter),
            Filter::ErrorPages(filter) => ingress_filters::error_pages(filter),
            Filter::ForwardAuth(filter) => ingress_filters::forward_auth(filter),
            Filter::ProxyHeaders(filter) => ingress_filters::proxy_headers(filter),
            Filter::AddressFilter(filter) => ingress_filters::address_filter(filter),
            Filter::Authorization(filter) => {
                FilterView::Authorization { summary: security_filters::authorization(filter) }
            }
            Filter::Lua(filter) => FilterView::Lua { summary: extension_filters::lua(filter) },
            Filter::ExtProc(filter) => FilterView::ExtProc { summary: extension_filters::ext_proc(filter) },
            Filter::EndpointPicker(picker) => FilterView::EndpointPicker(endpoint_picker::view(picker)),
            Filter::GrpcJsonTranscoder(filter) => policy_filters::transcoder(filter),
            Filter::Wasm(filter) => FilterView::Wasm { summary: extension_filters::wasm(filter) },
            Filter::DynamicModule(filter) => {
                FilterView::DynamicModule { summary: extension_filters::dynamic_module(filter) }
            }
        }
    }

    fn rewrite_view(&self, rewrite: &RewriteUrl) -> FilterView {
        let host = rewrite.hostname.as_ref().map(|hostname| hostname.as_str().to_owned());
        let path = rewrite.path.as_ref().map(|change| self.rewritten(change));
        self.url_change_view(host, path)
    }

    fn dynamic_rewrite_view(&self, rewrite: &DynamicRewrite, query: &RequestQuery) -> FilterView {
        self.url_change_view(self.dynamic_host(rewrite, query), self.dynamic_path(rewrite))
    }

    /// Describes a rewrite of this URL to a new host and path. `None` leaves that part as it is.
    fn url_change_view(&self, new_host: Option<String>, new_path: Option<String>) -> FilterView {
        FilterView::UrlRewrite {
            host: new_host.map(|after| Change { before: self.authority.to_owned(), after }),
            path: new_path.map(|after| Change { before: self.path.to_owned(), after }),
        }
    }

    /// The host as sent, without the port.
    fn host(&self) -> &str {
        match self.authority.rsplit_once(':') {
            // In `[::1]`, the last colon belongs to the address.
            Some((host, port)) if !port.ends_with(']') => host,
            _ => self.authority,
        }
    }

    fn rewritten(&self, change: &PathRewrite) -> String {
        rewritten(change, self.path, self.prefix_len).into_owned()
    }

    /// The host and path that a backend receives. Rewrites do not build on each other: each applies to this `Url`, so the
    /// last one in the chain wins.
    fn forwarded(&self, chain: &FilterChain<'_>, query: &RequestQuery) -> (String, String) {
        let last_to_first = || chain.rule.iter().chain(&chain.backend).rev().copied();
        let host = last_to_first().find_map(|filter| match filter {
            Filter::DynamicRewrite(rewrite) => self.dynamic_host(rewrite, query),
            other => other.host().map(str::to_owned),
        });
        let path = last_to_first().find_map(|filter| match self.view(filter, query) {
            FilterView::UrlRewrite { path, .. } => path.map(|change| change.after),
            _ => None,
        });

        (host.unwrap_or_else(|| self.authority.to_owned()), path.unwrap_or_else(|| self.path.to_owned()))
    }

    fn dynamic_path(&self, rewrite: &DynamicRewrite) -> Option<String> {
        self.substituted(rewrite.path.as_ref()?)
    }

    fn dynamic_host(&self, rewrite: &DynamicRewrite, query: &RequestQuery) -> Option<String> {
        match rewrite.host.as_ref()? {
            HostSource::Header(header) => {
                let (_, value) = query.headers.iter().find(|(name, _)| name == header)?;
                Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
            }
            HostSource::Endpoint => Some("<endpoint hostname>".to_owned()),
            HostSource::Path(substitution) => self.substituted(substitution),
        }
    }

    /// The result of a regular expression substitution on the path, if it has one.
    fn substituted(&self, substitution: &Substitution) -> Option<String> {
        /// The default of the `head-bytes` limit.
        const MAX_BYTES: usize = 64 * 1024;
        let result = substitution.apply(self.path.as_bytes(), MAX_BYTES)?;
        Some(String::from_utf8_lossy(&result).into_owned())
    }

    /// The Location header of a redirect.
    fn location(
        &self,
        redirect: &Redirect,
        rule: &Rule,
        listener: &Listener,
        query: &RequestQuery,
    ) -> Result<Vec<u8>, RedirectPortTooHigh> {
        let redirect = redirect.with_port_of_host(rule, listener.port, query.port_offset)?;
        let compiled = CompiledRedirect::compile(&redirect, query.scheme, listener.port, query.port_offset)?;
        let query = query.query.as_deref();
        let location = compiled.location(self.host(), self.path, query.map(str::as_bytes), self.prefix_len);
        Ok(location.unwrap_or_default()) // only `None` without a host, which a traced request always has
    }
}

fn mirror_view(mirror: &Mirror) -> FilterView {
    FilterView::RequestMirror {
        object: Object::from_origin(&mirror.origin),
        port: mirror.port,
        host: mirror.host.as_ref().map(|host| host.as_str().to_owned()),
        share: f64::from(mirror.share.numerator) * 100.0 / f64::from(mirror.share.denominator.max(1)),
    }
}

fn compression_view(compression: &Compression) -> FilterView {
    FilterView::Compression {
        codings: compression.compressors.iter().map(|offer| offer.coding.token().to_owned()).collect(),
        min_length: compression.compressors.iter().map(|offer| offer.min_length).min().unwrap_or(0),
    }
}

fn cors_view(cors: &Cors, query: &RequestQuery) -> CorsView {
    fn listed<T>(list: &ListOrWildcard<T>, text: impl Fn(&T) -> &str) -> Vec<String> {
        match list {
            ListOrWildcard::All => vec!["*".to_owned()],
            ListOrWildcard::Only(list) => list.iter().map(|item| text(item).to_owned()).collect(),
        }
    }

    CorsView {
        allow_origins: match &cors.origins {
            Origins::Any => vec!["*".to_owned()],
            Origins::Globs(globs) | Origins::LabelGlobs(globs) | Origins::GlobsAndRegexes { globs, .. } => {
                globs.iter().map(|glob| glob.as_str().to_owned()).collect()
            }
            Origins::Matching(patterns) => patterns.iter().map(ToString::to_string).collect(),
        },
        allow_origin_regexes: cors.origins.regexes().iter().map(|regex| regex.as_str().to_owned()).collect(),
        allow_credentials: cors.credentials,
        allow_methods: listed(&cors.methods, |method| method),
        allow_headers: listed(&cors.request_headers, |name| name.as_str()),
        expose_headers: listed(&cors.exposed_headers, |name| name.as_str()),
        max_age: cors.max_age,
        origin_allowed: query.header("origin").map(|origin| cors.allows(origin)),
    }
}

fn headers(modifier: &HeaderModifier) -> HeadersView {
    HeadersView {
        set: modifier.set.iter().map(shown_header).collect(),
        add: modifier.add.iter().map(shown_header).collect(),
        remove: modifier.remove.iter().map(|name| name.as_str().to_owned()).collect(),
    }
}

/// The name and value of a header as text, with the value redacted if it is a credential.
fn shown_header((name, value): &(HeaderName, HeaderValue)) -> (String, String) {
    let value = String::from_utf8_lossy(value.as_bytes());
    (name.as_str().to_owned(), credentials::shown(name.as_str(), &value).to_owned())
}

pub(crate) fn retry(retry: &Retry) -> RetryView {
    RetryView {
        attempts: retry.attempts,
        codes: retry.codes.clone(),
        backoff: duration(retry.backoff),
        resend: retry.options.resend.as_ref().and_then(resend),
    }
}

/// Says when a request is sent again, such as `reset, 503 if idempotent`. `None` if the policy has no condition.
fn resend(policy: &ResendPolicy) -> Option<String> {
    let mut conditions = Vec::new();
    if policy.after_reset {
        conditions.push("reset".to_owned());
    }
    if policy.after_timeout {
        conditions.push("timeout".to_owned());
    }
    conditions.extend(policy.codes.iter().map(u16::to_string));
    if conditions.is_empty() {
        return None;
    }

    let methods = if policy.any_method { "for any method" } else { "if idempotent" };
    Some(format!("{} {methods}", conditions.join(", ")))
}

/// The timeouts of a rule. `None` if it sets none.
fn timeouts(rule: &Rule) -> Option<TimeoutsView> {
    let timeouts = rule.timeouts;
    if timeouts.request.is_none() && timeouts.backend_request.is_none() {
        return None;
    }
    Some(TimeoutsView {
        request: timeouts.request.map(duration),
        backend_request: timeouts.backend_request.map(duration),
        until_response_head: rule.times_only_response_head(),
    })
}

/// Formats a Gateway API duration (GEP-2257), in milliseconds unless it is whole seconds.
pub(crate) fn duration(duration: Duration) -> String {
    match duration.subsec_millis() {
        0 => format!("{}s", duration.as_secs()),
        _ => format!("{}ms", duration.as_millis()),
    }
}
