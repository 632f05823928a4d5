//! Pairs each port of the old configuration with the corresponding port of the new one, so that `diff` can compare
//! them.
//!
//! The two configurations are called *sides*, and a pair is called an *entry*. The port number alone does not identify
//! the counterpart: several Gateways can use the same number on different addresses, and a Gateway can be renamed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{BindAddress, HostPattern, Listener, Model, Origin, Port, Transport};
use portcullis_resolve::mesh_fleet;

use super::{Both, Configuration};
use crate::trace::{Mesh, gateway_ports, listeners_for, model_of_frontend};

/// A port of a Gateway or Service, on both sides of the comparison.
pub(super) struct Entry {
    pub(super) port: u16,
    /// Each side's model (the proxy's configuration) with all other ports removed. If a side lacks this port, its model
    /// has no port at all.
    pub(super) models: Both<Model>,
    /// The addresses at which a Gateway's port is bound. Empty on a side that lacks the port, and for a Service's port.
    pub(super) addresses: Both<BTreeSet<IpAddr>>,
    /// The Gateway's name. Only set if other Gateways have the same port.
    pub(super) gateway: Option<String>,
    /// Only set for a port of a Service.
    pub(super) call: Option<ServiceCall>,
}

/// A call from a pod to a Service of the mesh.
pub(super) struct ServiceCall {
    /// `NAME.NAMESPACE`.
    pub(super) service_host: String,
    pub(super) client_namespace: String,
}

/// One port number as it is bound by one Gateway, or by several that share it: its listeners and its addresses.
struct BoundPort<'m> {
    port: &'m Arc<Port>,
    addresses: BTreeSet<IpAddr>,
    gateways: BTreeSet<&'m Origin>,
}

type ByNumber<'m> = BTreeMap<(u16, Transport), Vec<BoundPort<'m>>>;

/// All entries of the two sides: first the ports of Gateways, then those of Services.
pub(super) fn paired(configurations: Both<&Configuration>) -> Vec<Entry> {
    let compared_models = configurations.map(|configuration| configuration.compared_model());
    let models = Both { old: &compared_models.old, new: &compared_models.new };
    let Both { mut old, mut new } = models.map(|model| bound_ports(model));
    let numbers: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();

    let mut entries = Vec::new();
    for key @ (number, transport) in numbers {
        let old_ports = old.remove(&key).unwrap_or_default();
        let new_ports = new.remove(&key).unwrap_or_default();
        let pairs = pair_ports(old_ports, new_ports);

        // Both sides get the same wildcard address, so that a traced request finds the port regardless of the address
        // at which it is really bound. The real addresses are kept in `Entry::addresses`.
        let address = BindAddress { ip: Ipv6Addr::UNSPECIFIED.into(), port: number, transport };
        let is_shared = pairs.len() > 1;
        for pair in pairs {
            let old_model = model_with_only(models.old, address, pair.old.as_ref());
            let new_model = model_with_only(models.new, address, pair.new.as_ref());
            entries.push(Entry {
                port: number,
                models: Both { old: old_model, new: new_model },
                addresses: pair.map(|bound| bound.as_ref().map_or_default(|bound| bound.addresses.clone())),
                gateway: if is_shared { gateway_name(&pair) } else { None },
                call: None,
            });
        }
    }
    entries.extend(frontend_entries(models, configurations.map(|configuration| configuration.mesh())));
    entries
}

/// A copy of the model that has only this port, at `address`. The model keeps the ports of fleets (groups of proxies
/// that the controller manages) in the separate field `fleets`, and those are removed too.
fn model_with_only(model: &Model, address: BindAddress, bound: Option<&BoundPort<'_>>) -> Model {
    let ports = bound.map(|bound| (address, Arc::clone(bound.port))).into_iter().collect();
    Model { ports, fleets: Arc::default(), ..model.clone() }
}

/// The name of the first Gateway on a port, preferring the new side.
fn gateway_name(pair: &Both<Option<BoundPort<'_>>>) -> Option<String> {
    let gateway = [&pair.new, &pair.old].into_iter().flatten().find_map(|bound| bound.gateways.first())?;
    Some(gateway.qualified_name().to_string())
}

/// The ports of a model's Gateways, by number and transport.
fn bound_ports(model: &Model) -> ByNumber<'_> {
    let mut by_number = ByNumber::new();
    for (address, port) in gateway_ports(model) {
        // A port for HTTP/3 serves the same rules as the TCP port with the same number, so comparing it adds nothing.
        if address.transport == Transport::Udp && port.serves_http3() {
            continue;
        }

        // A Gateway has the same listeners at each of its addresses, so those addresses share one `BoundPort`.
        let gateways: BTreeSet<&Origin> =
            port.listeners.iter().map(|listener| &listener.id.gateway).collect();
        let same_number = by_number.entry((address.port, address.transport)).or_default();
        if let Some(bound) = same_number.iter_mut().find(|bound| bound.gateways == gateways) {
            bound.addresses.insert(address.ip);
        } else {
            same_number.push(BoundPort { port, addresses: [address.ip].into(), gateways });
        }
    }
    by_number
}

