//! Which fields of an EnvoyProxy each engine supports, so that users can be told about those without an effect.
//!
//! The *engine* is our own (*native*) proxy or Envoy. `native` and `envoy` build the basic table for each. The `adjust_`
//! functions then adapt a table to how the engine is deployed. `FieldEffect::Takes` means that the field takes effect.

use std::collections::BTreeMap;

/// The effect of an EnvoyProxy field on an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldEffect {
    /// The field is supported.
    Takes,
    /// Only another engine supports the field. The object is rejected, unless its class was written for another
    /// controller.
    OtherEngine,
    /// The field is not supported yet.
    NotYet,
    /// The field matters only to a kind of policy that the engine lacks. No table uses this variant.
    ForPolicies,
    /// The field applies only to fleets: groups of proxy pods that are dedicated to one Gateway.
    ForFleets,
    /// The field is process-wide, and takes effect only if all Gateways have the same settings.
    OfProcess,
    /// The engine always behaves as if the field were set.
    Always,
}

/// Fields that only Envoy supports and that apply to a whole process.
const ENVOY_PROCESS_FIELDS: &[&str] = &[
    "telemetry.metrics.enableCircuitBreakerRemainingStats",
    "telemetry.metrics.enableGRPCStats",
    "telemetry.metrics.enablePerEndpointStats",
    "telemetry.metrics.enableRequestResponseSizesStats",
    "telemetry.metrics.enableVirtualHostStats",
    "telemetry.metrics.matches",
    "telemetry.metrics.prometheus.compression.brotli",
    "telemetry.metrics.prometheus.compression.gzip",
    "telemetry.metrics.prometheus.compression.zstd",
];

/// Fields that both engines support and that apply to a whole process.
const PROCESS_FIELDS: &[&str] = &[
    "filterOrder",
    "telemetry.metrics.prometheus",
    "telemetry.metrics.sinks",
    "telemetry.requestID",
    "telemetry.tracing.clientSamplingFraction",
    "telemetry.tracing.customTags",
    "telemetry.tracing.overallSamplingFraction",
    "telemetry.tracing.provider",
    "telemetry.tracing.samplingFraction",
    "telemetry.tracing.samplingRate",
    "telemetry.tracing.spanName",
    "telemetry.tracing.tags",
];

/// The effects on the native engine when it runs in the controller's process.
pub(crate) fn native() -> BTreeMap<&'static str, FieldEffect> {
    FIELDS.iter().map(|path| (*path, native_effect(path))).collect()
}

fn native_effect(path: &str) -> FieldEffect {
    match path {
        "geoIP"
        | "ipFamily"
        | "lua.validationType"
        | "luaValidation"
        | "mergeGateways"
        | "mergeType"
        | "preserveRouteOrder"
        | "telemetry.accessLog.disable"
        | "telemetry.accessLog.settings[].format"
        | "telemetry.accessLog.settings[].matches"
        | "telemetry.accessLog.settings[].sinks[].file"
        | "telemetry.accessLog.settings[].sinks[].openTelemetry"
        | "telemetry.accessLog.settings[].type"
        | "telemetry.healthCheckLog" => FieldEffect::Takes,
        "bootstrap" | "dynamicModules" | "extraArgs" | "lua.strictValidation" => FieldEffect::OtherEngine,
        "backendTLS.fingerprints" => FieldEffect::NotYet,
        "routingType" => FieldEffect::OfProcess,
        path if path.starts_with("backendTLS.") => FieldEffect::Takes,
        path if PROCESS_FIELDS.contains(&path) => FieldEffect::OfProcess,
        "mergeBackends" => FieldEffect::Always,
        "concurrency" | "logging.level" | "provider.host" | "provider.kubernetes" => FieldEffect::ForFleets,
        path if path.starts_with("shutdown.") => FieldEffect::ForFleets,
        _ => FieldEffect::NotYet,
    }
}

/// The effects on Envoy. Fields that the controller implements have the same effect as on the native engine.
pub(crate) fn envoy() -> BTreeMap<&'static str, FieldEffect> {
    let mut effects = native();
    for (path, effect) in &mut effects {
        *effect = match (*path, *effect) {
            ("dynamicModules" | "wasmModules", _) => FieldEffect::Takes,
            ("lua.strictValidation", _) => FieldEffect::Takes,
            (path, _) if ENVOY_PROCESS_FIELDS.contains(&path) || PROCESS_FIELDS.contains(&path) => {
                FieldEffect::Takes
            }

            // These are `bootstrap` and `extraArgs`. Their support depends on the deployment, so it is added later, by
            // `Engine::with_bootstrap_validator` and by the `adjust_` functions.
            (_, FieldEffect::OtherEngine) => FieldEffect::NotYet,
            ("telemetry.accessLog.settings[].sinks[].als", _) => FieldEffect::Takes,
            (_, effect) => effect,
        };
    }
    effects
}

