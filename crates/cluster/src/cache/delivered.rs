//! Passes objects from the watch cache to the store, from which the proxy's configuration is computed. To *deliver* an
//! object is to add it to the next batch of changes for the store. Each new version is delivered once, in order.
//!
//! A change can first be *deferred*: held back until the objects that it refers to have arrived. The batch also tells the
//! status writer the live state of each object whose status we write. Such an entry is an `Observation`.

use super::WatchCache;
use super::deferred::DeferredObject;
use super::exposure::Exposure;
use super::received::{Admission, ReceivedObject, observed};
use crate::batch::{Observation, ObservedObject};
use crate::kinds::{WatchScope, watch_scope, writes_status_of};
use crate::raw::RawObject;
use crate::resource_version::ResourceVersion;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{AdmissionError, AncestorEntry, Change, Report, ReportKey, SERVICE_NAME};
use std::sync::Arc;

/// A delivered object.
#[derive(Debug)]
pub(super) struct DeliveredObject {
    /// The API version that the object was read in, such as `v1`.
    version: &'static str,
    pub(super) resource_version: ResourceVersion,
    /// Set when the object's kind is listed again, as happens if a watch cannot resume. The listed resource version may be
    /// lower than the one that the status writer knows, so `reset_observation` makes the writer forget the object. It then
    /// clears this flag.
    pub(super) is_relisted: bool,
    /// A hash of the content. A new version with the same hash is not delivered again. `None` after `block` has taken the
    /// object out of the store, so that the next version is delivered whatever its content.
    fingerprint: Option<u64>,
    /// The traffic that the object admits and the protections that it has. The next version is compared with this.
    exposure: Exposure,
    /// Whether the store has an error in place of the object, because the object failed validation or `block` took it out.
    is_rejected: bool,
    /// The objects that this one refers to, sorted.
    pub(super) targets: Arc<[ObjectKey]>,
    /// For an EndpointSlice, its Service.
    service: Option<ObjectKey>,
}

impl WatchCache {
    /// Takes in an object from a watch or a read, if it is newer than the version that we have. The object is then delivered or
    /// deferred.
    pub(super) fn accept(&mut self, kind: Kind, raw: RawObject) {
        let Some(api_version) = self.served_version(kind) else { return };
        if raw.name().is_empty() {
            tracing::warn!(%kind, "ignoring an object without a name");
            return;
        }

        let key = raw.key(kind);
        if !self.namespaces.is_watched(&key.namespace) {
            return; // we stopped watching its namespace after the object was read
        }
        if watch_scope(kind) == WatchScope::Referenced && !self.referenced.contains_key(&key) {
            return; // a Secret or ConfigMap that nothing refers to any longer
        }

        let resource_version = ResourceVersion::new(raw.resource_version());

        // A slow read may bring an object whose deletion the watch has already reported.
        if self.tombstones.predates_deletion(&key, &resource_version) {
            return;
        }

        // An object is an update if its resource version is newer, or is the same but was read in another API version.
        let is_update = |old_resource_version: &ResourceVersion, old_api_version: Option<&str>| {
            let is_other_api_version = old_api_version.is_some_and(|old| old != api_version);
            resource_version.is_newer_than(old_resource_version)
                || (resource_version == *old_resource_version && is_other_api_version)
        };
        if let Some(deferred) = self.deferred.get(&key) {
            if !is_update(deferred.resource_version(), deferred.version()) {
                return;
            }
        } else if let Some(delivered) = self.delivered.get_mut(&key) {
            if !is_update(&delivered.resource_version, Some(delivered.version)) {
                return;
            }
            let has_same_content =
                delivered.fingerprint == Some(raw.fingerprint) && delivered.version == api_version;
            if has_same_content {
                // The store needs no update, but the status writer needs the new status and resource version.
                delivered.resource_version = resource_version;
                self.record_read(&key);
                self.reset_observation(&key);
                self.observe(&key, Some(observed(api_version, &raw)));
                return;
            }
        }

        self.record_read(&key);
        let exposure = self.delivered.get(&key).map(|delivered| &delivered.exposure);
        self.receive(ReceivedObject::admit(key, api_version, raw, exposure));
    }

    /// Handles a deletion reported by a watch. Ignores it if the object is unknown, or a newer version has been read.
    pub(super) fn handle_deletion(&mut self, kind: Kind, raw: &RawObject) {
        let key = raw.key(kind);
        let resource_version = ResourceVersion::new(raw.resource_version());
        let Some(newest) = self.newest(&key) else { return };
        if !newest.is_provably_newer_than(&resource_version) {
            self.remove(&key, resource_version);
        }
    }

