//! Assigns addresses to Services of type LoadBalancer.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use ipnet::IpNet;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;

use super::Name;

/// The assigned addresses of one family, by Service UID.
#[derive(Debug)]
pub(super) struct Allocator {
    addresses: IpNet,
    allocated: BTreeMap<String, IpAddr>,
    /// The address assigned last. The search for a free one continues after it.
    last: IpAddr,
}

impl Allocator {
    pub(super) fn new(addresses: IpNet) -> Self {
        Self { addresses, allocated: BTreeMap::new(), last: addresses.network() }
    }

    /// The address of a Service.
    pub(super) fn address(&self, service: &Service) -> Option<IpAddr> {
        self.needs_address(service).then(|| self.allocated.get(&service.uid()?).copied()).flatten()
    }

    /// Assigns addresses to new Services and releases those of deleted ones. Returns the statuses to write.
    pub(super) fn update<'a>(
        &mut self,
        services: impl Iterator<Item = &'a Service> + Clone,
    ) -> Vec<(Name, Option<IpAddr>)> {
        let eligible: Vec<&Service> =
            services.clone().filter(|service| self.needs_address(service)).collect();
        let uids: BTreeSet<String> = eligible.iter().copied().filter_map(ResourceExt::uid).collect();
        self.allocated.retain(|uid, _| uids.contains(uid));
        // Keep the addresses already in statuses, so that a restart changes nothing.
        for service in eligible {
            if let (Some(uid), Some(address)) = (service.uid(), self.published(service))
                && self.requested_ip(service).is_none_or(|requested| requested == address)
                && !self.allocated.values().any(|taken| *taken == address)
            {
                self.allocated.entry(uid).or_insert(address);
            }
        }
        let mut changes = Vec::new();
        for service in services.filter(|service| !has_class(service)) {
            let address = if self.needs_address(service) { self.allocate(service) } else { None };
            if address != self.published(service) {
                changes.push(((service.namespace().unwrap_or_default(), service.name_any()), address));
            }
        }
        changes
    }

    /// A Service's address: the one it has, else its `loadBalancerIP`, else the next free one. `None` if the
    /// requested address is unavailable or the range is full.
    fn allocate(&mut self, service: &Service) -> Option<IpAddr> {
        let uid = service.uid()?;
        let requested = self.requested_ip(service);
        if let Some(address) = self.allocated.get(&uid)
            && requested.is_none_or(|requested| requested == *address)
        {
            return Some(*address);
        }
        self.allocated.remove(&uid);
        let taken: BTreeSet<IpAddr> = self.allocated.values().copied().collect();
        let address = match requested {
            Some(requested) => Some(requested)
                .filter(|requested| self.addresses.contains(requested) && !taken.contains(requested))?,
            None => {
                self.last = rotation(self.addresses, self.last).find(|address| !taken.contains(address))?;
                self.last
            }
        };
        self.allocated.insert(uid, address);
        Some(address)
    }

    /// Whether a Service needs an address from this range.
    fn needs_address(&self, service: &Service) -> bool {
        service.spec.as_ref().is_some_and(|spec| spec.type_.as_deref() == Some("LoadBalancer"))
            && !has_class(service)
            && has_family_of(service, self.addresses.addr())
    }

    fn requested_ip(&self, service: &Service) -> Option<IpAddr> {
        self.parse(service.spec.as_ref()?.load_balancer_ip.as_deref()?)
    }

    fn published(&self, service: &Service) -> Option<IpAddr> {
        let ingress = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
        ingress.iter().find_map(|ingress| self.parse(ingress.ip.as_deref()?))
    }

    /// `None` unless it is an address of this range's family.
    fn parse(&self, address: &str) -> Option<IpAddr> {
        address.parse().ok().filter(|address: &IpAddr| address.is_ipv4() == self.addresses.addr().is_ipv4())
    }
}

/// The addresses of a range that follow `last`, and then all of them.
fn rotation(range: IpNet, last: IpAddr) -> impl Iterator<Item = IpAddr> {
    // An IPv6 range includes its first address, which is the subnet-router anycast address (RFC 4291 §2.6.1).
    let after = move |last| range.hosts().skip_while(move |address| *address <= last);
    after(last).chain(after(range.network()))
}

fn has_family_of(service: &Service, address: IpAddr) -> bool {
    let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
    let families = service.spec.as_ref().and_then(|spec| spec.ip_families.as_ref());
    families.is_none_or(|families| families.iter().any(|name| name == family))
}

/// A Service with a `loadBalancerClass` belongs to another implementation, which also writes its status.
fn has_class(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| spec.load_balancer_class.is_some())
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
            service("e", &json!({"type": "LoadBalancer", "loadBalancerClass": "x"}), Some("192.0.2.1")),
            service("f", &json!({"type": "ClusterIP"}), Some("10.98.0.6")),
        ];
        let changes: Vec<String> = allocator
            .update(services.iter())
            .into_iter()
            .map(|((_, name), ip)| format!("{name} {}", ip.map_or_else(String::new, |ip| ip.to_string())))
            .collect();
        assert_eq!(changes, ["a 10.98.0.2", "c 10.98.0.5", "f "]);
        assert_eq!(allocator.address(&services[1]), Some(IpAddr::from([10, 98, 0, 1])));
    }
}
