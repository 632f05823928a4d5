//! Counts responses by status class, for the routing rules to which a policy gives a name for statistics (`routeStatName`).

use std::sync::atomic::{AtomicU64, Ordering};

use super::{MetricFamily, MetricValue};

/// The label of each status class. Requests without a response have status 0.
pub(super) const STATUS_CLASSES: [&str; 6] = ["none", "1xx", "2xx", "3xx", "4xx", "5xx"];

/// The counters of all rules with one name. All workers share one set, because there may be thousands of names, and a set
/// for each worker would take too much memory.
#[derive(Debug, Default)]
pub struct RouteCounters([AtomicU64; STATUS_CLASSES.len()]);

impl RouteCounters {
    /// Counts a finished request.
    pub fn count(&self, status: u16) {
        if let Some(counter) = self.0.get(usize::from(status / 100)) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl MetricFamily {
    /// The responses of named rules, with a series for each status class that has occurred. `None` if there is no
    /// series.
    pub fn route_responses<'r>(
        routes: impl Iterator<Item = (&'r str, &'r RouteCounters)>,
    ) -> Option<MetricFamily> {
        let mut series = Vec::new();
        for (name, RouteCounters(counters)) in routes {
            for (class, counter) in STATUS_CLASSES.into_iter().zip(counters) {
                let count = counter.load(Ordering::Relaxed);
                if count > 0 {
                    series.push((vec![("route", name.into()), ("class", class.into())], count));
                }
            }
        }
        if series.is_empty() {
            return None;
        }

        series.sort();
        Some(MetricFamily {
            name: "portcullis_route_responses".to_owned(),
            help: "Responses of the rules that have a routeStatName, by that name and status class.",
            value: MetricValue::Counter(series),
        })
    }
}
