//! The *workload* of a fleet: the Deployment or DaemonSet that runs the proxy pods of one Gateway or GatewayClass.

use portcullis_api::envoy_proxy::provider::pods::{ContainerSettings, PodSettings};
use portcullis_api::envoy_proxy::provider::{KubernetesProvider, Patch, ProviderType};
use serde_json::{Map, Value, json};

use super::manifest::{ManifestBuilder, ObjectOverrides, Resource};
use super::network::PodNetwork;
use super::{Fleet, PodInputs, envoy_gateway, metadata, pods};

/// Adds the fleet's Deployment or DaemonSet, with the user's patch applied.
pub(super) fn add(
    fleet: &Fleet,
    inputs: &PodInputs,
    network: PodNetwork,
    min_ready_seconds: Option<u64>,
    builder: &mut ManifestBuilder,
) {
    let (resource, _) = fleet.workload();
    let mut spec = Map::new();
    spec.insert("selector".to_owned(), json!({"matchLabels": metadata::selector(fleet)}));
    spec.insert("template".to_owned(), pods::template(fleet, inputs, network, builder));
    if let Some(seconds) = min_ready_seconds {
        spec.insert("minReadySeconds".to_owned(), seconds.into());
    }

    let overrides = match resource {
        Resource::DaemonSet => configure_daemon_set(fleet, &mut spec),
        _ => configure_deployment(fleet, &mut spec),
    };
    let patch = envoy_gateway::adapt_workload_patch(fleet, &inputs.program, network, builder);
    let overrides = ObjectOverrides { patch: patch.as_ref(), ..overrides };
    builder.add(fleet, resource, &overrides, json!({"spec": spec}));
}

/// Sets the fields of `spec` that only a DaemonSet has. Returns the user's overrides for it, without the patch.
fn configure_daemon_set<'a>(fleet: &'a Fleet, spec: &mut Map<String, Value>) -> ObjectOverrides<'a> {
    let settings = fleet.kubernetes().and_then(|settings| settings.daemon_set.as_ref());
    if let Some(strategy) = settings.and_then(|settings| settings.strategy.as_ref()) {
        spec.insert("updateStrategy".to_owned(), strategy.as_json().clone());
    }
    ObjectOverrides {
        field: "envoyDaemonSet",
        name: settings.and_then(|settings| settings.name.as_deref()),
        ..ObjectOverrides::default()
    }
}

/// Sets the fields of `spec` that only a Deployment has. Returns the user's overrides for it, without the patch.
fn configure_deployment<'a>(fleet: &'a Fleet, spec: &mut Map<String, Value>) -> ObjectOverrides<'a> {
    let settings = fleet.kubernetes();
    let has_autoscaler = settings.is_some_and(|settings| settings.scaling.is_some());
    let deployment = settings.and_then(|settings| settings.deployment.as_ref());

    // `replicas` is set only if the user gives a number and there is no autoscaler. Otherwise it is left to whatever scales the Deployment.
    if !has_autoscaler && let Some(replicas) = deployment.and_then(|deployment| deployment.replicas) {
        spec.insert("replicas".to_owned(), replicas.into());
    }

    let user_strategy = deployment.and_then(|deployment| deployment.strategy.as_ref());
    let strategy = user_strategy.map_or_else(rolling_update_strategy, |strategy| strategy.as_json().clone());
    spec.insert("strategy".to_owned(), strategy);
    ObjectOverrides {
        field: "envoyDeployment",
        name: deployment.and_then(|deployment| deployment.name.as_deref()),
        ..ObjectOverrides::default()
    }
}

/// The default strategy of a Deployment, which removes a pod only once its replacement is ready.
fn rolling_update_strategy() -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": "25%"}})
}

impl Fleet {
    /// The EnvoyProxy's `provider.kubernetes`, if the provider type is Kubernetes.
    pub(super) fn kubernetes(&self) -> Option<&KubernetesProvider> {
        let provider = self.settings.as_ref()?.provider.as_ref()?;
        if provider.provider_type != ProviderType::Kubernetes {
            return None;
        }
        provider.kubernetes.as_ref()
    }

    /// The kind and name of the workload.
    #[must_use]
    pub fn workload(&self) -> (Resource, String) {
        let settings = self.kubernetes();
        let daemon_set = settings.and_then(|settings| settings.daemon_set.as_ref());
        let deployment = settings.and_then(|settings| settings.deployment.as_ref());
        let (resource, name) = match daemon_set {
            Some(daemon_set) => (Resource::DaemonSet, daemon_set.name.as_deref()),
            None => (Resource::Deployment, deployment.and_then(|deployment| deployment.name.as_deref())),
        };
        (resource, name.map_or_else(|| self.name(), str::to_owned))
    }

    /// The user's patch of the workload.
    pub(super) fn workload_patch(&self) -> Option<&Patch> {
        let settings = self.kubernetes()?;
        match &settings.daemon_set {
            Some(daemon_set) => daemon_set.patch.as_ref(),
            None => settings.deployment.as_ref()?.patch.as_ref(),
        }
    }

    /// The path of the workload's patch in the EnvoyProxy, under `spec`.
    pub(super) fn workload_patch_path(&self) -> String {
        format!("provider.kubernetes.envoy{}.patch", self.workload().0.kind())
    }

    /// Whether the settings give the fleet a number of replicas or an autoscaler.
    pub(super) fn is_replicated(&self) -> bool {
        let Some(settings) = self.kubernetes() else { return false };
        let replicas = settings.deployment.as_ref().and_then(|deployment| deployment.replicas);
        replicas.is_some() || settings.scaling.is_some()
    }

    /// The user's pod settings.
    pub(super) fn pod_settings(&self) -> Option<&PodSettings> {
        pod_settings(self.kubernetes()?)
    }

    /// The user's settings for the proxy container.
    pub(super) fn container_settings(&self) -> Option<&ContainerSettings> {
        container_settings(self.kubernetes()?)
    }
}

/// The pod settings of either kind of workload.
pub(super) fn pod_settings(settings: &KubernetesProvider) -> Option<&PodSettings> {
    match &settings.daemon_set {
        Some(daemon_set) => daemon_set.pod.as_ref(),
        None => settings.deployment.as_ref()?.pod.as_ref(),
    }
}

/// The settings for the proxy container of either kind of workload.
pub(super) fn container_settings(settings: &KubernetesProvider) -> Option<&ContainerSettings> {
    match &settings.daemon_set {
        Some(daemon_set) => daemon_set.container.as_ref(),
        None => settings.deployment.as_ref()?.container.as_ref(),
    }
}
