//! The HTTP filters for a listener's client options. They precede all others, whatever `filterOrder` says.

use envoy_types::pb::envoy::extensions::filters::http::grpc_web::v3::GrpcWeb;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::envoy::extensions::filters::http::health_check::v3::HealthCheck;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use portcullis_model::ClientOptions;

use super::header_mutations::{actions, list, remove};
use crate::routes::matching::header;
use crate::values::{boolean, exact, http_filter};

/// The filters in order. The first is the last to see a response; it also removes `internal_header` from requests.
pub(super) fn for_options(options: &ClientOptions, internal_header: Option<&str>) -> Vec<HttpFilter> {
    let mutations = Mutations {
        request_mutations: list(internal_header.map(remove)),
        response_mutations: list(actions(&options.headers.late_response)),
        ..Mutations::default()
    };
    let mutations = (mutations != Mutations::default()).then(|| {
        let config = HeaderMutation { mutations: Some(mutations), ..HeaderMutation::default() };
        http_filter("envoy.filters.http.header_mutation/listener", &config)
    });
    let health_check = options.health_check_path.as_deref().map(health_check);
    let grpc_web = options.grpc_web.then(|| http_filter("envoy.filters.http.grpc_web", &GrpcWeb {}));
    [mutations, health_check, grpc_web].into_iter().flatten().collect()
}

fn health_check(path: &str) -> HttpFilter {
    let config = HealthCheck {
        pass_through_mode: Some(boolean(false)),
        headers: vec![header(":path", exact(path))],
        ..HealthCheck::default()
    };
    http_filter("envoy.filters.http.health_check", &config)
}
