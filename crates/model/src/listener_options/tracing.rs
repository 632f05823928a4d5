//! Tracing: sampling, span content and the collector.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, FormatString, HeaderName};

/// The tracing configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tracing {
    /// The collector's cluster.
    pub collector: ClusterKey,
    /// The collector's protocol.
    pub tracer: Tracer,
    /// The proxy's service name.
    pub service_name: Arc<str>,
    /// Of the requests whose client asks for a trace, the fraction that is sampled.
    pub client_share: SamplingFraction,
    /// Of the requests that arrive without a sampling decision, the fraction that is sampled.
    pub random_share: SamplingFraction,
    /// Of the requests that were sampled for any reason, the fraction that is really traced.
    pub overall_share: SamplingFraction,
    /// Custom span tags.
    pub tags: BTreeMap<Arc<str>, Tag>,
    /// Custom span names.
    pub span_names: Option<SpanNames>,
}

/// A tracing protocol.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Tracer {
    /// OTLP over gRPC.
    OpenTelemetry {
        /// Headers of the export requests.
        headers: Vec<(HeaderName, Arc<str>)>,
        /// Resource attributes.
        attributes: BTreeMap<Arc<str>, Arc<str>>,
        /// An additional sampler, which applies after the `*_share` fractions in `Tracing`.
        sampler: Option<Sampler>,
    },
    /// Zipkin, in JSON.
    Zipkin {
        /// Whether trace IDs have 128 bits.
        wide_ids: bool,
        /// Whether client and server share a span.
        shares_spans: bool,
    },
    /// Datadog.
    Datadog,
}

/// An OpenTelemetry sampler.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Sampler {
    /// Samples everything.
    AlwaysOn,
    /// Samples a fraction, by trace ID.
    ByTraceId(SamplingFraction),
    /// Follows the parent span's decision, and uses this sampler for root spans.
    ByParent(Box<Sampler>),
}

/// A fraction from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SamplingFraction {
    numerator: u32,
    denominator: u32,
}

impl SamplingFraction {
    /// The fraction 1, which samples everything.
    pub const ALL: SamplingFraction = SamplingFraction { numerator: 1, denominator: 1 };
    /// The fraction 0, which samples nothing.
    pub const NONE: SamplingFraction = SamplingFraction { numerator: 0, denominator: 1 };

    /// The fraction `numerator / denominator`. `None` if it exceeds 1 or the denominator is 0.
    #[must_use]
    pub fn new(numerator: u32, denominator: u32) -> Option<SamplingFraction> {
        if denominator == 0 || numerator > denominator {
            return None;
        }
        Some(SamplingFraction { numerator, denominator })
    }

    /// Whether a request is sampled, given a `random` number that is uniformly distributed over all of `u64`.
    #[must_use]
    pub fn samples(self, random: u64) -> bool {
        // Scales `random` from the range of `u64` to `0..denominator`, without a division.
        let scaled = (u128::from(random) * u128::from(self.denominator)) >> 64;
        scaled < u128::from(self.numerator)
    }

    /// The fraction in percent.
    #[must_use]
    pub fn percent(self) -> f64 {
        f64::from(self.numerator) * 100.0 / f64::from(self.denominator)
    }
}

/// The value of a span tag.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Tag {
    /// Literal text.
    Literal(Arc<str>),
    /// An environment variable, and a default.
    Environment(Arc<str>, Arc<str>),
    /// A request header, and a default.
    Header(HeaderName, Arc<str>),
    /// An access log format string.
    Formatted(FormatString),
}

/// Custom span names.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SpanNames {
    /// The name of a request's span.
    pub request: FormatString,
    /// The name of an upstream attempt's span.
    pub attempt: FormatString,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fraction_is_at_most_one() {
        assert_eq!(SamplingFraction::new(1, 8).map(SamplingFraction::percent), Some(12.5));
        assert_eq!(SamplingFraction::new(0, 100), Some(SamplingFraction { numerator: 0, denominator: 100 }));
        assert_eq!(SamplingFraction::new(2, 1), None);
        assert_eq!(SamplingFraction::new(0, 0), None);
    }

    #[test]
    fn the_sampled_range_is_proportional_to_the_fraction() {
        let sampled = |share: SamplingFraction| {
            [0, u64::MAX / 4, u64::MAX / 4 + 1, u64::MAX].map(|random| share.samples(random))
        };
        assert_eq!(sampled(SamplingFraction::NONE), [false; 4]);
        assert_eq!(sampled(SamplingFraction::new(1, 4).unwrap()), [true, true, false, false]);
        assert_eq!(sampled(SamplingFraction::ALL), [true; 4]);
    }
}
