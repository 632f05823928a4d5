//! Weighted backends as separate routes, for settings that Envoy has only per route.

use envoy_types::pb::envoy::config::core::v3::RuntimeFractionalPercent;
use envoy_types::pb::envoy::r#type::v3::FractionalPercent;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;

use super::destination::Destination;
use super::proto::Route;

const MILLION: u64 = 1_000_000;

/// A route for each backend. Envoy draws one random number per request and compares it with each route's threshold,
/// so thresholds are cumulative and the last route has none. Weights are exact to one millionth.
pub(super) fn routes_by_weight(
    backends: &[Destination<'_>],
    mut route: impl FnMut(&Destination<'_>, Option<RuntimeFractionalPercent>) -> Route,
) -> Vec<Route> {
    let total: u64 = backends.iter().map(|backend| u64::from(backend.weight)).sum();
    let mut sum = 0;
    let mut routes = Vec::new();
    for (index, backend) in backends.iter().enumerate() {
        sum += u64::from(backend.weight);
        let is_last = index + 1 == backends.len();
        routes.push(route(backend, (!is_last).then(|| threshold(sum, total))));
    }
    routes
}

fn threshold(sum: u64, total: u64) -> RuntimeFractionalPercent {
    let numerator = u32::try_from(sum.saturating_mul(MILLION) / total.max(1)).unwrap_or_default();
    fraction(numerator, DenominatorType::Million)
}

pub(crate) fn fraction(numerator: u32, denominator: DenominatorType) -> RuntimeFractionalPercent {
    RuntimeFractionalPercent {
        default_value: Some(FractionalPercent { numerator, denominator: denominator.into() }),
        ..RuntimeFractionalPercent::default()
    }
}
