//! Gateways and their listeners. They are read from the objects, since the model lacks the listeners that are not served.

use std::collections::BTreeMap;

use jiff::Timestamp;
use portcullis_api::listener::{Listener, ListenerStatus};
use portcullis_api::status::Condition;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::Snapshot;
use portcullis_controller_core::conditions::is_problem;
use portcullis_model::{ListenerId, Origin};
use portcullis_resolve::Status;

use super::configuration::ServedListeners;
use super::{GatewaySummary, Health, ListenerSummary, certificates};
use crate::EffectivePolicies;
use crate::effective_policies::PolicyScope;
use crate::origin::origin;

/// The Gateways that have a status, which are those managed here.
pub(super) fn summaries(
    snapshot: &Snapshot,
    served: &ServedListeners<'_>,
    policies: &EffectivePolicies,
    now: Timestamp,
) -> Vec<GatewaySummary> {
    let context = ListenerContext { served, policies, now };
    let managed = |kind| {
        snapshot.store.list(kind).filter_map(|object| {
            let (key, status) = snapshot.resolved.statuses.get_key_value(&object.key())?;
            Some((key, object, &**status))
        })
    };
    let mut gateways = BTreeMap::new();
    for (key, object, status) in managed(Kind::Gateway).chain(managed(Kind::ListenerSet)) {
        match (object, status) {
            (Object::Gateway(gateway), Status::Gateway(status)) => {
                let object = origin(key);
                let addresses = status.addresses.iter().map(|address| address.value.to_string()).collect();
                let listeners = context.summaries(&object, key, &gateway.spec.listeners, &status.listeners);
                gateways.insert(key.clone(), GatewaySummary { object, addresses, listeners });
            }
            (Object::ListenerSet(set), Status::ListenerSet(status)) => {
                let parent = crate::offline::gateway_of(&snapshot.store, key);
                let Some(gateway) = gateways.get_mut(&parent) else { continue };
                let listeners =
                    context.summaries(&gateway.object, key, &set.spec.listeners, &status.listeners);
                gateway.listeners.extend(listeners);
            }
            _ => {}
        }
    }
    gateways.into_values().collect()
}

struct ListenerContext<'a> {
    served: &'a ServedListeners<'a>,
    policies: &'a EffectivePolicies,
    now: Timestamp,
}

impl ListenerContext<'_> {
    /// The listeners that `owner`, a Gateway or ListenerSet, defines.
    fn summaries(
        &self,
        gateway: &Origin,
        owner: &ObjectKey,
        listeners: &[Listener],
        statuses: &[ListenerStatus],
    ) -> Vec<ListenerSummary> {
        let summary = |listener: &Listener| {
            let id = ListenerId {
                gateway: gateway.clone(),
                owner: origin(owner),
                name: listener.name.as_str().into(),
            };
            let status = statuses.iter().find(|status| status.name == listener.name);
            let served =
                || self.served.get(&id).into_iter().flat_map(|served| certificates::served_by(served));
            let by_conditions = status.map_or(Health::Failing, |status| health(&status.conditions));
            let by_certificates = served().map(|certificate| certificates::health(certificate, self.now));
            let policies = self.policies.on(owner).iter().filter(|scope| scope.covers(&id));
            ListenerSummary {
                protocol: listener.protocol.as_str().to_owned(),
                port: listener.port.get(),
                hostname: listener.hostname.as_deref().map(str::to_owned),
                attached_routes: status
                    .and_then(|status| status.attached_routes.try_into().ok())
                    .unwrap_or(0),
                health: by_certificates.fold(by_conditions, Health::max),
                certificates: served().map(|certificate| certificate.origin().clone()).collect(),
                policies: policies.map(PolicyScope::summary).collect(),
                id: id.clone(),
            }
        };
        listeners.iter().map(summary).collect()
    }
}

/// A listener fails if it is not programmed.
pub(super) fn health(conditions: &[Condition]) -> Health {
    let unhealthy = conditions.iter().filter(|one| is_problem(&one.condition_type, one.status.as_str()));
    let health = unhealthy.map(|condition| match &*condition.condition_type {
        "Accepted" | "Programmed" => Health::Failing,
        _ => Health::Degraded,
    });
    health.max().unwrap_or(Health::Healthy)
}
