//! Merges a Gateway's EnvoyProxy over its GatewayClass's.

use serde_json::{Value, json};

use super::{EnvoyProxySpec, MergeType};
use crate::{
    AdmissionResult, Diagnostic, Kind, Object, admit,
    merge::{Merge, MergeKey, MergeKeys},
    schema::{Schema, SchemaType, Shape},
};

/// The lists that a strategic merge combines entry by entry, and their merge keys.
///
/// Source: the `patchMergeKey` tags of the fields' Go types in Envoy Gateway and Kubernetes.
const MERGE_KEYS: MergeKeys = &[
    ("env", MergeKey::Field("name")),
    ("imagePullSecrets", MergeKey::Field("name")),
    ("initContainers", MergeKey::Field("name")),
    ("ports", MergeKey::Field("containerPort")),
    ("topologySpreadConstraints", MergeKey::Field("topologyKey")),
    ("volumeDevices", MergeKey::Field("devicePath")),
    ("volumeMounts", MergeKey::Field("mountPath")),
    ("volumes", MergeKey::Field("name")),
];

impl EnvoyProxySpec {
    /// Merges `overlay`, which is the more specific spec, over this one, according to the overlay's `mergeType`.
    ///
    /// A value in the overlay that equals its field's default overrides nothing. The API server fills defaults in, so
    /// we cannot tell whether the user wrote that value, or left the field out in order to inherit it.
    ///
    /// # Errors
    /// The diagnostics, if an API server would reject the merged spec.
    pub fn merged_with(&self, overlay: &Self) -> Result<Self, Vec<Diagnostic>> {
        let keys = match &overlay.merge_type {
            Some(MergeType::StrategicMerge) => MERGE_KEYS,
            Some(MergeType::JsonMerge) => &[],
            Some(MergeType::Replace | MergeType::Other(_)) | None => return Ok(overlay.clone()),
        };

        let (Some(base), Some(mut patch)) = (self.write(), overlay.write()) else {
            return Ok(overlay.clone());
        };

        let schema = Self::schema();
        remove_defaults(&schema, &mut patch);
        // `apply` fails only on a malformed patch, never on two specs.
        admit_spec(&Merge::specs(keys).apply(base, &patch).unwrap_or(patch))
    }
}

/// Validates a spec as an API server would, by wrapping it in a dummy object. Two valid specs can merge into an invalid
/// one.
fn admit_spec(spec: &Value) -> Result<EnvoyProxySpec, Vec<Diagnostic>> {
    let object = json!({
        "apiVersion": Kind::EnvoyProxy.api_version(),
        "kind": Kind::EnvoyProxy.as_str(),
        "metadata": {"name": "merged"},
        "spec": spec,
    });
    let AdmissionResult { object, diagnostics, .. } = admit(object);
    match object {
        Some(Object::EnvoyProxy(proxy)) => Ok(proxy.spec.clone()),
        _ => Err(diagnostics),
    }
}

/// Removes the fields whose value is their default, also in nested objects, but not inside lists and maps.
fn remove_defaults(schema: &Schema, value: &mut Value) {
    let (Shape::Object(fields), Value::Object(values)) = (&schema.shape, value) else { return };
    for field in fields {
        let Some(value) = values.get_mut(field.name) else { continue };
        if field.default.as_ref() == Some(value) {
            values.remove(field.name);
        } else {
            remove_defaults(&field.schema, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(value: &Value) -> EnvoyProxySpec {
        let object = json!({
            "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "EnvoyProxy",
            "metadata": {"name": "p"}, "spec": value,
        });
        let admitted = admit(object);
        match admitted.object {
            Some(Object::EnvoyProxy(proxy)) => proxy.spec.clone(),
            _ => panic!("{:?}", admitted.diagnostics),
        }
    }

    fn merged(base: &Value, overlay: &Value) -> Value {
        spec(base).merged_with(&spec(overlay)).expect("it is valid").write().expect("it is an object")
    }

    fn with_env(env: &Value) -> Value {
        json!({"type": "Kubernetes", "kubernetes": {"envoyDeployment": {"container": {"env": env}}}})
    }

    #[test]
    fn without_a_merge_type_the_more_specific_spec_replaces_the_other() {
        let class = json!({"concurrency": 4, "preserveRouteOrder": true});
        let overlay = json!({"concurrency": 2});
        assert_eq!(
            merged(&class, &overlay),
            json!({"concurrency": 2, "logging": {"level": {"default": "warn"}}})
        );
        let overlay = json!({"concurrency": 2, "mergeType": "Replace"});
        assert_eq!(merged(&class, &overlay)["preserveRouteOrder"], json!(null));
    }

    #[test]
    fn a_json_merge_replaces_lists_and_a_strategic_one_merges_those_with_keys() {
        let base = json!({"extraArgs": ["-a"], "provider": with_env(&json!([{"name": "A", "value": "1"}, {"name": "B"}]))});
        let overlay = |merge_type| {
            json!({
                "mergeType": merge_type, "extraArgs": ["-b"],
                "provider": with_env(&json!([{"name": "A", "value": "2"}, {"name": "C"}])),
            })
        };
        let env =
            |merged: &Value| merged.pointer("/provider/kubernetes/envoyDeployment/container/env").cloned();
        let json_merge = merged(&base, &overlay("JSONMerge"));
        assert_eq!(env(&json_merge), Some(json!([{"name": "A", "value": "2"}, {"name": "C"}])));
        let strategic = merged(&base, &overlay("StrategicMerge"));
        assert_eq!(env(&strategic), Some(json!([{"name": "A", "value": "2"}, {"name": "B"}, {"name": "C"}])));
        assert_eq!(strategic["extraArgs"], json!(["-b"]));
    }

    #[test]
    fn a_default_changes_nothing() {
        let base = json!({"logging": {"level": {"default": "debug", "admin": "info"}}});
        let overlay = json!({"mergeType": "StrategicMerge", "concurrency": 1});
        assert_eq!(
            merged(&base, &overlay)["logging"],
            json!({"level": {"default": "debug", "admin": "info"}})
        );
    }

    #[test]
    fn two_valid_specs_may_be_invalid_when_merged() {
        let class = spec(&json!({"mergeBackends": {}}));
        let overlay = spec(&json!({"mergeGateways": true, "mergeType": "JSONMerge"}));
        let errors =
            class.merged_with(&overlay).expect_err("mergeGateways and mergeBackends are mutually exclusive");
        assert_eq!(errors.iter().map(|found| found.path.to_string()).collect::<Vec<_>>(), ["spec"]);
    }
}
