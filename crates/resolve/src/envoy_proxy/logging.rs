//! What proxies log of themselves: the components that may have levels of their own are Envoy's.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use super::effect::FieldEffect;
use crate::causes::PROXY_FIELD_NOT_YET;
use crate::finding::Finding;

/// The level of all that has none of its own.
const DEFAULT: &str = "default";

/// Components that an engine does not know, where it has levels at all.
pub(super) fn findings(spec: &EnvoyProxySpec, effects: &BTreeMap<&'static str, FieldEffect>) -> Vec<Finding> {
    let has_levels =
        matches!(effects.get("logging.level"), Some(FieldEffect::Takes | FieldEffect::OfProcess));
    let is_envoy = effects.get("filterOrder") != Some(&FieldEffect::OtherEngine);
    let levels = spec.logging.iter().flat_map(|logging| logging.level.keys());
    let unknown = levels.filter(|component| has_levels && !is_envoy && &***component != DEFAULT);
    let path = FieldPath::of("spec").fields("logging.level");
    let finding = |component: &Arc<str>| {
        let path = path.field(component);
        let message = format!("{path} has no effect: this engine logs all from the level of {DEFAULT} on");
        Finding::new(&PROXY_FIELD_NOT_YET, path, message)
    };
    unknown.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use portcullis_model::UpstreamScope;

    use super::*;
    use crate::engine::Engine;

    /// Each component is named, where levels have an effect and it has none. Elsewhere the whole field is told.
    #[test]
    fn components_of_envoy_are_named_in_fleets_of_our_own() {
        let spec: EnvoyProxySpec = serde_json::from_value(serde_json::json!({
            "logging": {"level": {"default": "info", "upstream": "debug", "admin": "off"}}
        }))
        .unwrap();
        let told = |engine: Engine| -> Vec<String> {
            let findings = findings(&spec, &engine.capabilities.envoy_proxy);
            findings.iter().map(|finding| finding.path.to_string()).collect()
        };
        assert_eq!(
            told(Engine::native_fleets(UpstreamScope::Anywhere)),
            ["spec.logging.level.admin", "spec.logging.level.upstream"]
        );
        assert_eq!(told(Engine::envoy_fleets(UpstreamScope::Anywhere)), [""; 0]);
        assert_eq!(told(Engine::native_in_cluster(UpstreamScope::Anywhere)), [""; 0]);
    }
}
