//! The EnvoyProxy fields whose effect is tracked individually.

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use serde_json::{Value, json};

use crate::json_paths::matching_values;

/// The fields, by path below `spec`. Any other field is nested in one of these.
pub(crate) const FIELDS: &[&str] = &[
    "backendTLS.alpnProtocols",
    "backendTLS.ciphers",
    "backendTLS.clientCertificateRef",
    "backendTLS.ecdhCurves",
    "backendTLS.fingerprints",
    "backendTLS.maxVersion",
    "backendTLS.minVersion",
    "backendTLS.signatureAlgorithms",
    "bootstrap",
    "concurrency",
    "dynamicModules",
    "extraArgs",
    "filterOrder",
    "geoIP",
    "ipFamily",
    "logging.level",
    "lua.strictValidation",
    "lua.validationType",
    "luaValidation",
    "mergeBackends",
    "mergeGateways",
    "mergeType",
    "preserveRouteOrder",
    "provider.host",
    "provider.kubernetes",
    "routingType",
    "shutdown.drainTimeout",
    "shutdown.healthCheckFailureDelay",
    "shutdown.minDrainDuration",
    "telemetry.accessLog.disable",
    "telemetry.accessLog.settings[].format",
    "telemetry.accessLog.settings[].matches",
    "telemetry.accessLog.settings[].sinks[].als",
    "telemetry.accessLog.settings[].sinks[].file",
    "telemetry.accessLog.settings[].sinks[].openTelemetry",
    "telemetry.accessLog.settings[].sinks[].openTelemetry.host",
    "telemetry.accessLog.settings[].type",
    "telemetry.healthCheckLog",
    "telemetry.metrics.clusterStatName",
    "telemetry.metrics.enableGRPCStats",
    "telemetry.metrics.enablePerEndpointStats",
    "telemetry.metrics.enableRequestResponseSizesStats",
    "telemetry.metrics.enableVirtualHostStats",
    "telemetry.metrics.matches",
    "telemetry.metrics.prometheus",
    "telemetry.metrics.sinks",
    "telemetry.metrics.sinks[].openTelemetry.host",
    "telemetry.requestID",
    "telemetry.tracing.clientSamplingFraction",
    "telemetry.tracing.customTags",
    "telemetry.tracing.overallSamplingFraction",
    "telemetry.tracing.provider",
    "telemetry.tracing.provider.host",
    "telemetry.tracing.samplingFraction",
    "telemetry.tracing.samplingRate",
    "telemetry.tracing.spanName",
    "telemetry.tracing.tags",
];

/// Deprecated fields, by path below `spec`, with their replacements. `[]` stands for any list entry.
const DEPRECATED: &[(&str, &str)] = &[
    ("luaValidation", "lua.validationType"),
    ("telemetry.accessLog.settings[].sinks[].openTelemetry.host", "backendRefs"),
    ("telemetry.accessLog.settings[].sinks[].openTelemetry.resources", "resourceAttributes"),
    ("telemetry.metrics.sinks[].openTelemetry.host", "backendRefs"),
    ("telemetry.tracing.provider.host", "backendRefs"),
];

/// The fields that an EnvoyProxy sets, with their paths. Values without effect (`false`, or a default that the API
/// server fills in) are left out.
pub(super) fn configured(spec: &EnvoyProxySpec) -> Vec<(&'static str, FieldPath)> {
    let spec_json = serde_json::to_value(spec).unwrap_or_default();
    let found = FIELDS
        .iter()
        .flat_map(|path| matching_paths(&spec_json, path).into_iter().map(|field_path| (*path, field_path)));
    found.filter(|(path, _)| !is_default(path, &spec_json)).collect()
}

fn is_default(path: &str, spec_json: &Value) -> bool {
    let default = match path {
        "logging.level" => json!({"default": "warn"}),
        "routingType" => json!("Endpoint"),
        "mergeGateways" | "preserveRouteOrder" | "telemetry.accessLog.disable" => json!(false),
        _ => return false,
    };
    spec_json.pointer(&format!("/{}", path.replace('.', "/"))) == Some(&default)
}

/// The deprecated fields that an EnvoyProxy sets, with their paths and replacements.
pub(super) fn deprecated(spec: &EnvoyProxySpec) -> Vec<(FieldPath, &'static str)> {
    let spec_json = serde_json::to_value(spec).unwrap_or_default();
    let of_field = |(path, replacement): &(&str, &'static str)| {
        let matching_paths = matching_paths(&spec_json, path).into_iter();
        matching_paths.map(|field_path| (field_path, *replacement)).collect::<Vec<_>>()
    };
    DEPRECATED.iter().flat_map(of_field).collect()
}

/// Every field path in a serialised spec that matches `path`.
fn matching_paths(spec_json: &Value, path: &str) -> Vec<FieldPath> {
    let found = matching_values(spec_json, &FieldPath::of("spec"), path);
    found.into_iter().map(|(field_path, _)| field_path).collect()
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
