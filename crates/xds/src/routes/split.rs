//! Splits traffic among weighted backends with one route for each backend.
//!
//! Normally the backends are weighted clusters of a single route. Separate routes are needed if the backends differ in a
//! setting that Envoy has only per route, such as a path rewrite.

use envoy_types::pb::envoy::config::core::v3::RuntimeFractionalPercent;
use envoy_types::pb::envoy::r#type::v3::FractionalPercent;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;

use super::destination::Destination;
use super::proto::Route;

const MILLION: u64 = 1_000_000;

/// A route for each backend. `make_route` builds it with the backend's *threshold*, which becomes the `runtime_fraction` of
/// the route's match.
///
/// Envoy draws one random number per request, and takes the first route whose threshold is above that number. So thresholds
/// are cumulative, and the last route needs none. Weights are exact to one millionth.
pub(super) fn routes_by_weight(
    backends: &[Destination<'_>],
    mut make_route: impl FnMut(&Destination<'_>, Option<RuntimeFractionalPercent>) -> Route,
) -> Vec<Route> {
    let total_weight: u64 = backends.iter().map(|backend| u64::from(backend.weight)).sum();

    let mut cumulative_weight = 0;
    let mut routes = Vec::new();
    for (index, backend) in backends.iter().enumerate() {
        cumulative_weight += u64::from(backend.weight);
        let is_last = index + 1 == backends.len();
        let threshold = if is_last { None } else { Some(threshold(cumulative_weight, total_weight)) };
        routes.push(make_route(backend, threshold));
    }
    routes
}

fn threshold(cumulative_weight: u64, total_weight: u64) -> RuntimeFractionalPercent {
    let numerator =
        u32::try_from(cumulative_weight.saturating_mul(MILLION) / total_weight.max(1)).unwrap_or_default();
    fraction(numerator, DenominatorType::Million)
}

pub(crate) fn fraction(numerator: u32, denominator: DenominatorType) -> RuntimeFractionalPercent {
    RuntimeFractionalPercent {
        default_value: Some(FractionalPercent { numerator, denominator: denominator.into() }),
        ..RuntimeFractionalPercent::default()
    }
}
