//! Reports changes to *host owners*: the namespaces that a Gateway allows to have routes for a hostname.
//!
//! `diff` normally finds changes by tracing sample requests. Allowing another namespace changes no request until that
//! namespace creates a route for the host, so the old and the new list of owners are compared directly.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Model};
use portcullis_resolve::HostOwners;

use super::entries::Entry;
use super::{Both, ChangeKind, Configuration, Difference, Statement};

/// The topic under which the output lists these changes.
const ASPECT: &str = "host owners";
/// The code of the diagnostic for a list of owners that cannot be used. The Gateway then serves no routes from other
/// namespaces, so no host loses its protection and this module reports nothing. The sample requests show the outage.
const LIST_UNUSABLE: &str = "PC0390";

/// One difference for each hostname whose owners differ on a port (`entry`). Empty if only one of the two
/// configurations has the port.
pub(super) fn differences(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<(HostPattern, Difference)> {
    let Some(old_listener) = listeners_with_hostnames(&entry.models.old).next() else { return Vec::new() };
    let Some(new_listener) = listeners_with_hostnames(&entry.models.new).next() else { return Vec::new() };
    if configurations.new.has_diagnostic(&new_listener.id.gateway, LIST_UNUSABLE) {
        return Vec::new();
    }
    let old = configurations.old.host_owners(&old_listener.id.gateway);
    let new = configurations.new.host_owners(&new_listener.id.gateway);
    let owners = Both { old: old.as_deref(), new: new.as_deref() };

    // The owners are set for the whole Gateway, so keep only the names that this port can serve. Only the listeners that
    // the Gateway declares count for that, and not those that were generated for one host (`listed_host`).
    let declared =
        listeners_with_hostnames(&entry.models.new).filter(|listener| listener.id.listed_host().is_none());
    let listener_hostnames: BTreeSet<&HostPattern> = declared.map(|listener| &listener.hostname).collect();
    let mut names: BTreeSet<&HostPattern> =
        [owners.old, owners.new].into_iter().flatten().flat_map(HostOwners::names).collect();
    names.retain(|name| listener_hostnames.iter().any(|hostname| hostname.intersects(name)));

    names.into_iter().filter_map(|name| Some((name.clone(), difference(name, owners)?))).collect()
}

/// The listeners that tell hosts apart, which TCP and UDP listeners do not.
fn listeners_with_hostnames(model: &Model) -> impl Iterator<Item = &Arc<Listener>> {
    let all = model.ports.values().flat_map(|port| &port.listeners);
    all.filter(|listener| !matches!(listener.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_)))
}

/// How the owners of one name differ. If the name no longer has owners, any namespace may use it, so the protection is
/// lost. If the name has gained an owner, the protection is weakened.
fn difference(name: &HostPattern, owners: Both<Option<&HostOwners>>) -> Option<Difference> {
    let old = owners.old.and_then(|owners| owners.namespaces(name));
    let new = owners.new.and_then(|owners| owners.namespaces(name));
    if old == new {
        return None;
    }

    let statement = |namespaces: &BTreeSet<Arc<str>>| {
        let names: Vec<&str> = namespaces.iter().map(AsRef::as_ref).collect();
        Statement { aspect: ASPECT, value: format!("{name} only from namespaces {}", names.join(", ")) }
    };

    let is_lost = new.is_none();
    let is_weakened = matches!((old, new), (Some(old), Some(new)) if !new.is_subset(old));
    let aspect_if = |condition: bool| if condition { vec![ASPECT] } else { Vec::new() };

    Some(Difference {
        kind: if is_lost || is_weakened { ChangeKind::LostProtection } else { ChangeKind::Changed },
        lost_protections: aspect_if(is_lost),
        weakened_protections: aspect_if(is_weakened),
        changed_protections: Vec::new(),
        outage: None,
        exposed_backends: Vec::new(),
        old: old.map(statement).into_iter().collect(),
        new: new.map(statement).into_iter().collect(),
    })
}
