//! The entry points: full resolution and incremental updates.
//!
//! Resolution turns the objects in the store into the model that proxies serve, plus statuses and diagnostics.
//!
//! The work is divided into *queries*. The *memo* caches the result of each query in a *node*, and records what the
//! query has read. We *pin* the top-level queries: one for each object, one for each set of endpoints, and one for the
//! ports. The memo keeps a pinned node, and tells us when a change has made it *stale*. An update reruns only the stale
//! nodes.

mod backends;
mod listener_clusters;
mod object_result;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_api::{Diagnostic, ObjectKey, Severity};
use portcullis_model::{EndpointsKey, Model};
use portcullis_store::{AcmeKey, Bucket, Change, ChangeSet, DnsChallenges, DownloadKey, ReportKey, Store};

use crate::assembly::route_overlaps::RouteOverlaps;
use crate::assembly::served_listeners::AllBoundPorts;
use crate::attachment::gateways::{FleetSettings, FleetSettingsOf};
use crate::attachment::host_owners::{HostOwners, host_owners};
use crate::attachment::listeners::http3_ports;
use crate::attachment::restrictions::{Restrictions, RestrictionsOf};
use crate::base::causes::DOWNLOAD_PENDING;
use crate::base::engine::Engine;
use crate::base::memo::{Memo, NodeId};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::endpoints::EndpointsOf;
use crate::references::gateway_classes;
use backends::Backends;
use object_result::{Admission, ObjectResult, ObjectResultOf, is_reported, reported_kinds};

/// The result of resolving a store.
#[derive(Clone, Debug, Default)]
pub struct Resolved {
    /// What is served.
    pub model: Arc<Model>,
    /// The status of each object that we manage.
    pub statuses: BTreeMap<ObjectKey, Arc<Status>>,
    /// The diagnostics of each object, not sorted by severity. Objects without any are absent.
    pub diagnostics: BTreeMap<ObjectKey, Arc<[Diagnostic]>>,
}

/// What an update changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Whether the model changed.
    pub model: bool,
    /// Objects whose status or diagnostics changed, including deleted ones.
    pub objects: BTreeSet<ObjectKey>,
}

/// Resolves a store and keeps the result up to date incrementally.
pub struct Resolver {
    engine: Engine,
    memo: Memo,
    /// The objects that get a status or diagnostics.
    by_object: HashMap<ObjectKey, TrackedObject, FixedState>,
    /// The node of the `EndpointsOf` query for each set of endpoints in use.
    by_endpoints: HashMap<EndpointsKey, NodeId, FixedState>,
    /// The node of [`AllBoundPorts`].
    ports: NodeId,
    backends: Backends,
    overlaps: RouteOverlaps,
    resolved: Resolved,
}

/// An object whose result is kept up to date.
struct TrackedObject {
    admission: Admission,
    /// The node of the object's `ObjectResultOf` query.
    node: NodeId,
    /// The object's current result. `None` until it is first computed.
    result: Option<Arc<ObjectResult>>,
}

/// Resolves a store from scratch.
#[must_use]
pub fn resolve(store: &Store, engine: &Engine) -> Resolved {
    Resolver::new(engine.clone(), store).resolved
}

impl Resolver {
    /// Resolves a store.
    #[must_use]
    pub fn new(engine: Engine, store: &Store) -> Resolver {
        let memo = Memo::default();
        let ports = memo.pin(&AllBoundPorts);
        let mut resolver = Resolver {
            engine,
            memo,
            by_object: HashMap::default(),
            by_endpoints: HashMap::default(),
            ports,
            backends: Backends::default(),
            overlaps: RouteOverlaps::default(),
            resolved: Resolved::default(),
        };

        // Everything starts out stale.
        let mut stale = vec![ports];
        for kind in reported_kinds() {
            for key in store.keys(&Bucket::all(kind)).filter(|key| store.get(key).is_some()) {
                stale.push(resolver.track(key, Admission::Admitted));
            }
        }
        for key in store.rejected_keys().filter(|key| store.get(key).is_none() && is_reported(key.kind)) {
            stale.push(resolver.track(key, Admission::Rejected));
        }

        resolver.refresh(store, stale, Changed::default());
        resolver
    }

    /// The engine that objects are resolved for.
    #[must_use]
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The current result.
    #[must_use]
    pub fn resolved(&self) -> &Resolved {
        &self.resolved
    }

    /// The effective EnvoyProxy of a managed Gateway's fleet, which is the group of proxy pods that serve it. `store` must
    /// be the one last resolved. `None` if the engine does not run in fleets.
    #[must_use]
    pub fn fleet_settings(&self, store: &Store, gateway: &ObjectKey) -> Option<FleetSettings> {
        let view = View::new(store, &self.engine, &self.memo);
        let fleet_settings = view.get(&FleetSettingsOf { gateway: gateway.clone() });
        (*fleet_settings).clone()
    }

