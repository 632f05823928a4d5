//! What the native proxy reports about requests that hang, fail, are refused or match no rule: `/traffic`, its metrics,
//! and `tap --waiting`.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use portcullis_e2e::manifests::{
    http_gateway, ingress, ingress_class, policy, prefix, route, route_with_rules, secured_route, service,
};
use portcullis_e2e::{Portcullis, echo, files, http, ports, program};
use portcullis_testkit::{backend, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

/// `portcullis run` with two workers, and the Gateway `web`.
struct Site {
    process: Portcullis,
    address: SocketAddr,
    _folder: TempDir,
}

impl Site {
    fn start(resources: &[String]) -> Site {
        let (port, folder) = (ports::free(), tempfile::tempdir().unwrap());
        let file = folder.path().join("site.yaml");
        files::replace(&file, &(http_gateway(port) + &resources.concat()));
        let process = Portcullis::run(&file, ["--workers", "2"]);
        Site { process, address: (Ipv4Addr::LOCALHOST, port).into(), _folder: folder }
    }

    /// Sends a request on a new connection, and does not wait for the response. `rest` follows the Host.
    fn begin(&self, request_line: &str, rest: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).unwrap();
        write!(stream, "{request_line} HTTP/1.1\r\nHost: a.test\r\n{rest}").unwrap();
        stream
    }

    fn get(&self, host: &str, path: &str) -> u16 {
        http::get(self.address, host, path).unwrap().status
    }

    fn report(&self) -> Value {
        serde_json::from_str(&http::get(self.process.admin, "localhost", "/traffic").unwrap().text()).unwrap()
    }

    /// Waits until the series that have any of these fields have exactly the expected values, by `route backend`.
    #[track_caller]
    fn expect_series(&self, fields: &[&str], expected: &Value) {
        eventually(|| {
            let mut found = json!({});
            for series in self.report()["series"].as_array().unwrap() {
                let [route, backend] =
                    ["route", "backend"].map(|part| series[part][2].as_str().unwrap_or("-"));
                for field in fields.iter().filter(|field| !series[field].is_null()) {
                    found[format!("{route} {backend}")][field] = series[field].clone();
                }
            }
            if found == *expected { Ok(()) } else { Err(format!("{found:#}")) }
        });
    }

    /// The lines of a metric that are not zero, without its name, and without `default/` and quotes in its labels.
    fn metric(&self, name: &str) -> Vec<String> {
        let page = self.process.admin_get("/metrics").unwrap().text();
        let series = page.lines().filter_map(|line| line.strip_prefix(name));
        let series = series.filter(|rest| rest.starts_with('{') && !rest.ends_with(" 0"));
        series.map(|rest| rest.replace("default/", "").replace('"', "")).collect()
    }

    /// The standard output and error of `tap --waiting`.
    fn waiting(&self, arguments: &str) -> (String, String) {
        let output = Command::new(program::binary())
            .args(["tap", "--waiting", "--admin", &self.process.admin.to_string()])
            .args(arguments.split_whitespace())
            .output()
            .unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        assert_eq!(output.status.code(), Some(0), "{stderr}");
        (stdout, stderr)
    }

    fn waiting_lines(&self, arguments: &str) -> Vec<Value> {
        let (lines, _) = self.waiting(&format!("-o json {arguments}"));
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// A backend that reads for ever, and sends only `start` after the first bytes.
fn hanging(start: &'static str) -> u16 {
    let address = backend::spawn(move |mut socket| {
        if socket.read(&mut [0]).is_ok() && socket.write_all(start.as_bytes()).is_ok() {
            let _ = io::copy(&mut socket, &mut io::sink());
        }
    });
    address.port()
}

const OPEN: [&str; 2] = ["inFlight", "waiting"];

#[test]
fn only_requests_that_the_client_does_not_hold_up_and_that_have_no_response_are_waiting() {
    let site = Site::start(&[
        service("app", hanging("")),
        route("hung", ""),
        route("upload", ""),
        route("buffered", ""),
        policy("BackendTrafficPolicy", "HTTPRoute", "buffered", "requestBuffer: {limit: 1Ki}"),
        secured_route("guarded", "extAuth: {http: {backendRefs: [{name: app, port: 80}]}}"),
        prefix("stream", "/stream", hanging("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart")),
        prefix(
            "chat",
            "/chat",
            hanging("HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"),
        ),
    ]);
    let half_body = "Content-Length: 4\r\n\r\nbo";
    let mut upload = site.begin("POST /upload", half_body);
    let others = [
        site.begin("GET /hung", "\r\n"),
        site.begin("GET /hung", "\r\n"),
        site.begin("POST /buffered", half_body),
        site.begin("GET /guarded", "\r\n"),
        site.begin("GET /stream", "\r\n"),
        site.begin("GET /chat", "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"),
    ];
    let mut expected = json!({
        "hung app": {"inFlight": 2, "waiting": 2},
        "guarded -": {"inFlight": 1, "waiting": 1},
        "upload app": {"inFlight": 1},
        "buffered -": {"inFlight": 1},
        "stream stream": {"inFlight": 1},
        "chat chat": {"inFlight": 1},
    });
    site.expect_series(&OPEN, &expected);
    assert_eq!(
        site.metric("portcullis_http_requests_waiting"),
        [
            "{gateway=web,route=HTTPRoute/guarded,backend=none} 1",
            "{gateway=web,route=HTTPRoute/hung,backend=Service/app:80} 2"
        ]
    );

    upload.write_all(b"dy").unwrap();
    expected["upload app"]["waiting"] = json!(1);
    site.expect_series(&OPEN, &expected);

    drop((upload, others));
    site.expect_series(&OPEN, &json!({}));
    assert_eq!(site.waiting(""), (String::new(), "No requests are waiting.\n".into()));
}

#[test]
fn a_request_is_overdue_after_five_seconds() {
    let site = Site::start(&[prefix("hung", "/", hanging(""))]);
    let _client = site.begin("GET /", "\r\n");
    site.expect_series(&["overdue"], &json!({"hung hung": {"overdue": 1}}));
    let labels = "{gateway=web,route=HTTPRoute/hung,backend=Service/hung:80} ";
    assert_eq!(site.metric("portcullis_http_requests_overdue"), [format!("{labels}1")]);
    let seconds = site.metric("portcullis_http_longest_wait_seconds").concat().replace(labels, "");
    assert!(seconds.parse::<u64>().unwrap() >= 5, "{seconds}");
}

#[test]
fn the_tap_lists_waiting_requests_as_they_were_sent_but_without_their_query() {
    // It responds to the first request, so that the next one takes a pooled connection.
    let app = hanging("HTTP/1.1 204 X\r\n\r\n");
    let rewritten = "{matches: [{path: {value: /old}}], backendRefs: [{name: auth, port: 80}], filters: [{type: URLRewrite, \
                     urlRewrite: {hostname: b.test, path: {type: ReplaceFullPath, replaceFullPath: /new}}}]}";
    let auth = hanging("");
    let site = Site::start(&[
        service("app", app),
        service("auth", auth),
        route("hung", ""),
        route_with_rules("old", rewritten),
        secured_route("guarded", "extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}"),
    ]);
    let mut first = site.begin("GET /hung", "\r\n");
    assert_eq!(http::Connection::over(&first).receive("GET").unwrap().status, 204);
    first.write_all(b"DELETE /hung/1?token=s3cret HTTP/1.1\r\nHost: a.test\r\n\r\n").unwrap();
    let mut clients = vec![first];
    for target in ["GET /old", "GET /guarded"] {
        eventually(|| site.waiting_lines("").len() == clients.len());
        clients.push(site.begin(target, "\r\n"));
    }
    let line = |index: usize, [waits_for, method, path, route]: [&str; 4], backend: Option<(&str, u16)>| {
        json!({
            "type": "waiting", "waiting_ms": null, "waits_for": waits_for, "method": method, "authority": "a.test",
            "client": clients[index].local_addr().unwrap(), "path": path,
            "gateway": "default/web", "route": format!("HTTPRoute/default/{route}"),
            "backend": backend.map(|(name, _)| format!("Service/default/{name}:80")),
            "endpoint": backend.map(|(_, port)| format!("127.0.0.1:{port}")),
        })
    };
    let expected = [
        line(0, ["response", "DELETE", "/hung/1", "hung"], Some(("app", app))),
        line(1, ["response", "GET", "/old", "old"], Some(("auth", auth))),
        line(2, ["authorization", "GET", "/guarded", "guarded"], None),
    ];
    eventually(|| {
        let mut lines = site.waiting_lines("");
        lines.iter_mut().for_each(|line| line["waiting_ms"] = Value::Null);
        if lines == expected { Ok(()) } else { Err(format!("{lines:#?}")) }
    });

    for (filter, paths) in [
        ("--backend app", &["/hung/1"][..]),
        ("--backend Service/default/auth:80 --host a.test", &["/old"]),
        ("--backend app:81", &[]),
        ("--route guarded --path /g", &["/guarded"]),
        ("--host b.test", &[]),
    ] {
        let found: Vec<_> = site.waiting_lines(filter).iter().map(|line| line["path"].clone()).collect();
        assert_eq!(found, paths, "{filter}");
    }
    let (table, note) = site.waiting("--count 1");
    assert_eq!(
        table.lines().map(|row| row.rsplit("  ").next().unwrap()).collect::<Vec<_>>(),
        ["REQUEST", "DELETE a.test/hung/1"]
    );
    assert_eq!(note, "note: showing 1 of 3 waiting requests; 2 left out\n");
    assert_eq!(http::get(site.process.admin, "localhost", "/tap/waiting?status=5xx").unwrap().status, 400);
}

#[test]
fn failures_and_refusals_are_counted_by_reason_apart_from_the_errors_of_the_backend() {
    let cut = echo::spawn(|_| {
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\npart\r\nbroken\r\n".into()
    });
    let limit = "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Year}}]}}";
    let site = Site::start(&[
        service("app", echo::spawn(|_| echo::response(500, "", ""))),
        route("limited", ""),
        policy("BackendTrafficPolicy", "HTTPRoute", "limited", limit),
        prefix("dead", "/dead", ports::free()),
        prefix("cut", "/cut", cut),
    ]);
    assert_eq!(["/limited", "/limited", "/dead"].map(|path| site.get("a.test", path)), [500, 429, 503]);
    let _cut = site.begin("GET /cut", "\r\n");
    let expected = json!({
        "limited -": {"refusals": {"rate_limited": 1}},
        "dead dead": {"failures": {"connect_refused": 1}},
        "cut cut": {"failures": {"upstream_protocol": 1}, "failuresWithout5xx": 1},
    });
    site.expect_series(&["failures", "failuresWithout5xx", "refusals", "refusalsWith5xx"], &expected);
    assert_eq!(
        site.metric("portcullis_http_failures_total"),
        [
            "{gateway=web,route=HTTPRoute/cut,backend=Service/cut:80,reason=upstream_protocol} 1",
            "{gateway=web,route=HTTPRoute/dead,backend=Service/dead:80,reason=connect_refused} 1"
        ]
    );
    assert_eq!(
        site.metric("portcullis_http_refusals_total"),
        ["{gateway=web,route=HTTPRoute/limited,backend=none,reason=rate_limited} 1"]
    );
}

#[test]
fn unmatched_requests_are_counted_by_host_which_only_local_clients_see() {
    let site = Site::start(&[
        service("app", echo::spawn(|_| echo::response(200, "", ""))),
        ingress_class(&[]),
        ingress("shop", &[], &["Prefix shop.test/cart app"]),
    ]);
    let statuses = ["A.test:80", "a.test", "shop.test"].map(|host| site.get(host, "/"));
    assert_eq!(statuses, [404; 3]);
    let gateway = json!(["Gateway", "default", "web"]);
    let expected = json!([
        {"gateway": gateway, "host": "a.test", "requests": 2},
        {"gateway": gateway, "host": "shop.test", "requests": 1},
    ]);
    eventually(|| site.report()["unmatched"] == expected);
    site.expect_series(&["responses"], &json!({}));
    assert_eq!(site.metric("portcullis_http_unmatched_requests_total"), ["{gateway=web} 3"]);

    let as_stranger = |path| http::get(site.process.admin, "rebound.test", path).unwrap();
    let report: Value = serde_json::from_str(&as_stranger("/traffic").text()).unwrap();
    assert_eq!(report["unmatched"], json!([{"gateway": gateway, "requests": 3}]));
    assert_eq!(report["missing"], json!(["unmatchedHosts"]));
    assert_eq!(as_stranger("/tap/waiting").status, 403);
}
