//! CRD validation rules for session persistence.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    filters::{FIELD_OF_OTHER_TYPE, FIELD_OF_TYPE_MISSING, field_of_type},
    node::Node,
};

// Each line defines two rules, with their expression hashes: the field needs the type, and the type needs the
// field.
field_of_type!("cookie", "Cookie", COOKIE_TYPE "b9916a89", COOKIE_FIELD "42c92c84");
field_of_type!("header", "Header", HEADER_TYPE "d5d10b1a", HEADER_FIELD "4d46b9eb");

static PERMANENT_COOKIE_NEEDS_TIMEOUT: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "a cookie of lifetimeType Permanent needs absoluteTimeout",
    expression_hash: "b58d2686",
    holds: |session| !is_permanent(session, "cookie") || session.has("absoluteTimeout"),
};

/// Whether the cookie settings in this field have the lifetime type Permanent.
fn is_permanent(session: Node<'_>, field: &str) -> bool {
    session.get(field).is_some_and(|cookie| cookie.text_of("lifetimeType") == "Permanent")
}

/// The rules of session persistence.
pub(crate) static SESSION_PERSISTENCE: &[&CelRule] =
    &[&PERMANENT_COOKIE_NEEDS_TIMEOUT, &COOKIE_TYPE, &COOKIE_FIELD, &HEADER_TYPE, &HEADER_FIELD];

static PERMANENT_COOKIE_CONFIG_NEEDS_TIMEOUT: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "a cookieConfig of lifetimeType Permanent needs absoluteTimeout",
    expression_hash: "7a1ec120",
    holds: |session| {
        // `cookie` replaces `cookieConfig`, which then has no effect.
        session.has("cookie") || !is_permanent(session, "cookieConfig") || session.has("absoluteTimeout")
    },
};

/// The rules for an object written for any of Gateway API v1.4 to v1.7. Before v1.7 there was neither `cookie` nor
/// `header`, so neither is required.
pub(crate) static SESSION_PERSISTENCE_OF_ANY_RELEASE: &[&CelRule] =
    &[&PERMANENT_COOKIE_NEEDS_TIMEOUT, &PERMANENT_COOKIE_CONFIG_NEEDS_TIMEOUT, &COOKIE_TYPE, &HEADER_TYPE];