/// Adjusts the effects for a fleet, which serves one Gateway or one set of merged Gateways.
pub(crate) fn adjust_for_fleets(
    mut effects: BTreeMap<&'static str, FieldEffect>,
) -> BTreeMap<&'static str, FieldEffect> {
    for (path, effect) in &mut effects {
        *effect = match (*path, *effect) {
            (path, _) if PROCESS_FIELDS.contains(&path) => FieldEffect::Takes,
            // `provider.host` is for a proxy that runs directly on a machine, so no fleet supports it.
            ("provider.host", _) => FieldEffect::OtherEngine,
            // Envoy's fleets support `extraArgs`, and the native engine's do not. The field is `NotYet` only in Envoy's table:
            // in the native one it is `OtherEngine`, and stays so.
            ("extraArgs", FieldEffect::NotYet) | (_, FieldEffect::ForFleets) => FieldEffect::Takes,
            (_, effect) => effect,
        };
    }
    effects
}

/// Adjusts the effects for a single process that serves all Gateways from files.
pub(crate) fn adjust_for_single_process(effects: &mut BTreeMap<&'static str, FieldEffect>) {
    // `extraArgs` tells the two tables apart: `NotYet` in `envoy()`, `OtherEngine` in `native()`.
    let is_envoy = effects.get("extraArgs") == Some(&FieldEffect::NotYet);
    for (path, effect) in effects {
        *effect = match (*path, *effect) {
            ("concurrency" | "logging.level", _) => FieldEffect::OfProcess,
            (path, _) if PROCESS_FIELDS.contains(&path) => FieldEffect::OfProcess,
            ("extraArgs", _) if is_envoy => FieldEffect::OfProcess,
            (path, _) if is_envoy && ENVOY_PROCESS_FIELDS.contains(&path) => FieldEffect::OfProcess,
            (path, _) if path.starts_with("shutdown.") => FieldEffect::OfProcess,
            (_, effect) => effect,
        };
    }
}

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
    "telemetry.metrics.enableCircuitBreakerRemainingStats",
    "telemetry.metrics.enableGRPCStats",
    "telemetry.metrics.enablePerEndpointStats",
    "telemetry.metrics.enableRequestResponseSizesStats",
    "telemetry.metrics.enableVirtualHostStats",
    "telemetry.metrics.matches",
    "telemetry.metrics.prometheus",
    "telemetry.metrics.prometheus.compression.brotli",
    "telemetry.metrics.prometheus.compression.gzip",
    "telemetry.metrics.prometheus.compression.zstd",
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
    "wasmModules",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envoy_only_fields_are_rejected_by_the_native_engine() {
        let native_effects = native();
        let rejected = native_effects.iter().filter(|(_, effect)| **effect == FieldEffect::OtherEngine);
        let rejected: Vec<&str> = rejected.map(|(path, _)| *path).collect();
        assert_eq!(rejected, ["bootstrap", "dynamicModules", "extraArgs", "lua.strictValidation"]);
        assert!(envoy().values().all(|effect| *effect != FieldEffect::OtherEngine));
        assert_eq!(envoy().get("preserveRouteOrder"), Some(&FieldEffect::Takes));
    }

    #[test]
    fn pod_settings_take_effect_in_a_fleet() {
        let native_effects = adjust_for_fleets(native());
        assert_eq!(native_effects.get("concurrency"), Some(&FieldEffect::Takes));
        assert_eq!(native_effects.get("extraArgs"), Some(&FieldEffect::OtherEngine));
        let fleet_effects = adjust_for_fleets(envoy());
        let before = envoy();
        let differs = fleet_effects.iter().filter(|(path, effect)| before.get(*path) != Some(effect));
        let differs: Vec<String> = differs.map(|(path, effect)| format!("{path} {effect:?}")).collect();
        assert_eq!(
            differs,
            [
                "concurrency Takes",
                "extraArgs Takes",
                "logging.level Takes",
                "provider.host OtherEngine",
                "provider.kubernetes Takes",
                "shutdown.drainTimeout Takes",
                "shutdown.healthCheckFailureDelay Takes",
                "shutdown.minDrainDuration Takes",
            ]
        );
    }
}
