//! The xDS server for the Envoy that `run --envoy` starts on this machine.
//!
//! The control loop passes in a *model*, our own form of the proxy configuration. It is translated to a snapshot of xDS resources and published.
//! Envoy's ACKs and NACKs go back to the loop as *reports*, from which the statuses are computed.

mod admin_ports;
mod endpoints;
pub(crate) mod log_relay;
mod process;
pub(crate) mod system_ca;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portcullis_ads::names::address_of;
use portcullis_ads::{
    Audience, DroppedRule, Event, NackReason, Resource, ResourceType, Server, SnapshotUpdate,
};
use portcullis_model::{BindAddress, Model};
use portcullis_proxy::{BindFailure, Report};
use portcullis_store::Change;
use portcullis_xds::{ProcessLimits, Settings, Translator, rules_over_limit};
use rustix::process::{Resource as Limit, getrlimit};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use crate::nacks::Nacks;
use crate::reconciler::DataPlane;
use admin_ports::AdminPortFilter;
pub(crate) use endpoints::EnvoyEndpoints;
use log_relay::LogRelays;
pub(crate) use process::{EnvoyProcess, StartOptions};

/// The xDS server for the local Envoy.
pub(crate) struct LocalEnvoy {
    server: Server,
    /// The number that is added to the port of every listener (`--port-offset`).
    port_offset: u16,
    state: Arc<Mutex<State>>,
    relays: Mutex<LogRelays>,
    /// The last model. It is kept outside `state`, which is locked during a translation, so that the dashboard can read it without waiting.
    models: watch::Sender<Arc<Model>>,
}

/// The channels of reports from Envoy.
pub(crate) struct EnvoyReports {
    /// Bind results.
    pub(crate) reports: UnboundedReceiver<Report>,
    /// Store changes about the objects whose resources Envoy rejected.
    pub(crate) nacks: UnboundedReceiver<Vec<Change>>,
}

/// What the control loop and the task that handles xDS events share.
struct State {
    translator: Translator,
    admin_ports: AdminPortFilter,
    /// The last model. It is translated again if Envoy rejects what an EnvoyPatchPolicy has patched.
    model: Arc<Model>,
    nacks: Nacks,
    changes: UnboundedSender<Vec<Change>>,
    /// The addresses whose port exceeds 65535 once the port offset is added. They have been reported already.
    out_of_range: BTreeSet<BindAddress>,
    reports: UnboundedSender<Report>,
}

impl LocalEnvoy {
    /// Starts with an empty configuration. `admin_ports` are this machine's admin ports, which no route may use as a backend.
    pub(crate) fn new(settings: Settings, admin_ports: Vec<u16>) -> (Arc<Self>, EnvoyReports) {
        let (server, events) = Server::new();
        let (reports, reports_rx) = unbounded_channel();
        let (changes, nacks) = unbounded_channel();

        let port_offset = settings.port_offset;
        let mut process_limits = ProcessLimits::default();
        // The number of files that Envoy can open. It inherits our limit, and raises the soft limit to the hard one.
        process_limits.descriptors = getrlimit(Limit::Nofile).maximum;
        process_limits.admin_ports.clone_from(&admin_ports);

        let state = State {
            translator: Translator::new(settings).within(process_limits),
            admin_ports: AdminPortFilter::new(admin_ports),
            model: Arc::default(),
            nacks: Nacks::default(),
            changes,
            out_of_range: BTreeSet::new(),
            reports,
        };
        let state = Arc::new(Mutex::new(state));
        tokio::spawn(process_events(events, server.clone(), Arc::clone(&state), port_offset));

        let models = watch::Sender::default();
        let local_envoy = Self { server, port_offset, state, relays: Mutex::default(), models };
        (Arc::new(local_envoy), EnvoyReports { reports: reports_rx, nacks })
    }

    /// The xDS server.
    pub(crate) fn server(&self) -> &Server {
        &self.server
    }

    /// Follows the model that Envoy serves.
    pub(crate) fn models(&self) -> watch::Receiver<Arc<Model>> {
        self.models.subscribe()
    }

    /// The relays for access logs that go to a pipe or a device. A direct write to those could block Envoy, so Envoy writes
    /// to a FIFO of ours instead, and a relay passes the lines on.
    fn relays(&self) -> MutexGuard<'_, LogRelays> {
        self.relays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a relay that failed to start is due for another attempt. Then applies the model again, which makes that attempt. Cancel safe.
    pub(crate) async fn retry_relays(&self) {
        let next_retry = self.relays().next_retry();
        let Some((due, model)) = next_retry else { return std::future::pending().await };
        tokio::time::sleep_until(due.into()).await;
        self.apply(&model);
    }

    /// Writes the remaining log lines of an Envoy that has exited.
    pub(crate) async fn flush_logs(&self) {
        let relays = std::mem::take(&mut *self.relays());
        let _ = tokio::task::spawn_blocking(|| relays.finish()).await;
    }
}

