//! Fetches and decodes one proxy's traffic figures. An Envoy has them in its Prometheus statistics, and our own (*native*) proxy at `/traffic`.
//!
//! The response of a pod is not trusted, so its size is checked. A *series* is the figures for one route and backend.

use std::net::SocketAddr;

use http::StatusCode;
use portcullis_fleet::host::{Admin, HostError};
use portcullis_fleet::scrape::{self, ScrapeError};
use portcullis_telemetry::OutcomeReport;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::envoy;
use super::limits::{MAX_COUNT, MAX_FLEET_SERIES, MAX_OUTCOME_KEYS, MAX_SERIES};
use super::scope::FleetScope;

/// The admin or metrics endpoint of a proxy.
#[derive(Clone, Debug)]
pub(super) enum Source {
    LocalEnvoy(Admin),
    EnvoyPod(SocketAddr),
    NativePod(SocketAddr),
}

/// Why a proxy's figures cannot be read. The dashboard shows the messages beside the proxy's name, so their "it" is that
/// proxy. They never quote the proxy's untrusted response.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Scrape(#[from] ScrapeError),
    #[error("its admin endpoint does not respond")]
    Admin(#[from] HostError),
    #[error("it has no /traffic: it is an older release, or its EnvoyProxy disables metrics")]
    NoTrafficEndpoint,
    #[error("it has no /metrics: its EnvoyProxy disables them")]
    NoMetricsEndpoint,
    #[error("it responded with {0}")]
    Status(StatusCode),
    #[error("its response is not a traffic report that this release can read")]
    Malformed,
    #[error(
        "it does not count requests by route: its EnvoyProxy disables metrics or leaves `portcullis.` out of \
         `matches`, or a patch replaces its access logs"
    )]
    NotCounted,
    #[error("it reports more than {MAX_SERIES} series")]
    TooManySeries,
    #[error("the proxies of its fleet report more than {MAX_FLEET_SERIES} series together")]
    TooManyFleetSeries,
}

impl Source {
    /// Requests the proxy's figures, and returns the body of its response.
    pub(super) async fn fetch(&self) -> Result<Vec<u8>, ReadError> {
        let (status, body) = match self {
            Self::LocalEnvoy(admin) => admin.get(&format!("/stats/prometheus?{}", envoy::QUERY)).await?,
            Self::EnvoyPod(address) => scrape::get(*address, &format!("/metrics?{}", envoy::QUERY)).await?,
            Self::NativePod(address) => scrape::get(*address, "/traffic").await?,
        };

        match (status, self) {
            (StatusCode::OK, _) => Ok(body.into()),
            (StatusCode::NOT_FOUND, Self::NativePod(_)) => Err(ReadError::NoTrafficEndpoint),
            (StatusCode::NOT_FOUND, Self::EnvoyPod(_)) => Err(ReadError::NoMetricsEndpoint),
            _ => Err(ReadError::Status(status)),
        }
    }

    /// Decodes the body that `fetch` returned.
    pub(super) fn decode(&self, body: &[u8], scope: &FleetScope) -> Result<OutcomeReport, ReadError> {
        match self {
            Self::LocalEnvoy(_) | Self::EnvoyPod(_) => {
                envoy::report(str::from_utf8(body).map_err(|_| ReadError::Malformed)?, scope)
            }
            Self::NativePod(_) => native_report(body),
        }
    }
}

/// The lists of a report, with their items ignored. Decoding this first tells the lengths of the lists without using memory.
///
/// Otherwise a small response could exhaust our memory: `{},` is a series of three bytes, and takes a kilobyte once decoded.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ListLengths {
    series: Vec<IgnoredAny>,
    unmatched: Vec<IgnoredAny>,
    unread: Vec<IgnoredAny>,
    missing: Vec<IgnoredAny>,
    outcomes: OutcomeLengths,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct OutcomeLengths {
    counts: Vec<IgnoredAny>,
    stalled: Vec<IgnoredAny>,
    endpoints: Vec<IgnoredAny>,
}

/// Decodes a native proxy's `/traffic`, unless it exceeds the limits.
fn native_report(body: &[u8]) -> Result<OutcomeReport, ReadError> {
    let ListLengths { series, unmatched, unread, missing, outcomes } =
        serde_json::from_slice(body).map_err(|_| ReadError::Malformed)?;
    let lists = [series, unmatched, unread, missing, outcomes.stalled, outcomes.endpoints];
    if outcomes.counts.len() > MAX_OUTCOME_KEYS || lists.iter().any(|list| list.len() > MAX_SERIES) {
        return Err(ReadError::TooManySeries);
    }

    let mut report: OutcomeReport = serde_json::from_slice(body).map_err(|_| ReadError::Malformed)?;
    let has_implausible_count = report
        .traffic
        .series
        .iter()
        .flat_map(|series| series.totals.responses)
        .any(|count| count > MAX_COUNT);
    if has_implausible_count {
        return Err(ReadError::Malformed);
    }

    // `unread` lists the proxies whose figures are missing. Only the controller may say that, so whatever the proxy put there is dropped.
    report.traffic.coverage.unread.clear();
    Ok(report)
}
