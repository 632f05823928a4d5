//! Weighted round robin by the load that endpoints report about themselves (gRFC A58): the less loaded an endpoint is, the
//! more requests it gets.

use std::sync::Arc;

use arc_swap::ArcSwap;
use portcullis_model::BackendUtilization;

use super::pick_weighted;
use super::random::{GOLDEN_RATIO_STEP, fraction};
use crate::clock::millis;
use crate::upstream::health::Health;

/// The weights of a group of endpoints. The first request after each update period recalculates them.
#[derive(Debug, Default)]
pub(super) struct WeightCache(ArcSwap<WeightTable>);

#[derive(Debug, Default)]
struct WeightTable {
    weights: Vec<f64>,
    /// When the weights must be recalculated, in the clock's milliseconds.
    valid_until: u64,
}

impl WeightCache {
    /// Selects the index in `endpoints` for a request. `turn` counts the selections. `None` if no endpoint is usable.
    pub(super) fn pick(
        &self,
        endpoints: &[Arc<Health>],
        config: &BackendUtilization,
        turn: usize,
        is_usable: impl Fn(&Health) -> bool,
        now: u64,
    ) -> Option<usize> {
        if self.0.load().valid_until <= now {
            self.0.store(Arc::new(WeightTable::new(endpoints, config, now)));
        }

        let table = self.0.load();
        let weights = endpoints.iter().zip(&table.weights).map(|(health, weight)| {
            if is_usable(health) { weight * health.slow_start_factor(now) } else { 0.0 }
        });
        // Multiplying by the golden ratio spreads successive turns evenly over the range from 0 to 1. So each endpoint gets
        // its share even over a few requests, and no schedule has to be stored.
        pick_weighted(weights, fraction((turn as u64).wrapping_mul(GOLDEN_RATIO_STEP)))
    }
}

impl WeightTable {
    /// Calculates the weights from the endpoints' reports. An endpoint without a valid report gets the mean weight of
    /// the others.
    fn new(endpoints: &[Arc<Health>], config: &BackendUtilization, now: u64) -> WeightTable {
        let reported: Vec<Option<f64>> =
            endpoints.iter().map(|health| health.load.weight(config, now)).collect();
        let valid = reported.iter().flatten();
        let mean = match valid.clone().count() {
            0 => 1.0,
            count => valid.sum::<f64>() / count as f64,
        };
        WeightTable {
            weights: reported.iter().map(|weight| weight.unwrap_or(mean)).collect(),
            valid_until: now.saturating_add(millis(config.update_period)),
        }
    }
}
