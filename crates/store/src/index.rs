//! The secondary index: the members of each *bucket*, which is a set of objects that have something in common, such as
//! the HTTPRoutes that attach to one Gateway.
//!
//! Objects that *admission* (validation against their schema) has rejected are indexed too, as far as they can be read.
//! Otherwise a typo in a policy would make the policy vanish, and the traffic that it covers would be served
//! unprotected. With the policy in the index, that traffic can be denied.

mod members;

use crate::bucket::{Bucket, By};
use crate::{AdmissionError, references};
use hashbrown::{HashMap, HashSet};
use members::Members;
use portcullis_api::admission::salvage::salvage;
use portcullis_api::indexed::IndexedValue;
use portcullis_api::{Object, ObjectKey};
use std::collections::BTreeSet;
use std::sync::Arc;

type Buckets = HashSet<Bucket, foldhash::fast::RandomState>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    /// Empty buckets are removed.
    members: HashMap<Bucket, Members, foldhash::fast::RandomState>,
}

impl Index {
    /// The members of a bucket in the order of their keys.
    pub(crate) fn members<'a>(&'a self, bucket: &Bucket) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.members.get(bucket).into_iter().flat_map(Members::iter)
    }

    pub(crate) fn contains(&self, bucket: &Bucket, key: &ObjectKey) -> bool {
        self.members.get(bucket).is_some_and(|members| members.contains(key))
    }

    pub(crate) fn len(&self, bucket: &Bucket) -> usize {
        self.members.get(bucket).map_or(0, Members::len)
    }

    /// Reindexes an object. Returns the buckets that it entered or left.
    pub(crate) fn replace(&mut self, key: &ObjectKey, old: Versions<'_>, new: Versions<'_>) -> Vec<Bucket> {
        let old_buckets = old.buckets(key);
        let new_buckets = new.buckets(key);
        for bucket in old_buckets.difference(&new_buckets) {
            self.remove_member(bucket, key);
        }
        for bucket in new_buckets.difference(&old_buckets) {
            self.members.entry(bucket.clone()).or_default().insert(key.clone());
        }
        old_buckets.symmetric_difference(&new_buckets).cloned().collect()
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

/// The versions of an object that the store has under one key. It may have both, if an edit was rejected and the last
/// good version is kept.
#[derive(Clone, Copy)]
pub(crate) struct Versions<'a> {
    pub(crate) admitted: Option<&'a Object>,
    pub(crate) rejected: Option<&'a RejectedObject>,
}

/// What could be read of an object that admission rejected.
#[derive(Clone, Debug)]
pub(crate) struct RejectedObject {
    /// The part of the object that says which traffic it covers. `None` if not even that could be read.
    pub(crate) salvaged: Option<Object>,
    /// The targets of a policy whose salvaged form does not list them.
    targets: Vec<ObjectKey>,
}

impl RejectedObject {
    pub(crate) fn read(key: &ObjectKey, error: &AdmissionError) -> Self {
        // For Envoy Gateway's policies, the targets are taken from the salvaged object.
        let targets = if key.kind.is_envoy_gateway_policy() { Vec::new() } else { error.targets(key) };
        let targets = targets.into_iter().map(|(target, _)| target).collect();
        Self { salvaged: salvage(key, &error.written), targets }
    }
}

impl Versions<'_> {
    /// Every bucket that either version belongs to.
    fn buckets(self, key: &ObjectKey) -> Buckets {
        let mut all = self.admitted.map_or_default(|object| buckets(key, object));
        if let Some(RejectedObject { salvaged, targets }) = self.rejected {
            if let Some(salvaged) = salvaged {
                all.extend(buckets(key, salvaged));
            }
            all.extend(targets.iter().map(|target| Bucket::attached(key.kind, target.clone())));
        }
        all
    }
}

/// Every bucket that an object belongs to.
fn buckets(key: &ObjectKey, object: &Object) -> Buckets {
    let kind = key.kind;
    let mut buckets: Buckets = [Bucket::all(kind)].into_iter().collect();
    if kind.is_namespaced() {
        buckets.insert(Bucket { kind, by: By::Namespace(Arc::clone(&key.namespace)) });
    }
    add_kind_specific_buckets(key, object, &mut buckets);
    add_relation_buckets(key, object, &mut buckets);
    buckets
}

/// Adds the buckets that only some kinds have: by class, host, alias or label.
fn add_kind_specific_buckets(key: &ObjectKey, object: &Object, buckets: &mut Buckets) {
    let kind = key.kind;
    match object {
        Object::Gateway(gateway) => {
            buckets.insert(Bucket::gateways_of(gateway.spec.gateway_class_name.as_str()));
        }
        Object::Ingress(ingress) => {
            buckets.extend(ingress.hosts().into_iter().map(|host| Bucket { kind, by: By::Host(host) }));
            let aliases: BTreeSet<_> = ingress.aliases().take(portcullis_api::ingress::MAX_ALIASES).collect();
            buckets.extend(aliases.into_iter().map(|name| Bucket { kind, by: By::Alias(name) }));
        }
        Object::Pod(pod) => {
            let labels = pod.metadata.labels.iter().flatten();
            buckets.extend(labels.map(|(name, value)| Bucket::pods_with_label(&key.namespace, name, value)));
        }
        Object::HttpRoute(_) | Object::GrpcRoute(_) => {
            let hostnames = object.route_hostnames();
            buckets.extend(hostnames.iter().map(|host| Bucket { kind, by: By::Host(host.shared()) }));
            if hostnames.is_empty() {
                buckets.insert(Bucket { kind, by: By::Host(Arc::default()) });
            }
        }
        _ => {}
    }
}

/// Adds the buckets for what an object refers to, selects or attaches to, and for its regular expressions.
fn add_relation_buckets(key: &ObjectKey, object: &Object, buckets: &mut Buckets) {
    let kind = key.kind;
    references::visit_references_by_kind(object, &mut |target| {
        buckets.insert(Bucket::referring(kind, target));
    });

    if let Some(policy) = object.policy() {
        for selector in &policy.target_selectors {
            if let Some(target) = kind.intended_target(selector.group.as_str(), selector.kind.as_str()) {
                buckets.insert(Bucket::selecting(kind, target));
            }
        }
    }

    if object.uses_default_gateways() {
        buckets.insert(Bucket::attached(kind, references::any_default_gateway()));
    }
    references::visit_parents_by_kind(object, &key.namespace, &mut |parent| {
        buckets.insert(Bucket::attached(kind, parent));
    });

    let namespace = references::default_namespace(key);

    // A pattern is a regular expression, and a condition is in CEL. Either may hold a counted repetition like `a{100}`.
    object.visit_indexed(&mut |value| {
        let bucket = match value {
            IndexedValue::Parent(parent) => parent.target(namespace).map(|key| Bucket::attached(kind, key)),
            IndexedValue::Reference(reference) => {
                reference.target(namespace).map(|key| Bucket::referring(kind, key))
            }
            IndexedValue::Pattern(text) => text.contains('{').then_some(Bucket { kind, by: By::Repetitions }),
            IndexedValue::Condition(_) => Some(Bucket { kind, by: By::Repetitions }),
        };
        if let Some(bucket) = bucket {
            buckets.insert(bucket);
        }
    });
}
