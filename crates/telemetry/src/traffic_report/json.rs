//! The JSON form of a [`TrafficReport`]: the body of `/traffic`, which a controller reads from its proxies.
//!
//! The controller and its proxies may be of different releases. So unknown fields are ignored, and `version` changes
//! only if a field changes its meaning. Most fields are left out when they are zero or empty.

mod outcomes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::Origin;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    MissingFigure, OpenRequests, SeriesKey, SeriesReport, TrafficCoverage, TrafficReport, UnmatchedRequests,
    UnreadProxy,
};
use crate::{Durations, OutcomeReport, TrafficTotals, Unobserved};
use outcomes::OutcomesJson;

/// The version of the JSON form. A report with any other version is rejected.
const VERSION: u32 = 1;

/// The name of each missing figure in JSON. A reader ignores the names that it does not know.
const MISSING_FIGURES: [(MissingFigure, &str); 5] = [
    (MissingFigure::Routes, "routes"),
    (MissingFigure::Latency, "latency"),
    (MissingFigure::Reasons, "reasons"),
    (MissingFigure::Waits, "waits"),
    (MissingFigure::UnmatchedHosts, "unmatchedHosts"),
];

impl Serialize for TrafficReport {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ReportJson::from(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TrafficReport {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TrafficReport, D::Error> {
        OutcomeReport::deserialize(deserializer).map(|report| report.traffic)
    }
}

impl Serialize for OutcomeReport {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ReportJson { outcomes: Some(self.into()), ..ReportJson::from(&self.traffic) }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for OutcomeReport {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<OutcomeReport, D::Error> {
        let mut json = ReportJson::deserialize(deserializer)?;
        if json.version != VERSION {
            let version = json.version;
            return Err(D::Error::custom(format!("the report has version {version}, expected {VERSION}")));
        }

        let Some(outcomes) = json.outcomes.take() else {
            // The proxy is of an earlier release, which reports no outcomes.
            let mut report = OutcomeReport::from(TrafficReport::from(json));
            report.unobserved.insert(Unobserved::Outcomes);
            return Ok(report);
        };
        Ok(outcomes.into_report(json.into()))
    }
}

/// Tells serde which fields to leave out: those that are zero or empty.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The JSON form of a `TrafficReport`, or of an `OutcomeReport` if it has `outcomes`.
#[derive(Serialize, Deserialize)]
struct ReportJson {
    version: u32,
    #[serde(default)]
    proxies: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unread: Vec<UnreadJson>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    missing: Vec<String>,
    #[serde(default)]
    series: Vec<SeriesJson>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unmatched: Vec<UnmatchedJson>,
    /// Absent up to release 0.3.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    outcomes: Option<OutcomesJson>,
}

/// Kind, namespace and name.
#[derive(Serialize, Deserialize)]
struct OriginJson(Arc<str>, Arc<str>, Arc<str>);

#[derive(Serialize, Deserialize)]
struct UnreadJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<OriginJson>,
    name: String,
    reason: String,
}

#[derive(Serialize, Deserialize)]
struct UnmatchedJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<OriginJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    requests: u64,
}

/// The JSON form of a `SeriesReport`, with the fields of its key, its totals and its open requests at one level.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SeriesJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<OriginJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    route: Option<OriginJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backend: Option<OriginJson>,
    #[serde(skip_serializing_if = "is_default")]
    port: Option<u16>,
    /// Requests by the first digit of their status. Index 0 counts those without a response.
    #[serde(skip_serializing_if = "is_default")]
    responses: [u64; 6],
    /// The upper bound in microseconds and the count of each bucket that is not empty. The last bucket has no bound.
    #[serde(skip_serializing_if = "is_default")]
    durations: Vec<(Option<u64>, u64)>,
    #[serde(skip_serializing_if = "is_default")]
    total_micros: u64,
    #[serde(skip_serializing_if = "is_default")]
    received_bytes: u64,
    #[serde(skip_serializing_if = "is_default")]
    sent_bytes: u64,
    #[serde(skip_serializing_if = "is_default")]
    retries: u64,
    /// The decisions of authentication and authorization, in the order of `Decision::ALL`.
    #[serde(skip_serializing_if = "is_default")]
    auth: [u64; 3],
    /// The decisions of rate limits, in the order of `Decision::ALL`.
    #[serde(skip_serializing_if = "is_default")]
    rate_limit: [u64; 3],
    #[serde(skip_serializing_if = "is_default")]
    failures: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "is_default")]
    failures_without_5xx: u64,
    #[serde(skip_serializing_if = "is_default")]
    refusals: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "is_default")]
    refusals_with_5xx: u64,
    #[serde(skip_serializing_if = "is_default")]
    in_flight: u64,
    #[serde(skip_serializing_if = "is_default")]
    waiting: u64,
    #[serde(skip_serializing_if = "is_default")]
    overdue: u64,
    #[serde(skip_serializing_if = "is_default")]
    longest_wait_millis: u64,
}

