//! [`Store`]: the current Kubernetes objects and reports, in memory.
//!
//! [`Store::apply`] changes the store and returns the net difference, so that only what depends on that difference has
//! to be computed again. A [`Bucket`] is the key of a secondary index.
//!
//! A *report* is a fact from outside the objects, such as whether an *engine* (the native proxy or Envoy) could bind a
//! port. A *fleet* is the set of proxy pods that serve one Gateway, or the merged Gateways of a class. *Admission* is
//! the validation of an object against its schema.

use crate::bucket::By;
use crate::index::{Index, RejectedObject, Versions};
use crate::{
    AcmeKey, AcmeState, AdmissionError, AncestorEntry, BindOutcome, BindPoint, Bucket, Change, ChangeSet,
    DownloadKey, DownloadOutcome, HttpChallenge, PublishedAddress, Report, ReportKey,
};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use portcullis_api::envoy_proxy::EnvoyProxy;
use portcullis_api::{Kind, Object, ObjectKey};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// Objects, indexed by key and bucket, and reports.
#[derive(Clone, Debug, Default)]
pub struct Store {
    objects: Map<ObjectKey, Object>,
    reports: Map<ReportKey, Report>,
    /// The readable part of each object that admission rejected.
    rejected: Map<ObjectKey, RejectedObject>,
    index: Index,
}

impl Store {
    /// Creates an empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the changes in order, atomically. Returns the net difference.
    pub fn apply(&mut self, changes: impl IntoIterator<Item = Change>) -> ChangeSet {
        let mut previous = PreviousValues::default();
        for change in changes {
            match change {
                Change::Put(object) => self.replace(object.key(), Some(object), &mut previous),
                Change::Remove(key) => self.replace(key, None, &mut previous),
                Change::Report(report) => self.replace_report(report.key(), Some(report), &mut previous),
                Change::Retract(key) => self.replace_report(key, None, &mut previous),
            }
        }
        self.difference(previous)
    }

    /// The object with this key.
    pub fn get(&self, key: &ObjectKey) -> Option<&Object> {
        self.objects.get(key)
    }

