//! Earlier names of public items.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::{Fleet, FleetDefaults, PodInputs};
use portcullis_store::{ChangeSet, Store};
use tokio::sync::watch::Receiver;

use crate::addresses::AddressAllocator;
use crate::{
    Candidate, Client, ClusterIpTracker, ClusterWatcher, ConnectOptions, DesiredFleet, EffectiveEnvoyProxy,
    ElectionOptions, FleetInputs, FleetOptions, FleetPlan, FleetStatus, FleetWriter, Freshness,
    LeaderElection, ManagedSecret, NamespaceScope, Observation, ObservedObject, ObservedSecret, PackedJson,
    ProblemSubject, ReadProblem, ServiceInputs, ServiceWriter, StatusWriter, WatchOptions,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `ConnectOptions`")]
pub type Access = ConnectOptions;

#[doc(hidden)]
#[deprecated(note = "renamed to `DesiredFleet`")]
pub type Demand = DesiredFleet;

#[doc(hidden)]
#[deprecated(note = "renamed to `LeaderElection`")]
pub type Election = LeaderElection;

#[doc(hidden)]
#[deprecated(note = "renamed to `ClusterWatcher`")]
pub type Feed = ClusterWatcher;

#[doc(hidden)]
#[deprecated(note = "renamed to `FleetStatus`")]
pub type FleetNews = FleetStatus;

#[doc(hidden)]
#[deprecated(note = "renamed to `FleetInputs`")]
pub type Fleets<'a> = FleetInputs<'a>;

#[doc(hidden)]
#[deprecated(note = "renamed to `EffectiveEnvoyProxy`")]
pub type Governed = EffectiveEnvoyProxy;

#[doc(hidden)]
#[deprecated(note = "renamed to `ObservedObject`")]
pub type Held = ObservedObject;

#[doc(hidden)]
#[deprecated(note = "renamed to `ObservedSecret`")]
pub type HeldSecret = ObservedSecret;

#[doc(hidden)]
#[deprecated(note = "renamed to `ClusterIpTracker`")]
pub type InCluster = ClusterIpTracker;

#[doc(hidden)]
#[deprecated(note = "renamed to `ManagedSecret`")]
pub type KeptSecret = ManagedSecret;

#[doc(hidden)]
#[deprecated(note = "renamed to `PackedJson`")]
pub type Packed = PackedJson;

#[doc(hidden)]
#[deprecated(note = "renamed to `ReadProblem`")]
pub type Problem = ReadProblem;

#[doc(hidden)]
#[deprecated(note = "renamed to `Observation`")]
pub type Seen = Observation;

#[doc(hidden)]
#[deprecated(note = "renamed to `ProblemSubject`")]
pub type Subject = ProblemSubject;

impl AddressAllocator {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `observe`")]
    pub fn see(&mut self, seen: &[Observation]) -> bool {
        self.observe(seen)
    }
}

impl AddressAllocator {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_affected_by`")]
    #[must_use]
    pub fn is_touched_by(changes: &ChangeSet) -> bool {
        Self::is_affected_by(changes)
    }
}

impl ClusterIpTracker {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_affected_by`")]
    #[must_use]
    pub fn is_touched_by(changes: &ChangeSet) -> bool {
        Self::is_affected_by(changes)
    }
}

impl ServiceWriter {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_affected_by`")]
    #[must_use]
    pub fn is_touched_by(&self, changes: &ChangeSet) -> bool {
        self.is_affected_by(changes)
    }
}

impl FleetInputs<'_> {
    #[doc(hidden)]
    #[deprecated(note = "use `desired_fleets`")]
    #[must_use]
    pub fn demands(&self, supply: &dyn Fn(&Fleet) -> PodInputs) -> BTreeMap<ObjectKey, DesiredFleet> {
        self.desired_fleets(&FleetOptions::new(supply))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `desired_fleets`")]
    pub fn desired(&self, pod_inputs: &dyn Fn(&Fleet) -> PodInputs) -> BTreeMap<ObjectKey, DesiredFleet> {
        self.desired_fleets(&FleetOptions::new(pod_inputs))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `desired_fleets`")]
    pub fn desired_with_http3(
        &self,
        http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
        pod_inputs: &dyn Fn(&Fleet) -> PodInputs,
    ) -> BTreeMap<ObjectKey, DesiredFleet> {
        self.desired_fleets(&FleetOptions::new(pod_inputs).http3_ports(http3_ports))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `desired_fleets`")]
    pub fn desired_with_defaults(
        &self,
        defaults: &FleetDefaults,
        http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
        pod_inputs: &dyn Fn(&Fleet) -> PodInputs,
    ) -> BTreeMap<ObjectKey, DesiredFleet> {
        self.desired_fleets(
            &FleetOptions::new(pod_inputs).http3_ports(http3_ports).defaults(defaults.clone()),
        )
    }
}

impl FleetWriter {
    #[doc(hidden)]
    #[deprecated(note = "use `set_plan`")]
    pub fn want(&self, fleets: BTreeMap<ObjectKey, DesiredFleet>) {
        self.set_plan(FleetPlan::new(fleets));
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_plan`")]
    pub fn set_desired(&self, fleets: BTreeMap<ObjectKey, DesiredFleet>) {
        self.set_plan(FleetPlan::new(fleets));
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_plan`")]
    pub fn set_desired_in(
        &self,
        fleets: BTreeMap<ObjectKey, DesiredFleet>,
        namespaces: Option<Arc<BTreeSet<Arc<str>>>>,
    ) {
        self.set_plan(FleetPlan::new(fleets).namespaces(namespaces));
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_plan`")]
    pub fn set_desired_from(&self, fleets: BTreeMap<ObjectKey, DesiredFleet>, inputs: &FleetInputs<'_>) {
        self.set_plan(FleetPlan::new(fleets).computed_from(inputs));
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `next_status`")]
    pub async fn news(&mut self) -> FleetStatus {
        self.next_status().await
    }
}

impl StatusWriter {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `observe`")]
    pub fn seen(&self, seen: Vec<Observation>) {
        self.observe(seen);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_desired`")]
    pub fn want(&self, statuses: Vec<(ObjectKey, Option<PackedJson>)>) {
        self.set_desired(statuses);
    }
}

impl ManagedSecret {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `watch`")]
    #[must_use]
    pub fn follow(&self) -> Receiver<Option<Option<ObservedSecret>>> {
        self.watch()
    }
}

impl ServiceWriter {
    #[doc(hidden)]
    #[deprecated(note = "use `reconcile`")]
    pub fn update(&mut self, store: &Store, accepted: &dyn Fn(&ObjectKey) -> bool) {
        self.reconcile(&ServiceInputs::new(store, accepted));
    }

    #[doc(hidden)]
    #[deprecated(note = "use `reconcile`")]
    pub fn update_with_http3(
        &mut self,
        store: &Store,
        accepted: &dyn Fn(&ObjectKey) -> bool,
        http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
    ) {
        self.reconcile(&ServiceInputs::new(store, accepted).http3_ports(http3_ports));
    }
}

impl ClusterWatcher {
    #[doc(hidden)]
    #[deprecated(note = "use `spawn`")]
    pub fn start(client: Client) -> Self {
        Self::spawn(client, WatchOptions::default())
    }

    #[doc(hidden)]
    #[deprecated(note = "use `spawn`")]
    pub fn start_in(client: Client, scope: NamespaceScope) -> Self {
        Self::spawn(client, WatchOptions::default().scope(scope))
    }
}

impl LeaderElection {
    #[doc(hidden)]
    #[deprecated(note = "use `join`")]
    #[must_use]
    pub fn start(client: Client, candidate: Candidate) -> LeaderElection {
        LeaderElection::join(client, ElectionOptions::new(candidate))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `join`")]
    #[must_use]
    pub fn start_while_fresh(client: Client, candidate: Candidate, freshness: Freshness) -> LeaderElection {
        LeaderElection::join(client, ElectionOptions::new(candidate).while_fresh(freshness))
    }
}
