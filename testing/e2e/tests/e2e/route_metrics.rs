//! The native proxy's metrics by Gateway, route and backend, and those of the control loop.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use portcullis_e2e::manifests::{http_gateway, policy, prefix, route, route_with_rules, secret, service};
use portcullis_e2e::{Backend, Portcullis, files, http, ports};
use portcullis_testkit::{eventually, wait_for};
use tempfile::TempDir;

/// `portcullis run` with two workers, and the Gateway `web`.
struct Site {
    process: Portcullis,
    port: u16,
    file: PathBuf,
    _folder: TempDir,
}

impl Site {
    fn start(routes: &str, arguments: &[&str]) -> Site {
        let (port, folder) = (ports::free(), tempfile::tempdir().unwrap());
        let file = folder.path().join("site.yaml");
        files::replace(&file, &(http_gateway(port) + routes));
        let process = Portcullis::run(&file, [&["--workers", "2"], arguments].concat());
        Site { process, port, file, _folder: folder }
    }

    /// Replaces the routes, and waits until the control loop has applied them.
    fn reload(&self, routes: &str) {
        let steps = || self.metric("portcullis_reconcile_duration_seconds_count");
        let before = steps();
        files::replace(&self.file, &(http_gateway(self.port) + routes));
        wait_for("the reload", || steps() != before);
    }

    /// The status of the response to a POST with a body of 4 bytes, on a new connection.
    fn post(&self, path: &str, header: &str) -> u16 {
        let mut connection =
            http::Connection::open(SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))).unwrap();
        let request =
            format!("POST {path} HTTP/1.1\r\nHost: a.test\r\n{header}Content-Length: 4\r\n\r\nbody");
        connection.send(request.as_bytes()).unwrap();
        connection.receive("POST").unwrap().status
    }

    /// The lines of a metric without its name, and without `default/` and quotes in its labels.
    fn metric(&self, name: &str) -> Vec<String> {
        let page = self.process.admin_get("/metrics").unwrap().text();
        let series = page.lines().filter_map(|line| line.strip_prefix(name));
        let series = series.filter(|rest| rest.starts_with(['{', ' ']));
        series.map(|rest| rest.trim().replace("default/", "").replace('"', "")).collect()
    }

    /// Waits for exactly these series, because a request is counted just after its response is sent.
    #[track_caller]
    fn expect(&self, name: &str, expected: &[&str]) {
        eventually(|| {
            let found = self.metric(name);
            if found == expected { Ok(()) } else { Err(format!("{name} is {found:#?}")) }
        });
    }
}

const REQUESTS: &str = "portcullis_http_requests_total";

fn routes_of_every_outcome(app: &Backend) -> String {
    let split = "{matches: [{path: {value: /split}}], backendRefs: [{name: idle, port: 80, weight: 0}, \
                 {name: app, port: 80}]}, {matches: [{path: {value: /missing}}], backendRefs: [{name: missing, port: 80}]}, \
                 {matches: [{path: {value: /old}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: b.test}}]}";
    let retried = "{matches: [{path: {value: /dead}}], backendRefs: [{name: dead, port: 80}], \
                   retry: {attempts: 2, backoff: 1ms}}";
    let api_key = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}]}";
    let limit = "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Year}}]}}";
    [
        service("app", app.address.port()),
        service("dead", ports::free()),
        prefix("idle", "/idle", app.address.port()),
        route_with_rules("split", split),
        route_with_rules("dead", retried),
        route("guarded", ""),
        secret("keys", &[("ada", "sesame")]),
        policy("SecurityPolicy", "HTTPRoute", "guarded", api_key),
        policy("BackendTrafficPolicy", "HTTPRoute", "guarded", limit),
    ]
    .concat()
}

