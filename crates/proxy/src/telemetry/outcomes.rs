//! Counts *outcomes*, how a connection or request ended, where there is no HTTP route to count them for. Examples are failed
//! TLS handshakes and L4 *sessions* (TCP connections and UDP flows).
//!
//! Also builds the `OutcomeReport`. In addition to these counts, it has other signs of trouble that do not fit into the
//! per-route traffic figures, such as stalled responses and failing endpoints.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use portcullis_model::{BindAddress, Origin, Transport};
use portcullis_telemetry::{
    Outcome, OutcomeClass, OutcomeKey, OutcomeReport, SeriesKey, Stage, TrafficReading, Unobserved,
};

use crate::reason::Reason;
use crate::shared::ProxyState;
use crate::shared::outcomes::OutcomeSource;
use crate::tables::Config;
use crate::tls::configured_name;
use crate::worker::Worker;

impl Worker {
    /// Counts an outcome. The workers of the mesh's client pods count nothing, because they have no ports of their own.
    pub(crate) fn count_outcome(&self, source: OutcomeSource, outcome: impl Into<Outcome>) {
        if self.pod.is_none() {
            self.shared.outcomes.count(self.index, source, outcome.into());
        }
    }

    /// Counts a connection that ends before it can carry traffic.
    pub(crate) fn refuse_connection(&self, address: BindAddress, reason: Reason) {
        self.metrics.refused(reason);
        self.count_outcome(OutcomeSource::Connection(address), reason);
    }

    /// Counts a request that has failed before it could be routed, such as a malformed one. Three classes of outcome are
    /// left out. `Served` and `Abandoned` (the client left) are not faults. `Unmatched`, for a request that was looked up
    /// and matched no rule, is counted elsewhere.
    #[cold]
    pub(crate) fn count_unrouted(&self, address: BindAddress, outcome: Outcome) {
        if !matches!(
            outcome.class(),
            OutcomeClass::Served | OutcomeClass::Abandoned | OutcomeClass::Unmatched
        ) {
            self.count_outcome(OutcomeSource::Request(address), outcome);
        }
    }
}

/// The outcome report, without its `traffic` field.
pub(super) fn report(shared: &ProxyState, reading: &TrafficReading) -> OutcomeReport {
    let mut report = read_and_prune(shared);
    reading.add_outcomes(&mut report);

    // Tell the reader of the report what these counts cannot show.
    if shared.outcomes.is_full() {
        report.unobserved.insert(Unobserved::FurtherSources);
    }
    if serves_http3(&shared.config()) {
        report.unobserved.insert(Unobserved::QuicHandshakes);
    }

    // `surveys` has the workers' latest counts of their open requests. It gives the number of stalled responses for each
    // metrics series, by the series' ID. The map from IDs to keys is copied only if some response has stalled.
    let keys = LazyCell::new(|| shared.traffic.keys());
    for (series, count) in shared.surveys.stalled() {
        let key = keys.get(&series).cloned().unwrap_or_default();
        *report.stalled.entry(key).or_default() += count;
    }

    for (key, fault) in shared.endpoints.faults() {
        let port = if key.port == 0 { None } else { Some(key.port) };
        let backend = Some((key.origin, port));
        report.endpoints.push((SeriesKey { backend, ..SeriesKey::default() }, fault));
    }
    report
}

fn serves_http3(config: &Config) -> bool {
    let udp_ports = config.ports.iter().filter(|(address, _)| address.transport == Transport::Udp);
    udp_ports
        .flat_map(|(_, port)| port.table.listeners())
        .any(|table| table.listener().protocol.tls().is_some())
}

/// Reads the counts of the ports, hosts and routes that are still configured, and frees the counts of all others.
pub(super) fn read_and_prune(shared: &ProxyState) -> OutcomeReport {
    // Read the counts before the configuration. Otherwise a count for a route that was added in between would not be found in
    // the configuration, and would be freed.
    let sources = shared.outcomes.read();
    let config = shared.config();
    let configured_l4_routes = LazyCell::new(|| l4_routes(&config));

    let mut report = OutcomeReport::default();
    for (source, counts) in sources {
        let key = match &source {
            OutcomeSource::Connection(address) => port_key(shared, &config, Stage::Connection, address),
            OutcomeSource::Request(address) => port_key(shared, &config, Stage::Request, address),
            OutcomeSource::Handshake(address, host) => handshake_key(shared, &config, address, host),
            OutcomeSource::Session { gateway, route }
                if configured_l4_routes.contains(&(gateway, route.as_ref())) =>
            {
                Some(outcome_key(Stage::Session, Some(gateway), route.as_ref()))
            }
            OutcomeSource::Session { .. } => None,
        };
        let Some(key) = key else {
            shared.outcomes.remove(&source);
            continue;
        };
        for (outcome, count) in counts {
            report.count(key.clone(), outcome, count);
        }
    }
    report
}

fn outcome_key(stage: Stage, gateway: Option<&Origin>, route: Option<&Origin>) -> OutcomeKey {
    OutcomeKey::new(stage, SeriesKey { gateway: gateway.cloned(), route: route.cloned(), backend: None })
}

/// The key of a port's connections or requests. `None` if the port is no longer served.
fn port_key(shared: &ProxyState, config: &Config, stage: Stage, address: &BindAddress) -> Option<OutcomeKey> {
    let port = config.ports.get(address)?;
    let mut key = outcome_key(stage, port.sole_gateway(), None);
    key.port = address.port.checked_add(shared.options.port_offset);
    Some(key)
}

/// The key of the handshakes for a host. `None` if that is no longer a configured name on the port.
fn handshake_key(
    shared: &ProxyState,
    config: &Config,
    address: &BindAddress,
    host: &str,
) -> Option<OutcomeKey> {
    let listener = config.ports.get(address)?.table.listener_for_sni(Some(host))?;
    let name = configured_name(listener, host).filter(|name| name == host)?;

    let mut key = outcome_key(Stage::Handshake, Some(&listener.listener().id.gateway), None);
    key.host = Some(name);
    key.port = address.port.checked_add(shared.options.port_offset);
    Some(key)
}

/// The pairs of Gateway and route that a session can be counted for: each Gateway with each of its L4 routes, and with
/// no route.
fn l4_routes(config: &Config) -> BTreeSet<(&Origin, Option<&Origin>)> {
    let mut all = BTreeSet::new();
    for table in config.ports.values().flat_map(|port| port.table.listeners()) {
        let listener = table.listener();
        all.insert((&listener.id.gateway, None));
        for route in listener.protocol.l4_routes() {
            all.insert((&listener.id.gateway, Some(&route.origin)));
        }
    }
    all
}
