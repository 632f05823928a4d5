//! Changes to the owners of a port's hosts. No sample shows them until another namespace has a route for such a host.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Model};
use portcullis_resolve::HostOwners;

use super::entries::Entry;
use super::{Both, ChangeKind, Configuration, Difference, Side, Statement};

const ASPECT: &str = "host owners";
/// The Gateway then serves no other namespace, so no host is opened. The samples show the outage.
const LIST_UNUSABLE: &str = "PC0390";

/// One difference for each name whose namespaces differ. None if only one side has the port.
pub(super) fn differences(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<(HostPattern, Difference)> {
    let tables = configurations.map_with_side(|side, configuration| {
        let listener = listeners(entry.models.get(side)).next()?;
        let is_closed =
            side == Side::New && configuration.has_diagnostic(&listener.id.gateway, LIST_UNUSABLE);
        (!is_closed).then(|| configuration.host_owners(&listener.id.gateway))
    });
    let Both { old: Some(old), new: Some(new) } = tables else { return Vec::new() };
    let mut names: BTreeSet<&HostPattern> =
        old.iter().chain(&new).flat_map(|owners| owners.names()).collect();
    let declared = listeners(&entry.models.new).filter(|listener| listener.id.listed_host().is_none());
    let hostnames: BTreeSet<&HostPattern> = declared.map(|listener| &listener.hostname).collect();
    names.retain(|name| hostnames.iter().any(|hostname| hostname.intersects(name)));
    let owners = Both { old: old.as_deref(), new: new.as_deref() };
    names.into_iter().filter_map(|name| Some((name.clone(), difference(name, owners)?))).collect()
}

/// Those that tell hosts apart.
fn listeners(model: &Model) -> impl Iterator<Item = &Arc<Listener>> {
    let all = model.ports.values().flat_map(|port| &port.listeners);
    all.filter(|listener| !matches!(listener.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_)))
}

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
    let is_weakened = old.zip(new).is_some_and(|(old, new)| !new.is_subset(old));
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
