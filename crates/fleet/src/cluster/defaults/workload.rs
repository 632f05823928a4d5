//! Fills the operator's defaults into an EnvoyProxy's settings for the proxy pods: for their *workload* (a Deployment or a DaemonSet), its autoscaler and
//! its disruption budget.

use std::collections::BTreeMap;

use portcullis_api::core_shapes::EmbeddedValue;
use portcullis_api::envoy_proxy::provider::KubernetesProvider;
use portcullis_api::envoy_proxy::provider::pods::{
    ContainerSettings, DaemonSetSettings, DeploymentSettings, PodSettings,
};

use super::{fill_field, fill_list, fill_map};
use crate::cluster::Fleet;
use crate::cluster::workload::{container_settings, pod_settings};

const UNSET_DEPLOYMENT: DeploymentSettings = DeploymentSettings {
    patch: None,
    replicas: None,
    strategy: None,
    pod: None,
    container: None,
    init_containers: Vec::new(),
    name: None,
};

const UNSET_DAEMON_SET: DaemonSetSettings =
    DaemonSetSettings { patch: None, strategy: None, pod: None, container: None, name: None };

const UNSET_POD: PodSettings = PodSettings {
    annotations: BTreeMap::new(),
    labels: BTreeMap::new(),
    security_context: None,
    affinity: None,
    tolerations: Vec::new(),
    volumes: Vec::new(),
    image_pull_secrets: Vec::new(),
    node_selector: BTreeMap::new(),
    topology_spread_constraints: Vec::new(),
    priority_class_name: None,
};

/// Fills in what `settings` leave unset. The defaults for pods and containers apply to either kind of workload.
pub(super) fn fill(settings: &mut KubernetesProvider, defaults: &KubernetesProvider, fleet: &Fleet) {
    let (pod, container) = if is_daemon_set(settings, defaults) {
        let daemon_set = settings.daemon_set.get_or_insert(UNSET_DAEMON_SET);
        if let Some(defaults) = &defaults.daemon_set {
            fill_field(&mut daemon_set.strategy, defaults.strategy.as_ref());
        }
        (&mut daemon_set.pod, &mut daemon_set.container)
    } else {
        // The default disruption budget is only for a Deployment, because draining a node does not evict the pods of a DaemonSet.
        fill_field(&mut settings.disruption_budget, defaults.disruption_budget.as_ref());
        let deployment = settings.deployment.get_or_insert(UNSET_DEPLOYMENT);
        // If the EnvoyProxy sets a number of replicas, the default autoscaler is left out, since it would override that number.
        if deployment.replicas.is_none() {
            fill_field(&mut settings.scaling, defaults.scaling.as_ref());
        }
        if let Some(defaults) = &defaults.deployment {
            fill_field(&mut deployment.replicas, defaults.replicas.as_ref());
            fill_field(&mut deployment.strategy, defaults.strategy.as_ref());
            fill_by_key(&mut deployment.init_containers, &defaults.init_containers, "name");
        }
        (&mut deployment.pod, &mut deployment.container)
    };

    if let Some(defaults) = pod_settings(defaults) {
        fill_pod(pod.get_or_insert(UNSET_POD), defaults, fleet);
    }
    if let Some(defaults) = container_settings(defaults) {
        fill_container(container.get_or_insert_with(|| defaults.clone()), defaults);
    }
}

/// Whether the pods run as a DaemonSet.
///
/// If the EnvoyProxy has settings for a DaemonSet or for a Deployment, that decides. An autoscaler implies a Deployment. Otherwise the defaults decide.
fn is_daemon_set(settings: &KubernetesProvider, defaults: &KubernetesProvider) -> bool {
    let needs_deployment = settings.deployment.is_some() || settings.scaling.is_some();
    settings.daemon_set.is_some() || (defaults.daemon_set.is_some() && !needs_deployment)
}

fn fill_pod(pod: &mut PodSettings, defaults: &PodSettings, fleet: &Fleet) {
    fill_map(&mut pod.annotations, &defaults.annotations, &fleet.annotations);
    fill_map(&mut pod.labels, &defaults.labels, &fleet.labels);
    fill_field(&mut pod.security_context, defaults.security_context.as_ref());
    fill_field(&mut pod.affinity, defaults.affinity.as_ref());
    fill_list(&mut pod.tolerations, &defaults.tolerations);
    fill_by_key(&mut pod.volumes, &defaults.volumes, "name");
    fill_by_key(&mut pod.image_pull_secrets, &defaults.image_pull_secrets, "name");

    // Unlike labels, node selectors are not merged. Two selectors together might match no node.
    if pod.node_selector.is_empty() {
        pod.node_selector.clone_from(&defaults.node_selector);
    }

    fill_list(&mut pod.topology_spread_constraints, &defaults.topology_spread_constraints);
    fill_field(&mut pod.priority_class_name, defaults.priority_class_name.as_ref());
}

fn fill_container(container: &mut ContainerSettings, defaults: &ContainerSettings) {
    fill_by_key(&mut container.env, &defaults.env, "name");
    fill_field(&mut container.resources, defaults.resources.as_ref());
    fill_field(&mut container.security_context, defaults.security_context.as_ref());

    // The image and the repository are alternatives, so a default for one must not override the other.
    if container.image.is_none() && container.image_repository.is_none() {
        container.image.clone_from(&defaults.image);
        container.image_repository.clone_from(&defaults.image_repository);
    }
    fill_by_key(&mut container.volume_mounts, &defaults.volume_mounts, "mountPath");
}

/// Adds each default entry, unless the list has an entry with the same value in the field `key`. The defaults go first, so that a user's environment
/// variable can refer to a default one: Kubernetes only expands references to earlier variables.
fn fill_by_key<T>(list: &mut Vec<EmbeddedValue<T>>, defaults: &[EmbeddedValue<T>], key: &str) {
    let is_missing = |default: &&EmbeddedValue<T>| {
        list.iter().all(|entry| entry.as_json().get(key) != default.as_json().get(key))
    };
    let mut filled: Vec<EmbeddedValue<T>> = defaults.iter().filter(is_missing).cloned().collect();
    filled.append(list);
    *list = filled;
}
