//! Pairs each place at which clients connect in the old configuration with the same place in the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{BindAddress, HostPattern, Model, Origin, Port, Transport};
use portcullis_resolve::mesh_fleet;

use super::{Both, Configuration, Side};
use crate::trace::{Mesh, gateway_ports, listeners_for, model_of_frontend};

/// A port of a Gateway or Service.
pub(super) struct Entry {
    pub(super) port: u16,
    /// Each has only that port, if any.
    pub(super) models: Both<Model>,
    /// Where a Gateway's port is bound. Empty on a side without it, and for a Service.
    pub(super) addresses: Both<BTreeSet<IpAddr>>,
    /// Set if other Gateways have the same port.
    pub(super) gateway: Option<String>,
    /// For a Service: its host, and the namespace of a client.
    pub(super) call: Option<(String, String)>,
}

/// The listeners of a port number at some addresses.
struct Bound<'m> {
    port: &'m Arc<Port>,
    addresses: BTreeSet<IpAddr>,
    gateways: BTreeSet<&'m Origin>,
}

type ByNumber<'m> = BTreeMap<(u16, Transport), Vec<Bound<'m>>>;

pub(super) fn paired(configurations: Both<&Configuration>) -> Vec<Entry> {
    let models = configurations.map(|configuration| configuration.compared_model());
    let models = Both { old: &models.old, new: &models.new };
    let Both { mut old, mut new } = models.map(|model| bound_ports(model));
    let numbers: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();
    let mut entries = Vec::new();
    for key @ (number, transport) in numbers {
        let pairs = pair(old.remove(&key).unwrap_or_default(), new.remove(&key).unwrap_or_default());
        let is_shared = pairs.len() > 1;
        entries.extend(pairs.into_iter().map(|pair| {
            let address = BindAddress { ip: Ipv6Addr::UNSPECIFIED.into(), port: number, transport };
            let model = |side: Side| {
                let ports = pair.get(side).iter().map(|bound| (address, Arc::clone(bound.port))).collect();
                Model { ports, fleets: Arc::default(), ..Model::clone(models.get(side)) }
            };
            let gateway = pair
                .new
                .iter()
                .chain(&pair.old)
                .find_map(|bound| bound.gateways.first())
                .filter(|_| is_shared);
            let models = Both { old: model(Side::Old), new: model(Side::New) };
            Entry {
                port: number,
                models,
                addresses: pair.map(|bound| bound.iter().flat_map(|it| &it.addresses).copied().collect()),
                gateway: gateway.map(|it| it.qualified_name().to_string()),
                call: None,
            }
        }));
    }
    entries.extend(frontends(models, configurations.map(|configuration| configuration.mesh())));
    entries
}

/// HTTP/3 serves the same rules as TCP, and a Gateway is the same at all of its addresses.
fn bound_ports(model: &Model) -> ByNumber<'_> {
    let mut by_number = ByNumber::new();
    for (address, port) in gateway_ports(model)
        .filter(|(address, port)| !(address.transport == Transport::Udp && port.serves_http3()))
    {
        let gateways: BTreeSet<&Origin> =
            port.listeners.iter().map(|listener| &listener.id.gateway).collect();
        let same_number = by_number.entry((address.port, address.transport)).or_default();
        match same_number.iter_mut().find(|bound| bound.gateways == gateways) {
            Some(bound) => drop(bound.addresses.insert(address.ip)),
            None => same_number.push(Bound { port, addresses: [address.ip].into(), gateways }),
        }
    }
    by_number
}

/// By a Gateway of the same name, else by a common hostname or address, as for a renamed one.
fn pair<'m>(mut old: Vec<Bound<'m>>, mut new: Vec<Bound<'m>>) -> Vec<Both<Option<Bound<'m>>>> {
    type Test = fn(&Bound<'_>, &Bound<'_>) -> bool;
    let tests: [Test; 3] = [
        |old, new| old.gateways.iter().any(|gateway| new.gateways.contains(gateway)),
        |old, new| !hostnames(old.port).is_disjoint(&hostnames(new.port)),
        |old, new| !old.addresses.is_disjoint(&new.addresses),
    ];
    let mut pairs = Vec::new();
    for is_same in tests {
        for old_bound in std::mem::take(&mut old) {
            match new.iter().position(|new_bound| is_same(&old_bound, new_bound)) {
                Some(index) => pairs.push(Both { old: Some(old_bound), new: Some(new.remove(index)) }),
                None => old.push(old_bound),
            }
        }
    }
    pairs.extend(old.into_iter().map(|bound| Both { old: Some(bound), new: None }));
    pairs.extend(new.into_iter().map(|bound| Both { old: None, new: Some(bound) }));
    pairs
}

fn hostnames(port: &Port) -> BTreeSet<&HostPattern> {
    let of_routes =
        port.listeners.iter().flat_map(|listener| &listener.routes).flat_map(|route| &route.hostnames);
    port.listeners
        .iter()
        .map(|listener| &listener.hostname)
        .chain(of_routes)
        .filter(|it| **it != HostPattern::Any)
        .collect()
}

/// For each port of a Service with routes, an entry for each client that may differ from the others.
fn frontends(models: Both<&Model>, meshes: Both<Mesh<'_>>) -> Vec<Entry> {
    let frontends: Both<BTreeMap<(&Origin, u16), &Port>> = models.map(|model| {
        let ports = model.fleets.get(&mesh_fleet()).into_iter().flat_map(|ports| ports.values());
        let by_service = ports.filter_map(|port| {
            let listener = port.listeners.iter().next()?;
            Some(((&listener.id.owner, listener.port), &**port))
        });
        by_service.collect()
    });
    let namespaces = meshes.sides().into_iter().flat_map(|(_, mesh)| mesh.store.list(Kind::Namespace));
    let namespaces: BTreeSet<String> = namespaces.map(|namespace| namespace.key().name.to_string()).collect();
    let mut entries = Vec::new();
    for key @ (service, port) in frontends.old.keys().chain(frontends.new.keys()).collect::<BTreeSet<_>>() {
        let listener = |side: Side, client: &str| {
            let frontend = frontends.get(side).get(key).filter(|_| meshes.get(side).is_enrolled(client))?;
            listeners_for(frontend, client).0
        };
        let mut seen = BTreeSet::new();
        for client in &namespaces {
            let listeners = Both { old: listener(Side::Old, client), new: listener(Side::New, client) };
            if seen.insert((listeners.old.map(|it| &it.id), listeners.new.map(|it| &it.id))) {
                let model = |side| {
                    listeners.get(side).map(|it| model_of_frontend(models.get(side), it)).unwrap_or_default()
                };
                let call = Some((format!("{}.{}", service.name, service.namespace), client.clone()));
                entries.push(Entry {
                    port: *port,
                    models: Both { old: model(Side::Old), new: model(Side::New) },
                    addresses: Both::default(),
                    gateway: None,
                    call,
                });
            }
        }
    }
    entries
}
