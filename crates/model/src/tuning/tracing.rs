//! What is traced, and who is told.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, FormatString, HeaderName};

/// Traces of requests.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tracing {
    /// Who is told.
    pub collector: ClusterKey,
    /// In what way.
    pub tracer: Tracer,
    /// What the proxy is called.
    pub service_name: Arc<str>,
    /// Of the requests that ask for it themselves.
    pub client_share: Share,
    /// Of the requests of which nothing is decided.
    pub random_share: Share,
    /// Of all that would be traced.
    pub overall_share: Share,
    /// What spans tell.
    pub tags: BTreeMap<Arc<str>, Tag>,
    /// What spans are called, if not as the tracer calls them.
    pub span_names: Option<SpanNames>,
}

/// Protocols of traces.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Tracer {
    /// OpenTelemetry's, by gRPC.
    OpenTelemetry {
        /// Headers that are sent along.
        headers: Vec<(HeaderName, Arc<str>)>,
        /// What is said of the proxy.
        attributes: BTreeMap<Arc<str>, Arc<str>>,
        /// Who decides, after the shares, what is traced.
        sampler: Option<Sampler>,
    },
    /// Zipkin's, in JSON.
    Zipkin {
        /// Whether identifiers have 128 bits.
        wide_ids: bool,
        /// Whether client and server share a span.
        shares_spans: bool,
    },
    /// Datadog's.
    Datadog,
}

/// Rules of sampling.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Sampler {
    /// All.
    AlwaysOn,
    /// A share, by the trace's identifier.
    ByTraceId(Share),
    /// As whoever sent the request says, and else by another rule.
    ByParent(Box<Sampler>),
}

/// A share: so many of so many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Share {
    numerator: u32,
    denominator: u32,
}

impl Share {
    /// All.
    pub const ALL: Share = Share { numerator: 1, denominator: 1 };
    /// None.
    pub const NONE: Share = Share { numerator: 0, denominator: 1 };

    /// So many of so many; nothing if that is more than all, or of none.
    #[must_use]
    pub fn new(numerator: u32, denominator: u32) -> Option<Share> {
        (denominator > 0 && numerator <= denominator).then_some(Share { numerator, denominator })
    }

    /// Whether a lot, drawn evenly from all numbers, is one of the share.
    #[must_use]
    pub fn takes(self, lot: u64) -> bool {
        (u128::from(lot) * u128::from(self.denominator)) >> 64 < u128::from(self.numerator)
    }

    /// In percent.
    #[must_use]
    pub fn percent(self) -> f64 {
        f64::from(self.numerator) * 100.0 / f64::from(self.denominator)
    }
}

/// What a span tells under a name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Tag {
    /// A text.
    Literal(Arc<str>),
    /// A variable of the environment, or else a text.
    Environment(Arc<str>, Arc<str>),
    /// A header of the request, or else a text.
    Header(HeaderName, Arc<str>),
    /// What an access log would write.
    Formatted(FormatString),
}

/// What spans are called.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SpanNames {
    /// Those of requests.
    pub request: FormatString,
    /// Those of attempts to backends.
    pub attempt: FormatString,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_at_most_all() {
        assert_eq!(Share::new(1, 8).map(Share::percent), Some(12.5));
        assert_eq!(Share::new(0, 100), Some(Share { numerator: 0, denominator: 100 }));
        assert_eq!(Share::new(2, 1), None);
        assert_eq!(Share::new(0, 0), None);
    }

    #[test]
    fn a_share_takes_as_many_lots_as_it_says() {
        let taken = |share: Share| [0, u64::MAX / 4, u64::MAX / 4 + 1, u64::MAX].map(|lot| share.takes(lot));
        assert_eq!(taken(Share::NONE), [false; 4]);
        assert_eq!(taken(Share::new(1, 4).unwrap()), [true, true, false, false]);
        assert_eq!(taken(Share::ALL), [true; 4]);
    }
}
