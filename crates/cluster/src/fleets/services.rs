//! Reads two facts about each fleet from its Service and that Service's EndpointSlices: which IP families the proxies must listen
//! on, and on which nodes and in which zones the pods run. A *fleet* is the proxy pods of one Gateway or GatewayClass, its *owner*.
//!
//! Both facts are read from the store, the controller's main cache of the cluster. So a restarted controller knows them before it
//! configures any proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Service;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_fleet::cluster::{FLEET, SOURCE_RANGES_ANNOTATION};
use portcullis_store::{Bucket, Change, ChangeSet, Report, ReportKey, Store};

use crate::addresses::diff_reports;
use crate::adoption::controller;

/// Where a pod runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PodLocation {
    /// The name of the pod's node.
    pub node: Option<Arc<str>>,
    /// The label `topology.kubernetes.io/zone` of the pod's node.
    pub zone: Option<Arc<str>>,
}

/// The locations of a fleet's pods by `NAMESPACE/NAME`, which is the xDS `node.id` of their proxies. A pod is listed
/// as soon as it has an IP address, and so before it is ready.
pub type PodLocations = BTreeMap<Arc<str>, PodLocation>;

/// Tracks the Services of fleets.
#[derive(Debug)]
pub struct FleetServiceTracker {
    /// The namespace of the fleets that GatewayClasses own.
    namespace: Arc<str>,
    /// The API server's own Service.
    api_server_service: ObjectKey,
    /// The owner of each fleet's Service.
    owners: BTreeMap<ObjectKey, ObjectKey>,
    /// The EndpointSlices of those Services.
    slices: BTreeSet<ObjectKey>,
    /// The addresses that each fleet listens on, as last reported to the store: `0.0.0.0`, `::` or both.
    wildcards: BTreeMap<ObjectKey, Arc<[IpAddr]>>,
}

impl FleetServiceTracker {
    /// Creates an empty tracker. `namespace` is that of the fleets that GatewayClasses own.
    #[must_use]
    pub fn new(namespace: &str) -> FleetServiceTracker {
        FleetServiceTracker {
            namespace: namespace.into(),
            api_server_service: ObjectKey::new(Kind::Service, "default", "kubernetes"),
            owners: BTreeMap::new(),
            slices: BTreeSet::new(),
            wildcards: BTreeMap::new(),
        }
    }

    /// Whether the cluster's primary IP family is IPv6, which shows in the API server's own Service.
    #[must_use]
    pub fn is_ipv6_cluster(&self, store: &Store) -> bool {
        service(store, &self.api_server_service)
            .is_some_and(|service| wildcards(service).any(|ip| ip.is_ipv6()))
    }

    /// Processes changes of the store. Returns two things: the store reports for the fleets whose listening addresses changed, and
    /// the pods of every fleet, by its owner. `None` if the changes concern no fleet.
    pub fn update(
        &mut self,
        store: &Store,
        changes: &ChangeSet,
    ) -> Option<(Vec<Change>, BTreeMap<ObjectKey, PodLocations>)> {
        if !self.track(store, changes) {
            return None;
        }

        let mut wildcards_by_owner: BTreeMap<ObjectKey, BTreeSet<IpAddr>> = BTreeMap::new();
        let mut pods: BTreeMap<ObjectKey, PodLocations> = BTreeMap::new();
        self.slices.clear();
        for (key, owner) in &self.owners {
            if let Some(service) = service(store, key) {
                wildcards_by_owner.entry(owner.clone()).or_default().extend(wildcards(service));
            }
            for slice in store.bucket(&Bucket::endpoints_of(key.clone())) {
                self.slices.insert(slice.key());
                pods.entry(owner.clone()).or_default().extend(locations(&key.namespace, slice));
            }
        }

        let current = wildcards_by_owner
            .into_iter()
            .filter(|(_, wildcards)| !wildcards.is_empty())
            .map(|(owner, wildcards)| (owner, wildcards.into_iter().collect()))
            .collect();
        let mut reports = Vec::new();
        diff_reports(
            &self.wildcards,
            &current,
            Report::FleetWildcards,
            ReportKey::FleetWildcards,
            &mut reports,
        );
        self.wildcards = current;
        Some((reports, pods))
    }

