//! Resolution as a whole, kept up to date.

mod backends;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_api::{Diagnostic, ObjectKey};
use portcullis_model::{EndpointsKey, Model};
use portcullis_store::{Bucket, Change, ChangeSet, ReportKey, Store};

use crate::backends::EndpointsOf;
use crate::engine::Engine;
use crate::gateway_classes;
use crate::gateways::{Governance, GovernanceOf};
use crate::listeners::Served;
use crate::memo::{Memo, NodeId};
use crate::outcome::{Outcome, Status};
use crate::view::View;
use backends::Backends;
use verdict::{Form, SPOKEN_OF, Verdict, VerdictOn};

/// What a store's objects come to.
#[derive(Clone, Debug, Default)]
pub struct Resolved {
    /// What is served.
    pub model: Arc<Model>,
    /// The status of each object that we say something about.
    pub statuses: BTreeMap<ObjectKey, Arc<Status>>,
    /// What was found about each object, the gravest not necessarily first. Objects without findings are absent.
    pub diagnostics: BTreeMap<ObjectKey, Arc<[Diagnostic]>>,
}

/// What an update changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Whether the model is another than before.
    pub model: bool,
    /// Objects whose status or findings are others than before, those that are gone included.
    pub objects: BTreeSet<ObjectKey>,
}

/// Resolution that follows a store.
pub struct Resolver {
    engine: Engine,
    memo: Memo,
    by_object: HashMap<ObjectKey, Adopted, FixedState>,
    by_endpoints: HashMap<EndpointsKey, NodeId, FixedState>,
    backends: Backends,
    resolved: Resolved,
}

/// An object that is asked about.
struct Adopted {
    form: Form,
    node: NodeId,
    /// The one that is in effect.
    verdict: Option<Arc<Verdict>>,
}

/// Resolves a store from nothing.
#[must_use]
pub fn resolve(store: &Store, engine: &Engine) -> Resolved {
    Resolver::new(engine.clone(), store).resolved
}

impl Resolver {
    /// Resolves a store.
    #[must_use]
    pub fn new(engine: Engine, store: &Store) -> Resolver {
        let mut resolver = Resolver {
            engine,
            memo: Memo::default(),
            by_object: HashMap::default(),
            by_endpoints: HashMap::default(),
            backends: Backends::default(),
            resolved: Resolved::default(),
        };
        let mut stale = vec![resolver.memo.pin(&Served)];
        for kind in SPOKEN_OF {
            for key in store.keys(&Bucket::all(kind)).filter(|key| store.get(key).is_some()) {
                stale.push(resolver.adopt(key, Form::Read));
            }
        }
        for key in store.refusals().filter(|key| store.get(key).is_none() && SPOKEN_OF.contains(&key.kind)) {
            stale.push(resolver.adopt(key, Form::Refused));
        }
        resolver.refresh(store, stale, Changed::default());
        resolver
    }

    /// The engine that objects are resolved for.
    #[must_use]
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// What the store's objects come to.
    #[must_use]
    pub fn resolved(&self) -> &Resolved {
        &self.resolved
    }

    /// What governs the fleet of a Gateway of ours, in the store that was resolved last; nothing where engines share the
    /// network of one machine.
    #[must_use]
    pub fn governance(&self, store: &Store, gateway: &ObjectKey) -> Option<Governance> {
        let view = View::new(store, &self.engine, &self.memo);
        let governance = view.get(&GovernanceOf { gateway: gateway.clone() });
        (*governance).clone()
    }

    /// The reports that keep each GatewayClass's parameters while they can be used, so that its Gateways keep these
    /// settings when an edit breaks them. Apply them to the store after an [update](Resolver::update) with `changes`.
    #[must_use]
    pub fn last_good_parameters(&self, store: &Store, changes: &ChangeSet) -> Vec<Change> {
        let view = View::new(store, &self.engine, &self.memo);
        gateway_classes::last_good_parameters(&view, changes)
    }

    /// How many queries have run since the beginning: what changes cost, whatever the machine.
    #[must_use]
    pub fn runs(&self) -> u64 {
        self.memo.runs()
    }

