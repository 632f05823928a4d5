//! The HTTP filters of a connection manager, in the order in which they run. `http.rs` later puts the filters of
//! `client_filters::before_chain` in front of them.
//!
//! The filters of rules are not listed here. `chain::placeholder` runs them as the route table tells it to
//! (`filters/chain.rs`), along with any filter that `filterOrder` has moved among them.

use std::sync::Arc;

use envoy_types::pb::envoy::extensions::filters::http::router::v3::Router;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use portcullis_model::Listener;

use super::{authority, client_filters, upgrades};
use crate::access_log::{self, LogPoint};
use crate::ambiguous_paths;
use crate::filters::chain;
use crate::routes::UpstreamRecorder;
use crate::values::any;

/// The filters of a connection manager that serves these listeners.
pub(super) fn for_listeners(
    listeners: &[&Arc<Listener>],
    alt_svc: Option<HttpFilter>,
    upstreams: &UpstreamRecorder<'_>,
) -> Vec<HttpFilter> {
    let mut filters = vec![authority::check()];
    filters.extend(alt_svc);
    filters.extend([ambiguous_paths::gate(), chain::placeholder()]);
    if let Some(first) = listeners.first() {
        filters.extend(client_filters::after_chain(first));
    }
    filters.extend([super::connection_auth::filter(), upgrades::filter(), router(listeners, upstreams)]);
    filters
}

/// The router, which is always the last filter.
pub(super) fn router(listeners: &[&Arc<Listener>], upstreams: &UpstreamRecorder<'_>) -> HttpFilter {
    let upstream_log = access_log::for_listeners(listeners, LogPoint::Attempts, upstreams);
    let suppress_envoy_headers = !listeners.first().is_some_and(|first| first.client.headers.envoy_headers);
    let router = Router { suppress_envoy_headers, upstream_log, ..Router::default() };
    HttpFilter {
        name: "envoy.filters.http.router".to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&router))),
        ..HttpFilter::default()
    }
}
