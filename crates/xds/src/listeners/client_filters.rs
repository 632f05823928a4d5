//! The HTTP filters for a listener's client options, and for its gRPC statistics.
//!
//! They are in the connection manager, before or after the chain that the route table defines. One that `filterOrder`
//! names is in that chain instead (`filters/implied.rs`). The connection manager then has it only for requests that
//! match no virtual host.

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

/// Applies the late response headers if they are moved. Virtual hosts that have them in their chain disable it.
pub(crate) const LATE_HEADERS_FALLBACK: &str = "envoy.filters.http.header_mutation/unrouted";

/// The filters that precede all others. The first is the last to see a response; it also removes `internal_header`
/// from requests.
pub(super) fn before_chain(listener: &Listener, internal_header: Option<&str>) -> Vec<HttpFilter> {
    let options = &listener.client;
    let mut mutations =
        Mutations { request_mutations: list(internal_header.map(remove)), ..late_headers(options) };
    let fallback = listener.moves(ImpliedFilter::HeaderMutation).then(|| {
        mutations.response_mutations.clear();
        http_filter(LATE_HEADERS_FALLBACK, &header_mutation(late_headers(options)))
    });
    let mutations = (mutations != Mutations::default())
        .then(|| http_filter("envoy.filters.http.header_mutation/listener", &header_mutation(mutations)));
    let health_check =
        filter(ImpliedFilter::HealthCheck, listener).filter(|_| !listener.moves(ImpliedFilter::HealthCheck));
    [mutations, fallback, health_check].into_iter().flatten().collect()
}

/// The filters that follow the chain. A second health check or gRPC-Web filter has nothing left to do.
pub(super) fn after_chain(listener: &Listener) -> impl Iterator<Item = HttpFilter> {
    let health_check =
        filter(ImpliedFilter::HealthCheck, listener).filter(|_| listener.moves(ImpliedFilter::HealthCheck));
    let statistics =
        filter(ImpliedFilter::GrpcStats, listener).filter(|_| !listener.moves(ImpliedFilter::GrpcStats));
    [health_check, filter(ImpliedFilter::GrpcWeb, listener), statistics].into_iter().flatten()
}

fn filter(filter: ImpliedFilter, listener: &Listener) -> Option<HttpFilter> {
    let config = config(filter, &listener.client).filter(|_| listener.implies(filter))?;
    let (name, config_type) = (filter.envoy_name().to_owned(), Some(ConfigType::TypedConfig(config)));
    Some(HttpFilter { name, config_type, ..HttpFilter::default() })
}

/// The configuration of a filter. `None` for those that a listener does not imply.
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

fn late_headers(options: &ClientOptions) -> Mutations {
    Mutations { response_mutations: list(actions(&options.headers.late_response)), ..Mutations::default() }
}

fn header_mutation(mutations: Mutations) -> HeaderMutation {
    HeaderMutation { mutations: Some(mutations), ..HeaderMutation::default() }
}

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
        // Dots separate the parts of a statistic's name.
        replace_dots_in_grpc_service_name: true,
        per_method_stat_specifier: Some(PerMethodStatSpecifier::StatsForAllMethods(boolean(true))),
        ..GrpcStats::default()
    }
}