    /// Follows a change of the store: the result is that of [`resolve`] on the store as it is now.
    ///
    /// `changes` must be all that [`Store::apply`] has told since the last call, merged.
    pub fn update(&mut self, store: &Store, changes: &ChangeSet) -> Changed {
        let mut stale = self.memo.invalidate(&View::new(store, &self.engine, &self.memo), changes);
        let mut changed = Changed::default();
        let refusals = changes.reports.iter().filter_map(|report| match report {
            ReportKey::Refused(key) => Some(key),
            _ => None,
        });
        let mut keys: Vec<&ObjectKey> =
            changes.objects.iter().chain(refusals).filter(|key| SPOKEN_OF.contains(&key.kind)).collect();
        // Neighbours by namespace and name tend to have equal statuses, which are shared if they are made in a row.
        keys.sort_unstable();
        for key in keys {
            let (before, now) = (self.by_object.get(key).map(|adopted| adopted.form), Form::of(store, key));
            if before != now {
                self.abandon(key, &mut changed);
                stale.extend(now.map(|form| self.adopt(key, form)));
            }
        }
        self.refresh(store, stale, changed)
    }

    /// Begins to ask about an object.
    fn adopt(&mut self, key: &ObjectKey, form: Form) -> NodeId {
        let node = self.memo.pin(&VerdictOn { key: key.clone(), form });
        self.by_object.insert(key.clone(), Adopted { form, node, verdict: None });
        node
    }

    /// Stops asking about an object that is gone.
    fn abandon(&mut self, key: &ObjectKey, changed: &mut Changed) {
        let Some(Adopted { node, verdict, .. }) = self.by_object.remove(key) else { return };
        self.memo.unpin(node);
        self.backends.exchange(verdict.as_ref().map_or(&[], |old| &old.clusters), &[]);
        let status = self.resolved.statuses.remove(key).is_some();
        if self.resolved.diagnostics.remove(key).is_some() || status {
            changed.objects.insert(key.clone());
        }
    }

    fn refresh(&mut self, store: &Store, stale: Vec<NodeId>, mut changed: Changed) -> Changed {
        let mut ports = None;
        for node in stale {
            let view = View::new(store, &self.engine, &self.memo);
            if let Some(query) = self.memo.pinned::<VerdictOn>(node) {
                let verdict = view.get(&query);
                self.enact(query.key, &verdict, &mut changed);
            } else if let Some(query) = self.memo.pinned::<EndpointsOf>(node) {
                self.backends.set_endpoints(&view.get(&query));
            } else if let Some(query) = self.memo.pinned::<Served>(node) {
                ports = Some(view.get(&query));
            }
        }
        self.follow_endpoints(store);
        changed.model |= self.backends.publish(&mut self.resolved.model);
        if let Some(bindings) = ports
            && (bindings.here != self.resolved.model.ports || bindings.fleets != *self.resolved.model.fleets)
        {
            let model = Arc::make_mut(&mut self.resolved.model);
            model.ports.clone_from(&bindings.here);
            model.fleets = Arc::new(bindings.fleets.clone());
            changed.model = true;
        }
        self.memo.collect();
        changed
    }

    fn enact(&mut self, key: ObjectKey, verdict: &Arc<Verdict>, changed: &mut Changed) {
        let Some(adopted) = self.by_object.get_mut(&key) else { return };
        let old = adopted.verdict.replace(Arc::clone(verdict));
        if old.as_ref().is_some_and(|old| Arc::ptr_eq(old, verdict)) {
            return;
        }
        self.backends.exchange(old.as_ref().map_or(&[], |old| &old.clusters), &verdict.clusters);
        self.say(&key, &verdict.outcome);
        if old.is_none_or(|old| old.outcome != verdict.outcome) {
            changed.objects.insert(key);
        }
    }

    fn say(&mut self, key: &ObjectKey, outcome: &Outcome) {
        match &outcome.status {
            Some(status) => self.resolved.statuses.insert(key.clone(), Arc::clone(status)),
            None => self.resolved.statuses.remove(key),
        };
        match outcome.diagnostics.is_empty() {
            false => self.resolved.diagnostics.insert(key.clone(), Arc::clone(&outcome.diagnostics)),
            true => self.resolved.diagnostics.remove(key),
        };
    }

    /// Asks for the endpoints of clusters that are new, and no longer for those of clusters that are gone.
    fn follow_endpoints(&mut self, store: &Store) {
        let turnover = self.backends.take_turnover();
        for key in turnover.gone {
            if let Some(node) = self.by_endpoints.remove(&key) {
                self.memo.unpin(node);
            }
        }
        for key in turnover.new {
            let query = EndpointsOf { key: key.clone() };
            let node = self.memo.pin(&query);
            let endpoints = View::new(store, &self.engine, &self.memo).get(&query);
            self.backends.set_endpoints(&endpoints);
            self.by_endpoints.insert(key, node);
        }
    }
}
