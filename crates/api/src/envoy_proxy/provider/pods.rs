//! The proxies' pods and workloads.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::{
    apps::v1::{DaemonSetUpdateStrategy, DeploymentStrategy},
    core::v1::{
        Affinity, Container, EnvVar, LocalObjectReference, PodSecurityContext, ResourceRequirements,
        SecurityContext, Toleration, TopologySpreadConstraint, Volume, VolumeMount,
    },
};

use super::Patch;
use crate::{cel::envoy_proxies as rules, core_shapes::EmbeddedValue, schema::object};

object! {
    /// The Deployment of proxies.
    pub struct DeploymentSettings {
        /// A patch to the generated object.
        pub patch: Option<Patch>,
        /// The number of pods; 1 if absent.
        pub replicas: Option<i32>,
        /// The rollout strategy.
        pub strategy: Option<EmbeddedValue<DeploymentStrategy>>,
        /// The pods.
        pub pod: Option<PodSettings>,
        /// The container of the proxy.
        pub container: Option<ContainerSettings>,
        /// Additional init containers.
        pub init_containers as "initContainers": Vec<EmbeddedValue<Container>>,
        /// The name of the Deployment.
        pub name: Option<Arc<str>>,
    }
}

object! {
    /// The DaemonSet of proxies.
    pub struct DaemonSetSettings {
        /// A patch to the generated object.
        pub patch: Option<Patch>,
        /// The update strategy.
        pub strategy: Option<EmbeddedValue<DaemonSetUpdateStrategy>>,
        /// The pods.
        pub pod: Option<PodSettings>,
        /// The container of the proxy.
        pub container: Option<ContainerSettings>,
        /// The name of the DaemonSet.
        pub name: Option<Arc<str>>,
    }
}

object! {
    /// The pods of proxies.
    pub struct PodSettings {
        /// Annotations.
        pub annotations: BTreeMap<Arc<str>, Arc<str>>,
        /// Labels.
        pub labels: BTreeMap<Arc<str>, Arc<str>>,
        /// The pod security context.
        pub security_context as "securityContext": Option<EmbeddedValue<PodSecurityContext>>,
        /// Node and pod affinity.
        pub affinity: Option<EmbeddedValue<Affinity>>,
        /// Tolerations.
        pub tolerations: Vec<EmbeddedValue<Toleration>>,
        /// Additional volumes.
        pub volumes: Vec<EmbeddedValue<Volume>>,
        /// Image pull secrets.
        pub image_pull_secrets as "imagePullSecrets": Vec<EmbeddedValue<LocalObjectReference>>,
        /// The node selector.
        pub node_selector as "nodeSelector": BTreeMap<Arc<str>, Arc<str>>,
        /// Topology spread constraints.
        pub topology_spread_constraints as "topologySpreadConstraints":
            Vec<EmbeddedValue<TopologySpreadConstraint>>,
        /// The PriorityClass of the pods.
        pub priority_class_name as "priorityClassName": Option<Arc<str>>,
    }
}

object! {
    /// The container of the proxy.
    pub struct ContainerSettings {
        /// Additional environment variables.
        pub env: Vec<EmbeddedValue<EnvVar>>,
        /// Resource requests and limits.
        pub resources: Option<EmbeddedValue<ResourceRequirements>>,
        /// The container security context.
        pub security_context as "securityContext": Option<EmbeddedValue<SecurityContext>>,
        /// The image.
        pub image: Option<Arc<str>> [.rules(&[&rules::IMAGE_NAME])],
        /// The image repository. The default tag is kept.
        pub image_repository as "imageRepository": Option<Arc<str>> [.rules(&[&rules::REPOSITORY_NAME])],
        /// Additional volume mounts.
        pub volume_mounts as "volumeMounts": Vec<EmbeddedValue<VolumeMount>>,
    }
    rules rules::CONTAINER
}
