//! Describes the filters, backends and outcome of the matched rule.

use std::sync::Arc;
use std::time::Duration;

use portcullis_filters::{CompiledRedirect, rewritten};
use portcullis_model::{
    Action, AuthProtocol, Compression, Cors, DynamicRewrite, Endpoint, EndpointState, Endpoints,
    ExternalAuth, Failure, Filter, FilterChain, HeaderModifier, HostSource, ListOrWildcard, Listener,
    Locality, Mirror, Model, Origins, PathRewrite, Reason, Redirect, RedirectPortTooHigh, ResendPolicy,
    Retry, RewriteUrl, Rule, Selection, Substitution, Target, WeightedBackend,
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

/// The host and path of a request, before the router's step.
struct Url<'r> {
    /// The Host header as sent, with port and case, which is what backends receive.
    authority: &'r str,
    path: &'r str,
    /// The path that the rule matched, before a snippet has changed it.
    matched_path: &'r str,
    /// The length of the matched path prefix, which a prefix rewrite replaces.
    prefix_len: Option<usize>,
}

/// Records the rule, its protections, its filters in the order in which they run, its backends and the outcome of its
/// action. `query` is the request as it reaches the router's step, with a canonical path.
pub(super) fn record(
    model: &Model,
    listener: &Arc<Listener>,
    found: RuleMatch<'_>,
    matched_path: &str,
    query: &RequestQuery,
    client: Client,
    explanation: &mut Explanation,
) {
    let rule = found.rule();
    explanation.set_rule(&found.matched);
    explanation.served_by = Some((Arc::clone(listener), Arc::clone(rule)));
    let skips = |filter: &Filter| is_skipped(rule, filter, client);
    explanation.protected_by = access_control::protected_without(listener, rule, found.is_preflight, skips);
    let prefix_len = found.matched.prefix_len();
    let url = Url { authority: query.authority(), path: &query.path, matched_path, prefix_len };
    let mut filters = listener.filter_chain(rule, None).rule;
    filters.retain(|filter| !skips(filter));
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
            let total: u64 = primaries.map(|backend| u64::from(backend.weight)).sum();
            let describe = |backend| {
                let chain = listener.filter_chain(rule, Some(backend));
                view(model, &chain, backend, total, &url, query)
            };
            explanation.backends = forward.backends.iter().map(describe).collect();
            explanation.outcome = Outcome::Forward;
            record_if_no_backend_serves(explanation);
        }
    }
    if found.is_preflight {
        record_preflight(query, rule, explanation);
    }
}

fn record_redirect(status: u16, location: &[u8], explanation: &mut Explanation) {
    let location = String::from_utf8_lossy(location).into_owned();
    explanation.filters.push(FilterView::RequestRedirect { location: location.clone(), status });
    explanation.redirect(status, location);
}

/// Describes an ExternalAuth filter for a request with this path.
pub(super) fn view_of_auth(auth: &ExternalAuth, path: &str) -> FilterView {
    FilterView::ExternalAuth {
        object: Object::of(&auth.origin),
        port: auth.port,
        path: match &auth.protocol {
            AuthProtocol::Http { path_prefix, .. } => {
                let path_override =
                    auth.options.as_ref().and_then(|options| options.path_override.as_deref());
                Some(path_override.map_or_else(|| format!("{path_prefix}{path}"), str::to_owned))
            }
            AuthProtocol::Grpc => None,
        },
    }
}

/// Records that the CORS filter responds instead of a backend.
fn record_preflight(query: &RequestQuery, rule: &Rule, explanation: &mut Explanation) {
    let allowed =
        rule.cors().is_some_and(|cors| query.header("origin").is_some_and(|origin| cors.allows(origin)));
    let message = if allowed { "the origin is allowed" } else { "the origin is not allowed" };
    respond(explanation, 200, Reason::Preflight.as_str(), message);
    explanation.backends.clear();
}

pub(super) fn respond(explanation: &mut Explanation, status: u16, reason: &'static str, message: &str) {
    explanation.outcome = Outcome::Respond;
    explanation.status = Some(status);
    explanation.reason = Some(reason);
    explanation.message = Some(message.to_owned());
}

