//! Fallback backends. When a rule's primary backends have too few healthy endpoints, the share of requests that they cannot
//! take goes to the fallbacks.
//!
//! Source: Envoy's priority levels. The first *level* has the primary backends, and the other levels have the fallbacks. A
//! level's *capacity* is the share of requests that its healthy endpoints can take, from 0 to 1.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use smallvec::SmallVec;

use super::rule::{Backend, CompiledTarget, WeightedBackends};
use crate::upstream;

/// 2^32 divided by the golden ratio. Its multiples, modulo 2^32, spread evenly over the range of a `u32`. That turns a
/// request counter into an even distribution, without random numbers.
const GOLDEN: u32 = 0x9e37_79b9;

/// The backends of the next priority.
#[derive(Debug)]
pub(super) struct Failover {
    pub(super) fallback: Arc<WeightedBackends>,
    /// Counts the requests that found the primary backends short of healthy endpoints.
    requests: AtomicU32,
}

impl Failover {
    pub(super) fn new(fallback: Arc<WeightedBackends>) -> Failover {
        Failover { fallback, requests: AtomicU32::new(0) }
    }

    /// The backend for a request. `None` means that the caller should choose among the primary backends by weight alone,
    /// because they are all healthy enough, or because no level has a healthy endpoint.
    pub(super) fn select<'b>(&'b self, primary: &'b WeightedBackends) -> Option<&'b Backend> {
        let primaries = effective_weights(primary);
        if primaries.iter().all(|(_, health)| health.has_full_capacity) {
            return None;
        }

        let fallbacks: SmallVec<_, 2> = self.fallback.levels().map(effective_weights).collect();
        let levels = || [&primaries].into_iter().chain(&fallbacks);

        // Lay the levels' capacities end to end, highest priority first, up to a total of 1. The request gets a position in
        // that range, and goes to the level that covers it. The position within that level then picks the backend.
        let step = self.requests.fetch_add(1, Ordering::Relaxed).wrapping_mul(GOLDEN);
        let fraction = f64::from(step) / (f64::from(u32::MAX) + 1.0);
        let mut remaining = levels().map(|level| capacity(level)).sum::<f64>().min(1.0);
        let mut position = fraction * remaining;
        for level in levels() {
            let share = capacity(level).min(remaining);
            if position < share {
                return pick(level, position / share);
            }
            position -= share;
            remaining -= share;
        }
        None
    }
}

/// The health of a backend, and the weight in its priority level that follows from it.
#[derive(Clone, Copy)]
struct BackendHealth {
    /// The number of endpoints that can take requests.
    available: usize,
    /// The number of all endpoints.
    endpoints: usize,
    /// The backend's weight, scaled by its capacity.
    weight: f64,
    /// Whether the backend has enough available endpoints to take all of its requests.
    has_full_capacity: bool,
}

impl BackendHealth {
    fn new(backend: &Backend, weight: u64) -> BackendHealth {
        let (available, endpoints) = match &backend.target {
            CompiledTarget::Cluster(cluster) => cluster.availability(),
            // An invalid backend keeps its share of error responses, as it does without fallbacks.
            CompiledTarget::Fail(_) => (1, 1),
        };
        let capacity = upstream::capacity(available, endpoints);
        BackendHealth {
            available,
            endpoints,
            weight: weight as f64 * capacity,
            has_full_capacity: capacity >= 1.0,
        }
    }
}

/// The backends of one priority, each with its current health.
type Level<'b> = [(&'b Backend, BackendHealth)];

/// The backends of a level, with their weights scaled by their current health.
fn effective_weights(level: &WeightedBackends) -> SmallVec<(&Backend, BackendHealth), 4> {
    level.weighted().map(|(backend, weight)| (backend, BackendHealth::new(backend, weight))).collect()
}

/// The share of all requests that a level can take.
fn capacity(level: &Level<'_>) -> f64 {
    let available = level.iter().map(|(_, health)| health.available).sum();
    let endpoints = level.iter().map(|(_, health)| health.endpoints).sum();
    upstream::capacity(available, endpoints)
}

/// The backend that covers `position`, from 0 up to 1, when the level's weights are laid end to end. `None` if no backend
/// has a healthy endpoint.
fn pick<'b>(level: &Level<'b>, position: f64) -> Option<&'b Backend> {
    let index = upstream::pick_weighted(level.iter().map(|(_, health)| health.weight), position)?;
    level.get(index).map(|(backend, _)| *backend)
}
