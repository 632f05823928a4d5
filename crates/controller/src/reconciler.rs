//! The reconcile step, which every mode of the controller runs for each change:
//!
//! 1. The change is applied to the *store*, which holds the objects and the *reports*. A report is a fact that is not in any object, such as
//!    whether a port could be bound, or the result of a download.
//! 2. *Resolution* computes the *model* (the proxy configuration), the statuses and the diagnostics from the store.
//! 3. The model goes to the *engine*, which is our own proxy or Envoy.
//! 4. What has changed in the statuses and diagnostics is logged.

mod bind_errors;
mod change_log;
mod deferred_edits;
mod expiry_log;
mod metrics;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_acme::{CertificateManager, WantedCertificates};
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_controller_core::acknowledgements;
use portcullis_controller_core::condition_tracker::{self, ConditionTracker};
use portcullis_controller_core::{ChangeRecorder, Snapshot};
use portcullis_downloads::Downloader;
use portcullis_downloads::limits::STARTUP_WAIT;
use portcullis_files::rules::IO_FAILING;
use portcullis_files::{SourceMap, Update};
use portcullis_io::{Failure, FailureChanges};
use portcullis_model::{BindAddress, Model};
use portcullis_resolve::{Engine, FleetSettings, Resolver, Source, Status};
use portcullis_store::{
    BindFailure, BindOutcome, BindPoint, Change, ChangeSet, Report, ReportKey, Store, Transport,
};
use tokio::time::Instant;

use crate::FatalError;
use crate::echo::EchoBackends;
use crate::oidc_key::KeySource;
use crate::snapshot::{SnapshotReader, SnapshotRequests};
pub(crate) use bind_errors::{cause, message as bind_message};
use change_log::{ChangeLog, should_log};
use deferred_edits::DeferredEdits;
pub(crate) use expiry_log::ExpiryLog;
use metrics::MetricsRecorder;

/// An engine that serves the model.
pub(crate) trait DataPlane: Send + Sync {
    /// Starts to serve `model`. Bind results are reported later ([`Reconciler::apply_bind_reports`]).
    fn apply(&self, model: &Arc<Model>);

    /// Takes the reports that the engine already has.
    ///
    /// This is called right after `apply`, so that reports such as "no proxy has this new listener yet" are resolved in the same step. Otherwise a
    /// status could say for a moment that the new listener is programmed.
    fn take_reports(&self) -> Vec<Change> {
        Vec::new()
    }
}

impl DataPlane for portcullis_proxy::ProxyHandle {
    fn apply(&self, model: &Arc<Model>) {
        portcullis_proxy::ProxyHandle::apply(self, model);
    }
}

/// Owns the store and the resolver, and keeps an engine up to date with them.
pub(crate) struct Reconciler {
    store: Store,
    resolver: Resolver,
    data_plane: Arc<dyn DataPlane>,
    downloader: Downloader,
    certificates: CertificateManager,
    deferred_edits: DeferredEdits,
    oidc_key: KeySource,
    /// Added to each listener's port when it is bound.
    port_offset: u16,
    /// The positions of objects in their files, for logged diagnostics.
    sources: SourceMap,
    /// The errors in reading the configuration: from parsing and validating files, or from reading the cluster.
    read_diagnostics: Arc<[Diagnostic]>,
    /// Requests from the dashboard for a snapshot, which is a copy of the current state.
    snapshots: SnapshotRequests,
    history: ChangeRecorder,
    statuses: ConditionTracker,
    echo_backends: Option<EchoBackends>,
    /// Whether the engine has received a first model, even an empty one.
    has_published_model: bool,
    /// The addresses of the engine's current model.
    served_addresses: BTreeSet<BindAddress>,
    /// The logged error of each address that cannot be bound.
    bind_errors: BTreeMap<BindAddress, String>,
    /// The diagnostics that were logged, to avoid repeating them.
    logged_diagnostics: BTreeMap<ObjectKey, Vec<Diagnostic>>,
    expiry_log: ExpiryLog,
    io_failures: FailureChanges,
    metrics: MetricsRecorder,
}

/// The effects of a batch of changes.
#[derive(Debug, Default)]
pub(crate) struct ApplyResult {
    /// What changed in the store.
    pub(crate) changes: ChangeSet,
    /// The objects whose status or diagnostics changed.
    pub(crate) changed_objects: BTreeSet<ObjectKey>,
}

