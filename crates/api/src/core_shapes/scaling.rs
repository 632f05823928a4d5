//! The schemas of rollout strategies and autoscaling.

use super::{int_or_text, int32, list, map, quantity, shapes, text};

// Each `name { field: schema, .. }` defines a function `name()` that returns the schema of a Kubernetes object.
// `field!` is required. Kubernetes types with the same fields share one definition.
shapes! {
    rolling_update { maxSurge: int_or_text(), maxUnavailable: int_or_text() }
    strategy { rollingUpdate: rolling_update(), type: text() }
    scaling_policy { periodSeconds!: int32(), type!: text(), value!: int32() }
    scaling_rules {
        policies: list(scaling_policy()), selectPolicy: text(), stabilizationWindowSeconds: int32(),
        tolerance: quantity(),
    }
    scaling_behavior { scaleDown: scaling_rules(), scaleUp: scaling_rules() }
    metric_target { averageUtilization: int32(), averageValue: quantity(), type!: text(), value: quantity() }
    container_resource_metric { container!: text(), name!: text(), target!: metric_target() }
    label_requirement { key!: text(), operator!: text(), values: list(text()) }
    label_selector { matchExpressions: list(label_requirement()), matchLabels: map(text()) }
    metric_identifier { name!: text(), selector: label_selector() }
    external_metric { metric!: metric_identifier(), target!: metric_target() }
    described_object { apiVersion: text(), kind!: text(), name!: text() }
    object_metric {
        describedObject!: described_object(), metric!: metric_identifier(), target!: metric_target(),
    }
    resource_metric { name!: text(), target!: metric_target() }
    metric {
        containerResource: container_resource_metric(), external: external_metric(), object: object_metric(),
        pods: external_metric(), resource: resource_metric(), type!: text(),
    }
}
