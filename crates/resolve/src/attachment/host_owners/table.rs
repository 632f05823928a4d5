//! The table that says which namespaces may serve each reserved hostname on an address.
//!
//! Each Gateway may have a *list* whose entries reserve hostnames or wildcards for namespaces. The table merges the lists
//! of all Gateways on the address.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_model::HostPattern;

use super::config_map::HostList;

/// Who owns some hosts, from the point of view of one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The hosts are not listed.
    #[default]
    Nobody,
    /// The hosts are listed for this namespace, and possibly for others.
    Namespace,
    /// The hosts are listed only for other namespaces.
    Others,
}

/// For each listed name, the namespaces that may serve it. Each list allows the namespace of its own Gateway, but
/// another list that covers the name can still exclude that namespace (see `merge`).
#[derive(Debug, PartialEq, Eq)]
pub struct HostOwners(BTreeMap<HostPattern, BTreeSet<Arc<str>>>);

impl HostOwners {
    /// Merges the lists of Gateways that share an address. A host that several lists cover is left to the namespaces that
    /// all of those lists allow, so that no list can override another.
    pub(super) fn merge(lists: &[Arc<HostList>]) -> HostOwners {
        let namespaces_of = |name: &HostPattern| {
            let allowed = lists.iter().filter_map(|list| list.namespaces_of(name));
            allowed.reduce(|common, namespaces| &common & &namespaces).unwrap_or_default()
        };
        let names = lists.iter().flat_map(|list| list.entries.keys());
        HostOwners(names.map(|name| (name.clone(), namespaces_of(name))).collect())
    }

    /// The listed names.
    pub fn names(&self) -> impl Iterator<Item = &HostPattern> {
        self.0.keys()
    }

    /// The namespaces of the most specific entry that covers all of `hosts`. `None` if they are not listed.
    #[must_use]
    pub fn namespaces(&self, hosts: &HostPattern) -> Option<&BTreeSet<Arc<str>>> {
        hosts.covering().find_map(|name| self.0.get(&name))
    }

    /// Who owns `hosts` from the point of view of `namespace`, according to the most specific entry that covers them all.
    pub(crate) fn owner(&self, hosts: &HostPattern, namespace: &str) -> Owner {
        match self.namespaces(hosts) {
            None => Owner::Nobody,
            Some(namespaces) if namespaces.contains(namespace) => Owner::Namespace,
            Some(_) => Owner::Others,
        }
    }

    /// The listed names that are narrower than `hosts`, such as `a.example` for `*.example`.
    pub(crate) fn within<'o>(&'o self, hosts: &HostPattern) -> impl Iterator<Item = &'o HostPattern> {
        // Nothing is narrower than an exact name, so the search is skipped for one.
        let candidate_count = if matches!(hosts, HostPattern::Exact(_)) { 0 } else { self.0.len() };
        let candidates = self.names().take(candidate_count);

        // A higher rank means a more specific pattern.
        candidates.filter(move |name| name.intersects(hosts) && name.rank() > hosts.rank())
    }
}
