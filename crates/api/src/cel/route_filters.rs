//! CRD validation rules for HTTPRouteFilters and custom responses.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_traffic::NOT_ALLOWED_HERE,
    cluster_settings::field_iff_type,
    filters::{FIELD_OF_OTHER_TYPE, FIELD_OF_TYPE_MISSING, field_of_type},
};

static INLINE_BODY: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "type Inline needs inline",
    expression_hash: "f2a5b837",
    holds: |body| body.text_of("type") != "Inline" || body.has("inline"),
};

static REFERENCED_BODY: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "type ValueRef needs valueRef",
    expression_hash: "be96bdb5",
    holds: |body| body.text_of("type") != "ValueRef" || body.has("valueRef"),
};

static BODY_FROM_CONFIG_MAP: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "the kind of valueRef must be ConfigMap",
    expression_hash: "b0267f7f",
    holds: |body| body.get("valueRef").is_none_or(|reference| reference.text_of("kind") == "ConfigMap"),
};

/// The rules of a response body.
pub(crate) static RESPONSE_BODY: &[&CelRule] = &[&INLINE_BODY, &REFERENCED_BODY, &BODY_FROM_CONFIG_MAP];

/// A custom response has no headers to remove.
pub(crate) static NO_HEADER_REMOVAL: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "a custom response does not support remove",
    expression_hash: "9b013d70",
    holds: |headers| headers.size_of("remove") == 0,
};

// Each line defines two rules, with their expression hashes: the field needs the type, and the type needs the
// field.
field_of_type!("header", "Header", HEADER_TYPE "477e5e01", HEADER_FIELD "be885916");
field_of_type!("pathRegex", "PathRegex", PATH_REGEX_TYPE "42d7118d", PATH_REGEX_FIELD "58592056");

/// The rules of a host rewrite.
pub(crate) static HOST_REWRITE: &[&CelRule] =
    &[&HEADER_TYPE, &HEADER_FIELD, &PATH_REGEX_TYPE, &PATH_REGEX_FIELD];

field_iff_type!("replaceRegexMatch", "ReplaceRegexMatch", REGEX_REPLACEMENT "af0e38ad");

field_of_type!("literal", "Literal", LITERAL_TYPE "55ba5d4f", LITERAL_FIELD "385759c5");

/// The rules of a mirrored request's host.
pub(crate) static MIRROR_HOSTNAME: &[&CelRule] = &[&LITERAL_TYPE, &LITERAL_FIELD];

/// The protobuf descriptor set of a gRPC transcoder must be in a ConfigMap.
pub(crate) static DESCRIPTOR_FROM_CONFIG_MAP: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "valueRef must be a ConfigMap of the core group",
    expression_hash: "ed373bab",
    holds: |descriptor| {
        let Some(reference) = descriptor.get("valueRef") else { return false };
        reference.text_of("group").is_empty() && reference.text_of("kind") == "ConfigMap"
    },
};
