//! Validates an EnvoyProxy's `logging.level`, which sets the levels of the proxy's own log. Only Envoy has a level for each
//! component.

use std::collections::BTreeMap;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use crate::base::causes::{FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE};
use crate::base::engine::FieldEffect;
use crate::base::finding::Finding;

/// The key in `logging.level` whose level applies to all components that have none of their own.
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
    let levels_take_effect =
        matches!(effects.get("logging.level"), Some(FieldEffect::Takes | FieldEffect::OfProcess));
    if !levels_take_effect {
        return Vec::new();
    }
    let Some(logging) = &spec.logging else { return Vec::new() };

    // Tell the engine from its table of effects: only our own proxy marks `bootstrap` as being for the other engine.
    let is_envoy = effects.get("bootstrap") != Some(&FieldEffect::OtherEngine);
    let levels_path = FieldPath::of("spec").fields("logging.level");

    let mut findings = Vec::new();
    for component in logging.level.keys() {
        if &**component == DEFAULT || (is_envoy && is_envoy_component(component)) {
            continue;
        }
        let path = levels_path.field(component);
        if is_envoy {
            let components = ENVOY_COMPONENTS.replace(' ', ", ");
            let message = format!("{path}: Envoy has no such log component; it has {DEFAULT}, {components}");
            findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message));
        } else {
            let message =
                format!("{path} has no effect: this engine uses the {DEFAULT} level for all components");
            findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
        }
    }
    findings
}

fn is_envoy_component(name: &str) -> bool {
    ENVOY_COMPONENTS.split(' ').any(|component| component == name)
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
