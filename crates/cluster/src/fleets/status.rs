//! The addresses and readiness of a fleet (a set of proxy pods), from its live Service and Deployment or DaemonSet.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Service;
use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::Resource;
use portcullis_store::PublishedAddress;
use serde::Deserialize;
use serde_json::Value;

use super::diff::{id, owned_by, owner};
use super::json::text;
use super::load_balancer;
use super::observed::{ObjectId, ObservedState};
use super::{DesiredFleet, FleetStatus};
use crate::addresses::external_addresses;
use crate::raw::RawObject;

/// The maximum number of addresses in a Gateway's status (`GatewayStatus.addresses`).
const MAX_ADDRESSES: usize = 16;

/// Computes a fleet's status. `failure` is its latest write error, if any.
pub(super) fn fleet_status(
    observed: &ObservedState,
    fleet: &ObjectKey,
    desired: &DesiredFleet,
    failure: Option<&Arc<str>>,
) -> FleetStatus {
    let (ids, update_error): (Vec<ObjectId>, _) = match desired {
        DesiredFleet::Objects { manifests, .. } => (manifests.iter().map(id).collect(), failure),
        // The live objects keep serving, so they still give the addresses and the readiness.
        DesiredFleet::Stay { uid, why } => {
            (owned_by(observed, uid).map(|(id, _)| id.clone()).collect(), Some(why))
        }
    };
    let live = |id: &ObjectId| live_object(observed, desired, id);
    // The Service that it has counts while it has no listener, and until its replacement exists.
    let is_service = |id: &ObjectId| id.resource == Resource::Service;
    let desired_service = ids.iter().filter(|id| is_service(id)).find_map(|id| Some((id, live(id)?)));
    let service =
        desired_service.or_else(|| owned_by(observed, desired.uid()).find(|(id, _)| is_service(id)));
    let workload = ids.iter().find(|id| is_workload(id.resource));
    let not_ready = workload.and_then(|workload| not_ready_reason(workload, live(workload)));
    let is_ready = workload.is_some() && not_ready.is_none();
    FleetStatus {
        fleet: fleet.clone(),
        addresses: service.and_then(|(id, object)| addresses(observed, id, object)),
        awaits: if is_ready { None } else { update_error.cloned().or(not_ready) },
        load_balancer_error: service.and_then(|(id, object)| load_balancer_error(observed, id, object)),
        update_error: update_error.cloned(),
    }
}

/// A fleet's live Deployment or DaemonSet.
pub(super) fn live_workload<'a>(
    observed: &'a ObservedState,
    desired: &DesiredFleet,
) -> Option<(ObjectId, &'a RawObject)> {
    let workload = match desired {
        DesiredFleet::Objects { manifests, .. } => {
            id(manifests.iter().find(|manifest| is_workload(manifest.resource))?)
        }
        DesiredFleet::Stay { uid, .. } => {
            owned_by(observed, uid).find(|(id, _)| is_workload(id.resource))?.0.clone()
        }
    };
    let object = live_object(observed, desired, &workload)?;
    Some((workload, object))
}

/// When a Gateway is deleted and created again, the old one's objects still have the new one's names for a while.
fn live_object<'a>(
    observed: &'a ObservedState,
    desired: &DesiredFleet,
    id: &ObjectId,
) -> Option<&'a RawObject> {
    observed.get(id).filter(|object| owner(object).is_none_or(|owner| owner == &**desired.uid()))
}

fn is_workload(resource: Resource) -> bool {
    matches!(resource, Resource::Deployment | Resource::DaemonSet)
}

fn addresses(observed: &ObservedState, id: &ObjectId, object: &RawObject) -> Option<Arc<[PublishedAddress]>> {
    let is_local = text(&object.content, "/spec/externalTrafficPolicy") == "Local";
    let nodes = match text(&object.content, "/spec/type") {
        "NodePort" => observed.node_addresses(id, is_local)?,
        _ => Vec::new(),
    };
    let mut with_status = object.content.clone();
    if let (Value::Object(with_status), Some(status)) = (&mut with_status, &object.status) {
        with_status.insert("status".to_owned(), status.clone());
    }
    let service = Service::deserialize(&with_status).ok()?;
    let is_in_cluster = service.spec.as_ref().is_some_and(|spec| spec.type_.as_deref() == Some("ClusterIP"));
    let mut addresses = external_addresses(&service, &nodes);
    if addresses.is_empty() && is_in_cluster {
        let cluster_ips = service.spec.and_then(|spec| spec.cluster_ips).unwrap_or_default();
        addresses = cluster_ips.iter().filter_map(|ip| ip.parse().ok()).map(PublishedAddress::Ip).collect();
    }
    Some(truncated(addresses))
}

/// Truncates to [`MAX_ADDRESSES`]. IPv6 and other addresses each get at least half of the slots if they need them.
fn truncated(mut addresses: Vec<PublishedAddress>) -> Arc<[PublishedAddress]> {
    let is_ipv6 = |address: &PublishedAddress| matches!(address, PublishedAddress::Ip(ip) if ip.is_ipv6());
    let ipv6 = addresses.iter().filter(|address| is_ipv6(address)).count();
    let mut ipv6_left = ipv6.min(MAX_ADDRESSES - (addresses.len() - ipv6).min(MAX_ADDRESSES / 2));
    let mut others_left = MAX_ADDRESSES - ipv6_left;
    addresses.retain(|address| {
        let left = if is_ipv6(address) { &mut ipv6_left } else { &mut others_left };
        left.checked_sub(1).map(|rest| *left = rest).is_some()
    });
    addresses.into()
}

fn load_balancer_error(observed: &ObservedState, id: &ObjectId, object: &RawObject) -> Option<Arc<str>> {
    if text(&object.content, "/spec/type") != "LoadBalancer" {
        return None;
    }
    let status = object.status.as_ref().unwrap_or(&Value::Null);
    let errors = load_balancer::errors(status, observed.attempts(&id.namespace, object.uid()))?;
    Some(format!("the load balancer of Service {}/{} reports: {errors}", id.namespace, id.name).into())
}

/// Why the workload has no ready pod, or `None` if it has one.
fn not_ready_reason(id: &ObjectId, live: Option<&RawObject>) -> Option<Arc<str>> {
    let name = format!("{} {}/{}", id.resource.kind(), id.namespace, id.name);
    let Some(object) = live else { return Some(format!("{name} is being created").into()) };
    let count = |field: &str| {
        object.status.as_ref().and_then(|status| status.get(field)?.as_i64()).unwrap_or_default()
    };
    let ready =
        if id.resource == Resource::DaemonSet { count("numberReady") } else { count("readyReplicas") };
    if ready > 0 {
        return None;
    }
    let message = failure_messages(object);
    let message = if message.is_empty() { String::new() } else { format!(": {}", message.join("; ")) };
    Some(format!("no pod of {name} is ready{message}").into())
}

/// A Deployment's messages about pods that cannot be created or exceed the progress deadline.
fn failure_messages(object: &RawObject) -> Vec<String> {
    let conditions = object.status.as_ref().and_then(|status| status.get("conditions")?.as_array());
    let is_failure = |condition: &&Value| {
        let text = |field: &str| condition.get(field).and_then(Value::as_str).unwrap_or_default();
        matches!((text("type"), text("status")), ("ReplicaFailure", "True") | ("Progressing", "False"))
    };
    let messages = conditions.into_iter().flatten().filter(is_failure);
    messages.filter_map(|condition| condition.get("message")?.as_str().map(str::to_owned)).collect()
}
