//! The reconcile step: a change goes through the store, resolution, the engine and the statuses, in this order.

mod bind_errors;
mod change_log;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::{Diagnostic, ObjectKey};
use portcullis_files::Sources;
use portcullis_model::{BindAddress, Model};
use portcullis_resolve::{Engine, Governance, Resolver, Status};
use portcullis_store::{BindOutcome, BindPoint, Change, ChangeSet, Report, ReportKey, Store, Transport};

use crate::Failure;
use crate::conditions::Statuses;
use crate::echo::StandIns;
pub(crate) use bind_errors::{cause, message as bind_message};
use change_log::{News, is_news};

/// An engine that serves the model.
pub(crate) trait DataPlane {
    /// Starts to serve `model`. Bind results are reported later ([`Control::apply_bind_reports`]).
    fn apply(&self, model: &Arc<Model>);
}

impl DataPlane for portcullis_proxy::ProxyHandle {
    fn apply(&self, model: &Arc<Model>) {
        portcullis_proxy::ProxyHandle::apply(self, model);
    }
}

/// Owns the store and the resolver, and keeps an engine up to date with them.
pub(crate) struct Control {
    store: Store,
    resolver: Resolver,
    data_plane: Arc<dyn DataPlane>,
    port_offset: u16,
    sources: Sources,
    statuses: Statuses,
    stand_ins: Option<StandIns>,
    /// Whether the engine has received a first model, even an empty one.
    begun: bool,
    /// The addresses of the engine's current model.
    served: BTreeSet<BindAddress>,
    /// The logged error of each address that cannot be bound.
    unbound: BTreeMap<BindAddress, String>,
    /// The diagnostics that were logged, to avoid repeating them.
    told: BTreeMap<ObjectKey, Vec<Diagnostic>>,
}

/// The effects of a batch of changes.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    /// What changed in the store.
    pub(crate) changes: ChangeSet,
    /// The objects whose status or diagnostics changed.
    pub(crate) judged: BTreeSet<ObjectKey>,
}

impl Control {
    pub(crate) fn new(
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        port_offset: u16,
        stand_ins: Option<StandIns>,
        sources: Sources,
    ) -> Self {
        let store = Store::new();
        let resolver = Resolver::new(engine, &store);
        Self {
            store,
            resolver,
            data_plane,
            port_offset,
            sources,
            statuses: Statuses::default(),
            stand_ins,
            begun: false,
            served: BTreeSet::new(),
            unbound: BTreeMap::new(),
            told: BTreeMap::new(),
        }
    }

    /// Applies changes to the store, resolves them, updates the engine and logs what changed.
    pub(crate) async fn take(&mut self, changes: Vec<Change>) -> Result<Taken, Failure> {
        self.take_with(changes, |_, _| Vec::new()).await
    }

    /// Like [`Self::apply`]; `more` derives further changes, which are resolved in the same step.
    pub(crate) async fn take_with(
        &mut self,
        changes: Vec<Change>,
        more: impl FnOnce(&Store, &ChangeSet) -> Vec<Change>,
    ) -> Result<Taken, Failure> {
        let mut set = self.store.apply(changes);
        let more = more(&self.store, &set);
        set.merge(self.store.apply(more));
        if let Some(stand_ins) = &mut self.stand_ins
            && StandIns::concerns(&set)
        {
            let adjusted = stand_ins.adjust(&self.store).await?;
            set.merge(self.store.apply(adjusted));
        }
        let mut taken = Taken::default();
        while !set.is_empty() || !self.begun {
            let changed = self.resolver.update(&self.store, &set);
            taken.judged.extend(changed.objects);
            let mut reports = self.resolver.last_good_parameters(&self.store, &set);
            taken.changes.merge(set);
            if changed.model || !self.begun {
                reports.extend(self.serve());
            }
            set = self.store.apply(reports);
        }
        self.tell(&taken.judged);
        Ok(taken)
    }

    /// Logs a summary of changes from files, and applies them.
    pub(crate) async fn reload(&mut self, changes: Vec<Change>) -> Result<Taken, Failure> {
        if let Some(summary) = change_log::summary(&changes, &self.store, &self.sources) {
            tracing::info!("reloaded: {summary}");
        }
        self.take(changes).await
    }