impl From<&Origin> for OriginJson {
    fn from(origin: &Origin) -> OriginJson {
        let Origin { kind, namespace, name } = origin.clone();
        OriginJson(kind, namespace, name)
    }
}

impl From<OriginJson> for Origin {
    fn from(OriginJson(kind, namespace, name): OriginJson) -> Origin {
        Origin { kind, namespace, name }
    }
}

impl From<&TrafficReport> for ReportJson {
    fn from(TrafficReport { series, unmatched, coverage }: &TrafficReport) -> ReportJson {
        let unread = coverage.unread.iter().map(|proxy| UnreadJson {
            gateway: proxy.gateway.as_ref().map(Into::into),
            name: proxy.name.clone(),
            reason: proxy.reason.clone(),
        });
        let missing = MISSING_FIGURES.iter().filter(|(figure, _)| coverage.missing.contains(figure));
        let unmatched = unmatched.iter().map(|unmatched| UnmatchedJson {
            gateway: unmatched.gateway.as_ref().map(Into::into),
            host: unmatched.host.clone(),
            requests: unmatched.requests,
        });

        ReportJson {
            version: VERSION,
            outcomes: None,
            proxies: coverage.proxies,
            unread: unread.collect(),
            missing: missing.map(|(_, name)| (*name).to_owned()).collect(),
            series: series.iter().map(Into::into).collect(),
            unmatched: unmatched.collect(),
        }
    }
}

impl From<ReportJson> for TrafficReport {
    fn from(json: ReportJson) -> TrafficReport {
        let unread = json.unread.into_iter().map(|UnreadJson { gateway, name, reason }| UnreadProxy {
            gateway: gateway.map(Into::into),
            name,
            reason,
        });
        let missing =
            MISSING_FIGURES.iter().filter(|(_, name)| json.missing.iter().any(|listed| listed == name));
        let unmatched = json.unmatched.into_iter().map(|UnmatchedJson { gateway, host, requests }| {
            UnmatchedRequests { gateway: gateway.map(Into::into), host, requests }
        });

        TrafficReport {
            // A later release may tell series apart by a field that this release ignores. Such series have equal keys
            // here, and keys must be unique, so they are added up.
            series: SeriesReport::merge(json.series.into_iter().map(Into::into)),
            unmatched: unmatched.collect(),
            coverage: TrafficCoverage {
                proxies: json.proxies,
                unread: unread.collect(),
                missing: missing.map(|(figure, _)| *figure).collect(),
            },
        }
    }
}

impl From<&SeriesReport> for SeriesJson {
    fn from(series: &SeriesReport) -> SeriesJson {
        let SeriesReport { key, totals, open, .. } = series;
        SeriesJson {
            gateway: key.gateway.as_ref().map(Into::into),
            route: key.route.as_ref().map(Into::into),
            backend: key.backend.as_ref().map(|(backend, _)| backend.into()),
            port: key.backend.as_ref().and_then(|(_, port)| *port),
            responses: totals.responses,
            durations: totals.durations.used_buckets().collect(),
            total_micros: totals.durations.total_micros(),
            received_bytes: totals.received_bytes,
            sent_bytes: totals.sent_bytes,
            retries: totals.retries,
            auth: totals.auth,
            rate_limit: totals.rate_limit,
            failures: series.failures.clone(),
            failures_without_5xx: series.failures_without_5xx,
            refusals: series.refusals.clone(),
            refusals_with_5xx: series.refusals_with_5xx,
            in_flight: open.in_flight,
            waiting: open.waiting,
            overdue: open.overdue,
            longest_wait_millis: u64::try_from(open.longest_wait.as_millis()).unwrap_or(u64::MAX),
        }
    }
}

