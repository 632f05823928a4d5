//! Validates the log levels of the proxy's own log. Only Envoy has per-component levels.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use crate::base::causes::{FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE};
use crate::base::engine::FieldEffect;
use crate::base::finding::Finding;

/// The key of the level for components without their own.
const DEFAULT: &str = "default";

/// The components that Envoy 1.40 lists at `/logging`. It does not start with a level for any other.
const ENVOY_COMPONENTS: &str = "\
    a2a admin ai_protocol_manager alternate_protocols_cache assert aws backtrace basic_auth cache_filter \
    client compression config conn_handler connection credential_injector decompression dns dubbo \
    dynamic_modules envoy_bug ext_authz ext_proc file filter forward_proxy geolocation golang grpc \
    happy_eyeballs hc health_checker http http2 hystrix init io ip_tagging json_rpc jwt kafka \
    key_value_store local_rate_limit lua main matcher mcp misc mongo multi_connection notification \
    oauth2 pool quic quic_stream rate_limit_quota rbac rds redis rocketmq router runtime secret sse \
    stats stats_sinks tap testing thrift tracing udp upstream wasm websocket";

/// Reports components that the engine does not have, if log levels take effect at all.
pub(super) fn findings(spec: &EnvoyProxySpec, effects: &BTreeMap<&'static str, FieldEffect>) -> Vec<Finding> {
    let has_levels =
        matches!(effects.get("logging.level"), Some(FieldEffect::Takes | FieldEffect::OfProcess));
    // Only Envoy has a bootstrap.
    let is_envoy = effects.get("bootstrap") != Some(&FieldEffect::OtherEngine);
    let levels = spec.logging.iter().flat_map(|logging| logging.level.keys());
    let unknown = levels.filter(|component| has_levels && &***component != DEFAULT);
    let unknown = unknown
        .filter(|component| !is_envoy || !ENVOY_COMPONENTS.split(' ').any(|known| known == &***component));
    let path = FieldPath::of("spec").fields("logging.level");
    let finding = |component: &Arc<str>| {
        let path = path.field(component);
        if is_envoy {
            let known = ENVOY_COMPONENTS.replace(' ', ", ");
            let message = format!("{path}: Envoy has no such log component; it has {DEFAULT}, {known}");
            return Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message);
        }
        let message =
            format!("{path} has no effect: this engine uses the {DEFAULT} level for all components");
        Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message)
    };
    unknown.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use portcullis_model::UpstreamScope;

    use super::*;
    use crate::base::engine::Engine;

    /// Where levels take effect, each unsupported component is reported. Elsewhere the whole field is reported.
    #[test]
    fn envoy_components_are_reported_in_native_fleets() {
        let spec: EnvoyProxySpec = serde_json::from_value(serde_json::json!({
            "logging": {"level": {"default": "info", "upstream": "debug", "admin": "off"}}
        }))
        .unwrap();
        let reported = |engine: Engine| -> Vec<String> {
            let findings = findings(&spec, &engine.capabilities.envoy_proxy);
            findings.iter().map(|finding| finding.path.to_string()).collect()
        };
        assert_eq!(
            reported(Engine::native_fleets(UpstreamScope::Anywhere)),
            ["spec.logging.level.admin", "spec.logging.level.upstream"]
        );
        assert_eq!(reported(Engine::envoy_fleets(UpstreamScope::Anywhere)), [""; 0]);
        assert_eq!(reported(Engine::native_in_cluster(UpstreamScope::Anywhere)), [""; 0]);
    }

    /// Envoy would exit at startup, so the EnvoyProxy is invalid.
    #[test]
    fn a_component_that_envoy_lacks_is_invalid() {
        let levels =
            serde_json::json!({"logging": {"level": {"bogus": "debug", "http": "debug", "HTTP": "off"}}});
        let spec: EnvoyProxySpec = serde_json::from_value(levels).unwrap();
        for engine in [Engine::envoy_from_files(), Engine::envoy_fleets(UpstreamScope::Anywhere)] {
            let findings = findings(&spec, &engine.capabilities.envoy_proxy);
            let reported: Vec<_> =
                findings.iter().map(|found| (found.path.to_string(), found.cause.reason)).collect();
            let invalid = |name| (format!("spec.logging.level.{name}"), "InvalidParameters");
            assert_eq!(reported, [invalid("HTTP"), invalid("bogus")]);
        }
    }
}
