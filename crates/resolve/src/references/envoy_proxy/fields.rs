//! Finds which fields an EnvoyProxy sets, so that the user can be warned of those that the engine does not support, and of
//! those that are deprecated.

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use serde_json::{Value, json};

use crate::base::engine::FIELDS;
use crate::base::json_paths::matching_values;

/// Deprecated fields, by path below `spec`, with their replacements. `[]` stands for any list entry.
const DEPRECATED: &[(&str, &str)] = &[
    ("luaValidation", "lua.validationType"),
    ("telemetry.accessLog.settings[].sinks[].openTelemetry.host", "backendRefs"),
    ("telemetry.accessLog.settings[].sinks[].openTelemetry.resources", "resourceAttributes"),
    ("telemetry.metrics.sinks[].openTelemetry.host", "backendRefs"),
    ("telemetry.tracing.provider.host", "backendRefs"),
];

/// Returns the entries of `FIELDS` that an EnvoyProxy sets, each with the path at which it is set. Values without
/// effect (`false`, or a default that the API server fills in) are left out.
pub(super) fn configured(spec: &EnvoyProxySpec) -> Vec<(&'static str, FieldPath)> {
    let spec_json = serde_json::to_value(spec).unwrap_or_default();
    let mut configured = Vec::new();
    for field in FIELDS {
        for path in matching_paths(&spec_json, field) {
            if !is_default(field, &spec_json) {
                configured.push((*field, path));
            }
        }
    }
    configured
}

/// Whether the field at `path` has a value that means the same as leaving it out.
fn is_default(path: &str, spec_json: &Value) -> bool {
    let default = match path {
        "logging.level" => json!({"default": "warn"}),
        "routingType" => json!("Endpoint"),
        "mergeGateways" | "preserveRouteOrder" | "telemetry.accessLog.disable" => json!(false),
        _ if path.starts_with("telemetry.metrics.prometheus.compression.") => json!({}),
        _ => return false,
    };
    spec_json.pointer(&format!("/{}", path.replace('.', "/"))) == Some(&default)
}

/// The deprecated fields that an EnvoyProxy sets, with their paths and replacements.
pub(super) fn deprecated(spec: &EnvoyProxySpec) -> Vec<(FieldPath, &'static str)> {
    let spec_json = serde_json::to_value(spec).unwrap_or_default();
    let mut deprecated = Vec::new();
    for (field, replacement) in DEPRECATED {
        for path in matching_paths(&spec_json, field) {
            deprecated.push((path, *replacement));
        }
    }
    deprecated
}

/// Every field path in a serialised spec that matches `path`.
fn matching_paths(spec_json: &Value, path: &str) -> Vec<FieldPath> {
    let values = matching_values(spec_json, &FieldPath::of("spec"), path);
    values.into_iter().map(|(field_path, _)| field_path).collect()
}

#[cfg(test)]
mod tests {
    use portcullis_api::{Kind, constraints};

    use super::*;

    /// Every property of the CRD is a listed field, is nested in one, or contains one.
    #[test]
    fn every_property_is_covered() {
        /// Union discriminators, which have no effect by themselves.
        const DISCRIMINATORS: [&str; 2] = ["provider.type", "telemetry.accessLog.settings[].sinks[].type"];
        let properties = constraints(Kind::EnvoyProxy, "v1alpha1").into_iter().map(|line| line.path);
        for property in properties.filter_map(|path| path.strip_prefix("spec.").map(str::to_owned)) {
            let is_below = |path: &str, other: &str| {
                path.strip_prefix(other)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '{']))
            };
            let is_listed =
                FIELDS.iter().any(|field| is_below(&property, field) || is_below(field, &property));
            assert!(is_listed || DISCRIMINATORS.contains(&property.as_str()), "{property}");
        }
    }

    #[test]
    fn every_field_that_is_listed_is_a_property() {
        let properties: Vec<String> =
            constraints(Kind::EnvoyProxy, "v1alpha1").into_iter().map(|line| line.path).collect();
        for field in FIELDS.iter().chain(DEPRECATED.iter().map(|(path, _)| path)) {
            assert!(properties.contains(&format!("spec.{field}")), "{field}");
        }
    }
}
