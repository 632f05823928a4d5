//! The fields that Envoy Gateway v1.10 adds to SecurityPolicy and EnvoyExtensionPolicy. None has an effect yet.
//!
//! Like any unknown field of these kinds, one that bears on who gets access is an error. The others are only warnings.
//!
//! Source: the release notes of Envoy Gateway v1.10.0.

use super::rules::{UNKNOWN_FIELD, UNKNOWN_FIELD_IN_PROTECTION};
use crate::{
    diagnostic::Diagnostic,
    field_path::{FieldPath, Step},
};

/// Paths without list indexes. The policy is enforced without these.
const IGNORED: &[&str] = &[
    "spec.oidc.codeVerifierTTL",
    "spec.oidc.cookieNames.suffix",
    "spec.oidc.postLogoutRedirect",
    "spec.wasm.vmSharingScope",
];

/// Paths without list indexes. The policy is rejected with any of these.
const REJECTED: &[&str] = &[
    "spec.backends",
    "spec.cors.allowOriginRegexes",
    "spec.extAuth.bodyToExtAuth.packAsBytes",
    "spec.jwt.providers.claimToHeaders.claimPath",
];

/// The diagnostic for an unknown field of a protecting policy, if a later release defines it.
pub(super) fn diagnostic(path: &FieldPath) -> Option<Diagnostic> {
    let names = path.steps().iter().filter_map(|step| match step {
        Step::Field(name) | Step::Key(name) => Some(&**name),
        Step::Index(_) => None,
    });
    let is_in = |list: &[&str]| list.iter().any(|field| field.split('.').eq(names.clone()));
    let rule = match (is_in(IGNORED), is_in(REJECTED)) {
        (true, _) => &UNKNOWN_FIELD,
        (_, true) => &UNKNOWN_FIELD_IN_PROTECTION,
        _ => return None,
    };
    let message = "this field of Envoy Gateway v1.10 is not supported yet";
    Some(Diagnostic::new(rule, path.clone(), message).with_hint("remove the field".to_owned()))
}