    /// The resource version of an object's deferred change, or else of its delivered version. `None` if it has neither.
    pub(super) fn newest(&self, key: &ObjectKey) -> Option<&ResourceVersion> {
        let deferred = self.deferred.get(key).map(DeferredObject::resource_version);
        deferred.or_else(|| self.delivered.get(key).map(|delivered| &delivered.resource_version))
    }

    /// Delivers an object that has nothing left to wait for.
    pub(super) fn deliver(&mut self, received: ReceivedObject) {
        let ReceivedObject {
            key, resource_version, fingerprint, observed, admission, targets, exposure, ..
        } = received;
        self.reset_observation(&key);
        let old = self.delivered.remove(&key);

        if let Some(old_service) = old.as_ref().and_then(|old| old.service.as_ref()) {
            self.uncount_endpoint_slice(old_service);
        }
        let service = service_of(&key, &admission);
        if let Some(service) = &service {
            self.count_endpoint_slice(service);
        }

        let is_rejected = matches!(admission, Admission::Rejected(_));
        self.push_admission(&key, admission, old.as_ref());
        let old_targets = old.as_ref().map_or_default(|old| &*old.targets);
        self.update_referrers(&key, old_targets, &targets);

        let version = observed.version;
        self.observe(&key, Some(observed));
        self.delivered.insert(
            key.clone(),
            DeliveredObject {
                version,
                resource_version,
                is_relisted: false,
                fingerprint: Some(fingerprint),
                exposure,
                is_rejected,
                targets,
                service,
            },
        );

        if let Some(old) = old {
            self.drop_references(&old.targets);
        }
        self.on_delivered(&key);
    }

    /// Adds the result of validating an object to the batch: either the object or its error.
    ///
    /// The store must not hold both. So an object removes the error of the `old` version, and an error removes the old object.
    fn push_admission(&mut self, key: &ObjectKey, admission: Admission, old: Option<&DeliveredObject>) {
        match admission {
            Admission::Admitted(object) => {
                if old.is_some_and(|old| old.is_rejected) {
                    self.batch.changes.push(Change::Retract(ReportKey::Refused(key.clone())));
                }
                self.namespaces.record(key, Some(object.metadata()));
                self.batch.changes.push(Change::Put(object));
            }
            Admission::Rejected(error) => {
                for diagnostic in &error.diagnostics {
                    tracing::warn!(%diagnostic, "rejected an invalid object from the cluster");
                }
                if old.is_some_and(|old| !old.is_rejected) {
                    self.batch.changes.push(Change::Remove(key.clone()));
                }
                self.namespaces.record(key, None);
                self.batch.changes.push(Change::Report(Report::Refused(key.clone(), error)));
            }
        }
    }

    /// Replaces a delivered object with an error, so that its traffic is refused until its next version is delivered.
    ///
    /// This is for an edit that does two things at once while we cannot read the policies: it adds or changes a protection,
    /// such as an authentication filter, and it admits more traffic. The old version must not be served, because it lacks the
    /// protection. The new version must not be served either, because a policy that we have not seen may be meant for the
    /// additional traffic.
    pub(super) fn block(&mut self, key: &ObjectKey, error: Arc<AdmissionError>) {
        let Some(delivered) = self.delivered.get_mut(key) else { return };
        tracing::warn!(object = %key, "blocking an object until its policies can be read: an edit both protects and widens it");

        delivered.fingerprint = None;
        if !delivered.is_rejected {
            delivered.is_rejected = true;
            self.batch.changes.push(Change::Remove(key.clone()));
        }
        self.batch.changes.push(Change::Report(Report::Refused(key.clone(), error)));
    }

    /// Drops an object that was deleted or is no longer needed.
    pub(super) fn forget(&mut self, key: &ObjectKey) {
        self.drop_deferred(key);
        self.end_waiting(key);
        self.pools.remove(key);

        if let Some(delivered) = self.delivered.remove(key) {
            self.batch.changes.push(if delivered.is_rejected {
                Change::Retract(ReportKey::Refused(key.clone()))
            } else {
                Change::Remove(key.clone())
            });
            if let Some(service) = &delivered.service {
                self.uncount_endpoint_slice(service);
            }
            self.update_referrers(key, &delivered.targets, &[]);
            self.observe(key, None);
            self.namespaces.record(key, None);
            self.drop_references(&delivered.targets);
        }
        self.on_forgotten(key);
    }

