//! CRD validation rules for SecurityPolicies.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use std::collections::BTreeSet;

use super::{
    CelRule,
    backend_clusters::{
        BACKEND_GROUPS, BACKEND_KINDS, NO_HTTP1, NO_HTTP3, NO_RETRY_STATUSES, NO_RETRY_TIMEOUT,
        NO_SINGLE_BACKEND_REF, SOME_BACKEND,
    },
    backend_traffic::NOT_ALLOWED_HERE,
    cluster_settings::TYPE_AND_FIELD,
    envoy_proxies::not_both,
    filters::MUTUALLY_EXCLUSIVE,
    node::Node,
    policy_targets::{BACKEND_REFS_GROUP, CLIENT_REF_GROUP, SOME_TARGET, TARGET_KIND, kinds_within},
};
use crate::{admission::rules::REQUIRED_TOGETHER, policy::TARGET_FIELDS};

const ALL_KINDS: &[&str] = &["Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "TCPRoute", "UDPRoute"];
const ROUTE_KINDS: &[&str] = &["HTTPRoute", "GRPCRoute", "TCPRoute", "UDPRoute"];

/// Defines a rule that an object has at least one of some fields.
macro_rules! at_least_one {
    ($name:ident $hash:literal, $first:literal $(, $field:literal)+) => {
        pub(crate) static $name: CelRule = CelRule {
            rule: &REQUIRED_TOGETHER,
            message: concat!("one of these fields is required: ", $first $(, ", ", $field)+),
            expression_hash: $hash,
            holds: |this| this.has($first) $(|| this.has($field))+,
        };
    };
}

/// Whether an object has exactly the field that its `type` calls for: `valueRef` for the type `ValueRef`, or `field` for
/// the type `inline_type`.
fn has_field_of_type(source: Node<'_>, inline_type: &str, field: &str) -> bool {
    match (source.has(field), source.has("valueRef")) {
        (true, false) => source.text_of("type") == inline_type,
        (false, true) => source.text_of("type") == "ValueRef",
        _ => false,
    }
}

static REF_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "the kind of targetRef must be Gateway, ListenerSet, HTTPRoute, GRPCRoute, TCPRoute or UDPRoute",
    expression_hash: "deceabe6",
    holds: |spec| kinds_within(spec, &["targetRef"], ALL_KINDS),
};

static REFS_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "each kind in targetRefs must be Gateway, ListenerSet, HTTPRoute, GRPCRoute, TCPRoute or UDPRoute",
    expression_hash: "4b180c2c",
    holds: |spec| kinds_within(spec, &["targetRefs"], ALL_KINDS),
};

static ONLY_ROUTES_MERGE: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "mergeType needs all targets to be HTTPRoutes, GRPCRoutes, TCPRoutes or UDPRoutes",
    expression_hash: "9d7d3904",
    holds: |spec| !spec.has("mergeType") || kinds_within(spec, &TARGET_FIELDS, ROUTE_KINDS),
};

static CLAIMS_NEED_JWT: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "principal.jwt in an authorization rule needs jwt, or mergeType to inherit it",
    expression_hash: "33c03722",
    holds: |spec| spec.has("jwt") || spec.has("mergeType") || !has_jwt_principal(spec),
};

/// Whether any authorization rule of a spec has `principal.jwt`.
fn has_jwt_principal(spec: Node<'_>) -> bool {
    let Some(authorization) = spec.get("authorization") else { return false };
    let mut principals = authorization.items_of("rules").filter_map(|rule| rule.get("principal"));
    principals.any(|principal| principal.has("jwt"))
}

// `CLIENT_REF_GROUP` and `BACKEND_REFS_GROUP` check the targets' group. They are named after the traffic policies, whose
// CRDs have the same expressions.
/// The rules of the whole spec.
pub(crate) static SECURITY_POLICY: &[&CelRule] = &[
    &SOME_TARGET,
    &CLIENT_REF_GROUP,
    &REF_KIND,
    &BACKEND_REFS_GROUP,
    &REFS_KIND,
    &ONLY_ROUTES_MERGE,
    &CLAIMS_NEED_JWT,
];

