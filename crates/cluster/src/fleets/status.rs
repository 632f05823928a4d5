//! Computes the addresses and the readiness of a fleet, which become part of its Gateways' statuses.
//!
//! A *fleet* is the proxy pods of one Gateway or GatewayClass, its *owner*. The addresses come from the fleet's live Service, and
//! the readiness from its *workload*: its Deployment or DaemonSet.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Service;
use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::Resource;
use portcullis_store::PublishedAddress;
use serde::Deserialize;
use serde_json::Value;

use super::diff::{id, owned_by, owner};
use super::json::{items, text};
use super::load_balancer;
use super::observed::{ObjectId, ObservedState};
use super::{DesiredFleet, FleetStatus};
use crate::addresses::external_addresses;
use crate::raw::RawObject;

/// The maximum number of addresses in a Gateway's status (`GatewayStatus.addresses`).
const MAX_ADDRESSES: usize = 16;

/// Computes a fleet's status. `write_error` is its latest write error, if any.
pub(super) fn fleet_status(
    observed: &ObservedState,
    fleet: &ObjectKey,
    desired: &DesiredFleet,
    write_error: Option<&Arc<str>>,
) -> FleetStatus {
    let ids: Vec<ObjectId> = match desired {
        DesiredFleet::Objects { manifests, .. } => manifests.iter().map(id).collect(),
        // The desired objects cannot be computed, for example because the settings are invalid. The live objects keep serving, so
        // they still give the addresses and the readiness.
        DesiredFleet::Stay { uid, .. } => owned_by(observed, uid).map(|(id, _)| id.clone()).collect(),
    };
    let update_error = match desired {
        DesiredFleet::Objects { .. } => write_error,
        DesiredFleet::Stay { why, .. } => Some(why),
    };

    let service = live_service(observed, desired, &ids);
    let workload = ids.iter().find(|id| is_workload(id.resource));
    let not_ready = workload.and_then(|id| not_ready_reason(id, live_object(observed, desired, id)));
    let is_ready = workload.is_some() && not_ready.is_none();
    FleetStatus {
        fleet: fleet.clone(),
        addresses: service.and_then(|(id, object)| addresses(observed, id, object)),
        awaits: if is_ready { None } else { update_error.cloned().or(not_ready) },
        load_balancer_error: service.and_then(|(id, object)| load_balancer_error(observed, id, object)),
        update_error: update_error.cloned(),
    }
}

/// A fleet's live Service. This is the desired Service among `ids` if that exists, and otherwise any Service that the fleet owns.
///
/// So an old Service keeps giving the addresses until its replacement exists, and also while the Gateway has no listener and thus
/// no desired Service.
fn live_service<'a>(
    observed: &'a ObservedState,
    desired: &'a DesiredFleet,
    ids: &'a [ObjectId],
) -> Option<(&'a ObjectId, &'a RawObject)> {
    for id in ids {
        if id.resource == Resource::Service
            && let Some(object) = live_object(observed, desired, id)
        {
            return Some((id, object));
        }
    }
    owned_by(observed, desired.uid()).find(|(id, _)| id.resource == Resource::Service)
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
            let (workload_id, _) = owned_by(observed, uid).find(|(id, _)| is_workload(id.resource))?;
            workload_id.clone()
        }
    };
    let object = live_object(observed, desired, &workload)?;
    Some((workload, object))
}

/// The live object with this ID, unless it belongs to another owner. When a Gateway is deleted and created again, the objects of the
/// old Gateway remain for a while, under the names that the new Gateway's objects will have.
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

/// The addresses of a fleet's Service: its external ones, or else for the type `ClusterIP` its cluster IPs.
///
/// `None` if the Service cannot be decoded, or needs the nodes' addresses and those are not listed yet.
fn addresses(observed: &ObservedState, id: &ObjectId, object: &RawObject) -> Option<Arc<[PublishedAddress]>> {
    let is_local = text(&object.content, "/spec/externalTrafficPolicy") == "Local";
    let node_ips = match text(&object.content, "/spec/type") {
        "NodePort" => observed.node_addresses(id, is_local)?,
        _ => Vec::new(),
    };

    let service = decode_service(object)?;
    let is_cluster_ip = service.spec.as_ref().is_some_and(|spec| spec.type_.as_deref() == Some("ClusterIP"));
    let mut addresses = external_addresses(&service, &node_ips);
    if addresses.is_empty() && is_cluster_ip {
        let cluster_ips = service.spec.and_then(|spec| spec.cluster_ips).unwrap_or_default();
        addresses = cluster_ips.iter().filter_map(|ip| ip.parse().ok()).map(PublishedAddress::Ip).collect();
    }
    Some(truncated(addresses))
}

/// Decodes a Service together with its status, which a `RawObject` keeps apart.
fn decode_service(object: &RawObject) -> Option<Service> {
    let mut content = object.content.clone();
    if let Some(fields) = content.as_object_mut()
        && let Some(status) = &object.status
    {
        fields.insert("status".to_owned(), status.clone());
    }
    Service::deserialize(&content).ok()
}

/// Keeps at most [`MAX_ADDRESSES`] addresses, in order. Half of the slots are reserved for IPv6 addresses and half for
/// the others (IPv4 and hostnames), so that neither group crowds out the other. Each may use what the other leaves free.
fn truncated(addresses: Vec<PublishedAddress>) -> Arc<[PublishedAddress]> {
    let ipv6_count = addresses.iter().filter(|address| is_ipv6(address)).count();
    let other_count = addresses.len() - ipv6_count;
    let reserved_for_others = other_count.min(MAX_ADDRESSES / 2);
    let mut ipv6_slots = ipv6_count.min(MAX_ADDRESSES - reserved_for_others);
    let mut other_slots = MAX_ADDRESSES - ipv6_slots;

    let mut kept = Vec::new();
    for address in addresses {
        let free_slots = if is_ipv6(&address) { &mut ipv6_slots } else { &mut other_slots };
        if *free_slots > 0 {
            *free_slots -= 1;
            kept.push(address);
        }
    }
    kept.into()
}

fn is_ipv6(address: &PublishedAddress) -> bool {
    matches!(address, PublishedAddress::Ip(ip) if ip.is_ipv6())
}

/// The errors that the load balancer of a Service reports, as one message. `None` for other types of Service.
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

    let ready_field = if id.resource == Resource::DaemonSet { "numberReady" } else { "readyReplicas" };
    let ready_count = object.status.as_ref().and_then(|status| status.get(ready_field)?.as_i64());
    if ready_count.unwrap_or_default() > 0 {
        return None;
    }

    let messages = failure_messages(object);
    let details = if messages.is_empty() { String::new() } else { format!(": {}", messages.join("; ")) };
    Some(format!("no pod of {name} is ready{details}").into())
}

/// A Deployment's messages about pods that cannot be created or exceed the progress deadline.
fn failure_messages(object: &RawObject) -> Vec<String> {
    let Some(status) = &object.status else { return Vec::new() };
    let failures = items(status, "/conditions").filter(|condition| {
        let type_and_status = (text(condition, "/type"), text(condition, "/status"));
        matches!(type_and_status, ("ReplicaFailure", "True") | ("Progressing", "False"))
    });
    failures.filter_map(|condition| condition.get("message")?.as_str().map(str::to_owned)).collect()
}
