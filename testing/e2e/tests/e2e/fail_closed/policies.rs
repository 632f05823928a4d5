//! The settings by which a SecurityPolicy or an EnvoyExtensionPolicy protects a request.
//!
//! Scripts and keys are in ConfigMaps, so that a corruption of the policy cannot turn them into other valid ones.

use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};

/// A feature of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    ApiKey,
    Authorization,
    BasicAuth,
    Csrf,
    ExtAuth,
    Jwt,
    Oidc,
    DynamicModule,
    ExtProc,
    Lua,
    Wasm,
}

const SCRIPT: &str = r#"function envoy_on_request(request) request:respond({[":status"] = "403"}, "") end"#;

impl Feature {
    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Feature::DynamicModule | Feature::ExtProc | Feature::Lua | Feature::Wasm => {
                "EnvoyExtensionPolicy"
            }
            _ => "SecurityPolicy",
        }
    }

    /// Whether a running engine can show the protection. The probe is a GET, which CSRF protection lets pass, and a
    /// corrupted URL would make the controller contact some other host.
    pub(crate) const fn can_be_probed(self) -> bool {
        !matches!(self, Feature::Csrf | Feature::Oidc | Feature::Wasm)
    }

    /// The field of the spec, and its value.
    pub(crate) fn setting(self) -> (&'static str, Value) {
        let service = json!([{"name": "auth", "port": 80}]);
        let (secret, config_map) =
            (json!({"name": "data"}), json!({"group": "", "kind": "ConfigMap", "name": "data"}));
        match self {
            Feature::ApiKey => {
                ("apiKeyAuth", json!({"credentialRefs": [secret], "extractFrom": [{"headers": ["x-key"]}]}))
            }
            Feature::Authorization => {
                let rule = json!({"action": "Allow", "principal": {"clientCIDRs": ["192.0.2.0/24"]}});
                ("authorization", json!({"defaultAction": "Deny", "rules": [rule]}))
            }
            Feature::BasicAuth => ("basicAuth", json!({"users": secret})),
            Feature::Csrf => ("csrf", json!({"additionalOrigins": ["https://www.test"]})),
            Feature::ExtAuth => ("extAuth", json!({"http": {"backendRefs": service}})),
            Feature::Jwt => {
                let keys = json!({"type": "ValueRef", "valueRef": config_map});
                ("jwt", json!({"providers": [{"name": "login", "localJWKS": keys}]}))
            }
            Feature::Oidc => {
                let provider = json!({
                    "issuer": "https://login.test",
                    "authorizationEndpoint": "https://login.test/authorize", "tokenEndpoint": "https://login.test/token",
                });
                ("oidc", json!({"provider": provider, "clientID": "admin", "clientSecret": secret}))
            }
            Feature::DynamicModule => ("dynamicModule", json!([{"name": "login"}])),
            Feature::ExtProc => {
                ("extProc", json!([{"backendRefs": service, "processingMode": {"request": {}}}]))
            }
            Feature::Lua => ("lua", json!([{"type": "ValueRef", "valueRef": config_map}])),
            Feature::Wasm => (
                "wasm",
                json!([{"code": {"type": "HTTP", "http": {"url": "https://login.test/login.wasm"}}}]),
            ),
        }
    }

    /// The kind and the content of the object `data`, if the setting refers to it.
    pub(crate) fn data(self) -> Option<(&'static str, Value)> {
        let secret = |key: &str, value: &str| Some(("Secret", json!({"stringData": {key: value}})));
        let config_map = |key: &str, value: &str| Some(("ConfigMap", json!({"data": {key: value}})));
        match self {
            Feature::ApiKey => secret("client", "key"),
            Feature::BasicAuth => secret(".htpasswd", "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="),
            Feature::Oidc => secret("client-secret", "secret"),
            Feature::Jwt => config_map("jwks", &jwks(&[&SigningKey::generate(Algorithm::Es256, "key")])),
            Feature::Lua => config_map("lua", SCRIPT),
            _ => None,
        }
    }
}