/// An entry of `extractFrom` has one kind of source.
pub(crate) static ONE_KEY_SOURCE: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of headers, params and cookies is required",
    expression_hash: "e454ad29",
    holds: |source| ["headers", "params", "cookies"].iter().filter(|field| source.has(field)).count() == 1,
};

at_least_one!(PRINCIPAL_OR_CEL "bc689b70", "principal", "cel");
at_least_one!(SOME_OPERATION "94c93e82", "methods", "path");
at_least_one!(SOME_PRINCIPAL "f5197e0b", "clientCIDRs", "jwt", "headers", "clientIPGeoLocations");
at_least_one!(SOME_LOCATION "31ccf01a", "country", "region", "city", "asn", "isp", "anonymous");
at_least_one!(SOME_ANONYMITY "fbed6b3d", "isAnonymous", "isVPN", "isHosting", "isTor", "isProxy");
at_least_one!(CLAIMS_OR_SCOPES "704da5ee", "claims", "scopes");
at_least_one!(SOME_PROTOCOL "e0e3be0e", "grpc", "http");

static ONE_PROTOCOL: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of grpc and http is required",
    expression_hash: "4e31e70e",
    holds: |auth| auth.has("grpc") != auth.has("http"),
};

static BYTES_NEED_GRPC: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "bodyToExtAuth.packAsBytes needs grpc",
    expression_hash: "2c255f3f",
    holds: |auth| {
        auth.has("grpc") || !auth.get("bodyToExtAuth").is_some_and(|body| body.is_set("packAsBytes"))
    },
};

/// The rules of external authorization.
pub(crate) static EXT_AUTH: &[&CelRule] = &[&SOME_PROTOCOL, &ONE_PROTOCOL, &BYTES_NEED_GRPC];

/// The rules of an authorization service that speaks gRPC.
pub(crate) static GRPC_AUTH_SERVICE: &[&CelRule] =
    &[&SOME_BACKEND, &BACKEND_KINDS, &BACKEND_GROUPS, &NO_HTTP1, &NO_HTTP3];

not_both!(PATH_OR_OVERRIDE "b1d4a472", "path", "pathOverride");

/// The rules of an authorization service that speaks HTTP.
pub(crate) static HTTP_AUTH_SERVICE: &[&CelRule] =
    &[&SOME_BACKEND, &BACKEND_KINDS, &BACKEND_GROUPS, &PATH_OR_OVERRIDE, &NO_HTTP3];

/// A context extension has the field of its type.
pub(crate) static VALUE_OR_REFERENCE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "type Value needs value and type ValueRef needs valueRef, without the other",
    expression_hash: "9de8d022",
    holds: |extension| has_field_of_type(extension, "Value", "value"),
};

/// A context extension refers to a ConfigMap or Secret.
pub(crate) static CONFIG_MAP_OR_SECRET: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "must refer to a ConfigMap or Secret",
    expression_hash: "7bcc5a1b",
    holds: |reference| {
        matches!(reference.text_of("kind"), "ConfigMap" | "Secret")
            && matches!(reference.text_of("group"), "" | "v1")
    },
};

/// A local JSON Web Key Set or a Lua script has the field of its type.
pub(crate) static INLINE_OR_REFERENCE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "type Inline needs inline and type ValueRef needs valueRef, without the other",
    expression_hash: "5f0975c8",
    holds: |source| has_field_of_type(source, "Inline", "inline"),
};

not_both!(OPTIONAL_OR_FAIL_OPEN "951a06d0", "optional", "failOpen");
at_least_one!(SOME_JWKS "071741ef", "remoteJWKS", "localJWKS");
not_both!(ONE_JWKS "ba907690", "remoteJWKS", "localJWKS");

