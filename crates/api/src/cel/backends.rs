//! CRD validation rules for Envoy Gateway's Backends.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{CelRule, cluster_settings::field_iff_type, node::Node};
use crate::diagnostic::{Rule, Severity};

pub(crate) static ENDPOINTS: Rule = Rule {
    code: "PC0245",
    severity: Severity::Error,
    summary: "a Backend's endpoints are invalid",
    hint: "give each endpoint one of fqdn, ip and unix, and do not mix fqdn with the others",
};

pub(crate) static TLS: Rule = Rule {
    code: "PC0246",
    severity: Severity::Error,
    summary: "a Backend's tls contradicts itself",
    hint: "keep one source of trust and one of the server name; ciphers apply only below TLS 1.3",
};

fn is_dynamic(spec: Node<'_>) -> bool {
    spec.text_of("type") == "DynamicResolver"
}

fn takes_sni_from_endpoint(spec: Node<'_>) -> bool {
    spec.get("tls").is_some_and(|tls| tls.is_set("autoSNIFromEndpointHostname"))
}

static DYNAMIC_WITHOUT_ENDPOINTS: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "type DynamicResolver has no endpoints",
    expression_hash: "20ebde41",
    holds: |spec| !is_dynamic(spec) || !spec.has("endpoints"),
};

static DYNAMIC_WITHOUT_ENDPOINT_SNI: CelRule = CelRule {
    rule: &TLS,
    message: "type DynamicResolver has no endpoints to take autoSNIFromEndpointHostname from",
    expression_hash: "e0996c61",
    holds: |spec| !is_dynamic(spec) || !takes_sni_from_endpoint(spec),
};

static ENDPOINT_SNI_HAS_HOSTNAMES: CelRule = CelRule {
    rule: &TLS,
    message: "autoSNIFromEndpointHostname needs endpoints, those by ip and unix with a hostname",
    expression_hash: "9f8a9d1d",
    holds: |spec| {
        !takes_sni_from_endpoint(spec)
            || spec.has("endpoints")
                && spec.items_of("endpoints").all(|e| !e.has("ip") && !e.has("unix") || e.has("hostname"))
    },
};

/// A Backend lists its endpoints, unless its type supplies them.
pub(crate) static SOME_ENDPOINTS: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "type Endpoints needs endpoints",
    expression_hash: "ad65379b",
    holds: |spec| spec.text_of("type") != "Endpoints" || spec.has("endpoints"),
};

fn is_service(spec: Node<'_>) -> bool {
    spec.text_of("type") == "KubernetesService"
}

static SERVICE_WITHOUT_ENDPOINTS: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "type KubernetesService has the endpoints of its Service, and lists none",
    expression_hash: "80c18c27",
    holds: |spec| !is_service(spec) || !spec.has("endpoints"),
};

static SERVICE_WITHOUT_ENDPOINT_SNI: CelRule = CelRule {
    rule: &TLS,
    message: "type KubernetesService has no hostnames to take autoSNIFromEndpointHostname from",
    expression_hash: "822cc0a5",
    holds: |spec| !is_service(spec) || !takes_sni_from_endpoint(spec),
};

field_iff_type!("kubernetesService", "KubernetesService", SERVICE_FIELD "9b05d933");

/// The rules of a Backend.
pub(crate) static BACKEND: &[&CelRule] = &[
    &DYNAMIC_WITHOUT_ENDPOINTS,
    &SOME_ENDPOINTS,
    &DYNAMIC_WITHOUT_ENDPOINT_SNI,
    &SERVICE_WITHOUT_ENDPOINTS,
    &SERVICE_WITHOUT_ENDPOINT_SNI,
    &SERVICE_FIELD,
    &ENDPOINT_SNI_HAS_HOSTNAMES,
];

/// FQDN endpoints cannot be mixed with addresses or sockets.
pub(crate) static FQDN_UNMIXED: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "endpoints by fqdn cannot be mixed with others",
    expression_hash: "182722a5",
    holds: |endpoints| endpoints.items().all(|e| e.has("fqdn")) || !endpoints.items().any(|e| e.has("fqdn")),
};

fn address_kinds(endpoint: Node<'_>) -> usize {
    ["fqdn", "ip", "unix"].iter().filter(|field| endpoint.has(field)).count()
}

static SOME_ADDRESS: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "an endpoint needs one of fqdn, ip and unix",
    expression_hash: "49a51690",
    holds: |endpoint| address_kinds(endpoint) > 0,
};

static ONE_ADDRESS: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "an endpoint has exactly one of fqdn, ip and unix",
    expression_hash: "679c2a98",
    holds: |endpoint| address_kinds(endpoint) == 1,
};

/// The rules of an endpoint.
pub(crate) static ENDPOINT: &[&CelRule] = &[&SOME_ADDRESS, &ONE_ADDRESS];

/// The kernel's limit on socket paths.
pub(crate) static SOCKET_PATH: CelRule = CelRule {
    rule: &ENDPOINTS,
    message: "the path of a socket has at most 108 characters",
    expression_hash: "8e11f75b",
    holds: |path| path.text().chars().count() <= 108,
};

fn has_ca_refs(tls: Node<'_>) -> bool {
    tls.size_of("caCertificateRefs") > 0
}

fn has_well_known_ca(tls: Node<'_>) -> bool {
    !tls.text_of("wellKnownCACertificates").is_empty()
}

static ONE_CA_SOURCE: CelRule = CelRule {
    rule: &TLS,
    message: "caCertificateRefs and wellKnownCACertificates are mutually exclusive",
    expression_hash: "65c1b111",
    holds: |tls| !(has_ca_refs(tls) && has_well_known_ca(tls)),
};

static NO_CA_WITH_SKIP_VERIFY: CelRule = CelRule {
    rule: &TLS,
    message: "insecureSkipVerify cannot be combined with CA certificates",
    expression_hash: "aef388bc",
    holds: |tls| !tls.is_set("insecureSkipVerify") || !has_ca_refs(tls) && !has_well_known_ca(tls),
};

static ONE_SNI: CelRule = CelRule {
    rule: &TLS,
    message: "sni and autoSNIFromEndpointHostname are mutually exclusive",
    expression_hash: "95570001",
    holds: |tls| !(tls.has("sni") && tls.is_set("autoSNIFromEndpointHostname")),
};

pub(super) static CIPHERS_NEED_TLS_1_2: CelRule = CelRule {
    rule: &TLS,
    message: "ciphers have no effect if minVersion is 1.3",
    expression_hash: "2ff3d8a1",
    holds: |tls| tls.text_of("minVersion") != "1.3" || !tls.has("ciphers"),
};

/// The sort order of a TLS version. `Auto` is the lowest minimum and the highest maximum.
fn rank(version: &str, auto: u8) -> u8 {
    match version {
        "1.0" => 1,
        "1.1" => 2,
        "1.2" => 3,
        "1.3" => 4,
        _ => auto,
    }
}

pub(super) static VERSIONS_ORDERED: CelRule = CelRule {
    rule: &TLS,
    message: "minVersion (1.2 by default) must not be above maxVersion",
    expression_hash: "7d6a9b40",
    holds: |tls| {
        let min = tls.get("minVersion").map_or(3, |version| rank(version.text(), 0));
        tls.get("maxVersion").is_none_or(|version| min <= rank(version.text(), 5))
    },
};

/// The rules of a Backend's TLS.
pub(crate) static BACKEND_TLS: &[&CelRule] =
    &[&ONE_CA_SOURCE, &NO_CA_WITH_SKIP_VERIFY, &ONE_SNI, &CIPHERS_NEED_TLS_1_2, &VERSIONS_ORDERED];