impl From<SeriesJson> for SeriesReport {
    fn from(json: SeriesJson) -> SeriesReport {
        SeriesReport {
            key: SeriesKey {
                gateway: json.gateway.map(Into::into),
                route: json.route.map(Into::into),
                backend: json.backend.map(|backend| (backend.into(), json.port)),
            },
            totals: TrafficTotals {
                responses: json.responses,
                durations: Durations::from_buckets(json.durations, json.total_micros),
                received_bytes: json.received_bytes,
                sent_bytes: json.sent_bytes,
                retries: json.retries,
                auth: json.auth,
                rate_limit: json.rate_limit,
            },
            failures: json.failures,
            failures_without_5xx: json.failures_without_5xx,
            refusals: json.refusals,
            refusals_with_5xx: json.refusals_with_5xx,
            // The JSON form does not carry this count.
            response_heads: 0,
            open: OpenRequests {
                in_flight: json.in_flight,
                waiting: json.waiting,
                overdue: json.overdue,
                longest_wait: Duration::from_millis(json.longest_wait_millis),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What version 1 looks like. Neighbouring releases read it, so fields may only be added.
    const GOLDEN: &str = concat!(
        r#"{"version":1,"proxies":2,"unread":[{"gateway":["Gateway","shop","web"],"name":"web-1","reason":"timed out"}],"#,
        r#""missing":["routes","latency","reasons","waits","unmatchedHosts"],"series":[{},"#,
        r#"{"gateway":["Gateway","shop","web"],"route":["HTTPRoute","shop","web"],"backend":["Service","shop","web"],"#,
        r#""port":80,"responses":[0,0,1,0,0,2],"durations":[[1000,2],[null,1]],"totalMicros":60001900,"#,
        r#""receivedBytes":3,"sentBytes":4,"retries":5,"auth":[6,7,8],"rateLimit":[9,10,11],"#,
        r#""failures":{"upstream_reset":2},"failuresWithout5xx":1,"refusals":{"overloaded":1},"refusalsWith5xx":1,"#,
        r#""inFlight":14,"waiting":13,"overdue":12,"longestWaitMillis":7500}],"#,
        r#""unmatched":[{"gateway":["Gateway","shop","web"],"host":"a.test","requests":15},{"requests":16}]}"#,
    );

    fn origin(kind: &str) -> Origin {
        Origin { kind: kind.into(), namespace: "shop".into(), name: "web".into() }
    }

    fn full_series() -> SeriesReport {
        SeriesReport {
            key: SeriesKey {
                gateway: Some(origin("Gateway")),
                route: Some(origin("HTTPRoute")),
                backend: Some((origin("Service"), Some(80))),
            },
            totals: TrafficTotals {
                responses: [0, 0, 1, 0, 0, 2],
                durations: [900, 1_000, 60_000_000].map(Duration::from_micros).into_iter().collect(),
                received_bytes: 3,
                sent_bytes: 4,
                retries: 5,
                auth: [6, 7, 8],
                rate_limit: [9, 10, 11],
            },
            failures: [("upstream_reset".into(), 2)].into(),
            failures_without_5xx: 1,
            refusals: [("overloaded".into(), 1)].into(),
            refusals_with_5xx: 1,
            response_heads: 0,
            open: OpenRequests {
                in_flight: 14,
                waiting: 13,
                overdue: 12,
                longest_wait: Duration::from_millis(7_500),
            },
        }
    }

    #[test]
    fn version_1_is_written_and_read_as_the_golden_text() {
        let gateway = Some(origin("Gateway"));
        let report = TrafficReport {
            series: vec![SeriesReport::default(), full_series()],
            unmatched: vec![
                UnmatchedRequests { gateway: gateway.clone(), host: Some("a.test".into()), requests: 15 },
                UnmatchedRequests { gateway: None, host: None, requests: 16 },
            ],
            coverage: TrafficCoverage {
                proxies: 2,
                unread: vec![UnreadProxy { gateway, name: "web-1".into(), reason: "timed out".into() }],
                missing: MISSING_FIGURES.map(|(figure, _)| figure).into(),
            },
        };
        assert_eq!(serde_json::to_string(&report).unwrap(), GOLDEN);
        assert_eq!(serde_json::from_str::<TrafficReport>(GOLDEN).unwrap(), report);
    }

    #[test]
    fn what_a_later_release_adds_is_ignored() {
        let later = r#"{"version":1,"new":1,"missing":["new"],"series":[
            {"zone":"a","retries":1,"durations":[[999,1]]},{"zone":"b","retries":2}]}"#;
        let report: TrafficReport = serde_json::from_str(later).unwrap();
        let expected = r#"{"version":1,"proxies":0,"series":[{"durations":[[1000,1]],"retries":3}]}"#;
        assert_eq!(serde_json::to_string(&report).unwrap(), expected);
    }

    #[test]
    fn another_version_is_refused() {
        let error = serde_json::from_str::<TrafficReport>(r#"{"version":2}"#).unwrap_err();
        assert_eq!(error.to_string(), "the report has version 2, expected 1");
    }
}