/// If no backend with a weight can serve, records the local reply of the one with the largest weight. Missing
/// endpoints are transient, so that outcome remains `Forward`.
pub(super) fn record_if_no_backend_serves(explanation: &mut Explanation) {
    let weighted = || explanation.backends.iter().filter(|backend| backend.weight > 0);
    if weighted().any(|backend| backend.status.is_none()) {
        return;
    }
    let transient = [Reason::NoEndpoint, Reason::PickerFailed].map(|reason| Some(reason.as_str()));
    let lacks_endpoints = weighted().any(|backend| transient.contains(&backend.reason));
    let heaviest = weighted().rev().max_by_key(|backend| backend.weight).cloned();
    if let Some(BackendView { status: Some(status), reason: Some(reason), message, .. }) = heaviest {
        respond(explanation, status, reason, &message.unwrap_or_default());
        explanation.outcome = if lacks_endpoints { Outcome::Forward } else { Outcome::Respond };
    }
}

/// Describes one backend: its share of the `total` weight, its endpoints, the host and path that it receives, and the
/// local reply if it cannot serve.
fn view(
    model: &Model,
    chain: &FilterChain<'_>,
    backend: &WeightedBackend,
    total: u64,
    url: &Url<'_>,
    query: &RequestQuery,
) -> BackendView {
    let endpoints = match &backend.target {
        Target::Cluster(key) => model.endpoints.get(&key.endpoints),
        Target::Fail(_) => None,
    };
    let endpoints: Vec<EndpointView> =
        endpoints.iter().flat_map(|endpoints| endpoint_views(endpoints, &query.locality)).collect();
    let local_reply = match &backend.target {
        Target::Fail(Failure { status, reason, message }) => {
            Some((*status, reason.as_str(), message.as_ref().to_owned()))
        }
        Target::Cluster(key)
            if model.clusters.get(key).is_some_and(|cluster| cluster.is_dynamic_resolver) =>
        {
            None
        }
        // The picker is called before an endpoint is needed.
        Target::Cluster(_) => endpoint_picker::failure(model, backend).or_else(|| {
            let has_endpoint = endpoints.iter().any(|endpoint| endpoint.used);
            (!has_endpoint)
                .then(|| (503, Reason::NoEndpoint.as_str(), "it has no available endpoint".to_owned()))
        }),
    };
    let (status, reason, message) = local_reply
        .map_or((None, None, None), |(status, reason, message)| (Some(status), Some(reason), Some(message)));
    let (host, path) = url.forwarded(chain, query);
    let filter_view = |filter: &&Filter| match filter {
        Filter::EndpointPicker(picker) => FilterView::EndpointPicker(endpoint_picker::view_in(model, picker)),
        other => url.view(other, query),
    };
    BackendView {
        object: Object::of(&backend.origin),
        port: backend.port,
        weight: backend.weight,
        fallback: backend.is_fallback,
        fallback_level: backend.fallback_level,
        share: if backend.is_fallback {
            0.0
        } else {
            f64::from(backend.weight) * 100.0 / (total.max(1) as f64)
        },
        filters: chain.backend.iter().map(filter_view).collect(),
        host,
        path,
        endpoints,
        status,
        reason,
        message,
    }
}

/// The endpoints, and whether a proxy at this locality uses each.
pub(super) fn endpoint_views(endpoints: &Endpoints, locality: &Locality) -> Vec<EndpointView> {
    let selection = Selection::of(endpoints, locality);
    let view = |endpoint: &Endpoint| {
        let used = selection.includes(endpoint, locality);
        let (state, nearer) = match (endpoint.state, selection) {
            (EndpointState::Draining, _) => ("draining", None),
            (EndpointState::Ready, Selection::SameNode) => ("ready", Some(TopologyHint::Node)),
            (EndpointState::Ready, Selection::SameZone) => ("ready", Some(TopologyHint::Zone)),
            (EndpointState::Ready, _) => ("ready", None),
        };
        let address = endpoint.address.to_string();
        let nearer = nearer.filter(|_| !used);
        EndpointView {
            address,
            state,
            used,
            nearer,
            ejected_for_seconds: None,
            slow_start: false,
            unhealthy: false,
            consecutive_failures: None,
        }
    };
    endpoints.endpoints.iter().map(view).collect()
}

/// Describes one filter for a request, apart from how its rule has matched.
pub(crate) fn filter_view(filter: &Filter, rule: Option<&Rule>, query: &RequestQuery) -> FilterView {
    let url =
        Url { authority: query.authority(), path: &query.path, matched_path: &query.path, prefix_len: None };
    url.view_in_rule(filter, rule, query)
}

