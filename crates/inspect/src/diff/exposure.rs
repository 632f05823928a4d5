//! Backends that were reachable only behind a protection, and no longer are.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use portcullis_model::{Access, EndpointAddress, Listener, Protections, WeightedBackend};

use super::renames::{Destination, Reference};
use super::{Both, Configuration};
use crate::trace::{Object, gateway_ports};

/// What makes two backends the same. A second Service for the same pods or addresses is another way to them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity<'c> {
    Name(Reference<'c>),
    Address(&'c EndpointAddress),
    Pods(Destination<'c>),
}

pub(super) struct Exposure<'c> {
    configurations: Both<&'c Configuration>,
    /// The widest access that a Gateway gave to each backend, found at first use.
    old_access: OnceCell<BTreeMap<Identity<'c>, Access>>,
}

impl<'c> Exposure<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Exposure<'c> {
        Exposure { configurations, old_access: OnceCell::new() }
    }

    /// The names of the backends to which `access` is wider than that of every old rule.
    pub(super) fn exposed(&self, backends: &[WeightedBackend], access: Access) -> Vec<String> {
        let old_access = self.old_access.get_or_init(|| widest_access(self.configurations.old));
        let is_exposed = |backend: &&WeightedBackend| {
            let identities = identities(backend, self.configurations.new);
            identities.iter().filter_map(|identity| old_access.get(identity)).any(|old| access < *old)
        };
        let name = |backend: &WeightedBackend| {
            let port = backend.port.map(|port| format!(":{port}")).unwrap_or_default();
            format!("{}{port}", Object::of(&backend.origin))
        };
        backends.iter().filter(|backend| backend.weight > 0).filter(is_exposed).map(name).collect()
    }
}

fn widest_access(configuration: &Configuration) -> BTreeMap<Identity<'_>, Access> {
    let mut widest = BTreeMap::new();
    let listeners = gateway_ports(configuration.model()).flat_map(|(_, port)| &port.listeners);
    for (backends, access) in listeners.flat_map(|listener| forwarding_rules(listener)) {
        let serving = backends.iter().filter(|backend| backend.weight > 0);
        for identity in serving.flat_map(|backend| identities(backend, configuration)) {
            let known = widest.entry(identity).or_insert(access);
            *known = access.min(*known);
        }
    }
    widest
}

/// The backends of each rule and L4 route that has any, and who has access to them there.
fn forwarding_rules(listener: &Listener) -> impl Iterator<Item = (&[WeightedBackend], Access)> {
    let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    let forwarding = rules.filter(|rule| !rule.backends().is_empty());
    let of_rules = forwarding.map(|rule| (rule.backends(), Protections::of_request(listener, rule).access()));
    let l4_routes = listener.protocol.l4_routes().iter();
    of_rules.chain(
        l4_routes.map(|route| (&route.backends[..], Protections::of_connection(listener, route).access())),
    )
}

fn identities<'c>(backend: &'c WeightedBackend, configuration: &'c Configuration) -> Vec<Identity<'c>> {
    let reference = Reference { object: &backend.origin, port: backend.port };
    let mut identities = vec![Identity::Name(reference)];
    match reference.destination(configuration) {
        Some(Destination::Endpoints(endpoints)) => {
            identities.extend(endpoints.into_iter().map(|(address, _)| Identity::Address(address)));
        }
        Some(pods @ Destination::Pods { .. }) => identities.push(Identity::Pods(pods)),
        None => {}
    }
    identities
}
