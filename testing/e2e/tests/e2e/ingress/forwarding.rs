//! What backends are told about the client and its URL, with and without a load balancer.

use portcullis_e2e::http::{Connection, Response};
use portcullis_e2e::manifests::{ingress, ingress_class, service};
use portcullis_e2e::{Case, Engine, Engines, echo};

use super::{CONFIGURE_GATEWAY, get, start};

const FORWARDED: (&str, &str) = ("use-forwarded-headers", "true");
const PROXY: (&str, &str) = ("use-proxy-protocol", "true");
const FULL_LIST: (&str, &str) = ("compute-full-forwarded-for", "true");
const FROM_BALANCER: &str = "x-forwarded-for: 192.0.2.2\r\nx-forwarded-host: p.test, q.test\r\n\
                             x-forwarded-port: 8443\r\nx-forwarded-proto: https\r\n";

const ROUTE: &str = "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r}, spec: \
                     {parentRefs: [{name: web}], hostnames: [route.test], rules: [{backendRefs: [{name: app, port: 80}]}]}}\n";

/// Serves `a.test`, and `secure.test`, which redirects to HTTPS.
fn behind_balancer(config: &[(&str, &str)]) -> Option<Engines> {
    let yaml = ingress_class(config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[], &["Prefix a.test/ app"])
        + &ingress("b", &[("force-ssl-redirect", "true")], &["Prefix secure.test/ app"]);
    Engines::start(&yaml)
}

/// Sends a request, after a PROXY header from 192.0.2.7 if that has a destination port.
fn send(engines: &Engines, engine: Engine, port: Option<u16>, host: &str, headers: &str) -> Response {
    let mut connection = Connection::open(engines.address(engine)).unwrap();
    if let Some(port) = port {
        connection.send(format!("PROXY TCP4 192.0.2.7 192.0.2.1 5555 {port}\r\n").as_bytes()).unwrap();
    }
    connection.send(format!("GET / HTTP/1.1\r\nhost: {host}\r\n{headers}\r\n").as_bytes()).unwrap();
    connection.receive("GET").unwrap()
}

/// The backend's scheme, Host, forwarded host, port, client address and list of addresses.
fn told(response: &Response) -> String {
    let request = echo::received(response).unwrap();
    let value = |name: &str| request.header(name).unwrap_or_default().replace(' ', "");
    assert_eq!(value("x-scheme"), value("x-forwarded-proto"));
    ["x-forwarded-proto", "host", "x-forwarded-host", "x-forwarded-port", "x-real-ip", "x-forwarded-for"]
        .map(value)
        .join(" ")
}

#[test]
fn the_keys_choose_the_source_of_scheme_host_port_and_address() {
    let other_peers = ("proxy-real-ip-cidr", "10.0.0.0/8");
    let cases: [(&[(&str, &str)], _, _, _); 10] = [
        (&[], None, FROM_BALANCER, "http a.test a.test 80 127.0.0.1 127.0.0.1"),
        (&[("enable-real-ip", "true")], None, FROM_BALANCER, "http a.test a.test 80 192.0.2.2 192.0.2.2"),
        (&[FORWARDED], None, "", "http a.test a.test 80 127.0.0.1 127.0.0.1"),
        (&[FORWARDED], None, FROM_BALANCER, "https p.test p.test 8443 192.0.2.2 192.0.2.2"),
        (
            &[FORWARDED, FULL_LIST],
            None,
            FROM_BALANCER,
            "https p.test p.test 8443 192.0.2.2 192.0.2.2,127.0.0.1",
        ),
        (&[FORWARDED, other_peers], None, FROM_BALANCER, "https p.test p.test 8443 127.0.0.1 127.0.0.1"),
        (&[PROXY], Some(8080), FROM_BALANCER, "http a.test a.test 8080 192.0.2.7 192.0.2.7"),
        (&[PROXY], Some(443), "", "https a.test a.test 443 192.0.2.7 192.0.2.7"),
        (
            &[PROXY, FORWARDED],
            Some(443),
            "x-forwarded-proto: http\r\n",
            "https a.test a.test 443 192.0.2.7 192.0.2.7",
        ),
        (
            &[PROXY, FORWARDED, FULL_LIST],
            Some(80),
            FROM_BALANCER,
            "https p.test p.test 8443 192.0.2.2 192.0.2.2,192.0.2.7",
        ),
    ];
    for (config, port, headers, expected) in cases {
        let Some(engines) = behind_balancer(config) else { return };
        for engine in Engine::ALL {
            // For a peer on loopback, Envoy appends the machine's own address.
            if engine == Engine::Envoy && expected.ends_with(",127.0.0.1") {
                continue;
            }
            let case = format!("{engine:?} {config:?} {port:?} {headers}");
            assert_eq!(told(&send(&engines, engine, port, "a.test", headers)), expected, "{case}");
            let status = if expected.starts_with("https") { 200 } else { 308 };
            let response = send(&engines, engine, port, "secure.test", headers);
            assert_eq!(response.status, status, "{case}");
            assert_eq!(response.header("strict-transport-security"), None, "{case}");
        }
    }
}

