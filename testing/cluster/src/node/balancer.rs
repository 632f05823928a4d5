//! A substitute for cloud load balancers and kube-proxy's node ports. It forwards connections to a Service's
//! endpoints by round robin.
//!
//! Client addresses are not preserved, and ClusterIPs are not implemented. In a cluster with the real kube-proxy,
//! which has both, it only assigns load balancer addresses.
//!
//! Read in this order: `allocator` (assigns addresses), `frontends` (the addresses to listen on), `endpoints` (the
//! destinations), `forwarding` (the data path).

mod allocator;
mod endpoints;
mod forwarding;
mod frontends;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use futures::{Stream, StreamExt, stream};
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{WatchStreamExt, watcher, watcher::Event},
};
use serde_json::json;
use tokio::{sync::watch, task::AbortHandle};

use self::{allocator::Allocator, frontends::Frontend};
use super::Options;

/// The field manager for status updates.
const MANAGER: &str = "portcullis-test-load-balancer";

/// A Service, by namespace and name.
type Name = (String, String);

/// Forwards external traffic to Services.
pub(crate) struct Balancer {
    client: Client,
    /// The node's own addresses.
    hosts: Vec<IpAddr>,
    /// One for each family.
    allocators: Vec<Allocator>,
    /// Whether kube-proxy forwards the traffic instead.
    kube_proxy: bool,
    services: BTreeMap<Name, Service>,
    slices: BTreeMap<Name, EndpointSlice>,
    listening: BTreeMap<Frontend, ListenerTask>,
}

/// A listener, closed when dropped.
struct ListenerTask {
    endpoints: watch::Sender<Arc<[SocketAddr]>>,
    task: AbortHandle,
}

impl Drop for ListenerTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// An event from either watch.
enum WatchEvent {
    Service(Box<Event<Service>>),
    Slice(Box<Event<EndpointSlice>>),
}

impl Balancer {
    /// `None` if the node has no addresses for load balancers.
    pub(crate) fn new(client: Client, hosts: Vec<IpAddr>, options: &Options) -> Option<Self> {
        (!options.load_balancer_cidr.is_empty()).then(|| Self {
            client,
            hosts,
            allocators: options.load_balancer_cidr.iter().copied().map(Allocator::new).collect(),
            kube_proxy: options.kube_proxy,
            services: BTreeMap::new(),
            slices: BTreeMap::new(),
            listening: BTreeMap::new(),
        })
    }

    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        let mut events = std::pin::pin!(self.events());
        while let Some(event) = events.next().await {
            match event {
                WatchEvent::Service(event) => apply_event(&mut self.services, *event),
                WatchEvent::Slice(event) => apply_event(&mut self.slices, *event),
            }
            self.reconcile().await;
        }
    }

    fn events(&self) -> impl Stream<Item = WatchEvent> + use<> {
        let services = watcher(Api::<Service>::all(self.client.clone()), watcher::Config::default());
        let slices = watcher(Api::<EndpointSlice>::all(self.client.clone()), watcher::Config::default());
        // The watchers retry after errors.
        let services = services
            .default_backoff()
            .filter_map(async |event| event.ok().map(|event| WatchEvent::Service(Box::new(event))));
        let slices = slices
            .default_backoff()
            .filter_map(async |event| event.ok().map(|event| WatchEvent::Slice(Box::new(event))));
        stream::select(services.boxed(), slices.boxed())
    }

    async fn reconcile(&mut self) {
        let changes =
            self.allocators.iter_mut().flat_map(|allocator| allocator.update(self.services.values()));
        let changed: BTreeSet<Name> = changes.map(|(name, _)| name).collect();
        for (name, service) in self.services.iter().filter(|(name, _)| changed.contains(name)) {
            self.publish(name, &self.addresses(service)).await;
        }
        if !self.kube_proxy {
            self.listen();
        }
    }

    /// A Service's load balancer addresses.
    fn addresses(&self, service: &Service) -> Vec<IpAddr> {
        self.allocators.iter().filter_map(|allocator| allocator.address(service)).collect()
    }

    /// Opens and closes listeners, and updates their endpoints.
    fn listen(&mut self) {
        let mut frontends = BTreeMap::new();
        for service in self.services.values() {
            frontends.extend(frontends::for_service(service, &self.addresses(service), &self.hosts));
        }
        self.listening.retain(|frontend, _| frontends.contains_key(frontend));
        for (frontend, target) in frontends {
            let family = family(frontend.address.ip());
            let slices = self.slices.values().filter(|slice| slice.address_type == family);
            let endpoints: Arc<[SocketAddr]> = endpoints::for_target(&target, slices).into();
            match self.listening.get(&frontend) {
                Some(listening) => drop(listening.endpoints.send_replace(endpoints)),
                None => {
                    let (endpoints, receiver) = watch::channel(endpoints);
                    let task = tokio::spawn(forwarding::forward(frontend, receiver)).abort_handle();
                    self.listening.insert(frontend, ListenerTask { endpoints, task });
                }
            }
        }
    }

    /// Writes the addresses into the Service's status.
    async fn publish(&self, service: &Name, addresses: &[IpAddr]) {
        let ingress: Vec<_> = addresses.iter().map(|ip| json!({"ip": ip})).collect();
        let status = json!({"status": {"loadBalancer": {"ingress": ingress}}});
        let services: Api<Service> = Api::namespaced(self.client.clone(), &service.0);
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        if let Err(error) = services.patch_status(&service.1, &params, &Patch::Merge(status)).await {
            tracing::warn!(?service, %error, "cannot publish the load balancer address");
        }
    }
}

/// The name of an address's family in `ipFamilies` and `addressType`.
fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}

/// Whether a Service has the family of an address.
fn has_family_of(service: &Service, address: IpAddr) -> bool {
    let families = service.spec.as_ref().and_then(|spec| spec.ip_families.as_ref());
    families.is_none_or(|families| families.iter().any(|name| name == family(address)))
}

/// Applies a watch event to a cache. A relist only adds objects, so a deletion during a watch outage is missed. No
/// test depends on that.
fn apply_event<K: kube::Resource>(cache: &mut BTreeMap<Name, K>, event: Event<K>) {
    let name = |object: &K| (object.namespace().unwrap_or_default(), object.name_any());
    match event {
        Event::Apply(object) | Event::InitApply(object) => drop(cache.insert(name(&object), object)),
        Event::Delete(object) => drop(cache.remove(&name(&object))),
        Event::Init | Event::InitDone => {}
    }
}