static RECOMPUTE_NEEDS_CLAIMS: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "recomputeRoute needs claimToHeaders",
    expression_hash: "07d62f94",
    holds: |provider| !provider.is_set("recomputeRoute") || provider.size_of("claimToHeaders") > 0,
};

/// The rules of a JWT provider.
pub(crate) static JWT_PROVIDER: &[&CelRule] = &[&RECOMPUTE_NEEDS_CLAIMS, &SOME_JWKS, &ONE_JWKS];

/// A claim that is copied to a header is named by either `claim` or `claimPath`.
pub(crate) static CLAIM_OR_PATH: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of claim and claimPath is required",
    expression_hash: "688d84e8",
    holds: |claim_to_header| claim_to_header.has("claim") != claim_to_header.has("claimPath"),
};

/// The rules of a JWKS server and of an OIDC provider.
pub(crate) static IDENTITY_SERVICE: &[&CelRule] =
    &[&NO_SINGLE_BACKEND_REF, &NO_RETRY_TIMEOUT, &NO_RETRY_STATUSES, &NO_HTTP3];

static ONE_CLIENT_ID: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of clientID and clientIDRef is required",
    expression_hash: "86183d64",
    holds: |oidc| oidc.has("clientID") != oidc.has("clientIDRef"),
};

static ONE_TOKEN_IN_AUTHORIZATION: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "with forwardAccessToken, forwardIDToken.header must not be Authorization",
    expression_hash: "a74a6880",
    holds: |oidc| {
        let header = oidc.get("forwardIDToken").map_or("", |forwarding| forwarding.text_of("header"));
        !(oidc.is_set("forwardAccessToken") && header.eq_ignore_ascii_case("authorization"))
    },
};

/// The rules of OIDC.
pub(crate) static OIDC: &[&CelRule] = &[&ONE_CLIENT_ID, &ONE_TOKEN_IN_AUTHORIZATION];

/// The header in which a token is forwarded must not be `Host`.
pub(crate) static NOT_HOST: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "must not be Host",
    expression_hash: "42e4ba3a",
    holds: |header| !header.text().eq_ignore_ascii_case("host"),
};

/// Each field of `cookieNames` that names a cookie, with the start of that cookie's default name: `<start>-<suffix>`.
const COOKIES: [(&str, &str); 7] = [
    ("accessToken", "AccessToken"),
    ("codeVerifier", "CodeVerifier"),
    ("idToken", "IdToken"),
    ("oauthExpires", "OauthExpires"),
    ("oauthHmac", "OauthHMAC"),
    ("oauthNonce", "OauthNonce"),
    ("refreshToken", "RefreshToken"),
];

/// All cookie names differ: those that are written, and those that follow from a written suffix.
pub(crate) static DISTINCT_COOKIE_NAMES: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "two cookies have the same name",
    expression_hash: "afb5f0b9",
    holds: has_distinct_cookie_names,
};

fn has_distinct_cookie_names(names: Node<'_>) -> bool {
    let mut seen = BTreeSet::new();
    for (field, base) in COOKIES {
        let name = match (names.get(field), names.get("suffix")) {
            (Some(written), _) => written.text().to_owned(),
            (None, Some(suffix)) => format!("{base}-{}", suffix.text()),
            (None, None) => continue,
        };
        if !seen.insert(name) {
            return false;
        }
    }
    true
}

at_least_one!(URI_OR_DISABLED "5c753069", "uri", "disabled");

static NO_URI_IF_DISABLED: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "uri cannot be used with disabled: true",
    expression_hash: "596e2565",
    holds: |redirect| !(redirect.has("uri") && redirect.is_set("disabled")),
};

/// The rules of the redirect after a logout.
pub(crate) static POST_LOGOUT_REDIRECT: &[&CelRule] = &[&URI_OR_DISABLED, &NO_URI_IF_DISABLED];
