//! Autoscaling and disruption budgets.

use portcullis_api::quantity::IntOrText;
use serde_json::{Map, Value, json};

use super::Fleet;
use super::manifest::{ManifestBuilder, ObjectOverrides, Resource};
use super::metadata;

/// Adds a HorizontalPodAutoscaler and a PodDisruptionBudget, if they are configured.
pub(super) fn add(fleet: &Fleet, builder: &mut ManifestBuilder) {
    let Some(settings) = fleet.kubernetes() else { return };
    if let Some(scaling) = &settings.scaling {
        let mut spec = Map::new();
        let mut set = |field: &str, value: Value| drop(spec.insert(field.to_owned(), value));
        let (_, deployment) = fleet.workload();
        set("scaleTargetRef", json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment}));
        set("maxReplicas", scaling.max_replicas.into());
        if let Some(min) = scaling.min_replicas {
            set("minReplicas", min.into());
        }
        let metrics: Vec<Value> = scaling.metrics.iter().map(|metric| metric.as_json().clone()).collect();
        set("metrics", if metrics.is_empty() { default_metrics() } else { metrics.into() });
        if let Some(behavior) = &scaling.behavior {
            set("behavior", behavior.as_json().clone());
        }
        let overrides = ObjectOverrides {
            field: "envoyHpa",
            name: scaling.name.as_deref(),
            patch: scaling.patch.as_ref(),
            ..ObjectOverrides::default()
        };
        builder.add(fleet, Resource::HorizontalPodAutoscaler, &overrides, json!({"spec": spec}));
    }
    if let Some(budget) = &settings.disruption_budget {
        let mut spec = Map::new();
        spec.insert("selector".to_owned(), json!({"matchLabels": metadata::selector(fleet)}));
        let bounds = [("minAvailable", &budget.min_available), ("maxUnavailable", &budget.max_unavailable)];
        let bounds = bounds.into_iter().filter_map(|(name, bound)| Some((name, bound.as_ref()?)));
        spec.extend(bounds.map(|(name, bound)| (name.to_owned(), int_or_text(bound))));
        let overrides = ObjectOverrides {
            field: "envoyPDB",
            name: budget.name.as_deref(),
            patch: budget.patch.as_ref(),
            ..ObjectOverrides::default()
        };
        builder.add(fleet, Resource::PodDisruptionBudget, &overrides, json!({"spec": spec}));
    }
}

fn int_or_text(bound: &IntOrText) -> Value {
    serde_json::to_value(bound).unwrap_or_default()
}

/// 80 % CPU utilization, as the field's documentation says.
fn default_metrics() -> Value {
    json!([{
        "type": "Resource",
        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}},
    }])
}
