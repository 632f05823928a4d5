//! Autoscaling and disruption budgets for proxies.

use std::sync::Arc;

use k8s_openapi::api::autoscaling::v2::{HorizontalPodAutoscalerBehavior, MetricSpec};

use super::Patch;
use crate::{cel::envoy_proxies as rules, core_shapes::EmbeddedValue, quantity::IntOrText, schema::object};

object! {
    /// The HorizontalPodAutoscaler of proxies.
    pub struct ScalingSettings {
        /// The minimum number of replicas; 1 if absent.
        pub min_replicas as "minReplicas": Option<i32> [.rules(&[&rules::AT_LEAST_ONE_REPLICA])],
        /// The maximum number of replicas.
        pub max_replicas as "maxReplicas": i32 [.rules(&[&rules::AT_LEAST_ONE_REPLICA])],
        /// The scaling metrics; 80 % CPU utilization if empty.
        pub metrics: Vec<EmbeddedValue<MetricSpec>>,
        /// The scaling behavior.
        pub behavior: Option<EmbeddedValue<HorizontalPodAutoscalerBehavior>>,
        /// A patch to the generated object.
        pub patch: Option<Patch>,
        /// The name of the HorizontalPodAutoscaler.
        pub name: Option<Arc<str>>,
    }
    rules rules::SCALING
}

object! {
    /// The PodDisruptionBudget of proxies.
    pub struct DisruptionBudgetSettings {
        /// The number or percentage of pods that must stay available.
        pub min_available as "minAvailable": Option<IntOrText>,
        /// The number or percentage of pods that may be unavailable.
        pub max_unavailable as "maxUnavailable": Option<IntOrText>,
        /// A patch to the generated object.
        pub patch: Option<Patch>,
        /// The name of the PodDisruptionBudget.
        pub name: Option<Arc<str>>,
    }
    rules rules::DISRUPTION_BUDGET
}
