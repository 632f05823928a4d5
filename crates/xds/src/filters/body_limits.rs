//! Limits on the size and the speed of bodies, as Envoy's `body_size_limit`, `buffer` and `bandwidth_limit` filters.

use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::extensions::filters::http::bandwidth_limit::v3::BandwidthLimit as BandwidthFilter;
use envoy_types::pb::envoy::extensions::filters::http::bandwidth_limit::v3::bandwidth_limit::EnableMode;
use envoy_types::pb::envoy::extensions::filters::http::body_size_limit::v3::BodySizeLimit;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::Buffer;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::{BandwidthLimit, BodyLimit, FilterKind, RequestBuffer, Rule};

use super::Translate;
use super::chain::{self, EnvoyFilter, Scope, SwitchedConfig, rule_key};
use crate::listeners::upgrades::WEBSOCKET;
use crate::routes::RuleContext;
use crate::routes::matching::{header, header_regex, with_header_match};
use crate::routes::proto::Route;
use crate::values::{any, exact, number};

/// The prefix of the bandwidth statistics, as in Envoy Gateway.
const STAT_PREFIX: &str = "http_bandwidth_limiter";

const BODY_LIMIT_FILTER: &str = "rule/body_limit";

impl Translate for &RequestBuffer {
    /// Envoy's `buffer` filter does not enforce its limit on a body that arrives in one piece. It also stalls on a large
    /// body that was held back during ExternalAuth. So a `body_size_limit` filter runs before it, and rejects such bodies.
    /// `body_size_limit` has no per-route configuration, so both filters go in the route's own chain.
    fn http_filters(&self, _index: usize, _rule: &Rule, _context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let limit = self.limit.max(1); // Envoy rejects zero
        let size_limit = BodySizeLimit { max_request_bytes: Some(UInt64Value { value: limit.into() }) };
        let buffer = Buffer { max_request_bytes: Some(number(limit)) };

        let filter = |step: &str, config| EnvoyFilter {
            name: format!("rule/buffer/{step}"),
            scope: Scope::Route,
            config: SwitchedConfig { config, per_route: None, per_host: None },
        };
        vec![filter("0-limit", any(&size_limit)), filter("1-buffer", any(&buffer))]
    }
}

impl Translate for &BodyLimit {
    fn http_filters(&self, _index: usize, _rule: &Rule, _context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let size_limit = BodySizeLimit { max_request_bytes: Some(UInt64Value { value: self.limit }) };
        let config = SwitchedConfig { config: any(&size_limit), per_route: None, per_host: None };
        vec![EnvoyFilter { name: BODY_LIMIT_FILTER.to_owned(), scope: Scope::Route, config }]
    }
}

/// Copies of a rule's routes that match upgrade requests, and have no body limit. Empty if the rule has no body limit.
///
/// Without these routes, Envoy would count a tunnel's data as the request's body, and cut the tunnel off at the limit. A
/// client cannot use a fake upgrade to upload more than the limit, because Envoy holds that data back until the backend
/// has switched protocols.
pub(crate) fn upgrade_routes(rule: &Rule, routes: &[Route]) -> Vec<Route> {
    if !rule.filter_kinds().contains(FilterKind::BodyLimit) {
        return Vec::new();
    }

    // Our listeners present every upgrade to the connection manager as a WebSocket upgrade, so this matches them all.
    let is_upgrade = header("upgrade", exact(WEBSOCKET));

    // A request that declares a body keeps the limit.
    let has_length = header_regex("content-length", "0*[1-9][0-9]*".to_owned());
    let has_no_length =
        HeaderMatcher { invert_match: true, treat_missing_header_as_empty: true, ..has_length };

    let to_upgrade_route = |route: &Route| {
        let upgrade_route = with_header_match(without_limit(route.clone()), &is_upgrade);
        with_header_match(upgrade_route, &has_no_length)
    };
    routes.iter().map(to_upgrade_route).collect()
}

/// A route without its body limit, for a tunnel.
pub(crate) fn without_limit(route: Route) -> Route {
    Route {
        typed_per_filter_config: chain::without(route.typed_per_filter_config, BODY_LIMIT_FILTER),
        ..route
    }
}

impl Translate for &BandwidthLimit {
    /// One filter for each direction, because a filter has only one rate.
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let idle = BandwidthFilter { stat_prefix: STAT_PREFIX.to_owned(), ..BandwidthFilter::default() };
        let filter = |kind: &str, mode: EnableMode, rate: u64, trailer_prefix: Option<&str>| {
            let settings = BandwidthFilter {
                enable_mode: mode.into(),
                limit_kbps: Some(UInt64Value { value: rate }),
                enable_response_trailers: trailer_prefix.is_some(),
                response_trailer_prefix: trailer_prefix.unwrap_or_default().to_owned(),
                ..idle.clone()
            };
            EnvoyFilter::with_settings(kind, &rule_key(rule), any(&idle), any(&settings), context)
        };

        let mut filters = Vec::new();
        if let Some(rate) = self.request {
            filters.push(filter("bandwidth_limit/request", EnableMode::Request, rate, None));
        }
        if let Some(rate) = self.response {
            filters.push(filter(
                "bandwidth_limit/response",
                EnableMode::Response,
                rate,
                self.trailer_prefix.as_deref(),
            ));
        }
        filters
    }
}
