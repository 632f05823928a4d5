//! The HTTP filters of a connection manager, in order.

use std::sync::Arc;

use envoy_types::pb::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::grpc_stats::v3::filter_config::PerMethodStatSpecifier;
use envoy_types::pb::envoy::extensions::filters::http::router::v3::Router;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use portcullis_model::{FilterMove, FilterPlace, Listener};

use super::{authority, upgrades};
use crate::access_log::{self, LogPoint};
use crate::ambiguous_paths;
use crate::filters::chain;
use crate::routes::UpstreamRecorder;
use crate::values::{any, boolean};

/// Envoy's names for the filter kinds that `filterOrder` can move here.
const HEADER_MUTATION: &str = "envoy.filters.http.header_mutation";
const EXT_AUTHZ: &str = "envoy.filters.http.ext_authz";
const GRPC_STATS: &str = "envoy.filters.http.grpc_stats";

/// A filter with its kind. Filters of one kind move together.
type KindAndFilter = (&'static str, HttpFilter);

/// The filters of a connection manager that serves these listeners.
pub(super) fn for_listeners(
    listeners: &[&Arc<Listener>],
    alt_svc: Option<HttpFilter>,
    upstreams: &UpstreamRecorder<'_>,
) -> Vec<HttpFilter> {
    let mutations = alt_svc.into_iter().map(|filter| (HEADER_MUTATION, filter));
    let authorization = [(EXT_AUTHZ, ambiguous_paths::gate()), (EXT_AUTHZ, chain::placeholder())];
    // `tuning` holds a listener's telemetry settings and filter order.
    let has_grpc_stats = listeners.iter().any(|listener| listener.tuning.statistics.calls);
    let statistics = has_grpc_stats.then(|| (GRPC_STATS, grpc_stats()));
    let mut filters: Vec<KindAndFilter> = mutations.chain(authorization).chain(statistics).collect();
    let moves = listeners.first().map(|listener| &*listener.tuning.filter_order).unwrap_or_default();
    for filter_move in moves {
        filters = apply_move(filters, filter_move);
    }
    let filters = filters.into_iter().map(|(_, filter)| filter);
    let request_id = listeners.first().and_then(|first| first.client.headers.request_id);
    let last = [super::connection_auth::filter(), upgrades::filter(request_id), router(listeners, upstreams)];
    [authority::check()].into_iter().chain(filters).chain(last).collect()
}

/// Applies one `filterOrder` move, if both kinds are present.
fn apply_move<T>(filters: Vec<(&'static str, T)>, filter_move: &FilterMove) -> Vec<(&'static str, T)> {
    let (FilterPlace::Before(other) | FilterPlace::After(other)) = &filter_move.place;
    if filter_move.filter == *other || !filters.iter().any(|(kind, _)| *kind == &**other) {
        return filters;
    }
    let (moving, mut rest): (Vec<_>, Vec<_>) =
        filters.into_iter().partition(|(kind, _)| *kind == &*filter_move.filter);
    let is_other = |(kind, _): &(&'static str, T)| *kind == &**other;
    let at = match &filter_move.place {
        FilterPlace::Before(_) => rest.iter().position(is_other),
        FilterPlace::After(_) => rest.iter().rposition(is_other).map(|last| last + 1),
    };
    let tail = rest.split_off(at.unwrap_or(rest.len()));
    rest.into_iter().chain(moving).chain(tail).collect()
}

/// Counts gRPC calls by service and method.
fn grpc_stats() -> HttpFilter {
    let config = FilterConfig {
        emit_filter_state: true,
        // Dots separate the parts of a statistic's name.
        replace_dots_in_grpc_service_name: true,
        per_method_stat_specifier: Some(PerMethodStatSpecifier::StatsForAllMethods(boolean(true))),
        ..FilterConfig::default()
    };
    HttpFilter {
        name: GRPC_STATS.to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&config))),
        ..HttpFilter::default()
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The order of four numbered filters after these moves, each (filter, "before" or "after", other filter).
    fn order_after(moves: &[(&str, &str, &str)]) -> Vec<u8> {
        let filters = vec![(HEADER_MUTATION, 1), (EXT_AUTHZ, 2), (EXT_AUTHZ, 3), (GRPC_STATS, 4)];
        let kind = |short: &str| format!("envoy.filters.http.{short}").into();
        let moves = moves.iter().map(|(filter, how, other)| FilterMove {
            filter: kind(filter),
            place: match *how {
                "before" => FilterPlace::Before(kind(other)),
                _ => FilterPlace::After(kind(other)),
            },
        });
        let filters = moves.fold(filters, |filters, filter_move| apply_move(filters, &filter_move));
        filters.into_iter().map(|(_, number)| number).collect()
    }

    /// A kind moves as a whole, and a move that names an absent kind has no effect.
    #[test]
    fn filters_are_moved_one_after_the_other() {
        assert_eq!(order_after(&[]), [1, 2, 3, 4]);
        assert_eq!(order_after(&[("grpc_stats", "before", "ext_authz")]), [1, 4, 2, 3]);
        assert_eq!(order_after(&[("header_mutation", "after", "ext_authz")]), [2, 3, 1, 4]);
        assert_eq!(order_after(&[("ext_authz", "before", "header_mutation")]), [2, 3, 1, 4]);
        assert_eq!(order_after(&[("ext_authz", "after", "grpc_stats")]), [1, 4, 2, 3]);
        let both = [("ext_authz", "after", "grpc_stats"), ("header_mutation", "after", "grpc_stats")];
        assert_eq!(order_after(&both), [4, 1, 2, 3]);
        for absent in [("ext_authz", "before", "cors"), ("cors", "before", "header_mutation")] {
            assert_eq!(order_after(&[absent]), [1, 2, 3, 4]);
        }
    }
}