impl DataPlane for LocalEnvoy {
    fn apply(&self, model: &Arc<Model>) {
        self.models.send_replace(Arc::clone(model));
        // A poisoned lock is safe to use. After a panic during an update, the previous snapshot stays published until the next model replaces it.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.model = state.admin_ports.apply(self.relays().model(model));
        state.publish(&self.server);

        // A port that the offset pushes beyond 65535 cannot be bound. Each such port is reported once.
        let is_out_of_range = |address: &&BindAddress| address.port.checked_add(self.port_offset).is_none();
        let out_of_range: BTreeSet<BindAddress> =
            model.ports.keys().filter(is_out_of_range).copied().collect();
        for address in out_of_range.difference(&state.out_of_range) {
            // The control loop may have ended.
            let _ = state.reports.send(Report { address: *address, result: Err(BindFailure::PortTooHigh) });
        }
        state.out_of_range = out_of_range;
    }
}

impl State {
    /// Translates the model and publishes it, after telling the control loop which of its parts are not served.
    fn publish(&mut self, server: &Server) {
        let snapshot = self.translator.update(&self.model).clone();

        // `Nacks` also serves controllers in a cluster, where it tracks each set of proxies (a fleet) by name. The local Envoy has
        // no such name, hence `None` here and the empty name below.
        let fleet = None;
        let mut changes = self.nacks.publish(fleet, Some(&snapshot));
        let over_limit = rules_over_limit(&self.model);
        changes.extend(self.nacks.set_unsent("", &over_limit, self.translator.patch_failures()));
        self.send(changes);

        server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(snapshot)));
    }

    /// Sends changes to the control loop, which may have ended.
    fn send(&self, changes: Vec<Change>) {
        if !changes.is_empty() {
            let _ = self.changes.send(changes);
        }
    }
}

/// Converts xDS events to reports, and logs NACKs.
async fn process_events(
    mut events: UnboundedReceiver<Event>,
    server: Server,
    state: Arc<Mutex<State>>,
    port_offset: u16,
) {
    while let Some(event) = events.recv().await {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);

        // If Envoy rejects what an EnvoyPatchPolicy has patched, the snapshot is published again without that patch.
        if state.translator.withdraws_patch(&event) {
            state.publish(&server);
            continue;
        }

        for report in bind_reports(&event, port_offset) {
            let _ = state.reports.send(report);
        }
        let changes = state.nacks.handle_event(&event);
        state.send(changes);
        log_nack(&event);
    }
}

/// Logs an event of the xDS server if it is a NACK. A failure to bind a port is not logged here, since it becomes a report.
pub(crate) fn log_nack(event: &Event) {
    match event {
        Event::Refused { reason: NackReason::Invalid, kind, resource, message, .. } => {
            log_rejected_resource(*kind, resource, message);
        }
        Event::Refused { reason: NackReason::AccessLog, resource, message, .. } => {
            tracing::error!(listener = %resource.name, "Envoy rejected an access log and serves without it: {message}");
        }
        Event::Dropped { table, rules, .. } => {
            for DroppedRule { rule, message } in rules {
                let route = &rule.route;
                let index = rule.index;
                tracing::error!(%table, %route, "a proxy rejected rule {index} of this route; the rule is dropped: {message}");
            }
        }
        _ => {}
    }
}

/// The bind results in an event.
fn bind_reports(event: &Event, port_offset: u16) -> Vec<Report> {
    match event {
        Event::Applied { kind: ResourceType::Listener, resources, .. } => {
            let addresses = resources.iter().filter_map(|resource| address_of(&resource.name));
            let bound_address =
                |address: BindAddress| SocketAddr::new(address.ip, address.port.saturating_add(port_offset));
            addresses.map(|address| Report { address, result: Ok(bound_address(address)) }).collect()
        }
        Event::Refused { kind: ResourceType::Listener, resource, reason, message, .. } => {
            let failure = match reason {
                NackReason::CannotBind => bind_failure(message),
                NackReason::Invalid => BindFailure::Other(message.to_string()),
                NackReason::AccessLog => return Vec::new(), // the listener still serves
            };
            let Some(address) = address_of(&resource.name) else { return Vec::new() };
            vec![Report { address, result: Err(failure) }]
        }
        _ => Vec::new(),
    }
}

fn log_rejected_resource(kind: ResourceType, resource: &Resource, message: &str) {
    let origins: Vec<String> = resource.origins.iter().map(ToString::to_string).collect();
    tracing::error!(
        resource = %resource.name,
        ?kind,
        objects = origins.join(", "),
        "a proxy rejected the configuration generated from these objects; it keeps the previous version unless that is less protected: {message}"
    );
}

/// Classifies a bind error by Envoy's message, which ends with the operating system's error text.
pub(crate) fn bind_failure(message: &str) -> BindFailure {
    if message.contains("Address already in use") {
        BindFailure::InUse
    } else if message.contains("Permission denied") {
        BindFailure::NoPermission
    } else if message.contains("Cannot assign requested address") {
        BindFailure::NotLocal
    } else {
        BindFailure::Other(message.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages are those of Envoy 1.40.
    #[test]
    fn envoy_bind_errors_are_classified() {
        let message = |cause: &str| {
            format!("Error adding/updating listener(s) 0.0.0.0:80/tcp: cannot bind '0.0.0.0:80': {cause}")
        };
        assert_eq!(bind_failure(&message("Address already in use")), BindFailure::InUse);
        assert_eq!(bind_failure(&message("Permission denied")), BindFailure::NoPermission);
        assert_eq!(bind_failure(&message("Cannot assign requested address")), BindFailure::NotLocal);
        assert_eq!(bind_failure("other"), BindFailure::Other("other".to_owned()));
    }
}
