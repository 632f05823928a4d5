//! The HTTP filters that follow from a listener's own options: late response headers, the health check path, gRPC-Web and
//! gRPC statistics. No rule lists them, so they are called *implied* filters.
//!
//! They are normally in the connection manager, before or after *the chain*: the rules' filters, which the route table
//! defines. The `filterOrder` of an EnvoyProxy may *move* one of them into that chain (`filters/implied.rs`). A request
//! that matches no virtual host has no such chain, so the connection manager then keeps a copy for those requests. Only
//! the filter for gRPC statistics has no such copy.

use envoy_types::pb::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use envoy_types::pb::envoy::extensions::filters::http::grpc_stats::v3::filter_config::PerMethodStatSpecifier;
use envoy_types::pb::envoy::extensions::filters::http::grpc_web::v3::GrpcWeb;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::envoy::extensions::filters::http::health_check::v3::HealthCheck;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter::ConfigType,
};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{ClientOptions, ImpliedFilter, Listener};

use super::header_mutations::{actions, list, remove};
use crate::routes::matching::header;
use crate::values::{any, boolean, exact, http_filter};

/// The name of the filter that applies the late response headers if `filterOrder` moves them. It serves requests
/// without a virtual host: a virtual host has those headers in its chain, and disables this filter.
pub(crate) const LATE_HEADERS_FALLBACK: &str = "envoy.filters.http.header_mutation/unrouted";

/// The filters that precede all others. Responses pass filters in reverse, so the first filter is the last to see a
/// response, and applies the late response headers. It also removes `internal_header` from requests.
pub(super) fn before_chain(listener: &Listener, internal_header: Option<&str>) -> Vec<HttpFilter> {
    let options = &listener.client;
    let moves_late_headers = listener.moves(ImpliedFilter::HeaderMutation);
    let mut filters = Vec::new();

    let mut mutations = if moves_late_headers { Mutations::default() } else { late_headers(options) };
    mutations.request_mutations = list(internal_header.map(remove));
    if mutations != Mutations::default() {
        filters.push(http_filter("envoy.filters.http.header_mutation/listener", &header_mutation(mutations)));
    }
    if moves_late_headers {
        filters.push(http_filter(LATE_HEADERS_FALLBACK, &header_mutation(late_headers(options))));
    }

    if !listener.moves(ImpliedFilter::HealthCheck) {
        filters.extend(implied_filter(ImpliedFilter::HealthCheck, listener));
    }
    filters
}

/// The filters that follow the chain. If `filterOrder` has moved the health check or gRPC-Web filter into the chain, the
/// copy here finds nothing left to do, except for requests without a virtual host.
pub(super) fn after_chain(listener: &Listener) -> Vec<HttpFilter> {
    let mut filters = Vec::new();
    if listener.moves(ImpliedFilter::HealthCheck) {
        filters.extend(implied_filter(ImpliedFilter::HealthCheck, listener));
    }
    filters.extend(implied_filter(ImpliedFilter::GrpcWeb, listener));
    if !listener.moves(ImpliedFilter::GrpcStats) {
        filters.extend(implied_filter(ImpliedFilter::GrpcStats, listener));
    }
    filters
}

/// One of the connection manager's filters. `None` if the listener's options do not call for it.
fn implied_filter(filter: ImpliedFilter, listener: &Listener) -> Option<HttpFilter> {
    if !listener.implies(filter) {
        return None;
    }
    let config = config(filter, &listener.client)?;
    Some(HttpFilter {
        name: filter.envoy_name().to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    })
}

/// The configuration of a filter. `None` for the kinds that never follow from a listener's options, and for a health
/// check without a path.
pub(crate) fn config(filter: ImpliedFilter, options: &ClientOptions) -> Option<Any> {
    Some(match filter {
        ImpliedFilter::HealthCheck => any(&health_check(options.health_check_path.as_deref()?)),
        ImpliedFilter::HeaderMutation => any(&header_mutation(late_headers(options))),
        ImpliedFilter::GrpcWeb => any(&GrpcWeb {}),
        ImpliedFilter::GrpcStats => any(&grpc_stats()),
        ImpliedFilter::GeoIp
        | ImpliedFilter::DynamicForwardProxy
        | ImpliedFilter::AlternateProtocolsCache => return None,
    })
}

/// The *late* response headers: the listener's changes to response headers, which apply after those of routes.
fn late_headers(options: &ClientOptions) -> Mutations {
    Mutations { response_mutations: list(actions(&options.headers.late_response)), ..Mutations::default() }
}

fn header_mutation(mutations: Mutations) -> HeaderMutation {
    HeaderMutation { mutations: Some(mutations), ..HeaderMutation::default() }
}

/// The filter that itself responds to a load balancer's health checks at `path`.
fn health_check(path: &str) -> HealthCheck {
    HealthCheck {
        pass_through_mode: Some(boolean(false)),
        headers: vec![header(":path", exact(path))],
        ..HealthCheck::default()
    }
}

/// Counts gRPC calls by service and method.
fn grpc_stats() -> GrpcStats {
    GrpcStats {
        emit_filter_state: true,
        // A service's name has dots, and Envoy would take them for separators between the parts of a statistic's name.
        replace_dots_in_grpc_service_name: true,
        per_method_stat_specifier: Some(PerMethodStatSpecifier::StatsForAllMethods(boolean(true))),
        ..GrpcStats::default()
    }
}