impl Reconciler {
    /// Creates a reconciler with an empty store. Automatic certificates are kept below `state_dir`; without one, none is
    /// ordered.
    pub(crate) fn new(
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        port_offset: u16,
        echo_backends: Option<EchoBackends>,
        sources: SourceMap,
        oidc_key: KeySource,
        state_dir: Option<PathBuf>,
    ) -> Self {
        let store = Store::new();
        let downloader = Downloader::new(engine.upstreams.clone());
        let certificates = CertificateManager::new(state_dir, engine.upstreams.clone());
        let resolver = Resolver::new(engine, &store);
        Self {
            store,
            resolver,
            data_plane,
            downloader,
            certificates,
            deferred_edits: DeferredEdits::default(),
            oidc_key,
            port_offset,
            sources,
            read_diagnostics: Arc::default(),
            snapshots: SnapshotRequests::new(),
            history: ChangeRecorder::default(),
            statuses: ConditionTracker::default(),
            echo_backends,
            has_published_model: false,
            served_addresses: BTreeSet::new(),
            bind_errors: BTreeMap::new(),
            logged_diagnostics: BTreeMap::new(),
            expiry_log: ExpiryLog::default(),
            io_failures: FailureChanges::subscribe(),
            metrics: MetricsRecorder::default(),
        }
    }

    /// Applies changes to the store, resolves them, updates the engine and logs what changed.
    pub(crate) async fn apply(&mut self, changes: Vec<Change>) -> Result<ApplyResult, FatalError> {
        self.apply_with(changes, |_, _| Vec::new()).await
    }

    /// Like [`Self::apply`]. `derive_changes` gets the updated store and returns additional changes, such as allocated
    /// addresses, which are resolved in the same step.
    pub(crate) async fn apply_with(
        &mut self,
        changes: Vec<Change>,
        derive_changes: impl FnOnce(&Store, &ChangeSet) -> Vec<Change>,
    ) -> Result<ApplyResult, FatalError> {
        let began = Instant::now();
        let is_first = !self.has_published_model;

        let change_set = self.update_store(changes, derive_changes).await?;
        let mut result = ApplyResult::default();
        let has_new_model = self.resolve_and_publish(change_set, &mut result).await;

        // Logging comes after all rounds of resolution, so that an intermediate state is never logged.
        self.log_changes(&result.changed_objects);

        // The dashboard shows a history of changes. A cluster has many objects that concern no Gateway, so for a cluster the
        // history has only the changes that had an effect. The first configuration never counts as a change.
        let has_effect = has_new_model || !result.changed_objects.is_empty();
        let is_shown = !is_first && (has_effect || self.is_from_files());
        self.record_change(&result.changes, is_shown);
        if has_new_model && may_change_certificates(&result.changes) {
            self.expiry_log.update(&self.resolver.resolved().model);
        }
        if !result.changes.is_empty() {
            self.metrics.reconciled(began.elapsed());
        }
        Ok(result)
    }

    /// Applies the changes to the store, together with everything that follows from them without resolution: addresses, echo backends and the OIDC
    /// key. If those were added later, resolution would first see an incomplete state.
    async fn update_store(
        &mut self,
        changes: Vec<Change>,
        derive_changes: impl FnOnce(&Store, &ChangeSet) -> Vec<Change>,
    ) -> Result<ChangeSet, FatalError> {
        let mut change_set = self.deferred_edits.apply(changes, &mut self.store, &self.resolver);
        let derived = derive_changes(&self.store, &change_set);
        change_set.merge(self.store.apply(derived));

        if let Some(echo_backends) = &mut self.echo_backends
            && EchoBackends::is_affected_by(&change_set)
        {
            let echo_changes = echo_backends.sync(&self.store).await?;
            change_set.merge(self.store.apply(echo_changes));
        }
        if let Some(report) = self.oidc_key.load_if_needed(&self.store, &change_set).await {
            change_set.merge(self.store.apply([report]));
        }
        Ok(change_set)
    }

    /// Resolves the changes and gives the engine the model. Resolving can produce reports, which change the store again,
    /// so this repeats until nothing changes. Returns whether the model has changed.
    async fn resolve_and_publish(&mut self, mut change_set: ChangeSet, result: &mut ApplyResult) -> bool {
        let mut is_unpublished = !self.has_published_model;
        let mut has_new_model = false;
        let startup_deadline = (!self.has_published_model).then(|| Instant::now() + STARTUP_WAIT);

        while !change_set.is_empty() || is_unpublished {
            self.snapshots.invalidate();
            let changed = self.resolver.update(&self.store, &change_set);

            // The store remembers the last valid parameters of each GatewayClass, to fall back on if an edit breaks them.
            let mut reports = self.resolver.last_good_parameters(&self.store, &change_set);
            result.changed_objects.extend(changed.objects);
            result.changes.merge(change_set);
            is_unpublished |= changed.model;
            has_new_model |= changed.model;

            // `new_inputs` has the inputs that resolution has asked for and that are available now, such as a download or a
            // certificate. If there are any, the model is not published yet, and we resolve again. Without those inputs, the
            // model might reject requests that the next round would serve.
            let new_inputs = self.supply_inputs(startup_deadline).await;
            if new_inputs.is_empty() && is_unpublished {
                is_unpublished = false;
                reports.extend(self.update_data_plane());
                reports.extend(self.data_plane.take_reports());
            }
            reports.extend(new_inputs);
            change_set = self.store.apply(reports);
        }
        has_new_model
    }

