//! Certificates by host, the redirect to HTTPS, and TLS to backends.

use std::net::TcpStream;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{gateway, ingress, ingress_class, service};
use portcullis_e2e::{Engine, Engines, TestCa, ports};
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};

use super::{ALL_NAMESPACES, CONFIGURE_GATEWAY, backends, get, start};

fn tls(secret: &str) -> String {
    format!("  tls: [{{secretName: {secret}}}]\n")
}

fn assert_served_with_hsts(engine: Engine, port: u16, host: &'static str, ca: &TestCa) {
    let client = ClientConnection::new(ca.client(&[]), host.try_into().unwrap()).unwrap();
    let stream = StreamOwned::new(client, TcpStream::connect((engine.ip(), port)).unwrap());
    let response =
        Connection::over(stream).get(host, "/").unwrap_or_else(|error| panic!("{engine:?} {host}: {error}"));
    assert_eq!(
        (response.status, response.header("strict-transport-security")),
        (200, Some("max-age=31536000; includeSubDomains")),
        "{engine:?} {host}"
    );
}

#[test]
fn a_certificate_serves_only_the_hosts_of_its_ingress() {
    let ([listeners, owners, tenants], https) = ([(); 3].map(|()| TestCa::default()), ports::free());
    let of_tenant = tenants.issue(&["a.x.test", "plain.x.test", "tenant.x.test"]).secret("all");
    let yaml = [
        backends() + &ingress_class(&[]),
        listeners.issue(&["*.x.test", "exact.x.test"]).secret("default"),
        owners.issue(&["*.x.test"]).secret("site"),
        of_tenant.replace("name: all", "name: all, namespace: tenant"),
        ingress("a", &[], &["Prefix a.x.test/ app", "Prefix exact.x.test/ app"]) + &tls("site"),
        ingress(
            "b",
            &[("ssl-redirect", "false")],
            &["Prefix a.x.test/plain app", "Prefix plain.x.test/ app"],
        ),
        ingress("c", &[], &["Prefix pending.x.test/ app"]) + &tls("missing"),
        ingress(
            "d",
            &[("whitelist-source-range", "0.0.0.0/0,::/0")],
            &["Exact pending.x.test/.well-known/acme-challenge/t one"],
        ),
        ingress(
            "e",
            &[("backend-protocol", "HTTPS"), ("upstream-vhost", "a.x.test")],
            &["Prefix again.test/ itself"],
        ),
        service("itself", https),
        ingress("tenant/f", &[], &["Prefix tenant.x.test/ other", "Prefix plain.x.test/t other"])
            + &tls("all"),
    ];
    let manifests = |_, port| {
        gateway(&format!(
            "{{name: http, protocol: HTTP, port: {port}, {ALL_NAMESPACES}}}, \
             {{name: https, protocol: HTTPS, port: {https}, {ALL_NAMESPACES}, tls: {{certificateRefs: [{{name: default}}]}}}}"
        )) + &yaml.join("---\n")
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    engines.check(&[
        get("a host with TLS", "a.x.test/p?q")
            .status(308)
            .response_header("location", "https://a.x.test/p?q"),
        get("unless that is off", "a.x.test/plain").backend("app"),
        get("a host whose Secret is missing", "pending.x.test/").status(308),
        get("cert-manager's solver", "pending.x.test/.well-known/acme-challenge/t").backend("one"),
        get("TLS to a backend", "again.test/").backend_header("x-forwarded-port", "443"),
    ]);
    for engine in Engine::ALL {
        for (host, ca) in [
            ("a.x.test", &owners),
            ("tenant.x.test", &tenants),
            ("plain.x.test", &listeners),
            ("exact.x.test", &listeners),
            ("pending.x.test", &listeners),
        ] {
            assert_served_with_hsts(engine, https, host, ca);
        }
    }
}

#[test]
fn the_redirect_to_https_drops_a_final_slash_unless_a_query_follows() {
    let forced = ("force-ssl-redirect", "true");
    let objects = [
        ingress("a", &[forced], &["Prefix a.test/ app"]),
        ingress("b", &[forced, ("preserve-trailing-slash", "true")], &["Prefix b.test/ app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    let cases = [
        ("a.test/p/", "a.test/p"),
        ("a.test/", "a.test/"),
        ("a.test/p/?q", "a.test/p/?q"),
        ("b.test/p/", "b.test/p/"),
    ];
    engines.check(&cases.map(|(from, to)| {
        get("Location", from).status(308).response_header("location", &format!("https://{to}"))
    }));
}

#[test]
fn a_log_has_nested_objects_and_the_tls_version_and_cipher() {
    let format = r#"{"http": {"status": $status, "tls": {"is": "$ssl_protocol $ssl_cipher"}}, "took": "$upstream_connect_time $upstream_header_time"}"#;
    let (ca, https) = (TestCa::default(), ports::free());
    let yaml = backends()
        + &ingress_class(&[("log-format-upstream", format)])
            .replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[], &["Prefix a.test/ app"])
        + "---\n"
        + &ca.issue(&["a.test"]).secret("default");
    let manifests = |_, port| {
        gateway(&format!(
            "{{name: http, protocol: HTTP, port: {port}}}, \
             {{name: https, protocol: HTTPS, port: {https}, tls: {{certificateRefs: [{{name: default}}]}}}}"
        )) + &yaml
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        let client = ClientConnection::new(ca.client(&[]), "a.test".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(client, TcpStream::connect((engine.ip(), https)).unwrap());
        assert_eq!(Connection::over(&mut stream).get("a.test", "/").unwrap().status, 200);
        let suite =
            format!("{:?}", stream.conn.negotiated_cipher_suite().unwrap().suite()).replace("TLS13", "TLS");
        let line: Value = portcullis_testkit::wait_for("the log's line", || {
            let output = std::fs::read_to_string(engines.file(engine).with_extension("out")).unwrap()
                + &engines.log(engine);
            serde_json::from_str(output.lines().find(|line| line.contains("TLSv"))?).ok()
        });
        assert_eq!(
            line["http"],
            json!({"status": 200, "tls": {"is": format!("TLSv1.3 {suite}")}}),
            "{engine:?}"
        );
        let took = line["took"].as_str().unwrap().replace(|c: char| c.is_ascii_digit(), "0");
        assert_eq!(took, if engine == Engine::Native { "0.000 0.000" } else { "- -" });
    }
}
