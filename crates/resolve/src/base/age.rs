//! Ordering of objects by age, which decides conflicts.

use std::cmp::Ordering;

use portcullis_api::ObjectKey;
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_model::{Age, QualifiedName};

/// Orders objects by creation time, then by `namespace/name`.
///
/// Source: `ListenerSet.spec.listeners` and `HTTPRouteRule.matches` field documentation. Objects without a creation
/// time sort after all objects that have one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CreationOrder {
    pub(crate) age: Age,
    pub(crate) key: ObjectKey,
}

impl CreationOrder {
    fn qualified_name(&self) -> QualifiedName<'_> {
        QualifiedName::new(&self.key.namespace, &self.key.name)
    }

    pub(crate) fn new(key: &ObjectKey, metadata: &ObjectMeta) -> CreationOrder {
        CreationOrder { age: age(metadata), key: key.clone() }
    }
}

impl Ord for CreationOrder {
    fn cmp(&self, other: &CreationOrder) -> Ordering {
        self.age.cmp(&other.age).then_with(|| self.qualified_name().cmp(&other.qualified_name()))
    }
}

impl PartialOrd for CreationOrder {
    fn partial_cmp(&self, other: &CreationOrder) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// When an object was created.
pub(crate) fn age(metadata: &ObjectMeta) -> Age {
    metadata.creation_timestamp.as_ref().map_or(Age::UNKNOWN, |time| Age::created_at(time.0.as_second()))
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;

    use super::*;

    /// `ListenerSet.spec.listeners`: older first, then by `{namespace}/{name}`.
    #[test]
    fn orders_by_age_then_by_name() {
        let order = |age, namespace: &str, name: &str| CreationOrder {
            age,
            key: ObjectKey::new(Kind::Gateway, namespace, name),
        };
        let ordered = [
            order(Age::created_at(1), "z", "z"),
            order(Age::created_at(2), "m-n", "a"),
            order(Age::created_at(2), "m", "b"),
            order(Age::created_at(2), "n", "a"),
            order(Age::UNKNOWN, "a", "a"),
        ];
        for pair in ordered.windows(2) {
            assert!(pair[0] < pair[1], "{pair:?}");
        }
    }
}
