//! Every value of `tls.options`, tested with `openssl s_client`.
//!
//! The tests iterate over the engine's declared capabilities, so every supported value is negotiated once. Each
//! case is a listener on one shared port, selected by SNI.

mod envoy;

use std::fs;
use std::process::{Command, Stdio};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports};
use portcullis_model::{CipherSuite, Curve, SignatureScheme, TlsVersion};
use portcullis_resolve::{Capabilities, Engine};
use portcullis_testkit::KeyAlgorithm;

/// A listener's options, and the expected results for some clients.
#[derive(Default)]
struct Case {
    options: Vec<(&'static str, String)>,
    handshakes: Vec<Handshake>,
}

/// A client's arguments and the expected session description; `None` if the handshake must fail.
struct Handshake {
    arguments: Vec<String>,
    expected_output: Option<String>,
}

impl Case {
    fn with(mut self, option: &'static str, value: impl Into<String>) -> Case {
        self.options.push((option, value.into()));
        self
    }

    fn accepts(self, arguments: &[&str], expected_output: impl Into<String>) -> Case {
        self.expect_handshake(arguments, Some(expected_output.into()))
    }

    fn rejects(self, arguments: &[&str]) -> Case {
        self.expect_handshake(arguments, None)
    }

    fn expect_handshake(mut self, arguments: &[&str], expected_output: Option<String>) -> Case {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        self.handshakes.push(Handshake { arguments, expected_output });
        self
    }
}

/// Serves the cases on the native engine and tries each.
fn check_cases(cases: &[Case]) {
    check_cases_on(&[], "[{name: p256}, {name: p384}, {name: p521}, {name: rsa}, {name: ed25519}]", cases);
}

/// Like [`check_cases`], with the arguments that select an engine, and these `certificateRefs`.
fn check_cases_on(engine: &[&str], certificates: &str, cases: &[Case]) {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let ca = TestCa::default();
    let algorithms: [(&str, KeyAlgorithm); 5] = [
        ("p256", KeyAlgorithm::P256),
        ("p384", KeyAlgorithm::P384),
        ("p521", KeyAlgorithm::P521),
        ("rsa", KeyAlgorithm::Rsa2048),
        ("ed25519", KeyAlgorithm::Ed25519),
    ];
    let port = ports::free();
    let listeners =
        cases.iter().enumerate().map(|(number, case)| listener(number, port, certificates, &case.options));
    let mut resources = manifests::gateway(&listeners.collect::<Vec<_>>().join(", "));
    for (name, algorithm) in algorithms {
        resources += "---\n";
        resources += &ca.issue_with_key(&["*.test"], algorithm).secret(name);
    }
    let folder = tempfile::tempdir().unwrap();
    let trusted = folder.path().join("ca.pem");
    fs::write(&trusted, ca.pem()).unwrap();
    fs::create_dir(folder.path().join("served")).unwrap();
    fs::write(folder.path().join("served/all.yaml"), resources).unwrap();
    let _running = Portcullis::run(&folder.path().join("served"), engine);
    for (number, case) in cases.iter().enumerate() {
        for Handshake { arguments, expected_output } in &case.handshakes {
            let mut client = Command::new("openssl");
            client.args(["s_client", "-verify_return_error", "-connect", &format!("127.0.0.1:{port}")]);
            client.args(["-servername", &format!("case-{number}.test"), "-CAfile"]).arg(&trusted);
            let output = client.args(arguments).stdin(Stdio::null()).output().expect("openssl is installed");
            let stdout = String::from_utf8_lossy(&output.stdout);
            let what = format!("{arguments:?} at {:?}: {stdout}", case.options);
            match expected_output {
                Some(expected_output) => {
                    assert!(output.status.success(), "{what}");
                    assert!(stdout.contains(expected_output), "no {expected_output:?} of {what}");
                }
                None => assert!(!output.status.success(), "{what}"),
            }
        }
    }
}

fn listener(number: usize, port: u16, certificates: &str, options: &[(&str, String)]) -> String {
    let options = options.iter().map(|(name, value)| format!("portcullis.dev/{name}: '{value}'"));
    format!(
        "{{name: case-{number}, hostname: case-{number}.test, port: {port}, protocol: HTTPS, \
         tls: {{certificateRefs: {certificates}, options: {{{}}}}}}}",
        options.collect::<Vec<_>>().join(", ")
    )
}

/// The engine's capabilities.
fn declared() -> Capabilities {
    Engine::native_from_files().capabilities
}

/// Cipher suites by their OpenSSL names, which are also ours.
fn suite(suite: CipherSuite) -> &'static str {
    match suite {
        CipherSuite::EcdheEcdsaAes128GcmSha256 => "ECDHE-ECDSA-AES128-GCM-SHA256",
        CipherSuite::EcdheRsaAes128GcmSha256 => "ECDHE-RSA-AES128-GCM-SHA256",
        CipherSuite::EcdheEcdsaChacha20Poly1305 => "ECDHE-ECDSA-CHACHA20-POLY1305",
        CipherSuite::EcdheRsaChacha20Poly1305 => "ECDHE-RSA-CHACHA20-POLY1305",
        CipherSuite::EcdheEcdsaAes256GcmSha384 => "ECDHE-ECDSA-AES256-GCM-SHA384",
        CipherSuite::EcdheRsaAes256GcmSha384 => "ECDHE-RSA-AES256-GCM-SHA384",
        CipherSuite::EcdheEcdsaAes128Sha => "ECDHE-ECDSA-AES128-SHA",
        CipherSuite::EcdheRsaAes128Sha => "ECDHE-RSA-AES128-SHA",
        CipherSuite::EcdheEcdsaAes256Sha => "ECDHE-ECDSA-AES256-SHA",
        CipherSuite::EcdheRsaAes256Sha => "ECDHE-RSA-AES256-SHA",
        CipherSuite::Aes128GcmSha256 => "AES128-GCM-SHA256",
        CipherSuite::Aes256GcmSha384 => "AES256-GCM-SHA384",
        CipherSuite::Aes128Sha => "AES128-SHA",
        CipherSuite::Aes256Sha => "AES256-SHA",
    }
}

