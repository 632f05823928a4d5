//! The cases of each filter. The matches here have no wildcard, so that a new filter does not compile without a case.

mod access;
mod bodies;
mod headers;
mod services;

use portcullis_model::{Filter, FilterKind, HeaderName, ImpliedFilter, Template, TemplatePart};

use crate::case::{Body, Case, Message};

/// How a kind of filter is tested.
enum Coverage {
    /// It only reads or edits heads. All such filters share a rule, so that their small states add up to a measurable one.
    Shared(Box<Case>),
    Own(Vec<Case>),
    EnvoyOnly,
}

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    // The body makes the request a POST, which the CSRF filter checks.
    let mut shared = Case { request: Message::new(Body::Whole(1)), ..Case::new("head filters") };
    for &kind in FilterKind::VARIANTS {
        let has_filter = |case: &Case| case.filters.iter().any(|filter| filter.kind() == kind);
        match coverage(kind) {
            Coverage::Shared(case) => {
                assert!(has_filter(&case), "the case of {kind} must use it");
                shared.filters.extend(case.filters);
                shared.request.headers.extend(case.request.headers);
            }
            Coverage::Own(own) => {
                assert!(!own.is_empty() && own.iter().all(has_filter), "the cases of {kind} must use it");
                cases.extend(own);
            }
            Coverage::EnvoyOnly => {}
        }
    }
    shared.request.headers.sort();
    shared.request.headers.dedup();
    cases.extend(both_heads(shared));

    let implied = std::iter::successors(Some(ImpliedFilter::HealthCheck), |filter| next_implied(*filter));
    cases.extend(implied.flat_map(implied_cases));
    cases.extend(bodies::unsized_body());
    cases
}

fn coverage(kind: FilterKind) -> Coverage {
    use Coverage::{EnvoyOnly, Own};
    let shared = |case| Coverage::Shared(Box::new(case));
    match kind {
        FilterKind::RequestHeaders => shared(headers::request_headers()),
        FilterKind::ResponseHeaders => shared(headers::response_headers()),
        FilterKind::Rewrite => shared(headers::rewrite()),
        FilterKind::Cors => shared(headers::cors()),
        FilterKind::Session => shared(headers::session()),
        FilterKind::Credential => shared(headers::credential()),
        FilterKind::ProxyHeaders => shared(headers::proxy_headers()),
        FilterKind::ResponseOverride => shared(headers::response_override()),
        FilterKind::Csrf => shared(access::csrf()),
        FilterKind::ApiKeyAuth => shared(access::api_key_auth()),
        FilterKind::BasicAuth => shared(access::basic_auth()),
        FilterKind::Authorization => shared(access::authorization(Filter::Authorization)),
        FilterKind::AddressFilter => shared(access::authorization(Filter::AddressFilter)),
        FilterKind::ClientCertificate => shared(access::client_certificate()),
        FilterKind::LocalRateLimit => shared(access::local_rate_limit()),
        FilterKind::ClientRateLimit => shared(access::client_rate_limit()),
        FilterKind::ClientConcurrencyLimit => shared(access::client_concurrency_limit()),

        FilterKind::DynamicRewrite => Own(headers::dynamic_rewrite()),
        FilterKind::Fault => Own(headers::fault()),
        FilterKind::Jwt => Own(access::jwt()),
        FilterKind::Compression => Own(bodies::compression()),
        FilterKind::RequestBuffer => Own(bodies::request_buffer()),
        FilterKind::BodyLimit => Own(bodies::body_limit()),
        FilterKind::BandwidthLimit => Own(bodies::bandwidth_limit()),
        FilterKind::Directives => Own(bodies::directives()),
        FilterKind::Lua => Own(bodies::lua()),
        FilterKind::Mirror => Own(services::mirror()),
        FilterKind::Auth => Own(services::external_auth()),
        FilterKind::ForwardAuth => Own(services::forward_auth()),
        FilterKind::Oidc => Own(services::oidc()),
        FilterKind::GlobalRateLimit => Own(services::global_rate_limit()),
        FilterKind::ExtProc => Own(services::external_processor()),
        FilterKind::EndpointPicker => Own(services::endpoint_picker()),
        FilterKind::ErrorPages => Own(services::error_pages()),

        FilterKind::Wasm | FilterKind::DynamicModule | FilterKind::GrpcJsonTranscoder => EnvoyOnly,
    }
}

/// Enumerates the filters that options enable.
fn next_implied(filter: ImpliedFilter) -> Option<ImpliedFilter> {
    match filter {
        ImpliedFilter::HealthCheck => Some(ImpliedFilter::HeaderMutation),
        ImpliedFilter::HeaderMutation => Some(ImpliedFilter::GeoIp),
        ImpliedFilter::GeoIp => Some(ImpliedFilter::GrpcWeb),
        ImpliedFilter::GrpcWeb => Some(ImpliedFilter::GrpcStats),
        ImpliedFilter::GrpcStats => Some(ImpliedFilter::DynamicForwardProxy),
        ImpliedFilter::DynamicForwardProxy => Some(ImpliedFilter::AlternateProtocolsCache),
        ImpliedFilter::AlternateProtocolsCache => None,
    }
}

fn implied_cases(filter: ImpliedFilter) -> Vec<Case> {
    match filter {
        ImpliedFilter::HealthCheck => headers::health_check(),
        ImpliedFilter::HeaderMutation => headers::late_headers(),
        ImpliedFilter::GrpcWeb => bodies::grpc_web(),
        // Authorization and the router do the lookups, and only Envoy has the other two.
        ImpliedFilter::GeoIp
        | ImpliedFilter::DynamicForwardProxy
        | ImpliedFilter::GrpcStats
        | ImpliedFilter::AlternateProtocolsCache => Vec::new(),
    }
}

/// Small requests that pass a filter and wait for the backend. The case has the name of the filter.
fn filtered(filter: Filter) -> Case {
    Case { name: filter.kind().name().to_owned(), filters: vec![filter], ..Case::new("") }
}

/// A case as it is, which shows a filter's fixed state, and with a large head, which shows its copies of the head.
fn both_heads(case: Case) -> Vec<Case> {
    vec![case.clone(), case.large_head()]
}

fn header_name(name: &str) -> HeaderName {
    HeaderName::new(name).unwrap()
}

fn text(text: &str) -> Template {
    Template(vec![TemplatePart::Text(text.into())])
}
