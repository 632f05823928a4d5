//! The members of one bucket of the index.

use std::collections::BTreeSet;

use portcullis_api::ObjectKey;

/// A sorted set of keys that needs no allocation for a single one. Most buckets have a single member, such as the policy
/// of one route, and a `BTreeSet` would allocate room for eleven.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    /// The lowest key. `None` only if the set is empty.
    first: Option<ObjectKey>,
    others: BTreeSet<ObjectKey>,
}

impl Members {
    /// The keys in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &ObjectKey> {
        self.first.iter().chain(&self.others)
    }

    pub(super) fn contains(&self, key: &ObjectKey) -> bool {
        self.first.as_ref() == Some(key) || self.others.contains(key)
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.others.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    pub(super) fn insert(&mut self, key: ObjectKey) {
        let Some(first) = &mut self.first else {
            self.first = Some(key);
            return;
        };

        if key < *first {
            let former_first = std::mem::replace(first, key);
            self.others.insert(former_first);
        } else if key > *first {
            self.others.insert(key);
        }
    }

    pub(super) fn remove(&mut self, key: &ObjectKey) {
        if self.first.as_ref() == Some(key) {
            self.first = self.others.pop_first();
        } else {
            self.others.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;

    use super::*;

    /// Tries every sequence of five steps, each of which inserts or removes one of three keys.
    #[test]
    fn members_behave_like_a_sorted_set() {
        let keys = ["a", "b", "c"].map(|name| ObjectKey::new(Kind::HttpRoute, "default", name));

        for sequence in 0..6_usize.pow(5) {
            let mut members = Members::default();
            let mut expected = BTreeSet::new();
            for position in 0..5 {
                let step = sequence / 6_usize.pow(position) % 6;
                let key = &keys[step / 2];
                if step.is_multiple_of(2) {
                    members.insert(key.clone());
                    expected.insert(key);
                } else {
                    members.remove(key);
                    expected.remove(key);
                }

                assert_eq!(Vec::from_iter(members.iter()), Vec::from_iter(expected.iter().copied()));
                assert_eq!((members.len(), members.is_empty()), (expected.len(), expected.is_empty()));
                for key in &keys {
                    assert_eq!(members.contains(key), expected.contains(key));
                }
            }
        }
    }
}
