//! The TLS settings of a Backend and of an EnvoyProxy of gateway.envoyproxy.io, as the options that say the same.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::backend::{BackendTls, TlsVersion};
use portcullis_api::envoy_proxy::upstream_tls::UpstreamTls;
use portcullis_model::{Alpn, InheritedTls, Named};

use super::PREFIXES;
use super::names::{CIPHERS, CURVES, MAXIMUM, MINIMUM, SIGNATURES};

/// Options by their keys.
pub(crate) type Written = BTreeMap<Arc<str>, Arc<str>>;

/// The fields, each with the option that means the same.
const FIELDS: [(&str, &str); 5] = [
    ("minVersion", MINIMUM),
    ("maxVersion", MAXIMUM),
    ("ciphers", CIPHERS),
    ("ecdhCurves", CURVES),
    ("signatureAlgorithms", SIGNATURES),
];

/// Names that IANA gives to suites, and OpenSSL's for the same.
const SUITES: [(&str, &str); 14] = [
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA"),
    ("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "ECDHE-RSA-AES128-SHA"),
    ("TLS_RSA_WITH_AES_128_GCM_SHA256", "AES128-GCM-SHA256"),
    ("TLS_RSA_WITH_AES_128_CBC_SHA", "AES128-SHA"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA"),
    ("TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", "ECDHE-RSA-AES256-SHA"),
    ("TLS_RSA_WITH_AES_256_GCM_SHA384", "AES256-GCM-SHA384"),
    ("TLS_RSA_WITH_AES_256_CBC_SHA", "AES256-SHA"),
];

/// What both kinds of objects say.
struct Settings<'t> {
    versions: [Option<&'t TlsVersion>; 2],
    ciphers: &'t [Arc<str>],
    curves: &'t [Arc<str>],
    signatures: &'t [Arc<str>],
}

/// The options of a policy, if there is one, and those of a Backend that the policy says nothing of.
pub(crate) fn merged(tls: &BackendTls, policy: Option<&Written>) -> Written {
    let mut options = policy.cloned().unwrap_or_default();
    let settings = Settings {
        versions: [tls.min_version.as_ref(), tls.max_version.as_ref()],
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    for (option, value) in written(&settings) {
        if !says(&options, option) {
            options.insert(key(option).into(), value);
        }
    }
    options
}

/// The options of an EnvoyProxy.
pub(crate) fn of_proxy(tls: &UpstreamTls) -> Written {
    let settings = Settings {
        versions: [tls.min_version.as_ref(), tls.max_version.as_ref()],
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    written(&settings).into_iter().map(|(option, value)| (key(option).into(), value)).collect()
}

/// What a backend with these options takes from a Gateway's defaults. Setting either version sets both.
pub(crate) fn inherited(options: &Written) -> InheritedTls {
    InheritedTls {
        versions: !says(options, MINIMUM) && !says(options, MAXIMUM),
        cipher_suites: !says(options, CIPHERS),
        curves: !says(options, CURVES),
        signature_schemes: !says(options, SIGNATURES),
    }
}

fn says(options: &Written, option: &str) -> bool {
    PREFIXES.iter().any(|prefix| options.contains_key(format!("{prefix}{option}").as_str()))
}

/// The field of a Backend's `tls` that an option stands for.
pub(crate) fn field_of(option: &str) -> Option<&'static str> {
    FIELDS.iter().find(|(_, name)| key(name) == option).map(|(field, _)| *field)
}

fn key(option: &str) -> String {
    format!("portcullis.dev/{option}")
}

/// The settings that are given, by option.
fn written(settings: &Settings<'_>) -> Vec<(&'static str, Arc<str>)> {
    let list = |list: &[Arc<str>]| (!list.is_empty()).then(|| list.join(","));
    let [min, max] = settings.versions.map(|given| given.and_then(version));
    let suites: Vec<Arc<str>> = settings.ciphers.iter().map(|name| openssl(name).into()).collect();
    let all = [
        (MINIMUM, min),
        (MAXIMUM, max),
        (CIPHERS, list(&suites)),
        (CURVES, list(settings.curves)),
        (SIGNATURES, list(settings.signatures)),
    ];
    all.into_iter().filter_map(|(option, value)| Some((option, value?.into()))).collect()
}

fn version(version: &TlsVersion) -> Option<String> {
    (*version != TlsVersion::Auto).then(|| format!("TLSv{}", version.as_str().replace('.', "_")))
}

fn openssl(name: &str) -> &str {
    SUITES.iter().find(|(iana, _)| *iana == name).map_or(name, |(_, openssl)| openssl)
}

/// Application protocols, and those of the list that are not spoken.
pub(crate) fn protocols(list: &[Arc<str>]) -> (Vec<Alpn>, Vec<&str>) {
    let mut spoken = Vec::new();
    let mut others = Vec::new();
    for name in list {
        match Alpn::parse(name) {
            Some(protocol) if spoken.contains(&protocol) => {}
            Some(protocol) => spoken.push(protocol),
            None => others.push(&**name),
        }
    }
    (spoken, others)
}
