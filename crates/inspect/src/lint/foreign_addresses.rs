//! Backends that reach another namespace's pod or Service by its address.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portcullis_api::service::{cluster_ips, lists_selected_pods};
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::{EndpointAddress, EndpointsKey, Listener, Model, Origin, Port, WeightedBackend};
use portcullis_store::{Bucket, Store};

use super::rules::FOREIGN_ADDRESS;

/// The namespaces of the Services that have an address, as their own or as that of a pod.
type Owners = HashMap<SocketAddr, Vec<Arc<str>>>;

/// A warning for each backend, on a route that has it. A Gateway's own namespace is trusted.
pub(super) fn lint(ports: &[&Arc<Port>], model: &Model, store: &Store) -> Vec<Diagnostic> {
    let mut authors = BTreeMap::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        for (route, key) in destinations(listener) {
            let author = if key.origin.namespace.is_empty() { route } else { &key.origin };
            if author.namespace != listener.id.gateway.namespace {
                authors.entry((author, key)).or_insert(route);
            }
        }
    }
    if authors.is_empty() {
        return Vec::new();
    }

    let owners = owners(store);
    let warning = |((author, key), route): ((&Origin, &EndpointsKey), &Origin)| {
        let mut addresses = model.endpoints.get(key)?.endpoints.iter().map(|endpoint| &endpoint.address);
        let (address, owner) = addresses.find_map(|address| {
            Some((address, foreign_owner(address, &author.namespace, &owners, store)?))
        })?;
        let message = format!("{author} leads to {address}, which is in namespace {owner}");
        Some(Diagnostic::new(&FOREIGN_ADDRESS, FieldPath::of("spec"), message).about(object_key(route)?))
    };
    authors.into_iter().filter_map(warning).collect()
}

/// The backends and mirrors of each route.
fn destinations(listener: &Listener) -> impl Iterator<Item = (&Origin, &EndpointsKey)> {
    let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    let of_rules = rules.flat_map(|rule| {
        let backends = rule.backends().iter().filter_map(WeightedBackend::cluster);
        backends
            .chain(rule.mirrors().map(|mirror| &mirror.cluster))
            .map(|key| (&rule.id.route, &key.endpoints))
    });
    let l4_routes = listener.protocol.l4_routes().iter();
    of_rules.chain(l4_routes.flat_map(|route| route.clusters().map(|key| (&route.origin, &key.endpoints))))
}

fn foreign_owner(
    address: &EndpointAddress,
    own: &Arc<str>,
    owners: &Owners,
    store: &Store,
) -> Option<Arc<str>> {
    if let EndpointAddress::Socket(socket) = address {
        let canonical = SocketAddr::new(socket.ip().to_canonical(), socket.port());
        return owners.get(&canonical).filter(|namespaces| !namespaces.contains(own))?.first().cloned();
    }
    let (name, _) = address.dns_name()?;
    let labels: Vec<&str> = name.trim_end_matches('.').split('.').collect();
    let exists = |service: &str, namespace: &str| {
        store.get(&ObjectKey::new(Kind::Service, namespace, service)).is_some()
    };
    let namespace = match *labels {
        [.., _, namespace, "svc"] | [.., _, namespace, "svc" | "pod", "cluster", "local"] => namespace,
        [service, namespace] | [service, namespace, "svc", ..] if exists(service, namespace) => namespace,
        _ => return None,
    };
    (*namespace != **own).then(|| namespace.into())
}

fn owners(store: &Store) -> Owners {
    let mut owners = Owners::new();
    for object in store.list(Kind::Service) {
        let Object::Service(service) = object else { continue };
        let key = object.key();
        let mut add = |ip: IpAddr, ports: &[i32]| {
            for port in ports.iter().filter_map(|port| u16::try_from(*port).ok()) {
                owners.entry(SocketAddr::new(ip, port)).or_default().push(Arc::clone(&key.namespace));
            }
        };
        let ports: Vec<i32> =
            service.spec.iter().flat_map(|spec| spec.ports.iter().flatten()).map(|port| port.port).collect();
        cluster_ips(service).for_each(|ip| add(ip, &ports));

        for slice in store.bucket(&Bucket::endpoints_of(key.clone())) {
            if let Object::EndpointSlice(slice) = slice
                && lists_selected_pods(service, slice)
            {
                let ports: Vec<i32> = slice.ports.iter().flatten().filter_map(|port| port.port).collect();
                let addresses = slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses);
                addresses.filter_map(|address| address.parse().ok()).for_each(|ip| add(ip, &ports));
            }
        }
    }
    owners
}