#[test]
fn ciphers() {
    let declared: Vec<&str> = declared().cipher_suites.into_iter().map(suite).collect();
    let each = declared.iter().map(|name| {
        let others: Vec<&str> = declared.iter().copied().filter(|other| other != name).collect();
        Case::default()
            .with("ciphers", *name)
            .accepts(&["-tls1_2"], format!("Cipher is {name}"))
            .rejects(&["-tls1_2", "-cipher", &others.join(":")])
            .accepts(&["-tls1_3"], "TLSv1.3") // the option does not affect TLS 1.3 suites
    });
    // Among the suites that fit the certificate, the server's order wins.
    let (first, second) = ("ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-GCM-SHA256");
    let preferred = Case::default()
        .with("ciphers", format!("{first},{second}"))
        .accepts(&["-tls1_2", "-cipher", &format!("{second}:{first}")], format!("Cipher is {first}"));
    check_cases(&each.chain([preferred]).collect::<Vec<_>>());
}

/// Each group's name here, in OpenSSL's options, and in its output, which varies by version.
fn curve(curve: Curve) -> (&'static str, &'static str, &'static str) {
    match curve {
        Curve::X25519MlKem768 => ("X25519MLKEM768", "X25519MLKEM768", "X25519MLKEM768"),
        Curve::X25519 => ("X25519", "X25519", "X25519,"),
        Curve::P256 => ("P-256", "P-256", "prime256v1,"),
        Curve::P384 => ("P-384", "P-384", "secp384r1,"),
        Curve::P521 => ("P-521", "P-521", "secp521r1,"),
    }
}

/// Whether this OpenSSL has hybrid groups, which came with 3.5.
fn has_hybrids() -> bool {
    let listed =
        Command::new("openssl").args(["list", "-kem-algorithms"]).output().expect("openssl is installed");
    String::from_utf8_lossy(&listed.stdout).contains("X25519MLKEM768")
}

#[test]
fn curves() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let mut groups = declared().curves;
    if !has_hybrids() {
        eprintln!(
            "left out: X25519MLKEM768, which came with OpenSSL 3.5; the proxy's own tests negotiate it"
        );
        groups.remove(&Curve::X25519MlKem768);
    }
    let declared: Vec<_> = groups.into_iter().map(curve).collect();
    let mut cases = Vec::new();
    for (name, group, expected_output) in &declared {
        let others: Vec<&str> =
            declared.iter().map(|(_, other, _)| *other).filter(|other| other != group).collect();
        let one = Case::default().with("ecdhCurves", *name).accepts(&["-groups", group], *expected_output);
        cases.push(one.rejects(&["-groups", &others.join(":")]));
        // The server's order wins.
        for (other, other_group, _) in declared.iter().filter(|(other, ..)| other != name) {
            let groups = format!("{other_group}:{group}");
            let two = Case::default().with("ecdhCurves", format!("{name},{other}"));
            cases.push(two.accepts(&["-groups", &groups], *expected_output));
        }
    }
    // In TLS 1.2 the client's groups also restrict the certificates that it accepts (RFC 8422 §5.1).
    let older = Case::default().with("ecdhCurves", "X25519").with("maximumVersion", "TLSv1_2");
    cases.push(older.accepts(&["-groups", "P-256:X25519"], "X25519,").rejects(&["-groups", "P-256"]));
    check_cases(&cases);
}

