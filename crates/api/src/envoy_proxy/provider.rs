//! Where proxies run, and the objects that are created for them.

pub mod pods;
pub mod scaling;
pub mod service;

use std::sync::Arc;

use serde_json::Value;

use crate::{
    cel::envoy_proxies as rules,
    schema::{object, open_enum},
};

object! {
    /// Where proxies run.
    pub struct Provider {
        /// Which of the fields applies.
        pub provider_type as "type": ProviderType,
        /// Local processes on the controller's host.
        pub host: Option<HostProvider>,
        /// Pods in the cluster.
        pub kubernetes: Option<KubernetesProvider>,
    }
}

open_enum! {
    /// Where proxies run.
    pub enum ProviderType {
        /// Pods in the cluster.
        Kubernetes = "Kubernetes",
        /// Local processes on the controller's host.
        Host = "Host",
    }
}

object! {
    /// Proxies that run as local processes.
    #[derive(Eq)]
    pub struct HostProvider {
        /// The version of Envoy to run.
        pub envoy_version as "envoyVersion": Option<Arc<str>>,
    }
}

object! {
    /// The Kubernetes objects that are created for proxies.
    pub struct KubernetesProvider {
        /// A Deployment.
        pub deployment as "envoyDeployment": Option<pods::DeploymentSettings>,
        /// A DaemonSet instead.
        pub daemon_set as "envoyDaemonSet": Option<pods::DaemonSetSettings>,
        /// A HorizontalPodAutoscaler.
        pub scaling as "envoyHpa": Option<scaling::ScalingSettings>,
        /// A PodDisruptionBudget.
        pub disruption_budget as "envoyPDB": Option<scaling::DisruptionBudgetSettings>,
        /// A Service.
        pub service as "envoyService": Option<service::ServiceSettings>,
        /// A ServiceAccount.
        pub service_account as "envoyServiceAccount": Option<service::ServiceAccountSettings>,
        /// Whether containers listen directly on the listeners' ports, even below 1024.
        pub use_listener_port_as_container_port as "useListenerPortAsContainerPort": Option<bool>,
    }
    rules rules::KUBERNETES
}

object! {
    /// A patch to a generated object.
    pub struct Patch {
        /// `StrategicMerge` (the default) or `JSONMerge`. The CRD accepts any string.
        pub patch_type as "type": Option<Arc<str>>,
        /// The patch.
        pub value: Value = crate::schema::RequiredField,
    }
}
