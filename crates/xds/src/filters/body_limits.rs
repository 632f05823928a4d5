//! Limits on the size and the speed of bodies, as Envoy's `buffer` and `bandwidth_limit` filters.

use envoy_types::pb::envoy::config::route::v3::DirectResponseAction;
use envoy_types::pb::envoy::extensions::filters::http::bandwidth_limit::v3::BandwidthLimit as BandwidthFilter;
use envoy_types::pb::envoy::extensions::filters::http::bandwidth_limit::v3::bandwidth_limit::EnableMode;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::buffer_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::{Buffer, BufferPerRoute};
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::{BandwidthLimit, RequestBuffer, Rule};

use super::Translate;
use super::chain::{EnvoyFilter, rule_key};
use crate::routes::RuleContext;
use crate::routes::matching::{header_regex, with_header_match};
use crate::routes::proto::{Action, Route};
use crate::values::{any, number};

/// The prefix of the bandwidth statistics, as in Envoy Gateway.
const STAT_PREFIX: &str = "http_bandwidth_limiter";

impl Translate for &RequestBuffer {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Envoy rejects a limit of zero.
        let buffer = |limit: u32| Buffer { max_request_bytes: Some(number(limit.max(1))) };
        let per_route = |choice| any(&BufferPerRoute { r#override: Some(choice) });
        let settings = per_route(Override::Buffer(buffer(self.limit)));
        let mut filter =
            EnvoyFilter::with_settings("buffer", &self.limit.to_string(), any(&buffer(0)), settings, context);
        // This filter has no configuration in which it is idle.
        filter.config.per_host.get_or_insert_with(|| per_route(Override::Disabled(true)));
        vec![filter]
    }

    /// Envoy's filter does not count the last chunk of a body, so it misses one that arrives at once. A route rejects those
    /// by their Content-Length.
    fn expand_routes(&self, routes: Vec<Route>) -> Vec<Route> {
        // The last route has the rule's match alone. The others add conditions or a weight.
        let forwarding = routes.last().filter(|route| matches!(route.action, Some(Action::Route(_))));
        let Some(route) = forwarding.cloned() else { return routes };
        let is_too_large = header_regex("content-length", greater_than(self.limit));
        let action = Action::DirectResponse(DirectResponseAction { status: 413, ..Default::default() });
        let rejecting = with_header_match(Route { action: Some(action), ..route }, &is_too_large);
        std::iter::once(rejecting).chain(routes).collect()
    }
}

/// A regular expression for the decimal numbers above `limit`: longer ones, and those with a greater digit at some position.
fn greater_than(limit: u32) -> String {
    let digits = limit.to_string();
    let same_length = digits.char_indices().filter(|(_, digit)| *digit != '9').filter_map(|(at, digit)| {
        let (same, rest) = (digits.get(..at)?, digits.len() - at - 1);
        Some(format!(r"|{same}[{}-9]\d{{{rest}}}", digit.to_digit(10)? + 1))
    });
    format!(r"0*(?:[1-9]\d{{{},}}{})", digits.len(), same_length.collect::<String>())
}

impl Translate for &BandwidthLimit {
    /// One filter for each direction, because a filter has only one rate.
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let idle = BandwidthFilter { stat_prefix: STAT_PREFIX.to_owned(), ..BandwidthFilter::default() };
        let filter = |kind: &str, mode: EnableMode, rate: Option<u64>, trailer_prefix: Option<&str>| {
            let settings = BandwidthFilter {
                enable_mode: mode.into(),
                limit_kbps: Some(UInt64Value { value: rate? }),
                enable_response_trailers: trailer_prefix.is_some(),
                response_trailer_prefix: trailer_prefix.unwrap_or_default().to_owned(),
                ..idle.clone()
            };
            Some(EnvoyFilter::with_settings(kind, &rule_key(rule), any(&idle), any(&settings), context))
        };
        let request = filter("bandwidth_limit/request", EnableMode::Request, self.request, None);
        let response = filter(
            "bandwidth_limit/response",
            EnableMode::Response,
            self.response,
            self.trailer_prefix.as_deref(),
        );
        request.into_iter().chain(response).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expression_matches_exactly_the_numbers_above_the_limit() {
        for limit in [0, 9, 10, 199, 1024] {
            let expression = regex::Regex::new(&format!("^(?:{})$", greater_than(limit))).unwrap();
            for length in 0..11_000 {
                assert_eq!(
                    expression.is_match(&format!("{length:03}")),
                    length > limit,
                    "{length} > {limit}"
                );
            }
        }
    }
}
