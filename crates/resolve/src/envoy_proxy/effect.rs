//! What becomes of a field on an engine.

use std::collections::BTreeMap;

use super::fields::FIELDS;

/// What becomes of a field of an EnvoyProxy on an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldEffect {
    /// It does what it says.
    Takes,
    /// Another engine has it: the object is refused, unless it was written for another controller.
    OtherEngine,
    /// It has no effect yet.
    NotYet,
    /// Policies alone use it, and none of them is read yet.
    ForPolicies,
    /// It is about proxies that run for one Gateway alone.
    ForFleets,
    /// It is about what all Gateways share, and has an effect where it governs all of them.
    OfProcess,
    /// The engine always works as if it were set.
    Always,
}

/// What is about whole Envoys, whose listeners share it.
const OF_ENVOYS: &[&str] = &[
    "filterOrder",
    "telemetry.metrics.enableGRPCStats",
    "telemetry.metrics.enablePerEndpointStats",
    "telemetry.metrics.enableRequestResponseSizesStats",
    "telemetry.metrics.enableVirtualHostStats",
    "telemetry.metrics.matches",
    "telemetry.requestID",
];

/// What is about whole proxies of any engine.
const OF_PROXIES: &[&str] = &[
    "telemetry.metrics.prometheus",
    "telemetry.metrics.sinks",
    "telemetry.tracing.clientSamplingFraction",
    "telemetry.tracing.customTags",
    "telemetry.tracing.overallSamplingFraction",
    "telemetry.tracing.provider",
    "telemetry.tracing.samplingFraction",
    "telemetry.tracing.samplingRate",
    "telemetry.tracing.spanName",
    "telemetry.tracing.tags",
];

/// What becomes of each field on the native engine, where it serves within the controller's process.
pub(crate) fn native() -> BTreeMap<&'static str, FieldEffect> {
    let effect = |path: &str| match path {
        "ipFamily"
        | "mergeGateways"
        | "mergeType"
        | "preserveRouteOrder"
        | "telemetry.accessLog.disable"
        | "telemetry.accessLog.settings[].format"
        | "telemetry.accessLog.settings[].sinks[].file"
        | "telemetry.accessLog.settings[].sinks[].openTelemetry"
        | "telemetry.accessLog.settings[].type" => FieldEffect::Takes,
        "bootstrap" | "dynamicModules" | "extraArgs" | "filterOrder" | "lua" | "luaValidation" => {
            FieldEffect::OtherEngine
        }
        "backendTLS.fingerprints" => FieldEffect::NotYet,
        "routingType" => FieldEffect::OfProcess,
        path if path.starts_with("backendTLS.") => FieldEffect::Takes,
        path if OF_PROXIES.contains(&path) => FieldEffect::OfProcess,
        // Who checks the health of endpoints are policies.
        "geoIP" | "telemetry.healthCheckLog" => FieldEffect::ForPolicies,
        "mergeBackends" => FieldEffect::Always,
        "concurrency" | "logging.level" | "provider.host" | "provider.kubernetes" => FieldEffect::ForFleets,
        path if path.starts_with("shutdown.") => FieldEffect::ForFleets,
        _ => FieldEffect::NotYet,
    };
    FIELDS.iter().map(|path| (*path, effect(path))).collect()
}

/// What becomes of each field on Envoy: as on the native engine, as far as resolution itself puts it into effect.
pub(crate) fn envoy() -> BTreeMap<&'static str, FieldEffect> {
    let mut effects = native();
    for (path, effect) in &mut effects {
        *effect = match (*path, *effect) {
            ("dynamicModules" | "lua" | "luaValidation", _) => FieldEffect::ForPolicies,
            (path, _) if OF_ENVOYS.contains(&path) || OF_PROXIES.contains(&path) => FieldEffect::Takes,
            (_, FieldEffect::OtherEngine) => FieldEffect::NotYet,
            ("telemetry.accessLog.settings[].matches" | "telemetry.accessLog.settings[].sinks[].als", _) => {
                FieldEffect::Takes
            }
            (_, effect) => effect,
        };
    }
    effects
}

/// The same where proxies run in a cluster, for one Gateway or for those that are merged.
pub(crate) fn in_fleets(
    mut effects: BTreeMap<&'static str, FieldEffect>,
) -> BTreeMap<&'static str, FieldEffect> {
    for (path, effect) in &mut effects {
        *effect = match (*path, *effect) {
            (path, _) if OF_PROXIES.contains(&path) => FieldEffect::Takes,
            ("provider.host", _) => FieldEffect::OtherEngine,
            ("extraArgs", FieldEffect::NotYet) | (_, FieldEffect::ForFleets) => FieldEffect::Takes,
            (_, effect) => effect,
        };
    }
    effects
}

/// The same where a process serves the Gateways of files: what is about it counts if it governs all of them.
pub(crate) fn of_process(effects: &mut BTreeMap<&'static str, FieldEffect>) {
    let is_envoy = effects.get("extraArgs") == Some(&FieldEffect::NotYet);
    for (path, effect) in effects {
        *effect = match (*path, *effect) {
            ("concurrency" | "logging.level", _) => FieldEffect::OfProcess,
            (path, _) if OF_PROXIES.contains(&path) => FieldEffect::OfProcess,
            ("extraArgs", _) if is_envoy => FieldEffect::OfProcess,
            (path, _) if is_envoy && OF_ENVOYS.contains(&path) => FieldEffect::OfProcess,
            (path, _) if path.starts_with("shutdown.") => FieldEffect::OfProcess,
            (_, effect) => effect,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_for_envoy_is_refused_elsewhere_and_never_by_envoy() {
        let of_native = native();
        let refused = of_native.iter().filter(|(_, effect)| **effect == FieldEffect::OtherEngine);
        let refused: Vec<&str> = refused.map(|(path, _)| *path).collect();
        assert_eq!(
            refused,
            ["bootstrap", "dynamicModules", "extraArgs", "filterOrder", "lua", "luaValidation"]
        );
        assert!(envoy().values().all(|effect| *effect != FieldEffect::OtherEngine));
        assert_eq!(envoy().get("preserveRouteOrder"), Some(&FieldEffect::Takes));
    }

    #[test]
    fn in_a_fleet_everything_about_its_pods_has_an_effect() {
        let of_native = in_fleets(native());
        assert_eq!(of_native.get("concurrency"), Some(&FieldEffect::Takes));
        assert_eq!(of_native.get("extraArgs"), Some(&FieldEffect::OtherEngine));
        let of_fleets = in_fleets(envoy());
        let before = envoy();
        let differs = of_fleets.iter().filter(|(path, effect)| before.get(*path) != Some(effect));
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