    /// The store changes that supply the downloads and certificates that resolution has asked for, as far as they are available now.
    async fn supply_inputs(&mut self, startup_deadline: Option<Instant>) -> Vec<Change> {
        // If an edit of a policy needs a new download, the policy's old version is put back into the store until that download ends. This must come
        // first. Otherwise `sync_downloads` would drop the downloads of the old version, which look unneeded at this point.
        let deferred = self.deferred_edits.defer(&self.store, &self.resolver, &self.downloader);
        if !deferred.is_empty() {
            return deferred;
        }

        let mut changes = self.sync_downloads(startup_deadline).await;
        let dns_challenges = self.resolver.dns_challenges(&self.store);
        let wanted = WantedCertificates::new(self.resolver.acme_requests()).dns_challenges(dns_challenges);
        changes.extend(self.certificates.set_wanted(wanted));
        changes
    }

    fn is_from_files(&self) -> bool {
        self.resolver.engine().source == Source::Files
    }

    /// Records the changed objects in the history that the dashboard shows. If `is_shown` is false, their new versions are remembered for later
    /// comparisons, but no change is added.
    fn record_change(&mut self, changes: &ChangeSet, is_shown: bool) {
        let is_from_files = self.is_from_files();
        let rejected = changes.reports.iter().filter_map(|report| match report {
            ReportKey::Refused(object) => Some(object),
            _ => None,
        });
        // In a cluster, endpoints come and go, which does not count as a change of the configuration.
        let is_configuration =
            |key: &&ObjectKey| is_from_files || !matches!(key.kind, Kind::EndpointSlice | Kind::Pod);
        let keys = changes.objects.iter().chain(rejected).filter(is_configuration);
        if is_shown {
            self.history.record(keys, &self.store, Timestamp::now());
        } else {
            self.history.skip(keys, &self.store);
        }
    }

    /// Names the program that publishes the records of DNS-01 challenges.
    pub(crate) fn set_dns_program(&mut self, program: Option<PathBuf>) {
        self.certificates.set_dns_program(program);
    }

    /// Cancels the ACME orders in progress, and starts no more.
    pub(crate) fn cancel_orders(&mut self) {
        self.certificates.stop();
    }

    /// Starts the downloads that resolution asks for, and returns the results that are already available.
    ///
    /// At startup, this waits for the downloads. Proxies may still be serving with what an earlier process downloaded, such as a Wasm module. A model
    /// without that download would make them respond with 500.
    async fn sync_downloads(&mut self, startup_deadline: Option<Instant>) -> Vec<Change> {
        let mut changes = self.downloader.sync(self.deferred_edits.with_downloads(self.resolver.downloads()));
        if let Some(deadline) = startup_deadline {
            changes.extend(self.downloader.first_results(deadline).await);
        }
        changes
    }

    /// Waits for the reports of downloads, ACME orders and the OIDC key, which the caller must apply. Meanwhile it
    /// replies to requests for snapshots. Safe to cancel.
    pub(crate) async fn next_reports(&mut self) -> Vec<Change> {
        loop {
            tokio::select! {
                changes = self.downloader.next() => return changes,
                changes = self.certificates.next() => return changes,
                change = self.oidc_key.retry(&self.store) => return vec![change],
                // Snapshots list the failing reads and writes, so a change in those makes the last snapshot outdated.
                () = self.io_failures.next(), if self.has_published_model => self.snapshots.invalidate(),
                // Sending fails only if the reader has stopped waiting.
                Some(reply) = self.snapshots.next() => drop(reply.send(self.snapshot())),
            }
        }
    }

    /// A reader for another thread. It gets replies while the control loop is idle, in [`Self::next_reports`].
    pub(crate) fn snapshot_reader(&self) -> SnapshotReader {
        self.snapshots.reader(self.history.history())
    }

