//! Converts the typed TLS fields of a Backend, EnvoyProxy or ClientTrafficPolicy (`minVersion`, `ciphers` and so on)
//! to *TLS options*: the key-value map that Gateway API has in a listener's `tls.options` and in a BackendTLSPolicy. One
//! parser can then validate both forms, and they can be merged.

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

/// Cipher suites by their IANA name and their OpenSSL name. The typed fields accept both, but TLS options only the second.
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

/// The TLS fields that a Backend, an EnvoyProxy and a ClientTrafficPolicy have in common.
struct Settings<'t> {
    min_version: Option<&'t TlsVersion>,
    max_version: Option<&'t TlsVersion>,
    ciphers: &'t [Arc<str>],
    curves: &'t [Arc<str>],
    signatures: &'t [Arc<str>],
}

/// The options of a Backend's BackendTLSPolicy, if it has one, plus the Backend's settings that the policy does not set.
pub(crate) fn merged(tls: &BackendTls, policy: Option<&RawOptions>) -> RawOptions {
    let mut options = policy.cloned().unwrap_or_default();
    let settings = Settings {
        min_version: tls.min_version.as_ref(),
        max_version: tls.max_version.as_ref(),
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    for (option, value) in configured_options(&settings) {
        if !has_option(&options, option) {
            options.insert(prefixed_key(option).into(), value);
        }
    }
    options
}

/// The options of an EnvoyProxy.
pub(crate) fn from_envoy_proxy(tls: &UpstreamTls) -> RawOptions {
    let settings = Settings {
        min_version: tls.min_version.as_ref(),
        max_version: tls.max_version.as_ref(),
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    configured_options(&settings)
        .into_iter()
        .map(|(option, value)| (prefixed_key(option).into(), value))
        .collect()
}

/// The options of a ClientTrafficPolicy.
pub(crate) fn from_client_policy(tls: &ClientTls) -> RawOptions {
    let settings = Settings {
        min_version: tls.min_version.as_ref(),
        max_version: tls.max_version.as_ref(),
        ciphers: &tls.ciphers,
        curves: &tls.ecdh_curves,
        signatures: &tls.signature_algorithms,
    };
    configured_options(&settings)
        .into_iter()
        .map(|(option, value)| (prefixed_key(option).into(), value))
        .collect()
}

/// Combines two sets of options. If both set an option, even under different prefixes, the value in `overrides` wins.
pub(crate) fn overridden(base: &RawOptions, overrides: &RawOptions) -> RawOptions {
    let kept = base.iter().filter(|(key, _)| !has_same_option(overrides, key));
    kept.chain(overrides).map(|(key, value)| (Arc::clone(key), Arc::clone(value))).collect()
}

/// Whether `options` sets the same option as `key` does, under any of our prefixes.
fn has_same_option(options: &RawOptions, key: &str) -> bool {
    let option = PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix));
    option.is_some_and(|option| has_option(options, option))
}

/// Which settings a backend inherits from the Gateway's defaults, because its `options` do not set them. The two versions
/// go together: a backend that sets either one inherits neither.
pub(crate) fn inherited(options: &RawOptions) -> InheritedTls {
    InheritedTls {
        versions: !has_option(options, MINIMUM) && !has_option(options, MAXIMUM),
        cipher_suites: !has_option(options, CIPHERS),
        curves: !has_option(options, CURVES),
        signature_schemes: !has_option(options, SIGNATURES),
    }
}

/// Whether `options` sets the option with this name, under any of our prefixes.
fn has_option(options: &RawOptions, option: &str) -> bool {
    PREFIXES.iter().any(|prefix| options.contains_key(format!("{prefix}{option}").as_str()))
}

/// The field of a Backend's `tls` that an option came from, so that an error can name that field. `option` is the whole key,
/// with the prefix `portcullis.dev/`.
pub(crate) fn field_of(option: &str) -> Option<&'static str> {
    FIELDS.iter().find(|(_, name)| prefixed_key(name) == option).map(|(field, _)| *field)
}

fn prefixed_key(option: &str) -> String {
    format!("portcullis.dev/{option}")
}

/// The settings that are set, each as the name and the value of an option.
fn configured_options(settings: &Settings<'_>) -> Vec<(&'static str, Arc<str>)> {
    let mut options = Vec::new();
    for (option, version) in [(MINIMUM, settings.min_version), (MAXIMUM, settings.max_version)] {
        // `1.2` is written `TLSv1_2`. `Auto` is the same as no setting.
        if let Some(version) = version
            && *version != TlsVersion::Auto
        {
            options.push((option, format!("TLSv{}", version.as_str().replace('.', "_")).into()));
        }
    }

    let suites: Vec<Arc<str>> = settings.ciphers.iter().map(|name| openssl_name(name).into()).collect();
    for (option, list) in
        [(CIPHERS, suites.as_slice()), (CURVES, settings.curves), (SIGNATURES, settings.signatures)]
    {
        if !list.is_empty() {
            options.push((option, list.join(",").into()));
        }
    }
    options
}

/// OpenSSL's name for a cipher suite that is given by its IANA name. Any other name is returned as it is.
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
