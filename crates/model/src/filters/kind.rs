//! Filter kinds, and sets of them.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::FilterKind;

/// How a filter restricts which requests reach the backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtectionKind {
    /// The filter authenticates or authorizes the client.
    Auth,
    /// The filter rejects some requests, whoever the client is.
    RequestCheck,
    /// The filter runs a user's code, which may deny requests.
    Extension,
    /// The filter is one of a policy's rate limits.
    RateLimit,
}

impl FilterKind {
    /// The kind with this [`name`](FilterKind::name), if this release knows it.
    #[must_use]
    pub fn from_name(name: &str) -> Option<FilterKind> {
        FilterKind::VARIANTS.iter().copied().find(|kind| kind.name() == name)
    }

    /// Whether filters of this kind restrict access. That is true of every filter with a `ProtectionKind` other than
    /// `RateLimit`. Only the rate limits of a policy have that kind. Those of an Ingress count as a `RequestCheck`.
    pub(crate) const fn is_access_control(self) -> bool {
        !matches!(self.protection(), None | Some(ProtectionKind::RateLimit))
    }
}

impl fmt::Display for FilterKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of filter kinds, such as those that an engine implements. Each kind is one bit.
///
/// The set is serialized as a list of names. Unknown names are skipped when it is read, because the controller or proxy
/// that sent it may be of a newer release with more kinds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FilterKinds(u64);

impl FilterKinds {
    /// The empty set.
    pub const NONE: FilterKinds = FilterKinds(0);
    /// Every kind of this release.
    pub const ALL: FilterKinds = FilterKinds::of(FilterKind::VARIANTS);

    /// The set of these kinds.
    #[must_use]
    pub const fn of(mut kinds: &[FilterKind]) -> FilterKinds {
        let mut set = FilterKinds::NONE;
        while let [kind, rest @ ..] = kinds {
            set = set.with(*kind);
            kinds = rest;
        }
        set
    }

    /// This set plus one kind.
    #[must_use]
    pub const fn with(self, kind: FilterKind) -> FilterKinds {
        FilterKinds(self.0 | FilterKinds::bit(kind))
    }

    /// This set minus one kind.
    #[must_use]
    pub const fn without(self, kind: FilterKind) -> FilterKinds {
        FilterKinds(self.0 & !FilterKinds::bit(kind))
    }

    /// Whether the kind is in the set.
    #[must_use]
    pub const fn contains(self, kind: FilterKind) -> bool {
        self.0 & FilterKinds::bit(kind) != 0
    }

    #[inline]
    const fn bit(kind: FilterKind) -> u64 {
        1 << kind as u32
    }

    /// Whether every kind of `other` is in the set.
    #[must_use]
    pub const fn contains_all(self, other: FilterKinds) -> bool {
        other.0 & !self.0 == 0
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The kinds, in the order of [`FilterKind::VARIANTS`].
    pub fn iter(self) -> impl Iterator<Item = FilterKind> {
        FilterKind::VARIANTS.iter().copied().filter(move |kind| self.contains(*kind))
    }
}

impl FromIterator<FilterKind> for FilterKinds {
    fn from_iter<I: IntoIterator<Item = FilterKind>>(kinds: I) -> FilterKinds {
        kinds.into_iter().fold(FilterKinds::NONE, FilterKinds::with)
    }
}

impl fmt::Debug for FilterKinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl Serialize for FilterKinds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.iter().map(FilterKind::name).collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for FilterKinds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FilterKinds, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        Ok(names.iter().filter_map(|name| FilterKind::from_name(name)).collect())
    }
}
