//! The lines of the admin page `/tap/waiting`: the requests that are waiting now, the longest wait first.

use std::net::SocketAddr;
use std::time::Instant;

use portcullis_model::Origin;
use portcullis_telemetry::{TapFilter, escape};
use serde::Serialize;

use super::tap::backend_name;
use crate::shared::ProxyState;
use crate::shared::surveys::{WaitingQuery, WaitingRequest};

/// The most requests that are listed.
pub(super) const MAX_LISTED: usize = 1_000;
/// A longer method, authority or path is cut off after this many bytes.
const MAX_FIELD_BYTES: usize = 2_048;

#[derive(Serialize)]
#[serde(tag = "type", rename = "waiting")]
struct WaitingLine<'r> {
    waiting_ms: u128,
    waits_for: &'static str,
    client: SocketAddr,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_pod: Option<&'r str>,
    method: &'r str,
    authority: &'r str,
    /// The path without the query, which may hold credentials.
    path: &'r str,
    gateway: Option<String>,
    route: Option<String>,
    backend: Option<String>,
    endpoint: Option<&'r str>,
}

#[derive(Serialize)]
#[serde(tag = "type", rename = "summary")]
struct SummaryLine {
    waiting: usize,
    omitted: usize,
    unresponsive_workers: usize,
}

/// The JSON lines of the requests that a filter selects, and a summary.
pub(crate) async fn lines(shared: &ProxyState, filter: TapFilter) -> String {
    // `surveys` puts the query to every worker. Each gives one list, or `None` if it has not answered in time.
    let lists = shared.surveys.list(WaitingQuery { filter, series: shared.traffic.keys() }).await;
    let unresponsive_workers = lists.iter().filter(|list| list.is_none()).count();
    let waiting: usize = lists.iter().flatten().map(|list| list.count).sum();

    let mut requests: Vec<_> = lists.into_iter().flatten().flat_map(|list| list.longest).collect();
    requests.sort_by_key(|request| request.since);
    requests.truncate(MAX_LISTED);

    let now = Instant::now();
    let mut text: String =
        requests.iter().map(|request| json_line(&WaitingLine::new(request, now))).collect();
    text += &json_line(&SummaryLine { waiting, omitted: waiting - requests.len(), unresponsive_workers });
    text
}

impl WaitingLine<'_> {
    fn new(WaitingRequest { since, wait, key, details }: &WaitingRequest, now: Instant) -> WaitingLine<'_> {
        WaitingLine {
            waiting_ms: now.saturating_duration_since(*since).as_millis(),
            waits_for: wait.as_str(),
            client: details.client,
            client_pod: details.client_pod.as_deref(),
            method: shortened(details.summary.method()),
            authority: shortened(details.summary.authority()),
            path: shortened(details.summary.path()),
            gateway: key.gateway.as_ref().map(|gateway| format!("{}/{}", gateway.namespace, gateway.name)),
            route: key.route.as_ref().map(Origin::to_string),
            backend: key.backend.as_ref().map(|(backend, port)| backend_name(backend, *port)),
            endpoint: details.endpoint.as_deref(),
        }
    }
}

fn shortened(text: &str) -> &str {
    text.get(..text.floor_char_boundary(MAX_FIELD_BYTES)).unwrap_or_default()
}

fn json_line(line: &impl Serialize) -> String {
    let json = serde_json::to_string(line).unwrap_or_default(); // all its keys are strings
    format!("{}\n", escape::json(&json))
}