    /// A copy of the current state, for the dashboard. It is cheap, because the objects, the statuses and the model are behind `Arc`s.
    fn snapshot(&self) -> Snapshot {
        Snapshot {
            store: self.store.clone(),
            sources: self.sources.clone(),
            admission: self.read_diagnostics.iter().cloned().chain(io_problems()).collect(),
            resolved: self.resolver.resolved().clone(),
            acme_requests: self.resolver.acme_requests(),
            engine: self.resolver.engine().clone(),
            port_offset: self.port_offset,
        }
    }

    /// Records the parse and admission diagnostics of the files, for snapshots.
    pub(crate) fn set_admission(&mut self, diagnostics: Vec<Diagnostic>) {
        let errors = diagnostics.iter().filter(|diagnostic| diagnostic.is_error()).count();
        self.set_read_problems(diagnostics, errors);
    }

    /// Records the errors in reading the configuration, from files or from a cluster. `diagnostics` are shown in snapshots, and the count `errors`
    /// becomes a metric.
    pub(crate) fn set_read_problems(&mut self, diagnostics: Vec<Diagnostic>, errors: usize) {
        self.metrics.set_read_errors(errors);
        self.read_diagnostics = diagnostics.into();
        self.snapshots.invalidate();
    }

    /// Logs a summary of changes from files, and applies them.
    pub(crate) async fn reload(&mut self, update: Update) -> Result<ApplyResult, FatalError> {
        let Update { changes, diagnostics } = update;
        self.set_admission(diagnostics);
        if let Some(summary) = change_log::summary(&changes, &self.store, &self.sources) {
            tracing::info!("reloaded: {summary}");
        }

        let was_serving = !self.served_addresses.is_empty();
        let result = self.apply(changes).await?;
        // This is only logged, and the process stays ready. The same files may reach every replica, so failing readiness would take them all out, and a
        // restart would not help.
        if was_serving && self.served_addresses.is_empty() {
            tracing::error!(
                "nothing is served any more: no Gateway in the files has a GatewayClass and a usable listener"
            );
        }
        Ok(result)
    }

    /// Applies the engine's bind results. If a port fails in the same way on several of the reported addresses, that is logged only
    /// once.
    pub(crate) async fn apply_bind_reports(
        &mut self,
        reports: Vec<portcullis_proxy::Report>,
    ) -> Result<ApplyResult, FatalError> {
        let mut changes = Vec::new();
        let mut logged_failures: BTreeSet<(u16, String)> = BTreeSet::new();
        for portcullis_proxy::Report { address, result } in reports {
            // The address may have been removed from the configuration since.
            if !self.served_addresses.contains(&address) {
                continue;
            }

            let outcome = match result {
                Ok(_) => {
                    self.bind_errors.remove(&address);
                    BindOutcome::Bound
                }
                Err(failure) => {
                    let message = bind_message(address, self.port_offset, &failure);
                    let is_new = logged_failures.insert((address.port, failure.to_string()));
                    if is_new {
                        tracing::warn!("{message}");
                    }
                    self.bind_errors.insert(address, message.clone());
                    BindOutcome::Failed { failure: cause(&failure), message: message.into() }
                }
            };
            changes.push(Change::Report(Report::Bind(bind_point(address), outcome)));
        }
        self.apply(changes).await
    }

    /// Gives the engine the latest model, and retracts the bind reports of addresses that were removed.
    fn update_data_plane(&mut self) -> Vec<Change> {
        let model = self.model();
        let addresses: BTreeSet<BindAddress> = model.ports.keys().copied().collect();
        let removed: Vec<BindAddress> = self.served_addresses.difference(&addresses).copied().collect();

        let mut retracted = Vec::new();
        for address in removed {
            if self.is_bound(address) {
                let local = SocketAddr::new(address.ip, address.port.saturating_add(self.port_offset));
                tracing::info!(%local, transport = %address.transport, "no longer listening");
            }
            retracted.push(Change::Retract(ReportKey::Bind(bind_point(address))));
        }
        self.bind_errors.retain(|address, _| addresses.contains(address));

        self.has_published_model = true;
        self.served_addresses = addresses;
        self.data_plane.apply(&model);
        retracted
    }

    /// Whether an address of the model is bound.
    pub(crate) fn is_bound(&self, address: BindAddress) -> bool {
        self.store.bind(bind_point(address)) == Some(&BindOutcome::Bound)
    }