/// Pairs the old and the new ports of one number. A port without a counterpart is paired with `None`.
///
/// Ports of a Gateway with the same name are paired first. The rest are paired by a common hostname, and then by a
/// common address, which recognizes a renamed Gateway.
fn pair_ports<'m>(
    mut old: Vec<BoundPort<'m>>,
    mut new: Vec<BoundPort<'m>>,
) -> Vec<Both<Option<BoundPort<'m>>>> {
    type Criterion = fn(&BoundPort<'_>, &BoundPort<'_>) -> bool;
    let criteria: [Criterion; 3] = [
        |old, new| old.gateways.iter().any(|gateway| new.gateways.contains(gateway)),
        |old, new| !hostnames(old.port).is_disjoint(&hostnames(new.port)),
        |old, new| !old.addresses.is_disjoint(&new.addresses),
    ];

    let mut pairs = Vec::new();
    for is_same in criteria {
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

/// The hostnames of a port's listeners and routes, without the pattern that matches any host.
fn hostnames(port: &Port) -> BTreeSet<&HostPattern> {
    let listener_hostnames = port.listeners.iter().map(|listener| &listener.hostname);
    let route_hostnames =
        port.listeners.iter().flat_map(|listener| &listener.routes).flat_map(|route| &route.hostnames);
    listener_hostnames.chain(route_hostnames).filter(|hostname| **hostname != HostPattern::Any).collect()
}

/// The entries for the service mesh's *frontends*. A frontend is a port of a Service that has routes attached.
///
/// The routes that apply to a call depend on the client's namespace, and each set of routes has its own listener. So
/// each namespace is tried as the client. Namespaces that get the same old listener and the same new listener would
/// show the same changes, so only the first of them gets an entry.
fn frontend_entries(models: Both<&Model>, meshes: Both<Mesh<'_>>) -> Vec<Entry> {
    let frontends = models.map(|model| frontends_by_service_port(model));
    let service_ports: BTreeSet<_> = frontends.old.keys().chain(frontends.new.keys()).collect();
    let namespace_objects = meshes.sides().into_iter().flat_map(|(_, mesh)| mesh.store.list(Kind::Namespace));
    let namespaces: BTreeSet<String> =
        namespace_objects.map(|namespace| namespace.key().name.to_string()).collect();

    let mut entries = Vec::new();
    for key @ (service, port) in service_ports {
        let mut seen = BTreeSet::new();
        for client_namespace in &namespaces {
            let old = client_listener(frontends.old.get(key).copied(), &meshes.old, client_namespace);
            let new = client_listener(frontends.new.get(key).copied(), &meshes.new, client_namespace);
            let is_first_client =
                seen.insert((old.map(|listener| &listener.id), new.map(|listener| &listener.id)));
            if !is_first_client {
                continue;
            }

            let old_model = old.map_or_default(|listener| model_of_frontend(models.old, listener));
            let new_model = new.map_or_default(|listener| model_of_frontend(models.new, listener));
            let service_host = format!("{}.{}", service.name, service.namespace);
            entries.push(Entry {
                port: *port,
                models: Both { old: old_model, new: new_model },
                addresses: Both::default(),
                gateway: None,
                call: Some(ServiceCall { service_host, client_namespace: client_namespace.clone() }),
            });
        }
    }
    entries
}

/// The mesh's frontends, by Service and port number. The model keeps them under the key `mesh_fleet()`.
fn frontends_by_service_port(model: &Model) -> BTreeMap<(&Origin, u16), &Port> {
    let mut frontends = BTreeMap::new();
    let Some(ports) = model.fleets.get(&mesh_fleet()) else { return frontends };
    for port in ports.values() {
        // All listeners of a frontend belong to the same Service port, so the first one identifies it.
        if let Some(listener) = port.listeners.iter().next() {
            frontends.insert((&listener.id.owner, listener.port), &**port);
        }
    }
    frontends
}

/// The listener of a frontend that serves clients in `client_namespace`. `None` if there is no such listener, or if
/// the namespace is not in the mesh.
fn client_listener<'m>(
    frontend: Option<&'m Port>,
    mesh: &Mesh<'_>,
    client_namespace: &str,
) -> Option<&'m Listener> {
    let frontend = frontend?;
    if !mesh.is_enrolled(client_namespace) {
        return None;
    }
    let (listener, _) = listeners_for(frontend, client_namespace);
    listener
}
