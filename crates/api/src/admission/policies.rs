//! Admission of Envoy Gateway's policies. Their targets are fully validated; of their other fields, only the names
//! are.

use std::sync::LazyLock;

use serde_json::{Map, Value};

use super::{Status, ValidationContext, admit_crd, protections::Role, prune, rules};
use crate::{
    backend::TlsVersion,
    diagnostic::Diagnostic,
    field_path::FieldPath,
    kind::Kind,
    object::Object,
    policy::{
        BackendTrafficPolicy, ClientTrafficPolicy, EnvoyExtensionPolicy, EnvoyPatchPolicy, SecurityPolicy,
    },
    schema::{Field, Schema, ServedVersion, Shape},
};

// The spec fields of each policy kind other than its targets, separated by spaces.
const SECURITY_FIELDS: &str = "apiKeyAuth authorization basicAuth cors csrf extAuth jwt mergeType oidc";
const CLIENT_TRAFFIC_FIELDS: &str = "clientIPDetection connection enableProxyProtocol grpc headers healthCheck http1 \
    http2 http3 path proxyProtocol scheme tcpKeepalive timeout";
const CLIENT_TLS_FIELDS: &str =
    "alpnProtocols ciphers clientValidation ecdhCurves fingerprints maxVersion session signatureAlgorithms";
const BACKEND_TRAFFIC_FIELDS: &str = "admissionControl bandwidthLimit circuitBreaker compression compressor connection \
    dns faultInjection healthCheck http2 httpUpgrade loadBalancer mergeType proxyProtocol rateLimit \
    requestBuffer responseOverride retry routingType tcpKeepalive telemetry timeout useClientProtocol";
const EXTENSION_FIELDS: &str = "dynamicModule extProc lua mergeType wasm";
const PATCH_FIELDS: &str = "jsonPatches priority type";

const TARGETS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];

/// The schema and decoder of a policy kind, or `None` for other kinds.
pub(super) fn served(kind: Kind) -> Option<&'static ServedVersion> {
    static SERVED: LazyLock<[ServedVersion; 5]> = LazyLock::new(|| {
        let mut tls = settings(CLIENT_TLS_FIELDS);
        tls.push(Field::of::<Option<TlsVersion>>("minVersion"));
        let mut client = settings(CLIENT_TRAFFIC_FIELDS);
        client.push(Field::with_schema("tls", Schema::object(tls, &[])));
        [
            with_settings(
                ServedVersion::of::<SecurityPolicy>(Kind::SecurityPolicy, "v1alpha1"),
                settings(SECURITY_FIELDS),
            ),
            with_settings(
                ServedVersion::of::<ClientTrafficPolicy>(Kind::ClientTrafficPolicy, "v1alpha1"),
                client,
            ),
            with_settings(
                ServedVersion::of::<BackendTrafficPolicy>(Kind::BackendTrafficPolicy, "v1alpha1"),
                settings(BACKEND_TRAFFIC_FIELDS),
            ),
            with_settings(
                ServedVersion::of::<EnvoyExtensionPolicy>(Kind::EnvoyExtensionPolicy, "v1alpha1"),
                settings(EXTENSION_FIELDS),
            ),
            with_settings(
                ServedVersion::of::<EnvoyPatchPolicy>(Kind::EnvoyPatchPolicy, "v1alpha1"),
                settings(PATCH_FIELDS),
            ),
        ]
    });
    kind.is_envoy_gateway_policy().then(|| SERVED.iter().find(|served| served.kind == kind))?
}

fn settings(names: &'static str) -> Vec<Field> {
    names.split_whitespace().map(Field::of::<Option<Value>>).collect()
}

fn with_settings(mut served: ServedVersion, settings: Vec<Field>) -> ServedVersion {
    if let Some(Shape::Object(fields)) = served.schema.field_mut(&["spec"]).map(|spec| &mut spec.schema.shape)
    {
        fields.extend(settings);
    }
    served
}

/// Admits a policy. A policy without security settings has no effect whether or not it is valid, so its errors are
/// downgraded to warnings.
pub(super) fn admit(
    served: &ServedVersion,
    status: Status,
    fields: Map<String, Value>,
    ctx: &mut ValidationContext,
) -> Option<Object> {
    ctx.role = if protects(served, &fields) { Role::ProtectingPolicy } else { Role::Other };
    let object = admit_crd(served.kind, served, status, fields, ctx);
    if let Some(spec) = object.as_ref().and_then(Object::policy)
        && spec.references().next().is_none()
        && spec.target_selectors.is_empty()
    {
        let message = format!("one of {} is required", TARGETS.join(", "));
        ctx.push(Diagnostic::new(&rules::REQUIRED_TOGETHER, FieldPath::of("spec"), message));
    }
    if ctx.role == Role::ProtectingPolicy {
        return object;
    }
    let as_warning = |found: Diagnostic| match found.is_error() {
        true => {
            Diagnostic { hint: Some(found.hint().to_owned()), rule: &rules::KIND_WITHOUT_EFFECT, ..found }
        }
        false => found,
    };
    let found = std::mem::take(ctx).diagnostics.into_vec();
    ctx.diagnostics.extend(found.into_iter().map(as_warning));
    object
}

/// Whether a policy, as written, has a security setting (a protection), or a mistake that could hide one.
pub(super) fn protects(served: &ServedVersion, fields: &Map<String, Value>) -> bool {
    if served.kind != Kind::ClientTrafficPolicy {
        return served.kind.can_protect();
    }
    let mut value = Value::Object(fields.clone());
    let mut ctx = ValidationContext::default();
    prune::prune(&served.schema, &mut value, &mut ctx);
    let at = |pointer| value.pointer(pointer).filter(|value| !value.is_null());
    let is_below_1_3 = |version: &Value| matches!(version.as_str(), Some("Auto" | "1.0" | "1.1" | "1.2"));
    ctx.has_error()
        || ["/spec", "/spec/tls"].into_iter().filter_map(at).any(|block| !block.is_object())
        || at("/spec/tls/clientValidation").is_some()
        || at("/spec/tls/minVersion").is_some_and(|version| !is_below_1_3(version))
}
