//! What a cloud does for a Service of type LoadBalancer: it assigns addresses. kube-proxy then forwards their traffic.

mod allocator;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use futures::StreamExt;
use ipnet::IpNet;
use k8s_openapi::api::core::v1::Service;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{WatchStreamExt, watcher, watcher::Event},
};
use serde_json::json;

use self::allocator::Allocator;
use crate::Error;

/// The label of the objects that tests make undecodable, so that their own clients can leave them out.
pub const UNDECODABLE_LABEL: &str = "undecodable";

/// The field manager for status updates.
const MANAGER: &str = "portcullis-test-load-balancer";

/// A Service, by namespace and name.
type Name = (String, String);

/// Assigns addresses from one range for each family, in the cluster that `KUBECONFIG` names. It never returns otherwise.
///
/// # Errors
/// If the kubeconfig cannot be used.
pub async fn run(ranges: &[IpNet]) -> Result<(), Error> {
    let client = Client::try_default().await?;
    let mut allocators: Vec<Allocator> = ranges.iter().copied().map(Allocator::new).collect();
    let mut services = BTreeMap::new();
    // kube cannot decode the Services that tests label in this way.
    let decodable = watcher::Config::default().labels(&format!("!{UNDECODABLE_LABEL}"));
    let events = watcher(Api::<Service>::all(client.clone()), decodable);
    let mut events = events.default_backoff().boxed();
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Apply(service) | Event::InitApply(service)) => {
                services.insert(name(&service), service);
            }
            Ok(Event::Delete(service)) => {
                services.remove(&name(&service));
            }
            // The watcher retries after an error.
            Ok(Event::Init | Event::InitDone) | Err(_) => continue,
        }
        let changes = allocators.iter_mut().flat_map(|allocator| allocator.update(services.values()));
        let changed: BTreeSet<Name> = changes.map(|(name, _)| name).collect();
        for (name, service) in services.iter().filter(|(name, _)| changed.contains(name)) {
            let addresses: Vec<IpAddr> =
                allocators.iter().filter_map(|allocator| allocator.address(service)).collect();
            publish(&client, name, &addresses).await;
        }
    }
    Ok(())
}

fn name(service: &Service) -> Name {
    (service.namespace().unwrap_or_default(), service.name_any())
}

/// Writes the addresses into the Service's status.
async fn publish(client: &Client, (namespace, name): &Name, addresses: &[IpAddr]) {
    let ingress: Vec<_> = addresses.iter().map(|ip| json!({"ip": ip})).collect();
    let status = json!({"status": {"loadBalancer": {"ingress": ingress}}});
    let services: Api<Service> = Api::namespaced(client.clone(), namespace);
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    if let Err(error) = services.patch_status(name, &params, &Patch::Merge(status)).await {
        tracing::warn!(namespace, name, %error, "cannot publish the load balancer address");
    }
}
