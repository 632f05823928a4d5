//! Host ownership: keeps one tenant of a shared Gateway from serving another tenant's hostnames.
//!
//! A Gateway opts in with an annotation that names a ConfigMap. The ConfigMap holds a *list*, in which each *entry*
//! reserves a hostname or wildcard for some namespaces. A host is *listed* if an entry covers it.
//!
//! Read in this order: [`syntax`] (the text), [`config_map`] (one Gateway's list), [`table`] (the lists of all Gateways
//! on an address), and [`host_access`] here.
//!
//! A route or listener is not attached if its namespace may serve none of its hosts. If the namespace may serve only
//! some of them, as can happen with a wildcard, it is attached. A later step, which assembles the ports of the model,
//! then keeps it from receiving requests for the remaining hosts.

mod config_map;
mod syntax;
mod table;

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use crate::attachment::gateways::GroupOf;
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;

pub(crate) use config_map::HostListOf;
pub use syntax::MAX_LISTED_HOSTS;
pub use table::HostOwners;
pub(crate) use table::Owner;

/// The most hostnames that a message names.
const MAX_HOSTS_IN_MESSAGE: usize = 3;

/// How much of a hostname pattern a namespace may serve: all of the hosts that it matches, some of them, or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostAccess {
    /// Who owns the hosts, according to the most specific entry that covers all of them.
    pub(crate) owner: Owner,
    /// Whether a narrower entry gives some of the hosts to the namespace. An entry is *narrower* if it covers only some
    /// of the pattern's hosts, as `a.example` does for the pattern `*.example`.
    is_granted_narrower_entry: bool,
    /// Whether the pattern covers a narrower entry, whichever namespaces that entry names.
    pub(crate) covers_listed_name: bool,
    /// Why the namespace does not get some or all of the hosts. `None` if it gets them all.
    pub(crate) exclusion: Option<Arc<str>>,
}

impl HostAccess {
    /// Whether the namespace gets none of the hosts.
    pub(crate) fn is_denied(&self) -> bool {
        self.owner == Owner::Others && !self.is_granted_narrower_entry
    }

    /// Whether some of the hosts are listed for the namespace.
    pub(crate) fn has_listed_host(&self) -> bool {
        self.owner == Owner::Namespace || self.is_granted_narrower_entry
    }
}

/// Whether host ownership applies to a Gateway, by its own annotation or by that of a Gateway on its address.
pub(crate) fn has_host_owners(view: &View<'_>, gateway: &ObjectKey) -> bool {
    *view.get(&HasHostOwners { gateway: gateway.clone() })
}

/// How much of the pattern `hosts` may be served by `namespace` on a Gateway. Without host ownership, all of it.
pub(crate) fn host_access(
    view: &View<'_>,
    gateway: &ObjectKey,
    namespace: &Arc<str>,
    hosts: &HostPattern,
) -> HostAccess {
    if !has_host_owners(view, gateway) {
        return HostAccess::default();
    }
    let query =
        HostAccessOf { gateway: gateway.clone(), namespace: Arc::clone(namespace), hosts: hosts.clone() };
    HostAccess::clone(&view.get(&query))
}

/// The table of host owners that applies to a Gateway. `None` if no Gateway on its addresses has opted in.
pub(crate) fn host_owners(view: &View<'_>, gateway: &ObjectKey) -> Option<Arc<HostOwners>> {
    let group_key = view.get(&GroupOf { gateway: gateway.clone() }).key()?.clone();
    Option::clone(&view.get(&HostOwnersOf { group_key }))
}

/// Query: the merged table of host owners of a *group*, that is, of the Gateways that share an address. `None` if none
/// of the Gateways has opted in. `group_key` is the oldest Gateway of the group.
///
/// A request to a shared address can reach the routes of any of its Gateways. If a list applied only to the Gateway that
/// names it, another namespace could serve a reserved host through a second Gateway. So every list applies to all.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HostOwnersOf {
    group_key: ObjectKey,
}

impl Query for HostOwnersOf {
    type Value = Option<Arc<HostOwners>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let gateways = view.get(&GroupOf { gateway: self.group_key.clone() }).gateways();
        let list_of =
            |gateway: &ObjectKey| Option::clone(&view.get(&HostListOf { gateway: gateway.clone() }));
        let lists: Vec<_> = gateways.iter().filter_map(list_of).collect();
        if lists.is_empty() {
            return None;
        }
        Some(Arc::new(HostOwners::merge(&lists)))
    }
}

/// Query: see [`has_host_owners`]. On a Gateway without host ownership, routes and listeners read only this flag, and so
/// are spared a `HostAccessOf` query each.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HasHostOwners {
    gateway: ObjectKey,
}

impl Query for HasHostOwners {
    type Value = bool;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::HostOwners)
    }

    fn compute(&self, view: &View<'_>) -> bool {
        host_owners(view, &self.gateway).is_some()
    }
}

/// Query: see [`host_access`]. An edit of one entry leaves most results equal, so only the routes that the entry
/// concerns are resolved again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HostAccessOf {
    gateway: ObjectKey,
    namespace: Arc<str>,
    hosts: HostPattern,
}

impl Query for HostAccessOf {
    type Value = HostAccess;

    fn compute(&self, view: &View<'_>) -> HostAccess {
        let HostAccessOf { gateway, namespace, hosts } = self;

        // A list is *closed* if it is so broken that we cannot tell which hosts it reserves. Every host then counts as
        // reserved for the Gateway's own namespace.
        let own_list = view.get(&HostListOf { gateway: gateway.clone() });
        let is_closed = own_list.as_deref().is_some_and(|list| list.is_closed);
        if is_closed && *namespace != gateway.namespace {
            let exclusion = "the Gateway cannot read its host owners, so it serves only its own namespace";
            return HostAccess {
                owner: Owner::Others,
                exclusion: Some(exclusion.into()),
                ..HostAccess::default()
            };
        }

        let Some(owners) = host_owners(view, gateway) else { return HostAccess::default() };
        let owner = owners.owner(hosts, namespace);

        // The narrower entries: `granted` are those that include the namespace, and `withheld` those that do not.
        let (granted, withheld): (Vec<_>, Vec<_>) =
            owners.within(hosts).partition(|name| owners.owner(name, namespace) == Owner::Namespace);
        let exclusion = match owner {
            Owner::Others if granted.is_empty() => {
                Some(format!("{hosts} is reserved, and no valid entry gives it to namespace {namespace}"))
            }
            Owner::Others => {
                Some(format!("of {hosts}, namespace {namespace} gets only {}", first_names(&granted)))
            }
            Owner::Nobody | Owner::Namespace if withheld.is_empty() => None,
            Owner::Nobody | Owner::Namespace => Some(format!(
                "namespace {namespace} does not get these reserved hosts: {}",
                first_names(&withheld)
            )),
        };

        HostAccess {
            owner,
            is_granted_narrower_entry: !granted.is_empty(),
            covers_listed_name: !granted.is_empty() || !withheld.is_empty(),
            exclusion: exclusion.map(Arc::from),
        }
    }
}

/// Lists the first few names for a status message. The message does not say how many more there are, because every
/// added entry would change that number, and cause the statuses to be written again.
fn first_names(names: &[&HostPattern]) -> String {
    let first: Vec<String> = names.iter().take(MAX_HOSTS_IN_MESSAGE).map(ToString::to_string).collect();
    let rest = if names.len() > MAX_HOSTS_IN_MESSAGE { " and more" } else { "" };
    format!("{}{rest}", first.join(", "))
}
