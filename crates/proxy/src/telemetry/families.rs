//! The metrics at one moment, summed over the workers, whoever they are told to.

mod catalogue;

use super::metrics::DURATION_BUCKETS;

pub(super) use catalogue::read;

/// A metric with all its series.
pub(super) struct Family {
    pub(super) name: String,
    pub(super) help: &'static str,
    pub(super) reading: Reading,
}

/// Labels and a value.
pub(super) type Series = (Vec<(&'static str, String)>, u64);

/// What a metric says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    Counter(Vec<Series>),
    Gauge(Vec<Series>),
    Durations(Durations),
}

/// A histogram of times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Durations {
    /// How many lie in each bucket alone; the last has no end.
    pub(super) buckets: Vec<u64>,
    micros: u64,
}

impl Durations {
    /// The ends of the buckets, in seconds.
    pub(super) fn bounds() -> impl Iterator<Item = f64> {
        DURATION_BUCKETS.into_iter().map(|millis| millis as f64 / 1e3)
    }

    /// All of them together.
    pub(super) fn seconds(&self) -> f64 {
        self.micros as f64 / 1e6
    }
}

impl Reading {
    /// What was counted after an earlier reading.
    pub(super) fn since(&self, earlier: &Reading) -> Reading {
        match (self, earlier) {
            (Reading::Counter(now), Reading::Counter(then)) => {
                let grown = |(labels, value): &Series| {
                    let before =
                        then.iter().find(|(same, _)| same == labels).map_or(0, |(_, before)| *before);
                    (labels.clone(), value.saturating_sub(before))
                };
                Reading::Counter(now.iter().map(grown).collect())
            }
            (Reading::Durations(now), Reading::Durations(then)) => Reading::Durations(Durations {
                buckets: now
                    .buckets
                    .iter()
                    .zip(&then.buckets)
                    .map(|(now, then)| now.saturating_sub(*then))
                    .collect(),
                micros: now.micros.saturating_sub(then.micros),
            }),
            (now, _) => now.clone(),
        }
    }
}
