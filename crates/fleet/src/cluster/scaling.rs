//! The HorizontalPodAutoscaler and the PodDisruptionBudget for the proxy pods of one Gateway or GatewayClass (a `Fleet`).

use portcullis_api::envoy_proxy::provider::scaling::{DisruptionBudgetSettings, ScalingSettings};
use portcullis_api::quantity::IntOrText;
use serde_json::{Map, Value, json};

use super::Fleet;
use super::manifest::{ManifestBuilder, ObjectOverrides, Resource};
use super::metadata;

/// Adds a HorizontalPodAutoscaler and a PodDisruptionBudget, if they are configured.
pub(super) fn add(fleet: &Fleet, builder: &mut ManifestBuilder) {
    let Some(settings) = fleet.kubernetes() else { return };
    if let Some(scaling) = &settings.scaling {
        add_autoscaler(fleet, scaling, builder);
    }
    if let Some(budget) = &settings.disruption_budget {
        add_disruption_budget(fleet, budget, builder);
    }
}

fn add_autoscaler(fleet: &Fleet, scaling: &ScalingSettings, builder: &mut ManifestBuilder) {
    let (_, deployment) = fleet.workload();
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment});
    let mut spec = Map::new();
    spec.insert("scaleTargetRef".to_owned(), target);
    spec.insert("maxReplicas".to_owned(), scaling.max_replicas.into());
    if let Some(min) = scaling.min_replicas {
        spec.insert("minReplicas".to_owned(), min.into());
    }

    let user_metrics: Vec<Value> = scaling.metrics.iter().map(|metric| metric.as_json().clone()).collect();
    let metrics = if user_metrics.is_empty() { default_metrics() } else { user_metrics.into() };
    spec.insert("metrics".to_owned(), metrics);
    if let Some(behavior) = &scaling.behavior {
        spec.insert("behavior".to_owned(), behavior.as_json().clone());
    }

    let overrides = ObjectOverrides {
        field: "envoyHpa",
        name: scaling.name.as_deref(),
        patch: scaling.patch.as_ref(),
        ..ObjectOverrides::default()
    };
    builder.add(fleet, Resource::HorizontalPodAutoscaler, &overrides, json!({"spec": spec}));
}

fn add_disruption_budget(fleet: &Fleet, budget: &DisruptionBudgetSettings, builder: &mut ManifestBuilder) {
    let mut spec = Map::new();
    spec.insert("selector".to_owned(), json!({"matchLabels": metadata::selector(fleet)}));
    if let Some(bound) = &budget.min_available {
        spec.insert("minAvailable".to_owned(), int_or_text(bound));
    }
    if let Some(bound) = &budget.max_unavailable {
        spec.insert("maxUnavailable".to_owned(), int_or_text(bound));
    }

    let overrides = ObjectOverrides {
        field: "envoyPDB",
        name: budget.name.as_deref(),
        patch: budget.patch.as_ref(),
        ..ObjectOverrides::default()
    };
    builder.add(fleet, Resource::PodDisruptionBudget, &overrides, json!({"spec": spec}));
}

fn int_or_text(bound: &IntOrText) -> Value {
    serde_json::to_value(bound).unwrap_or_default()
}

/// The autoscaler's metrics if the user sets none: 80 % CPU utilization, as the documentation of `envoyHpa` says.
fn default_metrics() -> Value {
    json!([{
        "type": "Resource",
        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}},
    }])
}
