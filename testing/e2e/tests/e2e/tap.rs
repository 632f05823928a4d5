//! `/tap` and `portcullis tap`, against a running proxy.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{policy, route, route_with_rules, secret, secured_route};
use portcullis_e2e::{Portcullis, echo, files, http, manifests, ports, program};
use serde_json::{Value, json};
use tempfile::TempDir;

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// A proxy with a route for each kind of decision.
struct Fixture {
    proxy: Portcullis,
    address: SocketAddr,
    /// The endpoint of the Service `app`, which responds with 503 under `/retried`.
    endpoint: String,
    folder: TempDir,
}

impl Fixture {
    fn start(arguments: &[&str]) -> Fixture {
        let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
        let app = echo::spawn(|request| {
            echo::response(if request.target == "/retried" { 503 } else { 200 }, "", "hi")
        });
        let limited = |name, fields| {
            let rule = format!("{{limit: {{requests: 1, unit: Hour}}, {fields}}}");
            route(name, "")
                + &policy(
                    "BackendTrafficPolicy",
                    "HTTPRoute",
                    name,
                    &format!("rateLimit: {{local: {{rules: [{rule}]}}}}"),
                )
        };
        let resources = [
            manifests::http_gateway(port),
            manifests::service("app", app),
            manifests::prefix("dead", "/dead", ports::free()),
            route("plain", "name: first"),
            route_with_rules(
                "moved",
                "{matches: [{path: {value: /moved}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}",
            ),
            route("retried", "retry: {codes: [503], attempts: 1, backoff: 1ms}"),
            route_with_rules(
                "broken",
                "{matches: [{path: {value: /broken}}], backendRefs: [{name: gone, port: 80}]}",
            ),
            secret("keys", &[("client", "s3cret")]),
            secured_route(
                "keyed",
                "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}",
            ),
            secured_route("open", "extAuth: {failOpen: true, http: {backendRefs: [{name: dead, port: 80}]}}"),
            limited("limited", ""),
            limited("shadow", "shadowMode: true"),
        ];
        fs::write(folder.path().join("all.yaml"), resources.concat()).unwrap();
        let proxy = Portcullis::run(&folder.path().join("all.yaml"), arguments);
        Fixture { proxy, address: loopback(port), endpoint: loopback(app).to_string(), folder }
    }

    /// Requests that share a connection end in the order in which they were sent.
    fn send<'r>(&self, requests: impl IntoIterator<Item = (&'r str, &'r str)>) -> Vec<u16> {
        let mut connection = Connection::open(self.address).unwrap();
        requests.into_iter().map(|(host, path)| connection.get(host, path).unwrap().status).collect()
    }

    /// Starts `portcullis tap`, and waits until its tap is open.
    fn tap(&self, arguments: &str) -> Child {
        let mut child = Command::new(program::binary())
            .args(["tap", "--admin", &format!("localhost:{}", self.proxy.admin.port())])
            .args(arguments.split_whitespace())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut first = String::new();
        BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut first).unwrap();
        assert_eq!(first, format!("Tapping {}. Press Ctrl-C to stop.\n", self.proxy.admin));
        child
    }

    /// Sends a request to the admin address. HTTP/1.0, so that a stream has no chunk framing.
    fn admin(&self, target: &str, headers: &str) -> (u16, BufReader<TcpStream>) {
        let mut stream = TcpStream::connect(self.proxy.admin).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        stream.write_all(format!("GET {target} HTTP/1.0\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
        let mut body = BufReader::new(stream);
        let head: Vec<String> =
            (&mut body).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        (head[0][9..12].parse().unwrap(), body)
    }
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

fn json_lines(tap: Child) -> Vec<Value> {
    let output = tap.wait_with_output().unwrap();
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), ""));
    text(&output.stdout).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The exit code, and the last message without its hint.
fn exit_and_stderr(output: &Output) -> (Option<i32>, &str) {
    (
        output.status.code(),
        text(&output.stderr).lines().rfind(|line| !line.starts_with("  hint")).unwrap_or_default(),
    )
}