    /// The admitted objects in a bucket, by namespace, then name.
    pub fn bucket<'a>(&'a self, bucket: &Bucket) -> impl Iterator<Item = &'a Object> + use<'a> {
        self.index.members(bucket).filter_map(|key| self.objects.get(key))
    }

    /// The keys in a bucket, by namespace, then name. Includes rejected objects; see [`Store::salvaged`].
    pub fn keys<'a>(&'a self, bucket: &Bucket) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.index.members(bucket)
    }

    /// Whether a key is in a bucket.
    pub fn contains(&self, bucket: &Bucket, key: &ObjectKey) -> bool {
        self.index.contains(bucket, key)
    }

    /// The number of keys in a bucket, including those of rejected objects.
    pub fn count(&self, bucket: &Bucket) -> usize {
        self.index.len(bucket)
    }

    /// All objects of a kind, by namespace, then name.
    pub fn list(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.bucket(&Bucket::all(kind))
    }

    /// Every object, in arbitrary order.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        self.objects.values()
    }

    /// The latest report with this key.
    pub fn report(&self, key: &ReportKey) -> Option<&Report> {
        self.reports.get(key)
    }

    /// The result of a bind, or `None` if it was not attempted yet.
    pub fn bind(&self, point: BindPoint) -> Option<&BindOutcome> {
        match self.report(&ReportKey::Bind(point)) {
            Some(Report::Bind(_, outcome)) => Some(outcome),
            _ => None,
        }
    }

    /// The result of a bind on a fleet's proxies, or `None` if none has reported yet.
    pub fn fleet_bind(&self, fleet: &ObjectKey, point: BindPoint) -> Option<&BindOutcome> {
        match self.report(&ReportKey::FleetBind(fleet.clone(), point)) {
            Some(Report::FleetBind(_, _, outcome)) => Some(outcome),
            _ => None,
        }
    }

    /// Why a fleet's Gateways are pending, if they are.
    pub fn fleet_pending_reason(&self, fleet: &ObjectKey) -> Option<&Arc<str>> {
        match self.report(&ReportKey::FleetAwaits(fleet.clone())) {
            Some(Report::FleetAwaits(_, reason)) => Some(reason),
            _ => None,
        }
    }

    /// A fleet's addresses, or `None` if they are not known yet.
    pub fn fleet_addresses(&self, fleet: &ObjectKey) -> Option<&[PublishedAddress]> {
        match self.report(&ReportKey::FleetAddresses(fleet.clone())) {
            Some(Report::FleetAddresses(_, addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// The wildcard address of each IP family that a fleet's Service has, or `None` if it has no Service.
    pub fn fleet_wildcards(&self, fleet: &ObjectKey) -> Option<&[IpAddr]> {
        match self.report(&ReportKey::FleetWildcards(fleet.clone())) {
            Some(Report::FleetWildcards(_, wildcards)) => Some(wildcards),
            _ => None,
        }
    }

    /// Why a fleet's Kubernetes objects cannot be updated, or `None` if no error is reported.
    pub fn fleet_update_error(&self, fleet: &ObjectKey) -> Option<&Arc<str>> {
        match self.report(&ReportKey::FleetUpdateError(fleet.clone())) {
            Some(Report::FleetUpdateError(_, message)) => Some(message),
            _ => None,
        }
    }

    /// The errors of a fleet's load balancer, if it reports any.
    pub fn load_balancer_error(&self, fleet: &ObjectKey) -> Option<&Arc<str>> {
        match self.report(&ReportKey::LoadBalancerError(fleet.clone())) {
            Some(Report::LoadBalancerError(_, message)) => Some(message),
            _ => None,
        }
    }

    /// The messages with which engines rejected an object's configuration.
    pub fn engine_errors(&self, object: &ObjectKey) -> &[Arc<str>] {
        match self.report(&ReportKey::EngineRefused(object.clone())) {
            Some(Report::EngineRefused(_, messages)) => messages,
            _ => &[],
        }
    }

    /// The message about a resource that an EnvoyPatchPolicy names and that does not exist.
    pub fn missing_patch_resource(&self, policy: &ObjectKey) -> Option<&Arc<str>> {
        match self.report(&ReportKey::PatchResourceMissing(policy.clone())) {
            Some(Report::PatchResourceMissing(_, message)) => Some(message),
            _ => None,
        }
    }

    /// The addresses for Gateways that have none of their own, or `None` if not reported yet.
    pub fn default_addresses(&self) -> Option<&[IpAddr]> {
        match self.report(&ReportKey::DefaultAddresses) {
            Some(Report::DefaultAddresses(addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// The key for OIDC cookies, or why there is none. `None` until it is reported.
    pub fn oidc_key(&self) -> Option<&Result<crate::OidcKey, Arc<str>>> {
        match self.report(&ReportKey::OidcKey) {
            Some(Report::OidcKey(key)) => Some(key),
            _ => None,
        }
    }

    /// The addresses allocated to a Gateway.
    pub fn allocated_addresses(&self, gateway: &ObjectKey) -> Option<&[IpAddr]> {
        match self.report(&ReportKey::Allotted(gateway.clone())) {
            Some(Report::Allotted(_, addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// The addresses that a Gateway's spec names but that are allocated to another Gateway.
    pub fn conflicting_addresses(&self, gateway: &ObjectKey) -> &[IpAddr] {
        match self.report(&ReportKey::Taken(gateway.clone())) {
            Some(Report::Taken(_, addresses)) => addresses,
            _ => &[],
        }
    }

    /// The cluster IPs of a Gateway's own Services, or `None` if they are not known yet.
    pub fn cluster_ips(&self, gateway: &ObjectKey) -> Option<&[IpAddr]> {
        match self.report(&ReportKey::InCluster(gateway.clone())) {
            Some(Report::InCluster(_, addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// The result of a download, or `None` if its first attempt has not ended.
    pub fn download(&self, key: &DownloadKey) -> Option<&DownloadOutcome> {
        match self.report(&ReportKey::Download(Arc::clone(key))) {
            Some(Report::Download(_, outcome)) => Some(outcome),
            _ => None,
        }
    }

    /// The state of an automatic certificate, or `None` if none has been reported for it.
    pub fn acme_state(&self, key: &AcmeKey) -> Option<&AcmeState> {
        match self.report(&ReportKey::Acme(Arc::clone(key))) {
            Some(Report::Acme(_, state)) => Some(state),
            _ => None,
        }
    }

    /// The pending HTTP-01 challenges.
    pub fn http_challenges(&self) -> &[HttpChallenge] {
        match self.report(&ReportKey::HttpChallenges) {
            Some(Report::HttpChallenges(challenges)) => challenges,
            _ => &[],
        }
    }

    /// Whether objects of this kind can exist. True unless the kind was reported as not served.
    pub fn is_served(&self, kind: Kind) -> bool {
        match self.report(&ReportKey::Unserved) {
            Some(Report::Unserved(kinds)) => !kinds.contains(&kind),
            _ => true,
        }
    }

    /// The only namespaces whose objects are read, or `None` if all are.
    pub fn watched_namespaces(&self) -> Option<&Arc<BTreeSet<Arc<str>>>> {
        match self.report(&ReportKey::WatchedNamespaces) {
            Some(Report::WatchedNamespaces(namespaces)) => Some(namespaces),
            _ => None,
        }
    }

    /// Whether the objects of a namespace are read. Cluster-scoped objects, whose namespace is empty, always are.
    pub fn is_watched(&self, namespace: &str) -> bool {
        namespace.is_empty() || self.watched_namespaces().is_none_or(|watched| watched.contains(namespace))
    }

    /// The bundle versions of a cluster's Gateway API CRDs, or `None` if the source has no CRDs.
    pub fn bundle_versions(&self) -> Option<&BTreeMap<Kind, Option<Arc<str>>>> {
        match self.report(&ReportKey::BundleVersions) {
            Some(Report::BundleVersions(versions)) => Some(versions),
            _ => None,
        }
    }

    /// The entries of a policy's `status.ancestors`.
    pub fn ancestors(&self, policy: &ObjectKey) -> &[AncestorEntry] {
        match self.report(&ReportKey::Ancestors(policy.clone())) {
            Some(Report::Ancestors(_, entries)) => entries,
            _ => &[],
        }
    }

    /// The external addresses of Gateways on the default addresses. `None` means the bound addresses.
    pub fn published(&self) -> Option<&[PublishedAddress]> {
        match self.report(&ReportKey::Published) {
            Some(Report::Published(addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// Why admission rejected the newest version of an object, if it did.
    pub fn admission_error(&self, object: &ObjectKey) -> Option<&AdmissionError> {
        match self.report(&ReportKey::Refused(object.clone())) {
            Some(Report::Refused(_, error)) => Some(error),
            _ => None,
        }
    }

    /// For an object that admission rejected, the part that says which traffic the object covers. That traffic must be
    /// denied, because the object may have been meant to protect it.
    pub fn salvaged(&self, key: &ObjectKey) -> Option<&Object> {
        self.rejected.get(key)?.salvaged.as_ref()
    }

    /// The last usable version of a GatewayClass's EnvoyProxy.
    pub fn last_good_parameters(&self, class: &ObjectKey) -> Option<&Arc<EnvoyProxy>> {
        match self.report(&ReportKey::LastGoodParameters(class.clone())) {
            Some(Report::LastGoodParameters(_, proxy)) => Some(proxy),
            _ => None,
        }
    }

    /// The keys of all rejected objects, in arbitrary order.
    pub fn rejected_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.rejected.keys()
    }

    /// Sets or removes an object, and notes its value from before this batch of changes. `difference` reindexes it later.
    fn replace(&mut self, key: ObjectKey, new: Option<Object>, previous: &mut PreviousValues) {
        let old = match new {
            Some(object) => self.objects.insert(key.clone(), object),
            None => self.objects.remove(&key),
        };
        previous.objects.entry(key).or_insert(old);
    }

    fn replace_report(&mut self, key: ReportKey, new: Option<Report>, previous: &mut PreviousValues) {
        let old = match new {
            Some(report) => self.reports.insert(key.clone(), report),
            None => self.reports.remove(&key),
        };
        if let Entry::Vacant(first) = previous.reports.entry(key) {
            first.insert(old);
        }
    }

    /// Compares each changed key with its previous value, and updates the index for those that differ.
    fn difference(&mut self, previous: PreviousValues) -> ChangeSet {
        let mut change_set = ChangeSet::default();
        for (key, old) in previous.objects {
            let new = self.objects.get(&key);
            let is_equivalent = match (&old, new) {
                (Some(old), Some(new)) => is_equivalent(old, new),
                (old, new) => old.is_none() && new.is_none(),
            };
            if !is_equivalent {
                let rejected = self.rejected.get(&key);
                let old = Versions { admitted: old.as_ref(), rejected };
                let new = Versions { admitted: new, rejected };
                record_buckets(&mut change_set, &key, self.index.replace(&key, old, new));
                change_set.objects.insert(key);
            }
        }

        for (key, old) in previous.reports {
            if self.reports.get(&key) != old.as_ref() {
                // Rejected objects are in the index too, and they arrive as reports of this kind.
                if let ReportKey::Refused(object) = &key {
                    record_buckets(&mut change_set, object, self.reindex_rejected(object));
                }
                change_set.reports.insert(key);
            }
        }
        change_set
    }

    /// Reindexes an object after its admission error changed. Returns the buckets that it entered or left.
    fn reindex_rejected(&mut self, key: &ObjectKey) -> Vec<Bucket> {
        let old = match self.admission_error(key).map(|error| RejectedObject::read(key, error)) {
            Some(new) => self.rejected.insert(key.clone(), new),
            None => self.rejected.remove(key),
        };

        let admitted = self.objects.get(key);
        let new = Versions { admitted, rejected: self.rejected.get(key) };
        self.index.replace(key, Versions { admitted, rejected: old.as_ref() }, new)
    }
}

/// Records that an object entered or left these buckets.
fn record_buckets(change_set: &mut ChangeSet, key: &ObjectKey, buckets: Vec<Bucket>) {
    for bucket in buckets {
        // Clone the parent's key from the bucket that is already in the set, so all children share one allocation.
        if let By::Parent(parent) = &change_set.buckets.get_or_insert(bucket).by {
            change_set.moved.insert((parent.clone(), key.clone()));
        }
    }
}

/// The value of each changed key before its first change.
#[derive(Default)]
struct PreviousValues {
    objects: Map<ObjectKey, Option<Object>>,
    reports: Map<ReportKey, Option<Report>>,
}

/// Whether two versions of an object are equal apart from `resourceVersion` and `managedFields`, which change with
/// every write.
fn is_equivalent(old: &Object, new: &Object) -> bool {
    if old == new {
        return true;
    }
    let mut comparable = new.clone();
    let metadata = comparable.metadata_mut();
    metadata.resource_version.clone_from(&old.metadata().resource_version);
    metadata.managed_fields.clone_from(&old.metadata().managed_fields);
    comparable == *old
}