#[test]
fn a_request_is_counted_for_its_gateway_route_and_backend() {
    let app = Backend::named("seven!!");
    let site = Site::start(&routes_of_every_outcome(&app), &[]);
    site.expect(REQUESTS, &[]);
    let key = "X-Key: sesame\r\n";
    #[rustfmt::skip]
    let requests = [
        ("/split", "", 200), ("/split", "", 200), ("/split", "", 200), ("/missing", "", 500), ("/old", "", 302),
        ("/dead", "", 503), ("/guarded", "", 401), ("/guarded", key, 200), ("/guarded", key, 429), ("/no-rule", "", 404),
    ];
    for (path, header, status) in requests {
        assert_eq!(site.post(path, header), status, "{path}");
    }
    let requests = [
        "{gateway=web,route=HTTPRoute/dead,backend=Service/dead:80,class=5xx} 1",
        "{gateway=web,route=HTTPRoute/guarded,backend=none,class=4xx} 2",
        "{gateway=web,route=HTTPRoute/guarded,backend=Service/app:80,class=2xx} 1",
        "{gateway=web,route=HTTPRoute/split,backend=none,class=3xx} 1",
        "{gateway=web,route=HTTPRoute/split,backend=Service/app:80,class=2xx} 3",
        "{gateway=web,route=HTTPRoute/split,backend=Service/missing:80,class=5xx} 1",
    ];
    site.expect(REQUESTS, &requests);
    let auth = [
        "{gateway=web,route=HTTPRoute/guarded,backend=none,decision=allowed} 1",
        "{gateway=web,route=HTTPRoute/guarded,backend=none,decision=denied} 1",
        "{gateway=web,route=HTTPRoute/guarded,backend=Service/app:80,decision=allowed} 1",
    ];
    site.expect("portcullis_http_auth_decisions_total", &auth);
    let rate_limit = [
        "{gateway=web,route=HTTPRoute/guarded,backend=none,decision=denied} 1",
        "{gateway=web,route=HTTPRoute/guarded,backend=Service/app:80,decision=allowed} 1",
    ];
    site.expect("portcullis_http_rate_limit_decisions_total", &rate_limit);
    let split = "{gateway=web,route=HTTPRoute/split,backend=Service/app:80";
    for (name, line) in [
        ("retries_total", "{gateway=web,route=HTTPRoute/dead,backend=Service/dead:80} 2".to_owned()),
        ("retries_total", format!("{split}}} 0")),
        ("request_body_bytes_total", format!("{split}}} 12")),
        ("response_body_bytes_total", format!("{split}}} 21")),
        ("request_duration_seconds_count", format!("{split}}} 3")),
        ("request_duration_seconds_bucket", format!("{split},le=30}} 3")),
    ] {
        let found = site.metric(&format!("portcullis_http_{name}"));
        assert!(found.contains(&line), "{name} lacks {line}: {found:#?}");
    }
}

#[test]
fn series_are_capped_survive_edits_and_are_freed_with_their_route_or_backend() {
    let app = Backend::named("app");
    let services = service("app", app.address.port()) + &service("next", app.address.port());
    let [a, b, c] = ["a", "b", "c"].map(|name| route(name, ""));
    let site = Site::start(&format!("{services}{a}{b}{c}"), &["--limit", "metric-series=2"]);
    let series = |route: &str, count: u32| {
        format!("{{gateway=web,route=HTTPRoute/{route},backend=Service/app:80,class=2xx}} {count}")
    };
    let overflow = "{gateway=overflow,route=overflow,backend=overflow,class=2xx} 2";
    assert_eq!(["/a", "/b"].map(|path| site.post(path, "")), [200; 2]);
    site.expect("portcullis_http_series", &["2"]);
    assert_eq!(["/c", "/c"].map(|path| site.post(path, "")), [200; 2]);
    site.expect(REQUESTS, &[&series("a", 1), &series("b", 1), overflow]);
    site.expect("portcullis_http_series_limit", &["2"]);

    let a = route("a", "timeouts: {request: 9s}");
    site.reload(&format!("{services}{a}{c}"));
    site.expect(REQUESTS, &[&series("a", 1), overflow]);
    assert_eq!(["/a", "/c"].map(|path| site.post(path, "")), [200; 2]);
    site.expect(REQUESTS, &[&series("a", 2), &series("c", 1), overflow]);

    site.reload(&format!("{services}{}{c}", a.replace("name: app", "name: next")));
    site.expect(REQUESTS, &[&series("c", 1), overflow]);
}

#[test]
fn errors_in_objects_and_files_are_counted_while_they_last() {
    let routes = route("a", "") + &route("b", "");
    let site = Site::start(&routes, &[]);
    site.expect("portcullis_object_errors", &["{kind=HTTPRoute,code=PC0501} 2"]);
    site.expect("portcullis_read_errors", &["0"]);

    site.reload(&route("a", ""));
    site.expect("portcullis_object_errors", &["{kind=HTTPRoute,code=PC0501} 1"]);

    files::replace(&site.file, "kind: [");
    site.expect("portcullis_read_errors", &["1"]);

    site.reload(&(routes + &service("app", ports::free())));
    site.expect("portcullis_object_errors", &[]);
    site.expect("portcullis_read_errors", &["0"]);
}