#[test]
fn each_line_has_the_decisions_about_its_request_and_no_credential() {
    let fixture = Fixture::start(&[]);
    let endpoint = &fixture.endpoint;
    let filter = |filter, outcome, policy| json!({"filter": filter, "outcome": outcome, "policy": policy});
    let key = |outcome| filter("apiKeyAuth", outcome, "SecurityPolicy/default/keyed");
    let limit = |outcome| filter("localRateLimit", outcome, "BackendTrafficPolicy/default/limited");
    let shadow = |outcome| filter("localRateLimit", outcome, "BackendTrafficPolicy/default/shadow");
    let cases = [
        (
            "/plain?a=1",
            json!({"type": "request", "method": "GET", "authority": "a.test", "path": "/plain?a=1", "status": 200,
            "reason": "ok", "listener": "Gateway/default/web/http", "route": "HTTPRoute/default/plain", "rule": 0,
            "rule_name": "first", "backend": "Service/default/app:80", "endpoint": endpoint, "attempts": 1, "bytes_sent": 2,
            "filters": [], "ended_by": null, "retries": [], "error": null}),
        ),
        (
            "/keyed?a=1&key=s3cret",
            json!({"status": 200, "path": "/keyed?a=1&key=", "filters": [key("passed")], "ended_by": null}),
        ),
        (
            "/keyed?key=s3cret2",
            json!({"reason": "api_key_denied", "path": "/keyed?key=", "ended_by": key("ended"),
            "backend": null, "forwarded_ms": null}),
        ),
        (
            "/open",
            json!({"status": 200, "filters": [filter("auth", "failed_open", "SecurityPolicy/default/open")]}),
        ),
        ("/limited", json!({"status": 200, "filters": [limit("passed")]})),
        ("/limited", json!({"status": 429, "reason": "rate_limited", "ended_by": limit("ended")})),
        ("/shadow", json!({"status": 200, "filters": [shadow("passed")]})),
        ("/shadow", json!({"status": 200, "filters": [shadow("shadow_denied")]})),
        (
            "/retried",
            json!({"status": 503, "attempts": 2, "retries": [{"endpoint": endpoint, "status": 503, "reason": "ok"}]}),
        ),
        (
            "/dead",
            json!({"reason": "connect_refused", "backend": "Service/default/dead:80", "ended_by": null}),
        ),
        (
            "/broken",
            json!({"status": 500, "reason": "backend_invalid", "backend": "Service/default/gone:80"}),
        ),
        ("/no?key=s3cret", json!({"status": 404, "reason": "no_rule", "route": null, "path": "/no?"})),
        ("/a b", json!({"status": 400, "reason": "bad_request", "path": null})),
    ];
    let tap = fixture.tap(&format!("-o json --count {}", cases.len()));
    fixture.send(cases.iter().map(|(path, _)| ("a.test", *path)));
    let lines = json_lines(tap);
    assert_eq!(lines.len(), cases.len());
    for (line, (path, expected)) in lines.iter().zip(&cases) {
        for (field, value) in expected.as_object().unwrap() {
            assert_eq!(line.get(field), Some(value), "{field} of {path}: {line}");
        }
        assert!(!line.to_string().contains("s3cret"), "{line}");
    }
    let timings =
        ["forwarded_ms", "response_ms", "duration_ms"].map(|field| lines[0][field].as_f64().unwrap());
    assert!(timings.is_sorted(), "{timings:?}");
    assert!(lines[10]["error"].as_str().unwrap().contains("gone"), "{}", lines[10]);
}