    /// The setting that reserves hostnames for certain namespaces, if one applies to this Gateway. `store` must be the one
    /// last resolved.
    #[must_use]
    pub fn host_owners(&self, store: &Store, gateway: &ObjectKey) -> Option<Arc<HostOwners>> {
        host_owners(&View::new(store, &self.engine, &self.memo), gateway)
    }

    /// What a Gateway or ListenerSet imposes on its routes. `store` must be the one last resolved.
    #[must_use]
    pub fn restrictions(&self, store: &Store, parent: &ObjectKey) -> Arc<Restrictions> {
        View::new(store, &self.engine, &self.memo).get(&RestrictionsOf { parent: parent.clone() })
    }

    /// The ports of a Gateway or ListenerSet on which a ClientTrafficPolicy asks for HTTP/3. `store` must be the one
    /// last resolved.
    #[must_use]
    pub fn http3_ports(&self, store: &Store, owner: &ObjectKey) -> Vec<u16> {
        http3_ports(&View::new(store, &self.engine, &self.memo), owner)
    }

    /// Store changes that remember the current parameters of each GatewayClass, if they are valid. When a later edit
    /// breaks the parameters, the class's Gateways keep using the remembered ones. Apply these changes to the store after
    /// an [update](Resolver::update) with `changes`.
    #[must_use]
    pub fn last_good_parameters(&self, store: &Store, changes: &ChangeSet) -> Vec<Change> {
        let view = View::new(store, &self.engine, &self.memo);
        gateway_classes::last_good_parameters(&view, changes)
    }

    /// The downloads, such as Wasm modules, that the current result depends on. The caller must fetch each, and report it
    /// to the store as a [`Report::Download`](portcullis_store::Report::Download). The same `Arc` is returned until the
    /// set changes.
    #[must_use]
    pub fn downloads(&self) -> Arc<BTreeSet<DownloadKey>> {
        self.memo.downloads()
    }

    /// The automatic certificates that listeners ask for. The caller must obtain each, and report it to the store as a
    /// [`Report::Acme`](portcullis_store::Report::Acme). The same `Arc` is returned until the set changes.
    #[must_use]
    pub fn acme_requests(&self) -> Arc<BTreeSet<AcmeKey>> {
        self.memo.acme_requests()
    }

    /// The settings for validating those [certificate requests](Self::acme_requests) that use DNS-01.
    #[must_use]
    pub fn dns_challenges(&self, store: &Store) -> DnsChallenges {
        let view = View::new(store, &self.engine, &self.memo);
        crate::attachment::acme::dns_challenges(&view, &self.acme_requests())
    }

    /// Whether a policy is merely waiting for downloads. That is so if it has errors, and each of them is a download whose
    /// first attempt has not ended yet.
    #[must_use]
    pub fn lacks_only_downloads(&self, policy: &ObjectKey) -> bool {
        let Some(diagnostics) = self.resolved.diagnostics.get(policy) else { return false };
        let mut errors =
            diagnostics.iter().filter(|diagnostic| diagnostic.severity() == Severity::Error).peekable();
        let has_errors = errors.peek().is_some();
        has_errors && errors.all(|error| *error.rule == DOWNLOAD_PENDING.rule)
    }

    /// The total number of query executions: a machine-independent measure of what changes cost.
    #[must_use]
    pub fn runs(&self) -> u64 {
        self.memo.runs()
    }

    /// Applies store changes. The result equals that of [`resolve`] on the current store.
    ///
    /// `changes` must be the union of all that [`Store::apply`] has returned since the last call.
    pub fn update(&mut self, store: &Store, changes: &ChangeSet) -> Changed {
        let mut stale = self.memo.invalidate(&View::new(store, &self.engine, &self.memo), changes);
        let mut changed = Changed::default();

        // An object that the store has rejected is not among `changes.objects`. It appears as a `Refused` report.
        let rejected_keys = changes.reports.iter().filter_map(|report| match report {
            ReportKey::Refused(key) => Some(key),
            _ => None,
        });
        let mut keys: Vec<&ObjectKey> =
            changes.objects.iter().chain(rejected_keys).filter(|key| is_reported(key.kind)).collect();
        // Equal statuses share memory only if they are built one after the other. Objects that are next to each other in
        // sorted order tend to have equal statuses.
        keys.sort_unstable();

        // `invalidate` has found the stale nodes of objects that we already track. Here we handle the objects that have
        // appeared or gone, or that have changed from admitted to rejected or back.
        for key in keys {
            let old_admission = self.by_object.get(key).map(|tracked| tracked.admission);
            let new_admission = Admission::in_store(store, key);
            if old_admission == new_admission {
                continue;
            }
            self.untrack(key, &mut changed);
            if let Some(admission) = new_admission {
                stale.push(self.track(key, admission));
            }
        }
        self.refresh(store, stale, changed)
    }

    /// Starts tracking an object. Returns its node, which is yet to be computed.
    fn track(&mut self, key: &ObjectKey, admission: Admission) -> NodeId {
        let losses = self.overlaps.losses(key);
        let node = self.memo.pin(&ObjectResultOf { key: key.clone(), admission, losses });
        self.by_object.insert(key.clone(), TrackedObject { admission, node, result: None });
        node
    }