impl Url<'_> {
    /// The key of a rate limit is a setting of its rule.
    fn view_in_rule(&self, filter: &Filter, rule: Option<&Rule>, query: &RequestQuery) -> FilterView {
        if let (Filter::ClientRateLimit(limit), Some(rule)) = (filter, rule) {
            let extras = rule.parse_extras().ok();
            let key = extras.as_ref().and_then(|extras| extras.limit_key(limit));
            return ingress_filters::rate_limit(limit, key);
        }
        self.view(filter, query)
    }

    fn view(&self, filter: &Filter, query: &RequestQuery) -> FilterView {
        match filter {
            Filter::RequestHeaders(modifier) => FilterView::RequestHeaderModifier(headers(modifier)),
            Filter::ResponseHeaders(modifier) => FilterView::ResponseHeaderModifier(headers(modifier)),
            Filter::Rewrite(rewrite) => self.rewrite_view(rewrite),
            Filter::Mirror(mirror) => mirror_view(mirror),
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
        FilterView::UrlRewrite {
            host: rewrite.hostname.as_ref().map(|hostname| Change {
                before: self.authority.to_owned(),
                after: hostname.as_str().to_owned(),
            }),
            path: rewrite
                .path
                .as_ref()
                .map(|change| Change { before: self.path.to_owned(), after: self.rewritten(change) }),
        }
    }

    fn dynamic_rewrite_view(&self, rewrite: &DynamicRewrite, query: &RequestQuery) -> FilterView {
        FilterView::UrlRewrite {
            host: self
                .dynamic_host(rewrite, query)
                .map(|after| Change { before: self.authority.to_owned(), after }),
            path: self.dynamic_path(rewrite).map(|after| Change { before: self.path.to_owned(), after }),
        }
    }

    /// The host as sent, without the port.
    fn host(&self) -> &str {
        match self.authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => host,
            _ => self.authority,
        }
    }

    fn rewritten(&self, change: &PathRewrite) -> String {
        rewritten(change, self.path, self.prefix_len).into_owned()
    }

    /// The host and path that a backend receives. Each rewrite applies to the original request, so the last one in
    /// the chain wins.
    fn forwarded(&self, chain: &FilterChain<'_>, query: &RequestQuery) -> (String, String) {
        let filters = || chain.rule.iter().chain(&chain.backend).rev().copied();
        let host = filters().find_map(|filter| match filter {
            Filter::DynamicRewrite(rewrite) => self.dynamic_host(rewrite, query),
            other => other.host().map(str::to_owned),
        });
        let path = filters().find_map(|filter| match self.view(filter, query) {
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

    fn substituted(&self, substitution: &Substitution) -> Option<String> {
        /// The default of the `head-bytes` limit.
        const MAX_BYTES: usize = 64 * 1024;
        let result = substitution.apply(self.path.as_bytes(), MAX_BYTES)?;
        Some(String::from_utf8_lossy(&result).into_owned())
    }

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
        Ok(location.unwrap_or_default()) // a query always has a host
    }
}

fn mirror_view(mirror: &Mirror) -> FilterView {
    FilterView::RequestMirror {
        object: Object::of(&mirror.origin),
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
            ListOrWildcard::Only(list) => list.iter().map(|one| text(one).to_owned()).collect(),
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
    let pairs = |pairs: &[(portcullis_model::HeaderName, portcullis_model::HeaderValue)]| {
        let text =
            |name: &str, bytes: &[u8]| credentials::shown(name, &String::from_utf8_lossy(bytes)).to_owned();
        pairs
            .iter()
            .map(|(name, value)| (name.as_str().to_owned(), text(name.as_str(), value.as_bytes())))
            .collect()
    };
    HeadersView {
        set: pairs(&modifier.set),
        add: pairs(&modifier.add),
        remove: modifier.remove.iter().map(|name| name.as_str().to_owned()).collect(),
    }
}

pub(crate) fn retry(retry: &Retry) -> RetryView {
    RetryView {
        attempts: retry.attempts,
        codes: retry.codes.clone(),
        backoff: duration(retry.backoff),
        resend: retry.options.resend.as_ref().and_then(resend),
    }
}

/// `None` if it has no condition.
fn resend(policy: &ResendPolicy) -> Option<String> {
    let mut conditions = Vec::new();
    if policy.after_reset {
        conditions.push("reset".to_owned());
    }
    if policy.after_timeout {
        conditions.push("timeout".to_owned());
    }
    conditions.extend(policy.codes.iter().map(u16::to_string));
    let methods = if policy.any_method { "for any method" } else { "if idempotent" };
    (!conditions.is_empty()).then(|| format!("{} {methods}", conditions.join(", ")))
}

fn timeouts(rule: &Rule) -> Option<TimeoutsView> {
    let timeouts = rule.timeouts;
    let some = timeouts.request.is_some() || timeouts.backend_request.is_some();
    some.then(|| TimeoutsView {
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
