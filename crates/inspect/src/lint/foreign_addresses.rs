//! Warns of backends that point into another namespace by IP address or DNS name.
//!
//! A route needs a ReferenceGrant to use a Service in another namespace. A backend that gives the Service's address, or
//! that of one of its pods, reaches the same place without a grant.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portcullis_api::service::{cluster_ips, lists_selected_pods};
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::{EndpointAddress, EndpointsKey, Listener, Model, Origin, Port, WeightedBackend};
use portcullis_store::{Bucket, Store};

use super::rules::FOREIGN_ADDRESS;

/// For each address, the namespaces of the Services that it belongs to, as a cluster IP or as the address of a pod.
type NamespacesByAddress = HashMap<SocketAddr, Vec<Arc<str>>>;

/// A warning for each such backend, on the first route that uses it. Backends in the Gateway's own namespace are
/// trusted, and not checked.
pub(super) fn lint(ports: &[&Arc<Port>], model: &Model, store: &Store) -> Vec<Diagnostic> {
    // The `author` is the object in which the address is written: the backend itself, or the route if the backend has no
    // namespace.
    let mut first_routes = BTreeMap::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        for (route, key) in destinations(listener) {
            let author = if key.origin.namespace.is_empty() { route } else { &key.origin };
            if author.namespace != listener.id.gateway.namespace {
                first_routes.entry((author, key)).or_insert(route);
            }
        }
    }
    if first_routes.is_empty() {
        return Vec::new();
    }

    let owners = owners(store);
    let mut warnings = Vec::new();
    for ((author, key), route) in first_routes {
        let Some(endpoint_set) = model.endpoints.get(key) else { continue };
        let first_foreign = endpoint_set.endpoints.iter().find_map(|endpoint| {
            let owner = foreign_namespace(&endpoint.address, &author.namespace, &owners, store)?;
            Some((&endpoint.address, owner))
        });
        let Some((address, owner)) = first_foreign else { continue };
        let Some(route) = object_key(route) else { continue };

        let message = format!("{author} leads to {address}, which is in namespace {owner}");
        warnings.push(Diagnostic::new(&FOREIGN_ADDRESS, FieldPath::of("spec"), message).about(route));
    }
    warnings
}

/// The backends and mirrors of a listener, each with its route.
fn destinations(listener: &Listener) -> Vec<(&Origin, &EndpointsKey)> {
    let mut destinations = Vec::new();
    for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
        let backends = rule.backends().iter().filter_map(WeightedBackend::cluster);
        let mirrors = rule.mirrors().map(|mirror| &mirror.cluster);
        destinations.extend(backends.chain(mirrors).map(|key| (&rule.id.route, &key.endpoints)));
    }
    for route in listener.protocol.l4_routes() {
        destinations.extend(route.clusters().map(|key| (&route.origin, &key.endpoints)));
    }
    destinations
}

/// The namespace that an address belongs to. `None` if that is `own_namespace`, or unknown.
fn foreign_namespace(
    address: &EndpointAddress,
    own_namespace: &Arc<str>,
    owners: &NamespacesByAddress,
    store: &Store,
) -> Option<Arc<str>> {
    if let EndpointAddress::Socket(socket) = address {
        let namespaces = owners.get(&SocketAddr::new(socket.ip().to_canonical(), socket.port()))?;
        if namespaces.contains(own_namespace) {
            return None;
        }
        return namespaces.first().cloned();
    }

    let (name, _) = address.dns_name()?;
    let labels: Vec<&str> = name.trim_end_matches('.').split('.').collect();
    let namespace = match *labels {
        [.., _, namespace, "svc"] | [.., _, namespace, "svc" | "pod", "cluster", "local"] => namespace,
        // A name such as `example.com` has the same shape but is outside the cluster, so require that the Service
        // exists.
        [service, namespace] | [service, namespace, "svc", ..]
            if store.get(&ObjectKey::new(Kind::Service, namespace, service)).is_some() =>
        {
            namespace
        }
        _ => return None,
    };
    if *namespace == **own_namespace { None } else { Some(namespace.into()) }
}

/// Indexes the cluster IPs of all Services, and the addresses of the pods that they select.
fn owners(store: &Store) -> NamespacesByAddress {
    let mut owners = NamespacesByAddress::new();
    for object in store.list(Kind::Service) {
        let Object::Service(service) = object else { continue };
        let key = object.key();

        let declared_ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
        let ports: Vec<i32> = declared_ports.iter().map(|port| port.port).collect();
        for ip in cluster_ips(service) {
            add_owner(&mut owners, ip, &ports, &key.namespace);
        }

        for slice in store.bucket(&Bucket::endpoints_of(key.clone())) {
            if let Object::EndpointSlice(slice) = slice
                && lists_selected_pods(service, slice)
            {
                let ports: Vec<i32> = slice.ports.iter().flatten().filter_map(|port| port.port).collect();
                let addresses = slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses);
                for ip in addresses.filter_map(|address| address.parse().ok()) {
                    add_owner(&mut owners, ip, &ports, &key.namespace);
                }
            }
        }
    }
    owners
}

fn add_owner(owners: &mut NamespacesByAddress, ip: IpAddr, ports: &[i32], namespace: &Arc<str>) {
    for port in ports.iter().filter_map(|port| u16::try_from(*port).ok()) {
        owners.entry(SocketAddr::new(ip, port)).or_default().push(Arc::clone(namespace));
    }
}