#[test]
fn the_tap_hides_likely_credentials_that_the_access_log_shows() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let fixture = Fixture::start(&[&format!("--access-log=json={}", log.path().display())]);
    let names = "access_token client_secret Password passwd apiKey X-Amz-Signature X-Amz-Credential oauth JSESSIONID jwt \
        code SIG pwd t%6Fken";
    // What is shown, and what is hidden.
    let mut cases: Vec<_> = names.split(' ').map(|name| (format!("/plain?a=1&{name}="), "x&b=2")).collect();
    let others = [
        ("/plain?a=1;token=", "x"),
        ("/plain?next=/a?token=", "x"),
        ("/plain/token=1?zipcode=1&design=token&a%5B%5D=2&auth", ""),
        ("/moved?", "a=1"),
        ("/none?", "a=1"),
    ];
    cases.extend(others.map(|(shown, hidden)| (shown.to_owned(), hidden)));
    let targets: Vec<String> = cases.iter().map(|(shown, hidden)| format!("{shown}{hidden}")).collect();
    let tap = fixture.tap(&format!("-o json --count {}", cases.len()));
    fixture.send(targets.iter().map(|target| ("a.test", target.as_str())));
    let shown: Vec<Value> = json_lines(tap).iter().map(|line| line["path"].clone()).collect();
    assert_eq!(shown, cases.iter().map(|(shown, _)| json!(shown)).collect::<Vec<_>>());
    for target in &targets {
        files::wait_for_line(log.path(), &[&format!(r#""{target}""#)]);
    }
}

#[test]
fn a_request_must_match_one_value_of_each_filter() {
    let fixture = Fixture::start(&["--limit", "taps=12"]);
    let requests = [
        ("a.test", "/plain/1"),
        ("B.x.test:80", "/plain/2"),
        ("a.test", "/broken"),
        ("b.x.test", "/nothing"),
    ];
    let cases: [(&str, &[&str]); 11] = [
        ("--host *.x.test", &["/plain/2", "/nothing"]),
        ("--host b.X.test --route plain", &["/plain/2"]),
        ("--route default/broken --route other/plain", &["/broken"]),
        ("--route httproute/default/broken,GRPCRoute/default/plain", &["/broken"]),
        ("--path /plain/2 --path /no", &["/plain/2", "/nothing"]),
        ("--status 5xx,404", &["/broken", "/nothing"]),
        ("--status 4xx", &["/nothing"]),
        ("--backend gone", &["/broken"]),
        ("--backend app:81,Service/default/gone:80", &["/broken"]),
        ("--reason backend_invalid,no_rule", &["/broken", "/nothing"]),
        ("--unmatched", &["/nothing"]),
    ];
    let taps = cases.map(|(filter, paths)| fixture.tap(&format!("{filter} -o json --count {}", paths.len())));
    let table = fixture.tap("--count 1");
    fixture.send(requests);
    for (tap, (filter, expected)) in taps.into_iter().zip(cases) {
        let paths: Vec<Value> = json_lines(tap).iter().map(|line| line["path"].clone()).collect();
        assert_eq!(paths, expected, "{filter}");
    }
    let table = table.wait_with_output().unwrap();
    let row: Vec<&str> = text(&table.stdout).lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(
        row[3..],
        ["ok", "default/plain#0", "default/app:80", &fixture.endpoint, "GET", "a.test/plain/1"]
    );
}

#[test]
fn private_pages_need_a_local_or_allowed_host_and_taps_are_limited() {
    let fixture = Fixture::start(&["--admin-allow-host", "ui.test", "--limit", "taps=1"]);
    for (target, headers, status) in [
        ("/tap", "Host: rebound.test", 403),
        ("/ui/", "Host: rebound.test", 403),
        ("/ui", "Host: rebound.test", 403),
        ("/metrics", "Host: rebound.test", 200),
        ("/tap", "Host: localhost\r\nSec-Fetch-Site: cross-site", 403),
        ("/tap", "Host: ui.test\r\nOrigin: http://other.test", 403),
        ("/tap?stauts=5xx", "Host: ui.test", 400),
    ] {
        assert_eq!(fixture.admin(target, headers).0, status, "{target} {headers}");
    }
    let (status, first) = fixture.admin("/tap", "Host: ui.test\r\nSec-Fetch-Site: same-origin");
    assert_eq!(status, 200);
    let admin = fixture.proxy.admin.to_string();
    let expected = format!(
        "error: cannot tap {admin}: the limit of 1 open taps is reached: close one, or start the proxy with --limit taps=N"
    );
    assert_eq!(exit_and_stderr(&program::output(["tap", "--admin", &admin])), (Some(1), &*expected));
    drop(first);
    let is_freed = (0..1000).any(|_| fixture.admin("/tap", "Host: localhost").0 == 200);
    assert!(is_freed, "a closed tap frees its place, even without traffic");
}

#[test]
fn a_stalled_reader_is_told_how_many_lines_it_lost_and_delays_nothing() {
    const REQUESTS: usize = 600;
    let mut fixture = Fixture::start(&["--limit", "tap-bytes=1Ki"]);
    let ((_, slow), (_, _never_read)) =
        (fixture.admin("/tap", "Host: localhost"), fixture.admin("/tap", "Host: localhost"));
    // Together far more than the sockets' buffers hold.
    let path = format!("/nothing/{}", "x".repeat(24_000));
    assert_eq!(fixture.send([("a.test", &*path); REQUESTS]), [404; REQUESTS]);
    let (mut lines, mut shown, mut dropped) = (slow.lines(), 0, 0);
    while shown + dropped < REQUESTS as u64 {
        let line: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        match line["type"].as_str().unwrap() {
            "dropped" => dropped += line["count"].as_u64().unwrap(),
            _ => shown += 1,
        }
    }
    assert!(dropped > 0 && shown + dropped == REQUESTS as u64, "{shown} shown, {dropped} dropped");
    fixture.proxy.terminate();
    assert_eq!(fixture.proxy.wait(), Some(0));
    assert_eq!(lines.map(Result::unwrap).collect::<Vec<_>>(), [r#"{"type":"end","reason":"shutdown"}"#]);
}

#[test]
fn a_takeover_ends_the_taps_of_the_old_process() {
    let sockets = tempfile::tempdir().unwrap();
    let socket = sockets.path().join("takeover.sock");
    let arguments = ["--takeover", socket.to_str().unwrap()];
    let mut fixture = Fixture::start(&arguments);
    let (endless, counted) = (fixture.tap(""), fixture.tap("--count 5"));
    let _next = Portcullis::run_at(fixture.proxy.admin, &fixture.folder.path().join("all.yaml"), arguments);
    assert_eq!(fixture.proxy.wait(), Some(0));
    let [endless, counted] = [endless, counted].map(|tap| tap.wait_with_output().unwrap());
    assert_eq!(exit_and_stderr(&endless), (Some(0), "note: the proxy ended the tap (takeover)"));
    assert_eq!(
        exit_and_stderr(&counted),
        (Some(1), "error: the proxy ended the tap (takeover) after 0 of 5 requests")
    );
    let tap = fixture.tap("-o json --count 1");
    assert_eq!(http::get(fixture.address, "a.test", "/plain").unwrap().status, 200);
    assert_eq!(json_lines(tap)[0]["path"], "/plain");
}

#[test]
fn the_command_says_why_it_cannot_tap() {
    let server = |status, headers, body| echo::spawn(move |_| echo::response(status, headers, body));
    let (closed, plain) = (ports::free(), "content-type: text/plain\r\n");
    let other = "it is Envoy, an older Portcullis or another server";
    for (port, option, code, message) in [
        (closed, "--count=1", 1, "nothing is listening at ADMIN".to_owned()),
        (server(404, "", ""), "--count=1", 1, format!("ADMIN has no tap (status 404): {other}")),
        (server(200, plain, "hi"), "--count=1", 1, format!("ADMIN has no tap (status 200): {other}")),
        (server(501, plain, "a\u{1b}b\n"), "--count=1", 1, r"cannot tap ADMIN: a\u{1b}b".into()),
        (
            server(200, "content-type: application/x-ndjson\r\n", "{"),
            "--count=1",
            1,
            "the connection to the proxy at ADMIN was lost".into(),
        ),
        (
            closed,
            "--status=6xx",
            2,
            r#"invalid status "6xx": expected a code such as 404, a class such as 5xx, or 0"#.into(),
        ),
        (
            closed,
            "--path=/a?key=1",
            2,
            r#"invalid path "/a?key=1": expected a prefix that starts with / and has no query"#.into(),
        ),
        (
            closed,
            "--route=a//b",
            2,
            r#"invalid route "a//b": expected NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME"#.into(),
        ),
        (
            closed,
            "--host=http://a",
            2,
            r#"invalid host "http://a": expected a name such as app.example.com or *.example.com"#.into(),
        ),
    ] {
        let admin = loopback(port).to_string();
        let expected = format!("error: {}", message.replace("ADMIN", &admin));
        assert_eq!(
            exit_and_stderr(&program::output(["tap", "--admin", &admin, option])),
            (Some(code), &*expected)
        );
    }
}