    /// Updates `self.referrers`, the index of which objects refer to an object, for a new version of the object `key`.
    ///
    /// The index is used when a referenced object is deleted: its referrers are read again first, in case they have already
    /// moved away from it. That only matters if traffic fails without the deleted object, so only the targets whose kind
    /// `is_traffic_critical` are indexed.
    fn update_referrers(&mut self, key: &ObjectKey, old_targets: &[ObjectKey], new_targets: &[ObjectKey]) {
        for target in old_targets {
            if let Some(referrers) = self.referrers.get_mut(target) {
                referrers.remove(key);
                if referrers.is_empty() {
                    self.referrers.remove(target);
                }
            }
        }

        for target in new_targets.iter().filter(|target| is_traffic_critical(target.kind)) {
            self.referrers.entry(target.clone()).or_default().insert(key.clone());
        }
    }

    /// If the object has been listed again, makes the status writer forget what it knows of the object.
    ///
    /// The writer ignores a state whose resource version is lower than that of its own last write. But after etcd is restored
    /// from a backup, resource versions go down, and the writer would ignore the true state. So we tell the writer that the
    /// object was deleted. The caller must call `observe` next, so that the new state follows in the same batch.
    fn reset_observation(&mut self, key: &ObjectKey) {
        let Some(delivered) = self.delivered.get_mut(key) else { return };
        let was_relisted = std::mem::take(&mut delivered.is_relisted);
        if was_relisted && writes_status_of(key.kind) {
            self.batch.seen.push(Observation { key: key.clone(), held: None });
        }
    }

    /// Passes an object's live state to the status writer. `None` means that the object was deleted. For the kinds whose status
    /// has a list of ancestors, that list also goes to the store.
    fn observe(&mut self, key: &ObjectKey, observed: Option<ObservedObject>) {
        if key.kind.is_policy() || matches!(key.kind, Kind::EnvoyProxy | Kind::XBackend) {
            self.report_ancestors(key, observed.as_ref());
        }
        if writes_status_of(key.kind) {
            self.batch.seen.push(Observation { key: key.clone(), held: observed });
        }
    }

    /// Tells the store which entries an object's live `status.ancestors` has. An ancestor is an object, usually a Gateway, for
    /// which the status gives conditions.
    ///
    /// Computing the next status needs these entries for two reasons. The list has a maximum length and is shared with other
    /// controllers, so their entries may leave no room for ours. And the list of an EnvoyProxy may have entries for objects that
    /// have since been deleted, which we must remove.
    fn report_ancestors(&mut self, key: &ObjectKey, observed: Option<&ObservedObject>) {
        let status = observed.map_or_default(ObservedObject::status);
        let entries = AncestorEntry::read(&status, &key.namespace);
        self.batch.changes.push(if entries.is_empty() {
            Change::Retract(ReportKey::Ancestors(key.clone()))
        } else {
            Change::Report(Report::Ancestors(key.clone(), entries))
        });
    }

    /// Counts one more delivered EndpointSlice of a Service.
    fn count_endpoint_slice(&mut self, service: &ObjectKey) {
        *self.endpoint_slice_counts.entry(service.clone()).or_default() += 1;
    }

    /// Decrements the number of a Service's delivered EndpointSlices. A Service without any has no entry.
    fn uncount_endpoint_slice(&mut self, service: &ObjectKey) {
        let Some(count) = self.endpoint_slice_counts.get_mut(service) else { return };
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.endpoint_slice_counts.remove(service);
        }
    }
}

/// Whether traffic fails when an object of this kind is missing.
const fn is_traffic_critical(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Service
            | Kind::Backend
            | Kind::XBackend
            | Kind::InferencePool
            | Kind::HttpRouteFilter
            | Kind::EnvoyProxy
            | Kind::Secret
            | Kind::ConfigMap
    )
}

/// The Service of an EndpointSlice.
fn service_of(key: &ObjectKey, admission: &Admission) -> Option<ObjectKey> {
    let Admission::Admitted(Object::EndpointSlice(slice)) = admission else { return None };
    let name = slice.metadata.labels.as_ref()?.get(SERVICE_NAME)?;
    Some(ObjectKey::new(Kind::Service, &key.namespace, name.as_str()))
}
