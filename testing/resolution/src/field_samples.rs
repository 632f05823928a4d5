//! Objects that together set every field of a kind, for the tests of every field in `resolve` and in `inspect`.

use std::collections::BTreeMap;

use portcullis_api::Kind;
use portcullis_testkit::workspace;
use serde::Deserialize;
use serde_json::{Value, json};

/// A file of `crates/resolve/tests/policy_fields`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicySamples {
    /// The objects beside the policy, in the short form of the cases. The policy targets the Gateway `gw`.
    pub given: Value,
    /// The same, on Envoy only.
    #[serde(default)]
    pub given_on_envoy: Value,
    /// Specs of valid policies.
    pub samples: Vec<Value>,
    /// Specs that only Envoy can enforce. The native engine rejects them, so it need not cover their fields.
    #[serde(default)]
    pub samples_on_envoy: Vec<Value>,
    /// The fields that can neither be varied nor reported, and why.
    pub exceptions: BTreeMap<String, String>,
}

impl PolicySamples {
    /// The kinds that have such a file.
    pub const KINDS: [Kind; 4] = [
        Kind::BackendTrafficPolicy,
        Kind::ClientTrafficPolicy,
        Kind::SecurityPolicy,
        Kind::EnvoyExtensionPolicy,
    ];

    /// Those of one of these kinds.
    pub fn read(kind: Kind) -> PolicySamples {
        serde_json::from_value(read_yaml(&format!("crates/resolve/tests/policy_fields/{kind}.yaml"))).unwrap()
    }

    /// The policy `p` with a spec, in the short form of the cases.
    pub fn policy(kind: Kind, spec: &Value) -> Value {
        let mut policy = spec.clone();
        policy[kind.as_str()] = json!("p");
        policy["targetRefs"] =
            json!([{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"}]);
        policy
    }
}

/// The specs of the EnvoyProxies in a file of `testing/referee/objects`.
pub fn envoy_proxy_specs(file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(workspace::root().join("testing/referee/objects").join(file)).unwrap();
    let objects = serde_saphyr::from_multiple::<Value>(&text).unwrap();
    objects.iter().map(|object| object["spec"].clone()).filter(Value::is_object).collect()
}

/// The only document of a file, by its path in the workspace.
pub fn read_yaml(path: &str) -> Value {
    let text = std::fs::read_to_string(workspace::root().join(path)).unwrap();
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
}