#[test]
fn only_ingresses_keep_the_request_id_and_drop_underscores() {
    let objects = [ingress("a", &[], &["Prefix a.test/ app"]), ROUTE.to_owned()];
    let Some(engines) = start(&[], &objects) else { return };
    let sent = |case: Case| {
        case.header("x-request-id", "mine")
            .header("x_user", "ann")
            .header("x-forwarded-for", "192.0.2.2")
            .header("x-original-forwarded-for", "192.0.2.9")
            .header("x-original-forwarded-host", "forged.test")
            .header("x-portcullis-received-host", "forged.test")
    };
    engines.check(&[
        sent(get("an Ingress", "a.test/"))
            .header("x_real_ip", "192.0.2.9")
            .backend_header("x-request-id", "mine")
            .backend_header("x-original-forwarded-for", "192.0.2.2")
            .no_backend_header("x-original-forwarded-host")
            .no_backend_header("x_real_ip")
            .no_backend_header("x_user"),
        sent(get("an HTTPRoute", "route.test/"))
            .backend_header("x_user", "ann")
            .backend_header("x-original-forwarded-for", "192.0.2.9")
            .no_backend_header("x-portcullis-received-for"),
    ]);
    for engine in Engine::ALL {
        let response = send(&engines, engine, None, "route.test", "x-request-id: mine\r\n");
        let id = echo::received(&response).unwrap().header("x-request-id").unwrap();
        assert_ne!(id, "mine", "{engine:?}");
    }
}

#[test]
fn keys_keep_underscores_and_the_server_header() {
    let objects = [
        service("named", echo::spawn(|_| echo::response(200, "server: inner\r\n", ""))),
        ingress("a", &[], &["Prefix a.test/ app", "Prefix a.test/named named"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[get("hidden", "a.test/named").status(200).no_response_header("server")]);
    let config = [("allow-backend-server-header", "true"), ("enable-underscores-in-headers", "true")];
    let Some(engines) = start(&config, &objects) else { return };
    engines.check(&[
        get("allowed", "a.test/named").response_header("server", "inner"),
        get("underscores", "a.test/").header("x_user", "ann").backend_header("x_user", "ann"),
    ]);
}

#[test]
fn a_client_that_is_not_asked_for_a_certificate_cannot_claim_one() {
    let unchecked = [("auth-tls-secret", "default/ca"), ("auth-tls-verify-client", "off")];
    let objects =
        [ingress("a", &unchecked, &["Prefix a.test/ app"]), ingress("b", &[], &["Prefix a.test/b app"])];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&["a.test/", "a.test/b"].map(|url| {
        get("forged", url)
            .header("ssl-client-verify", "SUCCESS")
            .header("ssl-client-subject-dn", "CN=admin")
            .backend_header("ssl-client-verify", "NONE")
            .no_backend_header("ssl-client-subject-dn")
    }));
}

#[test]
fn the_wildcard_of_an_origin_is_one_label() {
    let cors = [("enable-cors", "true"), ("cors-allow-origin", "https://*.o.test, null")];
    let Some(engines) = start(&[], &[ingress("a", &cors, &["Prefix a.test/ app"])]) else { return };
    let from = |origin: &str| get(origin, "a.test/").header("origin", origin);
    let name = "access-control-allow-origin";
    let allowed = ["https://a-1.o.test", "https://A.O.test", "null"];
    engines.check(&allowed.map(|origin| from(origin).response_header(name, origin)));
    let refused = ["https://a.b.o.test", "https://.o.test", "https://o.test", "http://a.o.test"];
    engines.check(&refused.map(|origin| from(origin).no_response_header(name)));
}
