//! The JSON form of the fields that an [`OutcomeReport`] has in addition to its traffic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::OriginJson;
use crate::{EndpointFault, OutcomeKey, OutcomeReport, SeriesKey, Stage, TrafficReport, Unobserved};

/// The kinds of fault that a native proxy may be unable to report, each with its name in JSON. The other variants of
/// `Unobserved` are not written to JSON.
const UNOBSERVED: [(&str, Unobserved); 2] =
    [("furtherSources", Unobserved::FurtherSources), ("quicHandshakes", Unobserved::QuicHandshakes)];

/// An `OutcomeReport` without its traffic. Its maps are lists here, because their keys are not strings.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OutcomesJson {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    counts: Vec<CountsJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stalled: Vec<(KeyJson, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    endpoints: Vec<(KeyJson, EndpointFault)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unobserved: Vec<String>,
}

/// The counts by reason for one `OutcomeKey`, together with the fields of that key.
#[derive(Serialize, Deserialize)]
struct CountsJson {
    stage: Stage,
    series: KeyJson,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    reasons: BTreeMap<String, u64>,
}

/// The JSON form of a `SeriesKey`.
#[derive(Serialize, Deserialize)]
struct KeyJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<OriginJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    route: Option<OriginJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backend: Option<OriginJson>,
    /// The backend's port.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
}

impl From<&SeriesKey> for KeyJson {
    fn from(key: &SeriesKey) -> KeyJson {
        KeyJson {
            gateway: key.gateway.as_ref().map(Into::into),
            route: key.route.as_ref().map(Into::into),
            backend: key.backend.as_ref().map(|(backend, _)| backend.into()),
            port: key.backend.as_ref().and_then(|(_, port)| *port),
        }
    }
}

impl From<KeyJson> for SeriesKey {
    fn from(json: KeyJson) -> SeriesKey {
        SeriesKey {
            gateway: json.gateway.map(Into::into),
            route: json.route.map(Into::into),
            backend: json.backend.map(|backend| (backend.into(), json.port)),
        }
    }
}

impl From<&OutcomeReport> for OutcomesJson {
    fn from(report: &OutcomeReport) -> OutcomesJson {
        let counts = report.counts.iter().map(|(key, reasons)| CountsJson {
            stage: key.stage,
            series: (&key.series).into(),
            port: key.port,
            host: key.host.clone(),
            reasons: reasons.clone(),
        });
        let unobserved = UNOBSERVED.into_iter().filter(|(_, kind)| report.unobserved.contains(kind));
        OutcomesJson {
            unobserved: unobserved.map(|(name, _)| name.to_owned()).collect(),
            counts: counts.collect(),
            stalled: report.stalled.iter().map(|(key, count)| (key.into(), *count)).collect(),
            endpoints: report.endpoints.iter().map(|(key, fault)| (key.into(), fault.clone())).collect(),
        }
    }
}

impl OutcomesJson {
    /// Builds the report from these outcomes and its `traffic`. Unknown names in `unobserved` are ignored.
    pub(super) fn into_report(self, traffic: TrafficReport) -> OutcomeReport {
        let counts = self.counts.into_iter().map(|CountsJson { stage, series, port, host, reasons }| {
            (OutcomeKey { stage, series: series.into(), port, host }, reasons)
        });
        let unobserved =
            UNOBSERVED.into_iter().filter(|(name, _)| self.unobserved.iter().any(|listed| listed == name));
        OutcomeReport {
            unobserved: unobserved.map(|(_, kind)| kind).collect(),
            counts: counts.collect(),
            stalled: self.stalled.into_iter().map(|(key, count)| (key.into(), count)).collect(),
            endpoints: self.endpoints.into_iter().map(|(key, fault)| (key.into(), fault)).collect(),
            ..traffic.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn outcomes_keep_their_form() {
        let backend = json!({"backend": ["Service", "shop", "app"], "port": 80});
        let gateway = json!({"gateway": ["Gateway", "edge", "web"]});
        let written = json!({"version": 1, "proxies": 1, "series": [], "outcomes": {
            "counts": [{"stage": "handshake", "series": gateway, "port": 443, "host": "a.test", "reasons": {"ok": 2}}],
            "stalled": [[backend, 3]],
            "unobserved": ["furtherSources"],
            "endpoints": [
                [backend, {"kind": "slow", "address": "10.0.0.1:80", "ownMillis": 256, "othersMillis": 32}],
                [backend, {"kind": "unreachable", "reason": "resolve_failed", "cause": "no such name"}],
            ],
        }});
        let report: OutcomeReport = from_value(written.clone()).unwrap();
        assert_eq!(
            (to_value(&report).unwrap(), report.unobserved),
            (written, [Unobserved::FurtherSources].into())
        );
    }

    #[test]
    fn an_earlier_release_has_unknown_outcomes_and_a_later_one_is_read() {
        let earlier: OutcomeReport = from_value(json!({"version": 1})).unwrap();
        assert_eq!(earlier.unobserved, [Unobserved::Outcomes].into());

        let outcomes = json!({"counts": [{"stage": "new", "series": {}, "reasons": {}}], "endpoints": [[{}, {"kind": "new"}]]});
        let later: OutcomeReport = from_value(json!({"version": 1, "outcomes": outcomes})).unwrap();
        assert_eq!(later.endpoints, [(SeriesKey::default(), EndpointFault::Unknown)]);
    }
}
