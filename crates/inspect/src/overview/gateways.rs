//! The Gateways and listeners in an overview.
//!
//! They are read from the Kubernetes objects and their statuses. The proxy's configuration is not enough, because it
//! lacks the listeners that are not served, and the overview must show those as failing.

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

    let mut gateways = BTreeMap::new();
    // Gateways come first, so that each ListenerSet finds its parent.
    for object in snapshot.store.list(Kind::Gateway).chain(snapshot.store.list(Kind::ListenerSet)) {
        let Some((key, status)) = snapshot.resolved.statuses.get_key_value(&object.key()) else { continue };
        match (object, &**status) {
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
        let mut summaries = Vec::new();
        for listener in listeners {
            let status = statuses.iter().find(|status| status.name == listener.name);
            summaries.push(self.summary(gateway, owner, listener, status));
        }
        summaries
    }

    fn summary(
        &self,
        gateway: &Origin,
        owner: &ObjectKey,
        listener: &Listener,
        status: Option<&ListenerStatus>,
    ) -> ListenerSummary {
        let id = ListenerId {
            gateway: gateway.clone(),
            owner: origin(owner),
            name: listener.name.as_str().into(),
        };

        // A listener is as healthy as the worst of its conditions and certificates.
        let mut worst_health = status.map_or(Health::Failing, |status| health(&status.conditions));
        let mut certificate_objects = Vec::new();
        if let Some(served) = self.served.get(&id) {
            for certificate in certificates::presented_by(served) {
                worst_health = worst_health.max(certificates::health(certificate, self.now));
                certificate_objects.push(certificate.origin().clone());
            }
        }

        let policies = self.policies.on(owner).iter().filter(|scope| scope.covers(&id));
        ListenerSummary {
            protocol: listener.protocol.as_str().to_owned(),
            port: listener.port.get(),
            hostname: listener.hostname.as_deref().map(str::to_owned),
            attached_routes: status.and_then(|status| status.attached_routes.try_into().ok()).unwrap_or(0),
            health: worst_health,
            certificates: certificate_objects,
            policies: policies.map(PolicyScope::summary).collect(),
            id,
        }
    }
}

/// A listener's health by its conditions: failing if it is not accepted or not programmed,
/// and degraded by any other problem.
pub(super) fn health(conditions: &[Condition]) -> Health {
    let unhealthy = conditions
        .iter()
        .filter(|condition| is_problem(&condition.condition_type, condition.status.as_str()));
    let health = unhealthy.map(|condition| match &*condition.condition_type {
        "Accepted" | "Programmed" => Health::Failing,
        _ => Health::Degraded,
    });
    health.max().unwrap_or(Health::Healthy)
}
