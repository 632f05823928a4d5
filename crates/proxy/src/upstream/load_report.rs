//! ORCA load reports, in which an endpoint tells how loaded it is, and the load balancing weight that follows from them.
//!
//! Source: `xds.data.orca.v3.OrcaLoadReport`, gRFC A51 and A58, and the header formats that Envoy reads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use portcullis_http1::Fields;
use portcullis_model::BackendUtilization;
use prost::Message;
use serde::Deserialize;

use crate::clock::millis;

/// The header whose value starts with the report's format: `TEXT`, `JSON` or `BIN`.
const HEADER: &[u8] = b"endpoint-load-metrics";
const BINARY_HEADER: &[u8] = b"endpoint-load-metrics-bin";
const JSON_HEADER: &[u8] = b"endpoint-load-metrics-json";

/// The largest weight, which keeps their sum finite. The same as Envoy's.
const MAX_WEIGHT: f64 = u32::MAX as f64;

/// The fields of `OrcaLoadReport` that a weight can depend on.
#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub(super) struct LoadReport {
    #[prost(double, tag = "1")]
    #[serde(alias = "cpuUtilization")]
    cpu_utilization: f64,
    #[prost(double, tag = "2")]
    #[serde(alias = "memUtilization")]
    mem_utilization: f64,
    #[prost(btree_map = "string, double", tag = "5")]
    utilization: BTreeMap<String, f64>,
    #[prost(double, tag = "6")]
    #[serde(alias = "rpsFractional")]
    rps_fractional: f64,
    // Errors per second.
    #[prost(double, tag = "7")]
    eps: f64,
    #[prost(btree_map = "string, double", tag = "8")]
    #[serde(alias = "namedMetrics")]
    named_metrics: BTreeMap<String, f64>,
    #[prost(double, tag = "9")]
    #[serde(alias = "applicationUtilization")]
    application_utilization: f64,
}

/// The weight from an endpoint's last report. Times are the clock's milliseconds.
#[derive(Debug, Default)]
pub(super) struct ReportedLoad {
    /// The bits of an `f64`; 0 before the first report.
    weight: AtomicU64,
    /// When the current *series* of reports began. A series lasts for as long as each report arrives before the previous
    /// one has expired.
    since: AtomicU64,
    /// When the last report arrived.
    updated: AtomicU64,
}

/// The report in these headers or trailers. `None` if there is none, or it is malformed.
pub(super) fn from_headers(fields: &Fields) -> Option<LoadReport> {
    let text = |name| std::str::from_utf8(fields.get(name)?).ok();
    if let Some(report) = text(BINARY_HEADER).and_then(LoadReport::from_base64) {
        return Some(report);
    }
    if let Some(report) = text(HEADER).and_then(LoadReport::parse) {
        return Some(report);
    }
    let json = text(JSON_HEADER)?.trim_start_matches("JSON ");
    serde_json::from_str(json).ok()
}

/// Removes the load reports from a response, because they are meant for the proxy and not for the client.
pub(super) fn remove_headers(fields: &mut Fields) {
    for name in [HEADER, BINARY_HEADER, JSON_HEADER] {
        fields.remove(name);
    }
}

/// The weight from a value of `endpoint-load-metrics`, without an error penalty. Public for fuzzing.
#[doc(hidden)]
#[must_use]
pub fn orca_weight(value: &str) -> Option<f64> {
    let (metric_names, error_penalty_percent) = (&[], 0);
    LoadReport::parse(value)?.weight(metric_names, error_penalty_percent)
}

impl LoadReport {
    /// Parses a value of `endpoint-load-metrics`.
    fn parse(value: &str) -> Option<LoadReport> {
        match value.split_once(' ')? {
            ("TEXT", metrics) => LoadReport::from_text(metrics),
            ("JSON", json) => serde_json::from_str(json).ok(),
            ("BIN", base64) => LoadReport::from_base64(base64),
            _ => None,
        }
    }

    fn from_base64(text: &str) -> Option<LoadReport> {
        let encoded = STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
        LoadReport::decode(&*encoded).ok()
    }

    /// Reads `name=value` or `name:value` pairs that are separated by commas.
    fn from_text(metrics: &str) -> Option<LoadReport> {
        let mut report = LoadReport::default();
        for pair in metrics.split(',') {
            let (name, value) = pair.split_once(['=', ':'])?;
            let name = name.trim();
            let value = value.trim().parse().ok()?;
            match (name, name.split_once('.')) {
                ("cpu_utilization", _) => report.cpu_utilization = value,
                ("mem_utilization", _) => report.mem_utilization = value,
                ("application_utilization", _) => report.application_utilization = value,
                ("rps_fractional", _) => report.rps_fractional = value,
                ("eps", _) => report.eps = value,
                (_, Some(("named_metrics", key))) => {
                    report.named_metrics.insert(key.into(), value);
                }
                (_, Some(("utilization", key))) => {
                    report.utilization.insert(key.into(), value);
                }
                _ => {}
            }
        }
        Some(report)
    }

