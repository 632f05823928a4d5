//! An Envoy as the data plane of `run --envoy`: models become its resources, and what it says of them becomes reports.

pub mod bootstrap;
pub(crate) mod log_relay;
pub mod metric_sinks;
mod process;
pub(crate) mod system_ca;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portcullis_model::{BindAddress, Model};
use portcullis_proxy::{BindFailure, Report};
use portcullis_store::Change;
use portcullis_xds::{
    Audience, DroppedRule, Event, RefusalReason, Resource, ResourceType, Server, Settings, Translator,
    address_of, rules_over_limit,
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::nacks::Refusals;
use crate::reconciler::DataPlane;
use log_relay::LogRelays;
pub(crate) use process::{Running, Start};

/// What Envoys are served by.
pub(crate) struct EnvoyPlane {
    server: Server,
    port_offset: u16,
    state: Arc<Mutex<State>>,
    relays: Mutex<LogRelays>,
}

/// What an Envoy said.
pub(crate) struct Said {
    /// Of addresses.
    pub(crate) reports: UnboundedReceiver<Report>,
    /// Of objects that it refuses.
    pub(crate) refusals: UnboundedReceiver<Vec<Change>>,
}

struct State {
    translator: Translator,
    refusals: Refusals,
    changes: UnboundedSender<Vec<Change>>,
    /// Addresses that no listener can have, as they were reported.
    impossible: BTreeSet<BindAddress>,
    reports: UnboundedSender<Report>,
}

impl EnvoyPlane {
    /// Begins with nothing to serve.
    pub(crate) fn new(settings: Settings) -> (Arc<Self>, Said) {
        let (server, events) = Server::new();
        let (reports, said) = unbounded_channel();
        let (changes, refusals) = unbounded_channel();
        let port_offset = settings.port_offset;
        let state = State {
            translator: Translator::new(settings),
            refusals: Refusals::default(),
            changes,
            impossible: BTreeSet::new(),
            reports,
        };
        let state = Arc::new(Mutex::new(state));
        tokio::spawn(listen(events, Arc::clone(&state), port_offset));
        (
            Arc::new(Self { server, port_offset, state, relays: Mutex::default() }),
            Said { reports: said, refusals },
        )
    }

    /// Where Envoys take their resources from.
    pub(crate) fn server(&self) -> &Server {
        &self.server
    }

    /// What takes the logs of the Envoy that may block.
    fn relays(&self) -> MutexGuard<'_, LogRelays> {
        self.relays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes what an Envoy that has ended logged last.
    pub(crate) async fn flush_logs(&self) {
        let relays = std::mem::take(&mut *self.relays());
        let _ = tokio::task::spawn_blocking(|| relays.finish()).await;
    }
}

impl DataPlane for EnvoyPlane {
    fn apply(&self, model: &Arc<Model>) {
        // A panic half-way leaves the snapshot before, which the next model replaces.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let snapshot = state.translator.update(&self.relays().model(model)).clone();
        let mut changes = state.refusals.publish(None, Some(&snapshot));
        changes.extend(state.refusals.limit("", rules_over_limit(model)));
        state.tell(changes);
        self.server.publish(Audience::Everyone, Arc::new(snapshot));
        let beyond = |address: &&BindAddress| address.port.checked_add(self.port_offset).is_none();
        let impossible: BTreeSet<BindAddress> = model.ports.keys().filter(beyond).copied().collect();
        for address in impossible.difference(&state.impossible) {
            // Nobody may be interested any more.
            let _ = state.reports.send(Report { address: *address, result: Err(BindFailure::PortTooHigh) });
        }
        state.impossible = impossible;
    }
}

impl State {
    /// Nobody may be interested any more.
    fn tell(&self, changes: Vec<Change>) {
        if !changes.is_empty() {
            let _ = self.changes.send(changes);
        }
    }
}

/// Makes reports of what Envoy says, and log lines of what it refuses.
async fn listen(mut events: UnboundedReceiver<Event>, state: Arc<Mutex<State>>, port_offset: u16) {
    while let Some(event) = events.recv().await {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        for report in reports_of(&event, port_offset) {
            let _ = state.reports.send(report);
        }
        let changes = state.refusals.hear(&event);
        state.tell(changes);
        log_refusal(&event);
    }
}

/// Logs what a proxy refuses.
pub(crate) fn log_refusal(event: &Event) {
    match event {
        Event::Refused { reason: RefusalReason::Invalid, kind, resource, message, .. } => {
            refused(*kind, resource, message);
        }
        Event::Refused { reason: RefusalReason::AccessLog, resource, message, .. } => {
            tracing::error!(listener = %resource.name, "Envoy serves without an access log that it rejects: {message}");
        }
        Event::Dropped { table, rules, .. } => {
            for DroppedRule { rule, message } in rules {
                let (route, index) = (&rule.route, rule.index);
                tracing::error!(%table, %route, "a proxy refuses rule {index} of this route, which is dropped: {message}");
            }
        }
        _ => {}
    }
}

/// What is said of addresses.
fn reports_of(event: &Event, port_offset: u16) -> Vec<Report> {
    match event {
        Event::Applied { kind: ResourceType::Listener, resources, .. } => {
            let addresses = resources.iter().filter_map(|resource| address_of(&resource.name));
            let local =
                |address: BindAddress| SocketAddr::new(address.ip, address.port.saturating_add(port_offset));
            addresses.map(|address| Report { address, result: Ok(local(address)) }).collect()
        }
        Event::Refused { kind: ResourceType::Listener, resource, reason, message, .. } => {
            let failure = match reason {
                RefusalReason::CannotBind => bind_failure(message),
                RefusalReason::Invalid => BindFailure::Other(message.to_string()),
                RefusalReason::AccessLog => return Vec::new(), // it serves
            };
            let address = address_of(&resource.name);
            address.map(|address| Report { address, result: Err(failure) }).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

fn refused(kind: ResourceType, resource: &Resource, message: &str) {
    let origins: Vec<String> = resource.origins.iter().map(ToString::to_string).collect();
    tracing::error!(
        resource = %resource.name,
        ?kind,
        objects = origins.join(", "),
        "a proxy refuses what these objects come to, and keeps what it had unless that protects less: {message}"
    );
}

/// Why an address cannot be bound, by Envoy's words, which end in the system's.
pub(crate) fn bind_failure(message: &str) -> BindFailure {
    let known = [
        ("Address already in use", BindFailure::InUse),
        ("Permission denied", BindFailure::NoPermission),
        ("Cannot assign requested address", BindFailure::NotLocal),
    ];
    let found = known.into_iter().find(|(words, _)| message.contains(words));
    found.map_or_else(|| BindFailure::Other(message.to_owned()), |(_, failure)| failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words are those of Envoy 1.40.
    #[test]
    fn envoys_words_become_causes() {
        let words = |cause: &str| {
            format!("Error adding/updating listener(s) 0.0.0.0:80/tcp: cannot bind '0.0.0.0:80': {cause}")
        };
        assert_eq!(bind_failure(&words("Address already in use")), BindFailure::InUse);
        assert_eq!(bind_failure(&words("Permission denied")), BindFailure::NoPermission);
        assert_eq!(bind_failure(&words("Cannot assign requested address")), BindFailure::NotLocal);
        assert_eq!(bind_failure("other"), BindFailure::Other("other".to_owned()));
    }
}
