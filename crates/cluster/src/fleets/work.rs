//! What is done when something changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::Resource;
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::difference::{Action, abandoned, actions};
use super::flight::Airspace;
use super::held::{Held, Subject, follow};
use super::standing::standing;
use super::{Demand, Demands, FleetNews};
use crate::flights::Flights;
use crate::limits::SIGNALS_WAITING;
use crate::signal::Event;

/// How long changes are gathered: objects of a fleet come one after the other.
const GATHERING: Duration = Duration::from_millis(20);
/// Requests in flight at once.
const FLIGHTS: usize = 8;

/// What is told to the work.
#[derive(Debug)]
pub(super) enum Told {
    /// A watch has something.
    Seen(Subject, Event),
    /// Something of the fleet of this owner fails, and is tried again.
    Failed(Arc<str>, Arc<str>),
    /// All that was to be done for the fleet of this owner is done.
    Done(Arc<str>),
}

/// What was begun for an owner.
struct Begun {
    actions: Vec<Action>,
    /// What was held then, of what the actions are about: a change of it is a reason to try again.
    basis: Vec<Option<u64>>,
}

pub(super) struct Work {
    controller: Arc<str>,
    leading: watch::Receiver<bool>,
    demands: watch::Receiver<Option<Arc<Demands>>>,
    tell: mpsc::UnboundedSender<FleetNews>,
    told: mpsc::Receiver<Told>,
    airspace: Airspace,
    held: Held,
    /// By the uid of the owner.
    begun: BTreeMap<Arc<str>, Begun>,
    failures: BTreeMap<Arc<str>, Arc<str>>,
    /// What was told last of each fleet.
    news: BTreeMap<ObjectKey, FleetNews>,
    flights: Flights<Arc<str>>,
    watches: JoinSet<()>,
    follows_nodes: bool,
}

impl Work {
    pub(super) fn new(
        client: Client,
        controller: Arc<str>,
        leading: watch::Receiver<bool>,
        demands: watch::Receiver<Option<Arc<Demands>>>,
        tell: mpsc::UnboundedSender<FleetNews>,
    ) -> Work {
        let (sender, told) = mpsc::channel(SIGNALS_WAITING);
        let airspace = Airspace { client, permits: Arc::new(Semaphore::new(FLIGHTS)), tell: sender };
        Work {
            controller,
            leading,
            demands,
            tell,
            told,
            airspace,
            held: Held::default(),
            begun: BTreeMap::new(),
            failures: BTreeMap::new(),
            news: BTreeMap::new(),
            flights: Flights::new(),
            watches: JoinSet::new(),
            follows_nodes: false,
        }
    }

    /// Until nobody wants anything any more.
    pub(super) async fn run(mut self) {
        for resource in Resource::ALL {
            self.follow(Subject::Of(resource));
        }
        let mut due: Option<Instant> = None;
        loop {
            let settling = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = settling => {
                    due = None;
                    self.settle();
                    continue;
                }
                changed = self.demands.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                Some(told) = self.told.recv() => self.take(told),
            }
            due.get_or_insert_with(|| Instant::now() + GATHERING);
        }
    }

    fn follow(&mut self, subject: Subject) {
        self.watches.spawn(follow(self.airspace.client.clone(), subject, self.airspace.tell.clone()));
    }

    fn take(&mut self, told: Told) {
        match told {
            Told::Seen(subject, event) => self.held.take(subject, event),
            Told::Failed(owner, why) => drop(self.failures.insert(owner, why)),
            Told::Done(owner) => drop(self.failures.remove(&owner)),
        }
    }

    fn settle(&mut self) {
        let Some(demands) = self.demands.borrow_and_update().clone() else { return };
        if !self.held.is_complete() {
            return;
        }
        self.look_for_nodes(&demands);
        if *self.leading.borrow_and_update() {
            self.write(&demands);
        } else {
            self.flights.abort();
            self.begun.clear();
            self.failures.clear();
        }
        self.speak(&demands);
    }

    /// Nodes are watched from the first time that their addresses matter.
    fn look_for_nodes(&mut self, demands: &Demands) {
        let is_by_node = |demand: &Demand| match demand {
            Demand::Objects { manifests, .. } => manifests.iter().any(|manifest| {
                manifest.resource == Resource::Service
                    && manifest.body.pointer("/spec/type").and_then(Value::as_str) == Some("NodePort")
            }),
            Demand::Stay { .. } => false,
        };
        if !self.follows_nodes && demands.values().any(is_by_node) {
            self.follows_nodes = true;
            self.follow(Subject::Nodes);
        }
    }

    fn write(&mut self, demands: &Demands) {
        let mut due: BTreeMap<Arc<str>, Vec<Action>> = BTreeMap::new();
        for demand in demands.values() {
            let (Demand::Objects { uid, .. } | Demand::Stay { uid, .. }) = demand;
            due.insert(Arc::clone(uid), actions(&self.held, &self.controller, demand));
        }
        let owners: BTreeSet<&str> = due.keys().map(|owner| &**owner).collect();
        for (owner, action) in abandoned(&self.held, &self.controller, &owners) {
            due.entry(owner.into()).or_default().push(action);
        }
        due.retain(|_, actions| !actions.is_empty());
        self.begun.retain(|owner, _| due.contains_key(owner));
        self.flights.retain(|owner| due.contains_key(owner));
        for (owner, actions) in due {
            let basis =
                actions.iter().map(|action| self.held.get(action.id()).map(|held| held.print)).collect();
            let before = self.begun.get(&owner);
            if before.is_some_and(|before| before.actions == actions && before.basis == basis) {
                continue;
            }
            self.flights.begin(Arc::clone(&owner), |clearance| {
                self.airspace.clone().carry_out(Arc::clone(&owner), actions.clone(), clearance)
            });
            self.begun.insert(owner, Begun { actions, basis });
        }
        // Those that are done, or were ended, have nothing to say any more.
        self.failures.retain(|owner, _| self.begun.contains_key(owner));
    }

    fn speak(&mut self, demands: &Demands) {
        let now = demands.iter().map(|(fleet, demand)| {
            let (Demand::Objects { uid, .. } | Demand::Stay { uid, .. }) = demand;
            (fleet.clone(), standing(&self.held, fleet, demand, self.failures.get(uid)))
        });
        let now: BTreeMap<ObjectKey, FleetNews> = now.collect();
        let nothing = |fleet: &ObjectKey| FleetNews { fleet: fleet.clone(), addresses: None, awaits: None };
        let gone = self.news.keys().filter(|fleet| !now.contains_key(*fleet)).map(nothing);
        let new = now.values().filter(|news| self.news.get(&news.fleet) != Some(news)).cloned();
        for news in gone.chain(new) {
            let _ = self.tell.send(news);
        }
        self.news = now;
    }
}