    /// The value of a metric that a policy names, such as `named_metrics.queue`.
    fn metric(&self, name: &str) -> Option<f64> {
        match (name, name.split_once('.')) {
            ("cpu_utilization", _) => Some(self.cpu_utilization),
            ("mem_utilization", _) => Some(self.mem_utilization),
            (_, Some(("named_metrics", key))) => self.named_metrics.get(key).copied(),
            (_, Some(("utilization", key))) => self.utilization.get(key).copied(),
            _ => None,
        }
    }

    /// The endpoint's weight: its requests per second, divided by the sum of its utilization and a penalty for errors.
    /// `None` if the report lacks the requests per second or the utilization.
    ///
    /// The utilization is that of the application, else the highest of the named metrics, else that of the CPU.
    fn weight(&self, metric_names: &[Arc<str>], error_penalty_percent: u32) -> Option<f64> {
        let named = metric_names.iter().filter_map(|name| self.metric(name)).fold(0.0, f64::max);
        let by_preference = [self.application_utilization, named, self.cpu_utilization];
        let utilization = by_preference.into_iter().find(|utilization| *utilization > 0.0)?;

        let penalty = self.eps.max(0.0) / self.rps_fractional * f64::from(error_penalty_percent) / 100.0;
        let weight = self.rps_fractional / (utilization + penalty);
        let is_valid = self.rps_fractional > 0.0 && weight > 0.0; // false for NaN too
        is_valid.then(|| weight.min(MAX_WEIGHT))
    }
}

impl ReportedLoad {
    /// Stores the weight from a report. If the previous report has expired, this one begins a new series.
    pub(super) fn record(&self, report: &LoadReport, config: &BackendUtilization, now: u64) {
        let Some(weight) = report.weight(&config.metric_names, config.error_penalty_percent) else { return };
        if !self.is_current(config, now) {
            self.since.store(now, Ordering::Relaxed);
        }
        self.updated.store(now, Ordering::Relaxed);
        self.weight.store(weight.to_bits(), Ordering::Relaxed);
    }

    /// The reported weight. `None` once the last report has expired. Also `None` during the *blackout period* at the start
    /// of a series, because an endpoint's first reports do not reflect its steady load.
    pub(super) fn weight(&self, config: &BackendUtilization, now: u64) -> Option<f64> {
        let reporting_for = now.saturating_sub(self.since.load(Ordering::Relaxed));
        if !self.is_current(config, now) || reporting_for < millis(config.blackout_period) {
            return None;
        }
        Some(f64::from_bits(self.weight.load(Ordering::Relaxed)))
    }

    /// Whether there is a report that has not expired.
    fn is_current(&self, config: &BackendUtilization, now: u64) -> bool {
        let age = now.saturating_sub(self.updated.load(Ordering::Relaxed));
        self.weight.load(Ordering::Relaxed) != 0 && age < millis(config.expiration_period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_weight_is_the_request_rate_per_utilization() {
        let binary = LoadReport { cpu_utilization: 0.5, rps_fractional: 10.0, ..LoadReport::default() };
        let binary = format!("BIN {}", STANDARD_NO_PAD.encode(binary.encode_to_vec()));
        for (value, expected) in [
            (binary.as_str(), Some(20.0)),
            (r#"JSON {"cpuUtilization": 0.5, "rps_fractional": 10}"#, Some(20.0)),
            ("TEXT cpu_utilization=0.5, rps_fractional=10", Some(20.0)),
            ("TEXT cpu_utilization=0.5, rps_fractional=10, eps=2.5", Some(10.0)),
            ("TEXT cpu_utilization=0.5, rps_fractional=10, named_metrics.queue=0.25", Some(40.0)),
            ("TEXT application_utilization:2, rps_fractional:10, named_metrics.queue:0.25", Some(5.0)),
            ("TEXT cpu_utilization=1e-300, rps_fractional=1e300", Some(MAX_WEIGHT)),
            ("TEXT cpu_utilization=NaN, rps_fractional=10", None),
            ("TEXT cpu_utilization=0.5, rps_fractional=-1", None),
            ("TEXT cpu_utilization=0.5", None),
            ("cpu_utilization=0.5, rps_fractional=10", None),
        ] {
            let weight =
                LoadReport::parse(value).and_then(|one| one.weight(&["named_metrics.queue".into()], 200));
            assert_eq!(weight, expected, "{value}");
        }
    }
}