    /// Applies the engine's bind results. A port that cannot be bound is logged once, however many listeners use
    /// it.
    pub(crate) async fn hear(&mut self, reports: Vec<portcullis_proxy::Report>) -> Result<Taken, Failure> {
        let mut changes = Vec::new();
        let mut told: BTreeSet<(u16, String)> = BTreeSet::new();
        for portcullis_proxy::Report { address, result } in reports {
            // The address may have been removed from the configuration since.
            if !self.served.contains(&address) {
                continue;
            }
            let outcome = match result {
                Ok(_) => {
                    self.unbound.remove(&address);
                    BindOutcome::Bound
                }
                Err(failure) => {
                    let message = bind_message(address, self.port_offset, &failure);
                    if told.insert((address.port, failure.to_string())) {
                        tracing::warn!("{message}");
                    }
                    self.unbound.insert(address, message.clone());
                    BindOutcome::Failed { failure: cause(&failure), message: message.into() }
                }
            };
            changes.push(Change::Report(Report::Bind(point(address), outcome)));
        }
        self.take(changes).await
    }

    /// Gives the engine the latest model, and retracts the bind reports of addresses that were removed.
    fn serve(&mut self) -> Vec<Change> {
        let model = self.model();
        let addresses: BTreeSet<BindAddress> = model.ports.keys().copied().collect();
        let gone: Vec<BindAddress> = self.served.difference(&addresses).copied().collect();
        for address in gone.iter().filter(|address| self.is_bound(**address)) {
            let local = SocketAddr::new(address.ip, address.port.saturating_add(self.port_offset));
            tracing::info!(%local, transport = %address.transport, "no longer listening");
        }
        self.unbound.retain(|address, _| addresses.contains(address));
        let retracted =
            gone.iter().map(|address| Change::Retract(ReportKey::Bind(point(*address)))).collect();
        (self.begun, self.served) = (true, addresses);
        self.data_plane.apply(&model);
        retracted
    }

    /// Whether an address of the model is bound.
    pub(crate) fn is_bound(&self, address: BindAddress) -> bool {
        self.store.bind(point(address)) == Some(&BindOutcome::Bound)
    }

    /// The current objects and reports.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// The desired status of an object, without transition times.
    pub(crate) fn status(&self, object: &ObjectKey) -> Option<&Status> {
        self.resolver.resolved().statuses.get(object).map(|status| &**status)
    }

    /// The effective EnvoyProxy of a Gateway, in fleet mode.
    pub(crate) fn governance(&self, gateway: &ObjectKey) -> Option<Governance> {
        self.resolver.governance(&self.store, gateway)
    }

    pub(crate) fn model(&self) -> Arc<Model> {
        Arc::clone(&self.resolver.resolved().model)
    }

    /// The number of Service ports that have an echo backend.
    pub(crate) fn stand_ins(&self) -> usize {
        self.stand_ins.as_ref().map_or(0, StandIns::count)
    }

    /// Logs condition transitions, and new diagnostics that no condition reports.
    fn tell(&mut self, objects: &BTreeSet<ObjectKey>) {
        let now = crate::conditions::now();
        let resolved = self.resolver.resolved();
        let known: Vec<&str> = self.unbound.values().map(String::as_str).collect();
        let mut news = News::default();
        for object in objects {
            let status = resolved.statuses.get(object).map(Arc::as_ref);
            news.flips(&self.statuses.follow(object, status, &now), &known);
            let findings = resolved.diagnostics.get(object).map(|findings| &**findings).unwrap_or_default();
            let current: Vec<Diagnostic> =
                findings.iter().filter(|finding| is_news(finding)).cloned().collect();
            let before = match current.is_empty() {
                true => self.told.remove(object),
                false => self.told.insert(object.clone(), current.clone()),
            };
            let before = before.unwrap_or_default();
            for finding in current.iter().filter(|finding| !before.contains(finding)) {
                news.finding(object, &self.sources.place(finding.clone()));
            }
            let is_gone = |finding: &&Diagnostic| !current.iter().any(|found| found.rule == finding.rule);
            for finding in before.iter().filter(is_gone).filter(|_| self.store.get(object).is_some()) {
                news.recovery(object, finding);
            }
        }
        news.end();
    }
}

/// Converts an address of the model to its key in the store.
pub(crate) fn point(address: BindAddress) -> BindPoint {
    let transport = match address.transport {
        portcullis_model::Transport::Tcp => Transport::Tcp,
        portcullis_model::Transport::Udp => Transport::Udp,
    };
    BindPoint { transport, address: SocketAddr::new(address.ip, address.port) }
}
