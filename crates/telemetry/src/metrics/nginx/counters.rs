//! The counters behind the metrics of ingress-nginx: one worker's counters for one combination of labels (a *series*), and
//! what a request adds to them.

use std::time::Duration;

use portcullis_http1::Method;

use crate::metrics::Counter;
use crate::metrics::counters::count;
use crate::metrics::sharded::Shard;

/// The buckets of a histogram, and the unit in which it counts.
pub(super) struct Scale {
    /// The upper bounds. One more bucket holds the rest.
    pub(super) bounds: &'static [u64],
    /// How many counted units make one exported unit, such as a million microseconds for a second.
    pub(super) divisor: f64,
}

/// The default of ingress-nginx's `--time-buckets`, in microseconds.
pub(super) const SECONDS: Scale = Scale {
    bounds: &[
        5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000,
    ],
    divisor: 1e6,
};

/// The default of ingress-nginx's `--length-buckets`, in bytes.
pub(super) const BYTES: Scale = Scale { bounds: &[10, 20, 30, 40, 50, 60, 70, 80, 90, 100], divisor: 1.0 };

/// The number of buckets of a histogram, which is enough for either scale.
const BUCKETS: usize = SECONDS.bounds.len() + 1;

/// A finished request of an Ingress.
#[derive(Clone, Copy, Debug, Default)]
pub struct NginxRequest {
    /// The method as received.
    pub method: Method,
    /// The response status; 0 if there was no response.
    pub status: u16,
    /// The time from the request head to the end of the response.
    pub duration: Duration,
    /// The part of `duration` since a backend was selected. `None` if none was selected.
    pub upstream_duration: Option<Duration>,
    /// The bytes of the request's head and body.
    pub request_bytes: u64,
    /// The bytes of the response's head and body.
    pub response_bytes: u64,
}

/// A histogram with one writer.
#[derive(Debug, Default)]
pub(super) struct Histogram {
    pub(super) sum: Counter,
    /// The count of each bucket, not cumulative.
    pub(super) buckets: [Counter; BUCKETS],
}

impl Histogram {
    fn observe(&self, scale: &Scale, value: u64) {
        let bucket = scale.bounds.partition_point(|bound| *bound < value);
        count(&self.buckets, bucket, 1);
        self.sum.add(value);
    }

    fn observe_duration(&self, duration: Duration) {
        self.observe(&SECONDS, u64::try_from(duration.as_micros()).unwrap_or(u64::MAX));
    }
}

/// One worker's counters of a series. They are aligned so that no two workers write to the same cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(super) struct Counters {
    pub(super) requests: Counter,
    pub(super) request_duration: Histogram,
    pub(super) response_duration: Histogram,
    pub(super) request_size: Histogram,
    pub(super) response_size: Histogram,
}

impl Shard for Counters {
    fn sibling(&self) -> Counters {
        Counters::default()
    }
}

impl Counters {
    /// Counts a request. Only one worker at a time may call this.
    pub(super) fn count(&self, request: &NginxRequest) {
        self.requests.add(1);
        self.request_duration.observe_duration(request.duration);
        if let Some(duration) = request.upstream_duration {
            self.response_duration.observe_duration(duration);
        }
        self.request_size.observe(&BYTES, request.request_bytes);
        self.response_size.observe(&BYTES, request.response_bytes);
    }
}