    /// Whether no port of the model can be bound, because each is in use or not permitted.
    pub(crate) fn are_all_ports_taken(&self) -> bool {
        portcullis_proxy::are_all_ports_taken(&self.served_addresses, |address| {
            matches!(
                self.store.bind(bind_point(address)),
                Some(BindOutcome::Failed { failure: BindFailure::InUse | BindFailure::NotPermitted, .. })
            )
        })
    }

    pub(crate) fn metrics(&self) -> &MetricsRecorder {
        &self.metrics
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
    pub(crate) fn fleet_settings(&self, gateway: &ObjectKey) -> Option<FleetSettings> {
        self.resolver.fleet_settings(&self.store, gateway)
    }

    /// The ports of a Gateway or ListenerSet on which a ClientTrafficPolicy asks for HTTP/3.
    pub(crate) fn http3_ports(&self, owner: &ObjectKey) -> Vec<u16> {
        self.resolver.http3_ports(&self.store, owner)
    }

    /// The diagnostics of resolution, by object.
    pub(crate) fn diagnostics(&self) -> &BTreeMap<ObjectKey, Arc<[Diagnostic]>> {
        &self.resolver.resolved().diagnostics
    }

    pub(crate) fn model(&self) -> Arc<Model> {
        Arc::clone(&self.resolver.resolved().model)
    }

    /// The number of Service ports that have an echo backend.
    pub(crate) fn echo_backends(&self) -> usize {
        self.echo_backends.as_ref().map_or(0, EchoBackends::count)
    }

    /// Logs condition transitions, and new diagnostics that no condition reports.
    fn log_changes(&mut self, objects: &BTreeSet<ObjectKey>) {
        let now = condition_tracker::now();
        let resolved = self.resolver.resolved();
        let logged_bind_errors: Vec<&str> = self.bind_errors.values().map(String::as_str).collect();
        let mut change_log = ChangeLog::default();

        for object in objects {
            let status = resolved.statuses.get(object).map(Arc::as_ref);
            let transitions = self.statuses.track(object, status, &now);
            change_log.transitions(&transitions, &logged_bind_errors);

            let findings = resolved.diagnostics.get(object).map_or_default(|findings| &**findings);
            self.metrics.set_diagnostics(object, findings);

            let current: Vec<Diagnostic> =
                findings.iter().filter(|finding| should_log(finding)).cloned().collect();
            let previous = if current.is_empty() {
                self.logged_diagnostics.remove(object)
            } else {
                self.logged_diagnostics.insert(object.clone(), current.clone())
            };
            let previous = previous.unwrap_or_default();

            for finding in &current {
                let is_new = !previous.contains(finding);
                if is_new && acknowledgements::reason(finding, &self.store, resolved).is_none() {
                    change_log.finding(object, &self.sources.with_position(finding.clone()));
                }
            }

            // Log the problems that have been resolved. A problem that only went away because its object was deleted does not count.
            for finding in &previous {
                let is_gone = !current.iter().any(|remaining| remaining.rule == finding.rule);
                if is_gone && self.store.get(object).is_some() {
                    change_log.recovery(object, finding);
                }
            }
        }
        change_log.end();
    }
}

/// Whether the served certificates may have changed, so that their expiry must be checked again.
///
/// That check visits every listener. Routes and endpoints change often and never affect a certificate, so their changes skip it.
fn may_change_certificates(changes: &ChangeSet) -> bool {
    let is_frequent =
        |key: &ObjectKey| key.kind.is_route() || matches!(key.kind, Kind::EndpointSlice | Kind::Pod);
    !changes.reports.is_empty() || !changes.objects.iter().all(is_frequent)
}

/// The diagnostics for the reads and writes that keep failing in this process, such as opening a log. Failures that have
/// diagnostics of their own, such as those of reading manifests, are left out.
fn io_problems() -> impl Iterator<Item = Diagnostic> {
    let failures = portcullis_io::failures().into_iter();
    failures.filter(|failure| !failure.operation.has_own_diagnostics()).map(io_diagnostic)
}

fn io_diagnostic(failure: Failure) -> Diagnostic {
    let Failure { operation, subject, cause, .. } = failure;
    let detail = if subject.is_empty() { subject } else { format!(" ({subject})") };
    let message = format!("cannot {}{detail}: {cause}", operation.action());
    Diagnostic::new(&IO_FAILING, FieldPath::ROOT, message)
}

/// Converts an address of the model to its key in the store.
pub(crate) fn bind_point(address: BindAddress) -> BindPoint {
    let transport = match address.transport {
        portcullis_model::Transport::Tcp => Transport::Tcp,
        portcullis_model::Transport::Udp => Transport::Udp,
    };
    BindPoint { transport, address: SocketAddr::new(address.ip, address.port) }
}
