//! Assigns addresses to Services of type LoadBalancer.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;

use super::Name;

/// The assigned addresses, by Service UID.
#[derive(Debug)]
pub(super) struct Allocator {
    addresses: Ipv4Net,
    allocated: BTreeMap<String, Ipv4Addr>,
    last: u32,
}

impl Allocator {
    pub(super) fn new(addresses: Ipv4Net) -> Self {
        Self { addresses, allocated: BTreeMap::new(), last: addresses.network().to_bits() }
    }

    /// The address of a Service.
    pub(super) fn address(&self, service: &Service) -> Option<Ipv4Addr> {
        is_ours(service).then(|| self.allocated.get(&service.uid()?).copied()).flatten()
    }

    /// Assigns addresses to new Services and releases those of deleted ones. Returns the statuses to write.
    pub(super) fn update<'a>(
        &mut self,
        services: impl Iterator<Item = &'a Service> + Clone,
    ) -> Vec<(Name, Option<Ipv4Addr>)> {
        let ours = || services.clone().filter(|service| is_ours(service));
        let uids: BTreeSet<String> = ours().filter_map(ResourceExt::uid).collect();
        self.allocated.retain(|uid, _| uids.contains(uid));
        // Keep the addresses already in statuses, so that restarting the node changes nothing.
        for service in ours() {
            if let (Some(uid), Some(address)) = (service.uid(), published(service))
                && requested_ip(service).is_none_or(|requested| requested == address)
                && !self.allocated.values().any(|taken| *taken == address)
            {
                self.allocated.entry(uid).or_insert(address);
            }
        }
        let mut changes = Vec::new();
        for service in services {
            let address = if is_ours(service) { self.allocate(service) } else { None };
            if address != published(service) {
                changes.push(((service.namespace().unwrap_or_default(), service.name_any()), address));
            }
        }
        changes
    }

    fn allocate(&mut self, service: &Service) -> Option<Ipv4Addr> {
        let uid = service.uid()?;
        let requested = requested_ip(service);
        if let Some(address) = self.allocated.get(&uid)
            && requested.is_none_or(|requested| requested == *address)
        {
            return Some(*address);
        }
        self.allocated.remove(&uid);
        let taken: BTreeSet<Ipv4Addr> = self.allocated.values().copied().collect();
        let (first, end) = (self.addresses.network().to_bits() + 1, self.addresses.broadcast().to_bits());
        let start = (self.last + 1).clamp(first, end);
        let address = match requested {
            Some(requested) => Some(requested)
                .filter(|requested| self.addresses.contains(requested) && !taken.contains(requested))?,
            None => (start..end)
                .chain(first..start)
                .map(Ipv4Addr::from_bits)
                .inspect(|address| self.last = address.to_bits())
                .find(|address| !taken.contains(address))?,
        };
        self.allocated.insert(uid, address);
        Some(address)
    }
}

/// A Service with a `loadBalancerClass` belongs to another implementation.
fn is_ours(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| {
        spec.type_.as_deref() == Some("LoadBalancer") && spec.load_balancer_class.is_none()
    })
}

fn requested_ip(service: &Service) -> Option<Ipv4Addr> {
    service.spec.as_ref()?.load_balancer_ip.as_deref()?.parse().ok()
}

fn published(service: &Service) -> Option<Ipv4Addr> {
    service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?.ip.as_deref()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(name: &str, spec: &serde_json::Value, ip: Option<&str>) -> Service {
        let ingress: Vec<_> = ip.iter().map(|ip| json!({"ip": ip})).collect();
        let object = json!({
            "metadata": {"name": name, "namespace": "n", "uid": name}, "spec": spec,
            "status": {"loadBalancer": {"ingress": ingress}},
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn each_service_gets_a_distinct_or_its_requested_address() {
        let mut allocator = Allocator::new("10.98.0.0/29".parse().unwrap());
        let balanced = json!({"type": "LoadBalancer"});
        let requesting = |ip: &str| json!({"type": "LoadBalancer", "loadBalancerIP": ip});
        let services = [
            service("a", &balanced, None),
            service("b", &balanced, Some("10.98.0.1")),
            service("c", &requesting("10.98.0.5"), None),
            service("d", &requesting("198.51.100.1"), None),
            service("e", &json!({"type": "LoadBalancer", "loadBalancerClass": "x"}), None),
            service("f", &json!({"type": "ClusterIP"}), Some("10.98.0.6")),
        ];
        let changes: Vec<String> = allocator
            .update(services.iter())
            .into_iter()
            .map(|((_, name), ip)| format!("{name} {}", ip.map_or_else(String::new, |ip| ip.to_string())))
            .collect();
        assert_eq!(changes, ["a 10.98.0.2", "c 10.98.0.5", "f "]);
        assert_eq!(allocator.address(&services[1]), Some(Ipv4Addr::new(10, 98, 0, 1)));
    }
}
