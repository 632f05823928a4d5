//! Keeps the running pods of each fleet (the proxies of one Gateway or GatewayClass), and the address at which each pod serves
//! its metrics. The controller connects to those addresses to show traffic in the dashboard.
//!
//! The addresses are taken from the pods' statuses, which the kubelets write. They are deliberately not taken from EndpointSlices.
//! Whoever can write an EndpointSlice in a Gateway's namespace could otherwise make the controller connect to any address.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_fleet::cluster::{FLEET, METRICS_PORT_NAME, fleet_label};
use serde_json::Value;

use super::json::{items, text};
use crate::raw::RawObject;

/// A running pod of a fleet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetPod {
    /// The pod's name.
    pub name: Arc<str>,
    /// The pod's IP address and metrics port.
    pub metrics_address: SocketAddr,
    /// Whether the pod is being deleted.
    pub is_terminating: bool,
}

/// The running pods of all fleets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetPods {
    /// The pods, by namespace and [`FLEET`] label.
    by_fleet: BTreeMap<(String, String), Vec<FleetPod>>,
}

impl FleetPods {
    /// The pods of this Gateway's or GatewayClass's fleet, ordered by name. `class_namespace` is the namespace of the
    /// fleets that GatewayClasses own.
    #[must_use]
    pub fn of(&self, owner: &ObjectKey, class_namespace: &str) -> &[FleetPod] {
        let namespace = if owner.kind == Kind::GatewayClass { class_namespace } else { &owner.namespace };
        self.by_fleet.get(&(namespace.to_owned(), fleet_label(owner))).map_or(&[], Vec::as_slice)
    }

    pub(super) fn insert(&mut self, namespace: &str, observed: &ObservedPod) {
        let fleet = (namespace.to_owned(), observed.fleet_label.clone());
        self.by_fleet.entry(fleet).or_default().push(observed.pod.clone());
    }
}

/// A running pod, with the label that says which fleet it belongs to.
#[derive(Debug)]
pub(super) struct ObservedPod {
    fleet_label: String,
    pod: FleetPod,
}

impl ObservedPod {
    /// Reads a pod. `None` unless it is running and has a metrics port. A pod that has ended still shows its IP address, but another
    /// pod may have that address by now.
    pub(super) fn from_pod(pod: &RawObject) -> Option<ObservedPod> {
        let status = pod.status.as_ref().filter(|status| text(status, "/phase") == "Running")?;
        let ip: IpAddr = text(status, "/podIP").parse().ok()?;

        let mut ports =
            items(&pod.content, "/spec/containers").flat_map(|container| items(container, "/ports"));
        let metrics_port = ports.find(|port| text(port, "/name") == METRICS_PORT_NAME)?;
        let port = u16::try_from(metrics_port.get("containerPort").and_then(Value::as_u64)?).ok()?;
        let fleet_label = pod.content.pointer("/metadata/labels")?.get(FLEET)?.as_str()?.to_owned();
        let pod = FleetPod {
            name: pod.name().into(),
            metrics_address: SocketAddr::new(ip, port),
            is_terminating: !text(&pod.content, "/metadata/deletionTimestamp").is_empty(),
        };
        Some(ObservedPod { fleet_label, pod })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_fleet_has_only_the_running_pods_with_its_label_in_its_namespace() {
        let mut pods = FleetPods::default();
        for (namespace, name, label, phase) in [
            ("shop", "running", "gateway.web", "Running"),
            ("shop", "evicted", "gateway.web", "Failed"),
            ("shop", "of-another-gateway", "gateway.api", "Running"),
            ("tenant", "of-another-namespace", "gateway.web", "Running"),
            ("tenant", "claims-the-class", "class.merged", "Running"),
            ("portcullis", "merged", "class.merged", "Running"),
        ] {
            let ports =
                json!([{"name": "http", "containerPort": 80}, {"name": "observed", "containerPort": 19002}]);
            let pod = json!({
                "metadata": {"namespace": namespace, "name": name, "labels": {FLEET: label}},
                "spec": {"containers": [{"name": "sidecar"}, {"ports": ports}]},
                "status": {"phase": phase, "podIP": "10.0.0.7"},
            });
            if let Some(observed) = ObservedPod::from_pod(&serde_json::from_value(pod).unwrap()) {
                pods.insert(namespace, &observed);
            }
        }
        let metrics_address = "10.0.0.7:19002".parse().unwrap();
        let only = |name: &str| [FleetPod { name: name.into(), metrics_address, is_terminating: false }];
        assert_eq!(pods.of(&ObjectKey::new(Kind::Gateway, "shop", "web"), "portcullis"), only("running"));
        assert_eq!(pods.of(&ObjectKey::new(Kind::GatewayClass, "", "merged"), "portcullis"), only("merged"));
    }
}
