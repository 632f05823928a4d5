//! Host ownership: a Gateway may name a ConfigMap that reserves hostnames for namespaces.
//!
//! Read in this order: [`syntax`] (the text), [`config_map`] (one Gateway's list), [`table`] (the lists of all Gateways
//! on an address), and [`host_access`] here.
//!
//! A route or listener whose namespace gets none of its hosts is not attached. One that gets some of them is attached,
//! and is kept from the other listed hosts when the model's ports are assembled.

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
const MAX_NAMED_HOSTS: usize = 3;

/// What a namespace may serve of the hosts that a pattern matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostAccess {
    /// Who owns the hosts, according to the most specific entry that covers all of them.
    pub(crate) owner: Owner,
    /// Whether a narrower entry gives some of the hosts to the namespace.
    has_narrower_entry: bool,
    /// Whether some of the hosts, but not all, have an entry of their own.
    pub(crate) covers_listed_name: bool,
    /// Why the namespace does not get some or all of the hosts. `None` if it gets them all.
    pub(crate) exclusion: Option<Arc<str>>,
}

impl HostAccess {
    /// Whether the namespace gets none of the hosts.
    pub(crate) fn is_denied(&self) -> bool {
        self.owner == Owner::Others && !self.has_narrower_entry
    }

    /// Whether some of the hosts are listed for the namespace.
    pub(crate) fn has_listed_host(&self) -> bool {
        self.owner == Owner::Namespace || self.has_narrower_entry
    }
}

/// Whether host ownership applies to a Gateway, by its own annotation or by that of a Gateway on its address.
pub(crate) fn has_host_owners(view: &View<'_>, gateway: &ObjectKey) -> bool {
    *view.get(&HasHostOwners { gateway: gateway.clone() })
}

/// What a namespace may serve of some hosts on a Gateway.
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

/// Query: the merged table of host owners of a group of Gateways. `None` if none of the Gateways has opted in.
///
/// A client cannot tell the Gateways of an address apart, so a list that applied only to its own Gateway would reserve
/// nothing.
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

/// Query: see [`has_host_owners`]. The objects of a Gateway without host ownership depend on this result alone.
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

        // The entries for only some of the hosts: those that include the namespace, and those that do not.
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
            has_narrower_entry: !granted.is_empty(),
            covers_listed_name: !granted.is_empty() || !withheld.is_empty(),
            exclusion: exclusion.map(Arc::from),
        }
    }
}

/// Lists the first few names for a message. The rest are not counted, so that adding an entry does not rewrite
/// statuses.
fn first_names(names: &[&HostPattern]) -> String {
    let first: Vec<String> = names.iter().take(MAX_NAMED_HOSTS).map(ToString::to_string).collect();
    let rest = if names.len() > MAX_NAMED_HOSTS { " and more" } else { "" };
    format!("{}{rest}", first.join(", "))
}