    /// Updates `owners`. Returns whether a fleet's Service or one of its EndpointSlices changed.
    fn track(&mut self, store: &Store, changes: &ChangeSet) -> bool {
        let mut is_affected = false;
        for key in &changes.objects {
            if !matches!(key.kind, Kind::Service | Kind::EndpointSlice) {
                continue;
            }

            // An EndpointSlice inherits the labels of its Service, so the fleet's label identifies both kinds.
            let labels = store.get(key).and_then(|object| object.metadata().labels.as_ref());
            let is_labelled = labels.is_some_and(|labels| labels.contains_key(FLEET));
            let previous_owner = self.owners.remove(key);
            let was_tracked = previous_owner.is_some() || self.slices.contains(key);

            if is_labelled
                && let Some(service) = service(store, key)
                && let Some(owner) = self.owner(key, service)
            {
                self.owners.insert(key.clone(), owner);
            }
            is_affected |= is_labelled || was_tracked;
        }
        is_affected
    }

    /// The Gateway or GatewayClass that controls a Service. A GatewayClass counts only if the Service is in `self.namespace`.
    fn owner(&self, key: &ObjectKey, service: &Service) -> Option<ObjectKey> {
        let owner = controller(&service.metadata)?;
        match owner.kind.as_str() {
            "Gateway" => Some(ObjectKey::new(Kind::Gateway, Arc::clone(&key.namespace), owner.name.as_str())),
            "GatewayClass" if key.namespace == self.namespace => {
                Some(ObjectKey::new(Kind::GatewayClass, "", owner.name.as_str()))
            }
            _ => None,
        }
    }
}

fn service<'a>(store: &'a Store, key: &ObjectKey) -> Option<&'a Service> {
    match store.get(key)? {
        Object::Service(service) => Some(service),
        _ => None,
    }
}

/// Whether a Service restricts its clients to certain source ranges, and none of those is an IPv6 range.
///
/// kube-proxy applies the ranges of each IP family separately. Without an IPv6 range, it would let every IPv6 client in. So the
/// proxies of such a Service do not listen on IPv6.
fn allows_only_ipv4(service: &Service) -> bool {
    let spec_ranges = service.spec.as_ref().and_then(|spec| spec.load_balancer_source_ranges.as_deref());
    let annotations = service.metadata.annotations.as_ref();
    let annotated_ranges = annotations.and_then(|annotations| annotations.get(SOURCE_RANGES_ANNOTATION));
    let ranges: Vec<&String> = spec_ranges.unwrap_or_default().iter().chain(annotated_ranges).collect();

    let has_ipv6_range = ranges.iter().any(|range| range.contains(':'));
    !ranges.is_empty() && !has_ipv6_range
}

/// The wildcard addresses that the proxies behind a Service listen on: one for each of the Service's IP families. IPv6 is left
/// out if the Service `allows_only_ipv4`.
fn wildcards(service: &Service) -> impl Iterator<Item = IpAddr> {
    let families = service.spec.as_ref().and_then(|spec| spec.ip_families.as_deref()).unwrap_or_default();
    families.iter().filter_map(move |family| match family.as_str() {
        "IPv4" => Some(Ipv4Addr::UNSPECIFIED.into()),
        "IPv6" if !allows_only_ipv4(service) => Some(Ipv6Addr::UNSPECIFIED.into()),
        _ => None,
    })
}

/// The locations of the pods in an EndpointSlice. `namespace` is the namespace of that slice.
fn locations(namespace: &str, slice: &Object) -> PodLocations {
    let Object::EndpointSlice(slice) = slice else { return PodLocations::new() };
    let mut pods = PodLocations::new();
    for endpoint in slice.endpoints.iter().flatten() {
        let Some(name) = endpoint.target_ref.as_ref().and_then(|target| target.name.as_deref()) else {
            continue;
        };
        let location = PodLocation {
            node: endpoint.node_name.as_deref().map(Arc::from),
            zone: endpoint.zone.as_deref().map(Arc::from),
        };
        pods.insert(format!("{namespace}/{name}").into(), location);
    }
    pods
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ipv6_is_not_served_if_it_would_bypass_the_source_ranges() {
        let served = |ranges: &[&str], annotations: serde_json::Value| {
            let spec = json!({"ipFamilies": ["IPv4", "IPv6"], "loadBalancerSourceRanges": ranges});
            let service = json!({"metadata": {"annotations": annotations}, "spec": spec});
            let service: Service = serde_json::from_value(service).unwrap();
            wildcards(&service).map(|ip| ip.to_string()).collect::<Vec<String>>()
        };
        assert_eq!(served(&[], json!({})), ["0.0.0.0", "::"]);
        assert_eq!(served(&["192.0.2.0/24", "2001:db8::/32"], json!({})), ["0.0.0.0", "::"]);
        assert_eq!(served(&["192.0.2.0/24"], json!({})), ["0.0.0.0"]);
        assert_eq!(served(&[], json!({SOURCE_RANGES_ANNOTATION: "192.0.2.0/24"})), ["0.0.0.0"]);
    }
}
