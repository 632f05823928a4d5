//! Counts the outcomes that belong to no HTTP route, and reports them with all that a traffic report has no place for.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use portcullis_model::{BindAddress, Origin, Transport};
use portcullis_telemetry::{
    Outcome, OutcomeClass, OutcomeKey, OutcomeReport, SeriesKey, Stage, TrafficReading, Unobserved,
};

use crate::reason::Reason;
use crate::shared::ProxyState;
use crate::shared::outcomes::OutcomeSource;
use crate::tables::{Config, ServedPort};
use crate::tls::configured_name;
use crate::worker::Worker;

impl Worker {
    /// Client pods of the mesh have no ports of their own to count for.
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

    /// Counts a request that has ended without a rule, unless nothing is wrong with it or it is counted as unmatched.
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

/// A report without its `traffic`.
pub(super) fn report(shared: &ProxyState, reading: &TrafficReading) -> OutcomeReport {
    let mut report = read_and_prune(shared);
    reading.add_outcomes(&mut report);
    if shared.outcomes.is_full() {
        report.unobserved.insert(Unobserved::FurtherSources);
    }
    if serves_http3(&shared.config()) {
        report.unobserved.insert(Unobserved::QuicHandshakes);
    }

    let keys = LazyCell::new(|| shared.traffic.keys());
    for (series, count) in shared.surveys.stalled() {
        *report.stalled.entry(keys.get(&series).cloned().unwrap_or_default()).or_default() += count;
    }

    for (key, fault) in shared.endpoints.faults() {
        let backend = Some((key.origin, Some(key.port).filter(|port| *port != 0)));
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

/// The counts of what is still configured. The others are freed.
pub(super) fn read_and_prune(shared: &ProxyState) -> OutcomeReport {
    // The counts are read first, so the configuration is at least as new.
    let sources = shared.outcomes.read();
    let config = shared.config();
    let sessions = LazyCell::new(|| l4_routes(&config));

    let mut report = OutcomeReport::default();
    for (source, counts) in sources {
        let at_port = |address: &BindAddress, mut key: OutcomeKey| {
            key.port = address.port.checked_add(shared.options.port_offset);
            key
        };
        let of_port =
            |stage, address| config.ports.get(address).map(|served| key(stage, served.sole_gateway(), None));
        let key = match &source {
            OutcomeSource::Connection(address) => {
                of_port(Stage::Connection, address).map(|key| at_port(address, key))
            }
            OutcomeSource::Request(address) => {
                of_port(Stage::Request, address).map(|key| at_port(address, key))
            }
            OutcomeSource::Handshake(address, host) => config
                .ports
                .get(address)
                .and_then(|served| handshake_key(served, host))
                .map(|key| at_port(address, key)),
            OutcomeSource::Session { gateway, route } => sessions
                .contains(&(gateway, route.as_ref()))
                .then(|| key(Stage::Session, Some(gateway), route.as_ref())),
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

fn key(stage: Stage, gateway: Option<&Origin>, route: Option<&Origin>) -> OutcomeKey {
    OutcomeKey::new(stage, SeriesKey { gateway: gateway.cloned(), route: route.cloned(), backend: None })
}

fn handshake_key(served: &ServedPort, host: &str) -> Option<OutcomeKey> {
    let listener = served.table.listener_for_sni(Some(host))?;
    let mut key = key(Stage::Handshake, Some(&listener.listener().id.gateway), None);
    key.host = Some(configured_name(listener, host).filter(|name| name == host)?);
    Some(key)
}

/// Each Gateway with each of its L4 routes, and with none.
fn l4_routes(config: &Config) -> BTreeSet<(&Origin, Option<&Origin>)> {
    let mut all = BTreeSet::new();
    for table in config.ports.values().flat_map(|port| port.table.listeners()) {
        let listener = table.listener();
        let routes = listener.protocol.l4_routes().iter().map(|route| Some(&route.origin));
        all.extend(routes.chain([None]).map(|route| (&listener.id.gateway, route)));
    }
    all
}
