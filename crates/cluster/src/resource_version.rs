//! [`ResourceVersion`]: orders the versions of an object.

use std::sync::Arc;

/// An object's `metadata.resourceVersion`.
///
/// It is a number that increases with every write to the resource (KEP-5504), until etcd is restored from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResourceVersion {
    text: Arc<str>,
    number: Option<u128>,
}

impl ResourceVersion {
    pub(crate) fn new(resource_version: &str) -> Self {
        Self { text: resource_version.into(), number: resource_version.parse().ok() }
    }

    /// A version that every real one is newer than.
    pub(crate) fn oldest() -> Self {
        Self::new("0")
    }

    /// Whether this version is newer than `other`, which must have been received earlier.
    ///
    /// Versions that are not numbers cannot be ordered. Then we rely on the order of arrival: this version is newer if it differs.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        match (self.number, other.number) {
            (Some(this), Some(other)) => this > other,
            _ => self.text != other.text,
        }
    }

    /// Whether this version is provably newer, which requires both to be numeric.
    pub(crate) fn is_provably_newer_than(&self, other: &Self) -> bool {
        matches!((self.number, other.number), (Some(this), Some(other)) if this > other)
    }
}
