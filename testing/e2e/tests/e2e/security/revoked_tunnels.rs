//! The native proxy closes a WebSocket that has lost its access, and no other.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use portcullis_e2e::manifests::{http_gateway, route, route_with_rules, secret, secured_route, service};
use portcullis_e2e::{Engine, Engines};
use portcullis_testkit::backend;

/// The password of `ann` is the one that clients send.
const ANN: &str = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n";
const BOB: &str = "bob:{SHA}JfOwpCDy5ASLqp0M24rdutzyYk8=\n";
const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\n";
const TO_APP: &str = "backendRefs: [{name: app, port: 80}]";
const TO_LANDING: &str = "backendRefs: [{name: landing, port: 80}]";

fn first_line_of_head(stream: &TcpStream) -> String {
    let lines = BufReader::new(stream).lines().map(Result::unwrap);
    lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().remove(0)
}

fn open(engines: &Engines, name: &str) -> TcpStream {
    let mut stream = TcpStream::connect(engines.address(Engine::Native)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let credentials = "authorization: Basic YW5uOnBhc3N3b3Jk\r\nx-key: one\r\n";
    write!(stream, "GET /{name} HTTP/1.1\r\nhost: a.test\r\n{UPGRADE}{credentials}\r\n").unwrap();
    assert_eq!(first_line_of_head(&stream), "HTTP/1.1 101 Switching Protocols", "{name}");
    stream
}

fn with_users(users: &str) -> String {
    secured_route("NAME", "basicAuth: {users: {name: NAME}}") + &secret("NAME", &[(".htpasswd", users)])
}

fn skipped_by(clients: &str, users: &str) -> String {
    let annotations = format!("annotations: {{portcullis.dev/skip-authentication: '{clients}'}}");
    with_users(users)
        .replace("SecurityPolicy\nmetadata: {", &format!("SecurityPolicy\nmetadata: {{{annotations}, "))
}

fn with_keys(keys: &[(&str, &str)]) -> String {
    secured_route(
        "NAME",
        "apiKeyAuth: {sanitize: true, credentialRefs: [{name: NAME}], extractFrom: [{headers: [x-key]}]}",
    ) + &secret("NAME", keys)
}

fn allowing(networks: &str) -> String {
    secured_route(
        "NAME",
        &format!("authorization: {{rules: [{{action: Allow, principal: {{clientCIDRs: [{networks}]}}}}]}}"),
    )
}

/// The name of a route, and its objects before and after.
type Edit = (&'static str, String, String);

/// A route for the path `/NAME` of these hosts. `destination` has further fields of its rule.
fn for_hosts(name: &str, hostnames: &str, destination: &str) -> String {
    let rule = format!("{{matches: [{{path: {{value: /NAME}}}}], {destination}}}");
    route_with_rules(name, &rule).replace("spec: {", &format!("spec: {{hostnames: [{hostnames}], "))
}

/// The deletion of a route for `a.test`, after which a route for these hosts takes its requests.
fn deleted_beside(name: &'static str, hostnames: &str, destination: &str) -> Edit {
    let broader = for_hosts("NAME-broader", hostnames, destination);
    (name, for_hosts("NAME", "a.test", TO_APP) + &broader, broader)
}

fn revoking_edits() -> [Edit; 15] {
    let plain = || route("NAME", "");
    let rewrite = "filters: [{type: URLRewrite, urlRewrite: {hostname: public.test}}]";
    let with_shared_match = |name: &str, path: &str, destination: &str| {
        let matches = format!("matches: [{{path: {{value: {path}}}}}, {{path: {{value: /NAME-shared}}}}]");
        route_with_rules(name, &format!("{{{matches}, {destination}}}"))
    };
    let sharing = with_shared_match("NAME-broader", "/NAME, type: RegularExpression", TO_LANDING);
    [
        ("deleted", plain(), String::new()),
        deleted_beside("beside-wildcard", "'*.test'", TO_LANDING),
        deleted_beside("beside-any-host", "", TO_LANDING),
        deleted_beside("beside-other-port", "'*.test'", "backendRefs: [{name: app, port: 81}]"),
        deleted_beside(
            "beside-no-weight",
            "'*.test'",
            "backendRefs: [{name: landing, port: 80}, {name: app, port: 80, weight: 0}]",
        ),
        deleted_beside("beside-rewrite", "'*.test'", &format!("{TO_APP}, {rewrite}")),
        ("beside-other-match", with_shared_match("NAME", "/NAME, type: Exact", TO_APP) + &sharing, sharing),
        ("password", plain(), with_users(BOB)),
        ("changed-password", with_users(ANN), with_users(&BOB.replace("bob", "ann"))),
        ("removed-key", with_keys(&[("a", "one"), ("b", "two")]), with_keys(&[("b", "two")])),
        ("no-longer-open", skipped_by("all", ANN), with_users(ANN)),
        ("no-longer-skipping", skipped_by("127.0.0.0/8", ANN), skipped_by("10.0.0.0/8", ANN)),
        ("allow-list", plain(), allowing("10.0.0.0/8")),
        ("narrower-list", allowing("127.0.0.0/8, 10.0.0.0/8"), allowing("10.0.0.0/8")),
        (
            "blocked",
            plain(),
            plain()
                .replace("metadata: {", "metadata: {annotations: {portcullis.dev/require: authentication}, "),
        ),
    ]
}

fn harmless_edits() -> [Edit; 12] {
    [
        ("moved", for_hosts("NAME", "a.test", TO_APP), for_hosts("NAME-new", "a.test, b.test", TO_LANDING)),
        ("narrowed", for_hosts("NAME", "'*.test'", TO_APP), for_hosts("NAME-new", "a.test", TO_LANDING)),
        deleted_beside("beside-same-backend", "'*.test'", TO_APP),
        ("renamed", with_users(ANN), with_users(ANN).replace("name: NAME", "name: new-name")),
        ("edited", route("NAME", ""), route("NAME", "timeouts: {request: 9s}")),
        ("further-user", with_users(ANN), with_users(&[ANN, BOB].concat())),
        ("other-user", with_users(&[ANN, BOB].concat()), with_users(ANN)),
        ("other-key", with_keys(&[("a", "one"), ("b", "two")]), with_keys(&[("a", "one")])),
        ("listed", route("NAME", ""), allowing("127.0.0.0/8")),
        ("skipping", route("NAME", ""), skipped_by("127.0.0.0/8", BOB)),
        ("others-skipping", with_users(ANN), skipped_by("10.0.0.0/8", ANN)),
        ("opened", with_users(ANN), route("NAME", "")),
    ]
}

#[test]
fn a_websocket_is_closed_only_if_it_has_lost_its_route_or_lacks_a_protection() {
    let app = backend::spawn(|mut stream| {
        first_line_of_head(&stream);
        write!(stream, "HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}\r\n").unwrap();
        let _ = std::io::copy(&mut &stream, &mut &stream);
    });
    let edits = [&revoking_edits()[..], &harmless_edits()].concat();
    let before: String = edits.iter().map(|(name, before, _)| before.replace("NAME", name)).collect();
    let after: String = edits.iter().map(|(name, _, after)| after.replace("NAME", name)).collect();
    let last = route("last", "");
    let services = service("app", app.port()) + &service("landing", app.port());
    let manifests = |_, port| http_gateway(port) + &services + &before + &last;
    let engines =
        Engines::start_each(&[Engine::Native], |_| vec!["--limit=revoked-client-time=200ms"], manifests)
            .unwrap();
    let revoked = revoking_edits().map(|(name, ..)| (name, open(&engines, name)));
    let kept = harmless_edits().map(|(name, ..)| (name, open(&engines, name)));
    let mut of_last = open(&engines, "last");

    engines.replace_in_manifests(&before, &after);
    for (name, mut stream) in revoked {
        assert_eq!(stream.read(&mut [0]).ok(), Some(0), "{name}");
    }
    // When this one closes, the grace period of the first edit is long over.
    engines.replace_in_manifests(&last, "");
    assert_eq!(of_last.read(&mut [0]).ok(), Some(0));
    for (name, mut stream) in kept {
        stream.write_all(b"x").unwrap();
        assert_eq!(stream.read(&mut [0]).ok(), Some(1), "{name}");
    }
}
