//! What only Envoy has: TLS 1.0 and 1.1, and suites with CBC or RSA key exchange. Each is negotiated when it is named,
//! and never by default.
//!
//! A `Case` is a listener's `tls.options`, with the `openssl s_client` arguments that it must accept or reject.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use portcullis_e2e::{Portcullis, http, ports};
use portcullis_resolve::Capabilities;

use super::{Case, check_cases_on, declared, suite};
use crate::openssl::{CertKind, Pki};

/// OpenSSL negotiates versions below 1.2 only at this security level.
const ANY_SUITE: &str = "ALL:@SECLEVEL=0";

/// Each version's name in `tls.options`, in OpenSSL's options, and in its output.
const VERSIONS: [(&str, &str, &str); 3] = [
    ("TLSv1_0", "-tls1", "Protocol  : TLSv1\n"),
    ("TLSv1_1", "-tls1_1", "Protocol  : TLSv1.1\n"),
    ("TLSv1_2", "-tls1_2", "Protocol  : TLSv1.2\n"),
];

fn check_cases(cases: &[Case]) {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    check_cases_on(&["--envoy", envoy.to_str().unwrap()], "[{name: p256}, {name: rsa}]", cases);
}

#[test]
fn listeners_negotiate_each_suite_that_is_named() {
    let all = Capabilities::envoy().cipher_suites;
    let legacy: Vec<&str> = all.difference(&declared().cipher_suites).copied().map(suite).collect();
    assert_eq!(legacy.len(), 8);
    let each = all.into_iter().map(suite).map(|name| {
        Case::default().with("ciphers", name).accepts(&["-tls1_2"], format!("Cipher is {name}\n")).rejects(&[
            "-tls1_2",
            "-cipher",
            &format!("ALL:!{name}"),
        ])
    });
    let default = Case::default().rejects(&["-tls1_2", "-cipher", &legacy.join(":")]);
    let p521 = Case::default().with("ecdhCurves", "P-521").accepts(&["-groups", "P-256:P-521"], "secp521r1,");
    check_cases(&each.chain([default.rejects(&["-groups", "P-521"]), p521]).collect::<Vec<_>>());
}

#[test]
fn listeners_negotiate_exactly_the_versions_in_their_range() {
    let with_cbc = || Case::default().with("ciphers", "ECDHE-ECDSA-AES128-SHA");
    // The ranges are indexes into `VERSIONS`. By default only TLS 1.2 is accepted among them.
    let mut ranges = vec![(with_cbc(), 2..=2)];
    for (min, (min_name, ..)) in VERSIONS.into_iter().enumerate() {
        for (max, (max_name, ..)) in VERSIONS.into_iter().enumerate().skip(min) {
            ranges.push((
                with_cbc().with("minimumVersion", min_name).with("maximumVersion", max_name),
                min..=max,
            ));
        }
    }
    let cases = ranges.into_iter().map(|(case, range)| {
        VERSIONS.into_iter().enumerate().fold(case, |case, (index, (_, argument, expected_output))| {
            case.expect_handshake(
                &[argument, "-cipher", ANY_SUITE],
                range.contains(&index).then(|| expected_output.to_owned()),
            )
        })
    });
    check_cases(&cases.collect::<Vec<_>>());
}

#[test]
fn backends_are_reached_with_what_the_envoy_proxy_names() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let pki = Pki::new();
    pki.ca("ca", CertKind::P256, None);
    pki.leaf("backend", CertKind::Rsa, "ca");
    let get = |settings: &str, arguments: &str| {
        let (server, port) = (pki.serve("backend", arguments), ports::free());
        let resources = include_str!("../backend_tls_offered/resources.yaml")
            .replace("SETTINGS", settings)
            .replace("AUTHORITY", &pki.read("ca.crt").replace('\n', "\n    "))
            .replace("BACKEND_PORT", &server.port.to_string())
            .replace("LISTENED_AT", &port.to_string());
        let file = tempfile::Builder::new().prefix("all").suffix(".yaml").tempfile().unwrap();
        fs::write(&file, resources).unwrap();
        let _running = Portcullis::run(file.path(), ["--envoy", envoy.to_str().unwrap()]);
        http::get(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), "a.test", "/").unwrap()
    };
    let tls_1_0 = format!("-tls1 -cipher {ANY_SUITE}");
    for (settings, server, expected) in [
        ("{minVersion: '1.0', ciphers: [ECDHE-RSA-AES128-SHA]}", &*tls_1_0, VERSIONS[0].2),
        (
            "{minVersion: '1.0', maxVersion: '1.1', ciphers: [TLS_RSA_WITH_AES_256_CBC_SHA]}",
            &format!("-cipher {ANY_SUITE}"),
            VERSIONS[1].2,
        ),
        ("{ciphers: [AES128-GCM-SHA256]}", "-tls1_2", "Cipher is AES128-GCM-SHA256\n"),
        ("{ecdhCurves: [P-521]}", "", "Shared groups: secp521r1\n"),
    ] {
        let response = get(settings, server);
        assert!(response.text().contains(expected), "{settings}: {}", response.text());
    }
    assert_eq!(get("{ciphers: [ECDHE-RSA-AES128-SHA]}", &tls_1_0).status, 503);
    assert_eq!(get("{}", "-tls1_2 -cipher AES128-GCM-SHA256:ECDHE-RSA-AES128-SHA").status, 503);
}