    /// Pins a new query for a route whose *losses* have changed. Losses are those of the route's `matches` whose requests go
    /// to another route, which takes precedence. They are part of the query's key, so the old query cannot simply be rerun.
    /// Returns the new node, or `None` if the route is not tracked.
    fn repin_for_losses(&mut self, key: ObjectKey) -> Option<NodeId> {
        let tracked = self.by_object.get_mut(&key)?;
        let losses = self.overlaps.losses(&key);
        self.memo.unpin(tracked.node);
        tracked.node = self.memo.pin(&ObjectResultOf { key, admission: tracked.admission, losses });
        Some(tracked.node)
    }

    /// Stops tracking an object, and removes its results.
    fn untrack(&mut self, key: &ObjectKey, changed: &mut Changed) {
        let Some(TrackedObject { node, result, .. }) = self.by_object.remove(key) else { return };
        self.memo.unpin(node);
        self.backends.replace_clusters(result.as_ref().map_or(&[], |old| &old.clusters), &[]);

        let had_status = self.resolved.statuses.remove(key).is_some();
        let had_diagnostics = self.resolved.diagnostics.remove(key).is_some();
        if had_status || had_diagnostics {
            changed.objects.insert(key.clone());
        }
    }

    /// Recomputes the `stale` nodes, and brings the result up to date. Adds whatever that changes to `changed`, and
    /// returns it.
    fn refresh(&mut self, store: &Store, mut stale: Vec<NodeId>, mut changed: Changed) -> Changed {
        // The ports come first. Their listeners show which routes overlap, and the status of a route reports that.
        let mut new_ports = None;
        if stale.contains(&self.ports) {
            let ports = View::new(store, &self.engine, &self.memo).get(&AllBoundPorts);
            for route in self.overlaps.update(&ports) {
                stale.extend(self.repin_for_losses(route));
            }
            new_ports = Some(ports);
        }

        for node in stale {
            let view = View::new(store, &self.engine, &self.memo);
            if let Some(query) = self.memo.pinned::<ObjectResultOf>(node) {
                let result = view.get(&query);
                self.apply_result(query.key, &result, &mut changed);
            } else if let Some(query) = self.memo.pinned::<EndpointsOf>(node) {
                self.backends.set_endpoints(&view.get(&query));
            }
        }

        // Only now is it known which clusters are in use, and so which endpoints.
        self.track_endpoints(store);
        changed.model |= self.backends.publish(&mut self.resolved.model);

        if let Some(ports) = new_ports
            && (ports.local != self.resolved.model.ports || ports.fleets != *self.resolved.model.fleets)
        {
            let model = Arc::make_mut(&mut self.resolved.model);
            model.ports.clone_from(&ports.local);
            model.fleets = Arc::new(ports.fleets.clone());
            changed.model = true;
        }

        // Drop the cached results that no pinned query needs any more.
        self.memo.collect();
        changed
    }

    /// Records an object's new result: its clusters, its status and its diagnostics.
    fn apply_result(&mut self, key: ObjectKey, result: &Arc<ObjectResult>, changed: &mut Changed) {
        let Some(tracked) = self.by_object.get_mut(&key) else { return };
        let old = tracked.result.replace(Arc::clone(result));
        // If a rerun gives an equal result, the memo returns the old allocation. So comparing pointers is enough.
        if old.as_ref().is_some_and(|old| Arc::ptr_eq(old, result)) {
            return;
        }

        self.backends.replace_clusters(old.as_ref().map_or(&[], |old| &old.clusters), &result.clusters);
        self.record_outcome(&key, &result.outcome);
        if old.is_none_or(|old| old.outcome != result.outcome) {
            changed.objects.insert(key);
        }
    }

    /// Stores an object's status and diagnostics, or removes the entries for what it no longer has.
    fn record_outcome(&mut self, key: &ObjectKey, outcome: &Outcome) {
        if let Some(status) = &outcome.status {
            self.resolved.statuses.insert(key.clone(), Arc::clone(status));
        } else {
            self.resolved.statuses.remove(key);
        }

        if outcome.diagnostics.is_empty() {
            self.resolved.diagnostics.remove(key);
        } else {
            self.resolved.diagnostics.insert(key.clone(), Arc::clone(&outcome.diagnostics));
        }
    }

    /// Starts tracking the endpoints of new clusters, and stops tracking those of removed ones.
    fn track_endpoints(&mut self, store: &Store) {
        let endpoint_changes = self.backends.take_endpoint_changes();
        for key in endpoint_changes.removed {
            if let Some(node) = self.by_endpoints.remove(&key) {
                self.memo.unpin(node);
            }
        }

        for key in endpoint_changes.new {
            let query = EndpointsOf { key: key.clone() };
            let node = self.memo.pin(&query);
            let endpoints = View::new(store, &self.engine, &self.memo).get(&query);
            self.backends.set_endpoints(&endpoints);
            self.by_endpoints.insert(key, node);
        }
    }
}
