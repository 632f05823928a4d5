//! Certificates by host, the redirect to HTTPS, and TLS to backends.

use std::net::TcpStream;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{gateway, ingress, ingress_class, service};
use portcullis_e2e::{Engine, Engines, TestCa, ports};
use rustls::{ClientConnection, StreamOwned};

use super::{ALL_NAMESPACES, backends, get};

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
