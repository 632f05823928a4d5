//! CRD validation rules for ClientTrafficPolicies.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_traffic::NOT_ALLOWED_HERE,
    backends::{CIPHERS_NEED_TLS_1_2, VERSIONS_ORDERED},
    filters::MUTUALLY_EXCLUSIVE,
    node::Node,
    policy_targets::{CLIENT_REF_GROUP, CLIENT_REFS_GROUP, SOME_TARGET, TARGET_KIND, kinds_within},
};
use crate::admission::rules::{DUPLICATE, OUT_OF_RANGE, REQUIRED_TOGETHER};

const TARGET_KINDS: &[&str] = &["Gateway", "ListenerSet"];

static REF_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "the kind of targetRef must be Gateway or ListenerSet",
    expression_hash: "33dcb36a",
    holds: |spec| kinds_within(spec, &["targetRef"], TARGET_KINDS),
};

static REFS_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "each kind in targetRefs must be Gateway or ListenerSet",
    expression_hash: "710d33de",
    holds: |spec| kinds_within(spec, &["targetRefs"], TARGET_KINDS),
};

/// The rules of the whole spec.
pub(crate) static CLIENT_TRAFFIC_POLICY: &[&CelRule] =
    &[&SOME_TARGET, &CLIENT_REF_GROUP, &REF_KIND, &CLIENT_REFS_GROUP, &REFS_KIND];

/// The client's address has one source.
pub(crate) static ONE_ADDRESS_SOURCE: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "exactly one of xForwardedFor, customHeader and directSourceIP is required",
    expression_hash: "0310ad74",
    holds: |detection| {
        let sources = ["xForwardedFor", "customHeader", "directSourceIP"];
        sources.iter().filter(|source| detection.has(source)).count() == 1
    },
};

/// Trusted proxies are either counted or listed.
pub(crate) static HOPS_OR_CIDRS: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "exactly one of numTrustedHops and trustedCIDRs is required",
    expression_hash: "37cc456a",
    holds: |forwarded| forwarded.has("numTrustedHops") != forwarded.has("trustedCIDRs"),
};

/// `closeDelay` applies only to connections over the limit, so it needs the limit, which is `value`.
pub(crate) static CLOSE_DELAY_NEEDS_LIMIT: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "closeDelay needs value",
    expression_hash: "a69b7e95",
    holds: |limit| !limit.has("closeDelay") || limit.has("value"),
};

/// The jitter is a share of `maxConnectionDuration`, and so needs that field.
pub(crate) static JITTER_NEEDS_DURATION: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "maxConnectionDurationJitter needs maxConnectionDuration",
    expression_hash: "8a9d9465",
    holds: |limit| !limit.has("maxConnectionDurationJitter") || limit.has("maxConnectionDuration"),
};

/// The number must be a valid port number.
pub(crate) static PORT_RANGE: CelRule = CelRule {
    rule: &OUT_OF_RANGE,
    message: "must be from 1 to 65535",
    expression_hash: "4c3063b1",
    holds: |port| port.integer().is_some_and(|port| (1..=65_535).contains(&port)),
};

/// At least one destination port is mapped to a scheme.
pub(crate) static SOME_DESTINATION_PORT: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "one of httpsDestinationPorts and httpDestinationPorts is required",
    expression_hash: "aaf3a67c",
    holds: |ports| ports.size_of("httpsDestinationPorts") + ports.size_of("httpDestinationPorts") > 0,
};

/// No destination port is mapped to both schemes.
pub(crate) static ONE_SCHEME_PER_PORT: CelRule = CelRule {
    rule: &DUPLICATE,
    message: "a port is in both httpsDestinationPorts and httpDestinationPorts",
    expression_hash: "fd9b45e4",
    holds: |ports| {
        let numbers = |list| ports.items_of(list).map(Node::integer);
        let is_http_port = |port| numbers("httpDestinationPorts").any(|http_port| http_port == port);
        !numbers("httpsDestinationPorts").any(is_http_port)
    },
};

/// `requestID` replaces `preserveXRequestID`.
pub(crate) static ONE_REQUEST_ID_SETTING: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "preserveXRequestID and requestID are mutually exclusive",
    expression_hash: "deac85be",
    holds: |headers| !(headers.has("preserveXRequestID") && headers.has("requestID")),
};

/// Only two modes add to the `x-forwarded-client-cert` (XFCC) header, so only they can have details to add.
pub(crate) static DETAILS_NEED_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "certDetailsToAdd needs mode AppendForward or SanitizeSet",
    expression_hash: "3a28273a",
    holds: |xfcc| {
        xfcc.size_of("certDetailsToAdd") == 0
            || matches!(xfcc.text_of("mode"), "AppendForward" | "SanitizeSet")
    },
};

/// The rules of a listener's TLS settings.
pub(crate) static CLIENT_TLS: &[&CelRule] = &[&CIPHERS_NEED_TLS_1_2, &VERSIONS_ORDERED];

/// Expiry matters only if certificates are verified. The empty string stands for an absent `mode`.
pub(crate) static EXPIRY_NEEDS_VERIFICATION: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "allowExpiredCertificate needs mode VerifyIfGiven or RequireAndVerify",
    expression_hash: "3f774dc9",
    holds: |validation| {
        !validation.is_set("allowExpiredCertificate")
            || matches!(validation.text_of("mode"), "" | "VerifyIfGiven" | "RequireAndVerify")
    },
};

/// Envoy requires a certificate whenever it checks names or hashes, so those checks cannot be combined with an optional
/// certificate.
pub(crate) static NAMES_NEED_CERTIFICATE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "subjectAltNames, certificateHashes and spkiHashes cannot be used with mode VerifyIfGiven",
    expression_hash: "19564780",
    holds: |validation| {
        let is_optional = match validation.get("mode") {
            Some(mode) => mode.text() == "VerifyIfGiven",
            None => validation.is_set("optional"),
        };
        let checks = ["subjectAltNames", "certificateHashes", "spkiHashes"];
        !is_optional || !checks.iter().any(|check| validation.has(check))
    },
};
