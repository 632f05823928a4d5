//! Converts the typed TLS fields of a Backend, EnvoyProxy or ClientTrafficPolicy (`minVersion`, `ciphers` and so on)
//! to *TLS options*: the key-value map that Gateway API has in a listener's `tls.options` and in a BackendTLSPolicy.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::backend::{BackendTls, TlsVersion};
use portcullis_api::client_traffic_policy::tls::ClientTls;
use portcullis_api::envoy_proxy::upstream_tls::UpstreamTls;
use portcullis_model::{Alpn, InheritedTls, NamedTlsValue};

use super::PREFIXES;
use super::names::{CIPHERS, CURVES, MAXIMUM, MINIMUM, SIGNATURES};

/// Options by their keys.
pub(crate) type RawOptions = BTreeMap<Arc<str>, Arc<str>>;

/// Each field with its equivalent option.
const FIELDS: [(&str, &str); 5] = [
    ("minVersion", MINIMUM),
    ("maxVersion", MAXIMUM),
    ("ciphers", CIPHERS),
    ("ecdhCurves", CURVES),
    ("signatureAlgorithms", SIGNATURES),
];

/// The IANA and OpenSSL names of cipher suites.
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

/// The TLS fields that those kinds have in common.
struct Settings<'t> {
    versions: [Option<&'t TlsVersion>; 2],
    ciphers: &'t [Arc<str>],
    curves: &'t [Arc<str>],
    signatures: &'t [Arc<str>],
}

/// The options of a policy, if there is one, plus the Backend's settings that the policy does not set.
pub(crate) fn merged(tls: &BackendTls, policy: Option<&RawOptions>) -> RawOptions {
    let mut options = policy.cloned().unwrap_or_default();
    let settings = Settings {
        versions: [tls.min_version.as_ref(), tls.max_version.as_ref()],
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    for (option, value) in configured(&settings) {
        if !has_option(&options, option) {
            options.insert(key(option).into(), value);
        }
    }
    options
}

/// The options of an EnvoyProxy.
pub(crate) fn from_envoy_proxy(tls: &UpstreamTls) -> RawOptions {
    let settings = Settings {
        versions: [tls.min_version.as_ref(), tls.max_version.as_ref()],
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    configured(&settings).into_iter().map(|(option, value)| (key(option).into(), value)).collect()
}

/// The options of a ClientTrafficPolicy.
pub(crate) fn from_client_policy(tls: &ClientTls) -> RawOptions {
    let settings = Settings {
        versions: [tls.min_version.as_ref(), tls.max_version.as_ref()],
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    configured(&settings).into_iter().map(|(option, value)| (key(option).into(), value)).collect()
}

/// The options of `base` that `overrides` does not set under any prefix, plus `overrides`.
pub(crate) fn overridden(base: &RawOptions, overrides: &RawOptions) -> RawOptions {
    let is_overridden = |key: &str| {
        PREFIXES
            .iter()
            .filter_map(|prefix| key.strip_prefix(prefix))
            .any(|option| has_option(overrides, option))
    };
    let kept = base.iter().filter(|(key, _)| !is_overridden(key));
    kept.chain(overrides).map(|(key, value)| (Arc::clone(key), Arc::clone(value))).collect()
}

/// Which settings a backend with these options inherits from the Gateway's defaults. Setting either version sets
/// both.
pub(crate) fn inherited(options: &RawOptions) -> InheritedTls {
    InheritedTls {
        versions: !has_option(options, MINIMUM) && !has_option(options, MAXIMUM),
        cipher_suites: !has_option(options, CIPHERS),
        curves: !has_option(options, CURVES),
        signature_schemes: !has_option(options, SIGNATURES),
    }
}

fn has_option(options: &RawOptions, option: &str) -> bool {
    PREFIXES.iter().any(|prefix| options.contains_key(format!("{prefix}{option}").as_str()))
}

/// The field of a Backend's `tls` that corresponds to an option.
pub(crate) fn field_of(option: &str) -> Option<&'static str> {
    FIELDS.iter().find(|(_, name)| key(name) == option).map(|(field, _)| *field)
}

fn key(option: &str) -> String {
    format!("portcullis.dev/{option}")
}

/// The settings that are given, by option.
fn configured(settings: &Settings<'_>) -> Vec<(&'static str, Arc<str>)> {
    let list = |list: &[Arc<str>]| (!list.is_empty()).then(|| list.join(","));
    let [min, max] = settings.versions.map(|given| given.and_then(version));
    let suites: Vec<Arc<str>> = settings.ciphers.iter().map(|name| openssl_name(name).into()).collect();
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

fn openssl_name(name: &str) -> &str {
    SUITES.iter().find(|(iana, _)| *iana == name).map_or(name, |(_, openssl_name)| openssl_name)
}

/// Splits a list of ALPN protocols into supported and unsupported ones.
pub(crate) fn protocols(list: &[Arc<str>]) -> (Vec<Alpn>, Vec<&str>) {
    let mut supported = Vec::new();
    let mut others = Vec::new();
    for name in list {
        match Alpn::parse(name) {
            Some(protocol) if supported.contains(&protocol) => {}
            Some(protocol) => supported.push(protocol),
            None => others.push(&**name),
        }
    }
    (supported, others)
}