#[test]
fn versions() {
    let declared = declared().tls_versions;
    let named = |version: TlsVersion| match version {
        TlsVersion::V1_0 | TlsVersion::V1_1 => panic!("only Envoy has {version:?}"),
        TlsVersion::V1_2 => ("TLSv1_2", "-tls1_2", "TLSv1.2"),
        TlsVersion::V1_3 => ("TLSv1_3", "-tls1_3", "TLSv1.3"),
    };
    let mut cases = Vec::new();
    for minimum in &declared {
        for maximum in declared.range(minimum..) {
            let options = Case::default()
                .with("minimumVersion", named(*minimum).0)
                .with("maximumVersion", named(*maximum).0)
                .accepts(&[], format!("New, {}", named(*maximum).2));
            cases.push(declared.iter().fold(options, |case, version| {
                let (_, argument, expected_output) = named(*version);
                match (minimum..=maximum).contains(&version) {
                    true => case.accepts(&[argument], format!("New, {expected_output}")),
                    false => case.rejects(&[argument]),
                }
            }));
        }
    }
    check_cases(&cases);
}

#[test]
fn application_protocols() {
    let case = |value: &str| Case::default().with("alpn-protocols", value);
    let agreed = |name: &str| format!("ALPN protocol: {name}");
    check_cases(&[
        Case::default().accepts(&["-alpn", "http/1.1,h2"], agreed("h2")),
        case("h2").accepts(&["-alpn", "http/1.1,h2"], agreed("h2")).rejects(&["-alpn", "http/1.1"]),
        case("http/1.1").accepts(&["-alpn", "h2,http/1.1"], agreed("http/1.1")).rejects(&["-alpn", "h2"]),
        case("h2,http/1.1").accepts(&["-alpn", "http/1.1,h2"], agreed("h2")),
        case("http/1.1,h2").accepts(&["-alpn", "h2,http/1.1"], agreed("http/1.1")),
    ]);
}

/// Each scheme's name, and the digest and signature type that OpenSSL reports for it.
fn scheme(scheme: SignatureScheme) -> (&'static str, &'static str, &'static str) {
    match scheme {
        SignatureScheme::EcdsaSecp256r1Sha256 => ("ecdsa_secp256r1_sha256", "SHA256", "ECDSA"),
        SignatureScheme::EcdsaSecp384r1Sha384 => ("ecdsa_secp384r1_sha384", "SHA384", "ECDSA"),
        SignatureScheme::EcdsaSecp521r1Sha512 => ("ecdsa_secp521r1_sha512", "SHA512", "ECDSA"),
        SignatureScheme::RsaPssRsaeSha256 => ("rsa_pss_rsae_sha256", "SHA256", "RSA-PSS"),
        SignatureScheme::RsaPssRsaeSha384 => ("rsa_pss_rsae_sha384", "SHA384", "RSA-PSS"),
        SignatureScheme::RsaPssRsaeSha512 => ("rsa_pss_rsae_sha512", "SHA512", "RSA-PSS"),
        SignatureScheme::RsaPkcs1Sha256 => ("rsa_pkcs1_sha256", "SHA256", "RSA"),
        SignatureScheme::RsaPkcs1Sha384 => ("rsa_pkcs1_sha384", "SHA384", "RSA"),
        SignatureScheme::RsaPkcs1Sha512 => ("rsa_pkcs1_sha512", "SHA512", "RSA"),
        SignatureScheme::Ed25519 => ("ed25519", "", "ed25519"),
    }
}

#[test]
fn signature_algorithms() {
    let declared: Vec<_> = declared().signature_schemes.into_iter().map(scheme).collect();
    let cases = declared.iter().map(|(name, digest, signature_type)| {
        let others: Vec<&str> =
            declared.iter().map(|(other, ..)| *other).filter(|other| other != name).collect();
        // TLS 1.3 has no PKCS #1 handshake signatures (RFC 8446 §4.2.3).
        let version = if *signature_type == "RSA" { "-tls1_2" } else { "-tls1_3" };
        let expected_output = match *digest {
            "" => format!("Peer signature type: {signature_type}"),
            digest => format!("Peer signing digest: {digest}\nPeer signature type: {signature_type}\n"),
        };
        Case::default().with("signatureAlgorithms", *name).accepts(&[version], expected_output).rejects(&[
            version,
            "-sigalgs",
            &others.join(":"),
        ])
    });
    check_cases(&cases.collect::<Vec<_>>());
}
