//! The secondary index: each bucket's members.

use crate::bucket::{Bucket, By};
use crate::{AdmissionError, references};
use hashbrown::{HashMap, HashSet};
use portcullis_api::admission::salvage::salvage;
use portcullis_api::indexed::IndexedValue;
use portcullis_api::{Object, ObjectKey};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    /// Empty buckets are removed.
    members: HashMap<Bucket, BTreeSet<ObjectKey>, foldhash::fast::RandomState>,
}

impl Index {
    /// The members of a bucket in the order of their keys.
    pub(crate) fn members<'a>(&'a self, bucket: &Bucket) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.members.get(bucket).into_iter().flatten()
    }

    pub(crate) fn contains(&self, bucket: &Bucket, key: &ObjectKey) -> bool {
        self.members.get(bucket).is_some_and(|members| members.contains(key))
    }

    pub(crate) fn len(&self, bucket: &Bucket) -> usize {
        self.members.get(bucket).map_or(0, BTreeSet::len)
    }

    /// Reindexes an object. Returns the buckets that it entered or left.
    pub(crate) fn replace(&mut self, key: &ObjectKey, old: Versions<'_>, new: Versions<'_>) -> Vec<Bucket> {
        let (before, after) = (old.buckets(key), new.buckets(key));
        for bucket in before.difference(&after) {
            self.remove_member(bucket, key);
        }
        for bucket in after.difference(&before) {
            self.members.entry(bucket.clone()).or_default().insert(key.clone());
        }
        before.symmetric_difference(&after).cloned().collect()
    }

    fn remove_member(&mut self, bucket: &Bucket, key: &ObjectKey) {
        if let Some(members) = self.members.get_mut(bucket) {
            members.remove(key);
            if members.is_empty() {
                self.members.remove(bucket);
            }
        }
    }
}

/// The admitted and rejected versions under one key.
#[derive(Clone, Copy)]
pub(crate) struct Versions<'a> {
    pub(crate) admitted: Option<&'a Object>,
    pub(crate) rejected: Option<&'a RejectedObject>,
}

/// What could be read of an object that admission rejected. It is indexed too, so that the traffic it covers is
/// denied rather than served unprotected.
#[derive(Clone, Debug)]
pub(crate) struct RejectedObject {
    pub(crate) salvaged: Option<Object>,
    targets: Vec<ObjectKey>,
}

impl RejectedObject {
    pub(crate) fn read(key: &ObjectKey, error: &AdmissionError) -> Self {
        let targets = if key.kind.is_envoy_gateway_policy() { Vec::new() } else { error.targets(key) };
        let targets = targets.into_iter().map(|(target, _)| target).collect();
        Self { salvaged: salvage(key, &error.written), targets }
    }
}

impl Versions<'_> {
    fn buckets(self, key: &ObjectKey) -> HashSet<Bucket, foldhash::fast::RandomState> {
        let mut all = self.admitted.map(|object| buckets(key, object)).unwrap_or_default();
        if let Some(RejectedObject { salvaged, targets }) = self.rejected {
            all.extend(salvaged.iter().flat_map(|object| buckets(key, object)));
            all.extend(targets.iter().map(|target| Bucket::attached(key.kind, target.clone())));
        }
        all
    }
}

/// Every bucket that an object belongs to.
fn buckets(key: &ObjectKey, object: &Object) -> HashSet<Bucket, foldhash::fast::RandomState> {
    let kind = key.kind;
    let mut buckets: HashSet<Bucket, _> = [Bucket::all(kind)].into_iter().collect();
    if kind.is_namespaced() {
        buckets.insert(Bucket { kind, by: By::Namespace(Arc::clone(&key.namespace)) });
    }
    if let Object::Gateway(gateway) = object {
        buckets.insert(Bucket::gateways_of(gateway.spec.gateway_class_name.as_str()));
    }
    if let Object::Ingress(ingress) = object {
        buckets.extend(ingress.hosts().into_iter().map(|host| Bucket { kind, by: By::Host(host) }));
        let aliases: BTreeSet<_> = ingress.aliases().take(portcullis_api::ingress::MAX_ALIASES).collect();
        buckets.extend(aliases.into_iter().map(|name| Bucket { kind, by: By::Alias(name) }));
    }
    if let Object::Pod(pod) = object {
        let labels = pod.metadata.labels.iter().flatten();
        buckets.extend(labels.map(|(name, value)| Bucket::pods_with_label(&key.namespace, name, value)));
    }
    if matches!(object, Object::HttpRoute(_) | Object::GrpcRoute(_)) {
        let hostnames = object.route_hostnames();
        buckets.extend(hostnames.iter().map(|host| Bucket { kind, by: By::Host(host.shared()) }));
        if hostnames.is_empty() {
            buckets.insert(Bucket { kind, by: By::Host(Arc::default()) });
        }
    }
    references::visit_references_by_kind(object, &mut |target| {
        buckets.insert(Bucket::referring(kind, target));
    });
    for selector in object.policy().into_iter().flat_map(|policy| &policy.target_selectors) {
        let target = kind.intended_target(selector.group.as_str(), selector.kind.as_str());
        buckets.extend(target.map(|target| Bucket::selecting(kind, target)));
    }
    if object.uses_default_gateways() {
        buckets.insert(Bucket::attached(kind, references::any_default_gateway()));
    }
    references::visit_parents_by_kind(object, &key.namespace, &mut |parent| {
        buckets.insert(Bucket::attached(kind, parent));
    });
    let namespace = references::default_namespace(key);
    object.visit_indexed(&mut |value| {
        buckets.extend(match value {
            IndexedValue::Parent(parent) => parent.target(namespace).map(|key| Bucket::attached(kind, key)),
            IndexedValue::Reference(to) => to.target(namespace).map(|key| Bucket::referring(kind, key)),
            IndexedValue::Pattern(text) => text.contains('{').then_some(Bucket { kind, by: By::Repetitions }),
            IndexedValue::Condition(_) => Some(Bucket { kind, by: By::Repetitions }),
        });
    });
    buckets
}
