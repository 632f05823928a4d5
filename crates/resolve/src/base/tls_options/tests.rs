//! Tests the parsing of a listener's `tls.options`: defaults, lists, key prefixes, and unsupported or invalid values.

use portcullis_model::{CipherSuite, Curve, SignatureScheme};

use super::*;

fn read(protocol: Protocol, options: &[(&str, &str)]) -> Result<Options, Vec<String>> {
    let raw = options.iter().map(|(key, value)| (Arc::from(*key), Arc::from(*value))).collect();
    let errors = |errors: Vec<OptionError>| errors.iter().map(ToString::to_string).collect();
    parse(&raw, protocol, &Capabilities::native()).map_err(errors)
}

/// Unset options have the same defaults on every engine.
#[test]
fn unset_options_have_defaults() {
    let options = read(Protocol::Https, &[]).unwrap();
    assert_eq!(options.options, TlsOptions::default());
    assert!(options.dropped.is_empty() && options.other_vendor_keys.is_empty());
}

/// Lists keep their order, and whitespace around items is ignored.
#[test]
fn lists_in_order() {
    let options = read(
        Protocol::Https,
        &[
            ("portcullis.dev/alpn-protocols", " http/1.1 , h2"),
            ("microgateway.airlock.com/ecdhCurves", "P-384,X25519"),
            ("portcullis.dev/ciphers", "ECDHE-RSA-AES256-GCM-SHA384"),
            ("portcullis.dev/signatureAlgorithms", "ed25519,rsa_pkcs1_sha256"),
            ("portcullis.dev/minimumVersion", "TLSv1_3"),
        ],
    );
    let options = options.unwrap().options;
    assert_eq!(options.alpn, [Alpn::Http11, Alpn::H2]);
    assert_eq!(options.curves, [Curve::P384, Curve::X25519]);
    assert_eq!(options.cipher_suites, [CipherSuite::EcdheRsaAes256GcmSha384]);
    assert_eq!(options.signature_schemes, [SignatureScheme::Ed25519, SignatureScheme::RsaPkcs1Sha256]);
    assert_eq!((options.min_version, options.max_version), (TlsVersion::V1_3, TlsVersion::V1_3));
}

/// A valid value that the engine does not support is dropped and reported.
#[test]
fn unsupported_values_are_dropped() {
    let options = read(
        Protocol::Https,
        &[
            ("portcullis.dev/ecdhCurves", "P-521,P-256"),
            ("portcullis.dev/signatureAlgorithms", "ecdsa_sha1,ed25519"),
            ("portcullis.dev/ciphers", "AES128-SHA,ECDHE-RSA-AES128-GCM-SHA256"),
            ("portcullis.dev/minimumVersion", "TLSv1_0"),
        ],
    );
    let options = options.unwrap();
    assert_eq!(options.options.curves, [Curve::P521, Curve::P256]);
    assert_eq!(options.options.min_version, TlsVersion::V1_2);
    let dropped = [
        "portcullis.dev/minimumVersion TLSv1_0",
        "portcullis.dev/ciphers AES128-SHA",
        "portcullis.dev/signatureAlgorithms ecdsa_sha1",
    ];
    assert_eq!(options.dropped.iter().map(ToString::to_string).collect::<Vec<_>>(), dropped);
}

/// Keys of other implementations are ignored.
#[test]
fn keys_of_other_implementations_are_ignored() {
    let options = read(Protocol::Https, &[("example.com/x", "y")]).unwrap();
    assert_eq!(options.other_vendor_keys, [Arc::from("example.com/x")]);
}

/// An option set under both prefixes must have the same value.
#[test]
fn both_prefixes_must_agree() {
    let one = ("portcullis.dev/ecdhCurves", "X25519,P-256");
    assert!(read(Protocol::Https, &[one, ("microgateway.airlock.com/ecdhCurves", "X25519, P-256")]).is_ok());
    let errors = read(Protocol::Https, &[one, ("microgateway.airlock.com/ecdhCurves", "P-256")]).unwrap_err();
    assert_eq!(
        errors,
        [
            r#"portcullis.dev/ecdhCurves: "X25519,P-256" contradicts "P-256" of microgateway.airlock.com/ecdhCurves"#
        ]
    );
}

/// Errors name the key and the value.
#[test]
fn invalid_options() {
    for (protocol, key, value, why) in [
        (Protocol::Https, "portcullis.dev/unheard", "1", r#"unknown option (value "1")"#),
        (Protocol::Https, "ciphers", "x", r#"a key without a prefix is reserved (value "x")"#),
        (Protocol::Https, "portcullis.dev/alpn-protocols", "h2,", r#"an item of "h2," is empty"#),
        (Protocol::Https, "portcullis.dev/alpn-protocols", "h2, h2", r#""h2" is repeated"#),
        (Protocol::Https, "portcullis.dev/alpn-protocols", "h3", r#""h3" is unknown"#),
        (Protocol::Https, "portcullis.dev/ciphers", "AES128-SHA", r#"none of "AES128-SHA" is supported"#),
        (
            Protocol::Https,
            "portcullis.dev/minimumVersion",
            "1.2",
            r#""1.2" is not one of TLSv1_0, TLSv1_1, TLSv1_2, TLSv1_3"#,
        ),
        (
            Protocol::Https,
            "portcullis.dev/maximumVersion",
            "TLSv1_1",
            r#""TLSv1_1" is below TLSv1_2, the lowest supported version"#,
        ),
        (
            Protocol::Http3,
            "portcullis.dev/maximumVersion",
            "TLSv1_2",
            r#""TLSv1_2" is below TLSv1_3, which HTTP/3 needs"#,
        ),
    ] {
        assert_eq!(read(protocol, &[(key, value)]).unwrap_err(), [format!("{key}: {why}")]);
    }
    let tls_1_3 = [("portcullis.dev/maximumVersion", "TLSv1_3")];
    assert!(read(Protocol::Http3, &tls_1_3).is_ok(), "HTTP/3 accepts a maximum of TLS 1.3");
    let min_above_max =
        [("portcullis.dev/minimumVersion", "TLSv1_3"), ("portcullis.dev/maximumVersion", "TLSv1_2")];
    let errors = read(Protocol::Https, &min_above_max).unwrap_err();
    assert_eq!(errors, [r#"portcullis.dev/minimumVersion: "TLSv1_3" is above the maximum version"#]);
}
