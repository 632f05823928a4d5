//! Random SecurityPolicies and EnvoyExtensionPolicies, and what they refer to. See `policies.rs` for the notation.

use serde_json::{Value, json};

use super::Picks;
use super::policies::with_targets;

const DISCOVERY_URL: &str = "https://login.test/.well-known/openid-configuration";

/// An Ed25519 public key. Source: RFC 8037, appendix A.2.
const JWKS: &str =
    r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

const LISTENERS: [(&str, &str); 3] = [("Gateway", "gw"), ("ListenerSet", "a"), ("Gateway", "gx")];
const ROUTES: [(&str, &str); 4] =
    [("HTTPRoute", "r"), ("HTTPRoute", "s"), ("GRPCRoute", "g"), ("TCPRoute", "t")];

fn service(picks: &mut Picks<'_>) -> Value {
    let backend = json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "ext"});
    picks.value(json!([
        {"backendRefs": [{"name": "app", "port": 81}]},
        {"backendRefs": [backend], "backendSettings": {"circuitBreaker": {}}},
        {"backendRefs": [{"name": "app", "namespace": "other", "port": 81}, backend]},
    ]))
}

pub(super) fn security_policy(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let secret =
        picks.value(json!([{"name": "data"}, {"name": "data"}, {"name": "data", "namespace": "default"}]));
    let keys = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "data"}});
    let context = json!({"name": "a", "type": "ValueRef", "valueRef": {"group": "", "kind": "Secret", "name": "data", "key": "client-secret"}});
    let allow = |principal: Value| json!({"rules": [{"action": "Allow", "principal": principal}]});
    let oidc = json!({"provider": {"issuer": "https://login.test"}, "clientID": "a", "clientSecret": secret});
    let (service, fail_open) = (service(picks), picks.chance(2));
    let mut policy = picks.value(json!([
        {"basicAuth": {"users": secret}},
        {"apiKeyAuth": {"credentialRefs": [secret], "extractFrom": [{"headers": ["x-key"]}]}},
        {"cors": {"allowOrigins": ["*"]}, "csrf": {}},
        {"extAuth": {"grpc": service, "failOpen": fail_open, "contextExtensions": [context]}},
        {"jwt": {"providers": [{"name": "a", "localJWKS": keys}, {"name": "b", "remoteJWKS": {"uri": "https://login.test/keys"}}]}},
        {"oidc": oidc},
        {"oidc": oidc, "cors": {}},
        {"authorization": allow(json!({"clientCIDRs": ["10.0.0.0/8"]}))},
        {"authorization": allow(json!({"clientIPGeoLocations": [{"country": "DE"}]}))},
    ]));
    policy["SecurityPolicy"] = json!(name);
    if picks.chance(4) {
        let clients = picks.of(&["all", "10.0.0.0/8", "nobody"]);
        policy["annotations"] = json!({"portcullis.dev/skip-authentication": clients});
    }
    attached(policy, name, picks)
}

pub(super) fn extension_policy(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let script = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "data"}});
    let endless = json!({"type": "Inline", "inline": "function envoy_on_request() while true do end end"});
    let mut processor = service(picks);
    let fail_open = picks.chance(2);
    processor["failOpen"] = json!(fail_open);
    let plugin_or_nothing = if fail_open { json!({}) } else { json!({"dynamicModule": [{"name": "a"}]}) };
    let module = json!({"code": {"type": "HTTP", "http": {"url": "https://login.test/a.wasm"}}, "failOpen": picks.chance(2)});
    let mut policy = picks.value(json!([
        {"lua": [script, endless]}, {"extProc": [processor]}, {"wasm": [module]}, plugin_or_nothing,
    ]));
    policy["EnvoyExtensionPolicy"] = json!(name);
    attached(policy, name, picks)
}

/// A policy named `wide` targets listeners, and any other routes.
fn attached(mut policy: Value, name: &str, picks: &mut Picks<'_>) -> Value {
    if picks.chance(8) {
        policy["rejected"] = json!(picks.of(&["alone", "beside its last good version"]));
        policy["jtw"] = json!({});
    }
    if name == "wide" {
        return with_targets(policy, &LISTENERS, "l0", picks);
    }
    if picks.chance(2) {
        policy["mergeType"] = picks.value(json!(["StrategicMerge", "JSONMerge"]));
    }
    with_targets(policy, &ROUTES, "first", picks)
}

/// The Secret that the policies refer to.
pub(super) fn secret(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let users = "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\ndamaged";
    let data = picks.value(json!([{".htpasswd": users, "client-secret": "a"}, {"client-secret": "b"}]));
    json!({"Secret": name, "stringData": data})
}

/// The ConfigMap that the policies refer to.
pub(super) fn config_map(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let data =
        picks.value(json!([{"jwks": JWKS, "lua": "function envoy_on_request(request) end"}, {"other": "("}]));
    json!({"ConfigMap": name, "data": data})
}

/// An OIDC policy on the Gateway, with its Secret and the controller's reports about its provider and its key.
pub(super) fn login(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let document = json!({
        "issuer": "https://login.test", "authorization_endpoint": "https://login.test/a", "token_endpoint": "https://login.test/t",
    });
    let reports = json!({
        format!("download {DISCOVERY_URL}"): picks.value(json!([document, "connection refused"])),
        "oidc key": picks.value(json!([true, true, "no permission"])),
    });
    let oidc = json!({"provider": {"issuer": "https://login.test"}, "clientID": "a", "clientSecret": {"name": "data"}});
    let policy = with_targets(json!({"SecurityPolicy": name, "oidc": oidc}), &LISTENERS, "l0", picks);
    json!({"given": [policy, secret("data", picks)], "reports": reports})
}
