//! `explain`, `test` and the native proxy agree on what snippets and access rules do to a client's requests.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use portcullis_e2e::http::{Connection, Response};
use portcullis_e2e::manifests::{gateway, ingress, ingress_class, policy, secured_route};
use portcullis_e2e::{Portcullis, echo, ports, program};
use serde_json::{Value, json};

/// The address that the test connects from.
const PEER: &str = "127.0.0.1";

/// Each is that of the Ingress for `a.test/NAME`.
const SNIPPETS: [(&str, &str); 12] = [
    ("method", "if ($request_method = DELETE) { return 403; }"),
    ("moved", "rewrite ^/moved/(.*) $scheme://new.test/$1 permanent;"),
    ("always", "return 308 https://$host$request_uri;"),
    ("inner", "rewrite ^/inner/(.*) /v2/$1 break;"),
    ("into", "rewrite ^/into/(.*) /$1 last;"),
    ("cycle", "rewrite ^ /cycle last;"),
    ("read", "limit_except GET { allow 10.0.0.0/8; deny all; }"),
    ("nest", "location ~ \\.env$ { deny all; }"),
    ("flag", "set $ok 0; if ($remote_addr ~ ^10) { set $ok 1; } if ($ok = 0) { return 451; }"),
    ("who", "rewrite ^ /users/$remote_addr break;"),
    ("chain", "if ($proxy_add_x_forwarded_for = '10.0.0.1, 127.0.0.1') { return 418; }"),
    ("page", "error_page 403 https://help.test/; deny 10.0.0.1;"),
];

/// Each is sent with each of [`FORWARDED_FOR`], to a listener that trusts the peer and to one that does not.
const REQUESTS: [(&str, &str); 19] = [
    ("GET", "/method"),
    ("DELETE", "/method"),
    ("GET", "/moved/x?q=1"),
    ("GET", "/always/x?q=1"),
    ("GET", "/inner/x"),
    ("GET", "/into/office"),
    ("DELETE", "/into/method"),
    ("GET", "/into/into/office"),
    ("GET", "/into/nowhere"),
    ("GET", "/cycle"),
    ("PUT", "/read"),
    ("GET", "/nest/a.env"),
    ("GET", "/flag"),
    ("GET", "/who"),
    ("GET", "/chain"),
    ("GET", "/page"),
    ("GET", "/office"),
    ("GET", "/rules"),
    ("POST", "/csrf"),
];
const FORWARDED_FOR: [Option<&str>; 3] = [None, Some("10.0.0.1"), Some("unknown")];

fn manifests(direct: u16, proxied: u16) -> String {
    let listeners = format!(
        "{{name: direct, protocol: HTTP, port: {direct}}}, {{name: proxied, protocol: HTTP, port: {proxied}}}"
    );
    let detection = format!("clientIPDetection: {{xForwardedFor: {{trustedCIDRs: [{PEER}/32]}}}}");
    let with_snippet = |(name, snippet)| {
        ingress(name, &[("configuration-snippet", snippet)], &[&format!("Prefix a.test/{name} app")])
    };
    let rules = "authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [10.0.0.0/8]}}]}";
    let route = |name, settings| {
        secured_route(name, settings).replace("parentRefs:", "hostnames: [a.test], parentRefs:")
    };
    [
        gateway(&listeners),
        policy("ClientTrafficPolicy", "Gateway", "web", &detection)
            .replace("kind: Gateway, name: web", "kind: Gateway, name: web, sectionName: proxied"),
        echo::service("app"),
        echo::service("office"),
        ingress_class(&[("allow-snippet-annotations", "true")]),
        SNIPPETS.map(with_snippet).concat(),
        // The first by name has no snippet, which would also respond to the paths that nothing matches.
        ingress("access", &[("allowlist-source-range", "10.0.0.0/8")], &["Prefix a.test/office office"]),
        route("rules", rules),
        route("csrf", "csrf: {}"),
    ]
    .concat()
}

struct Request {
    method: &'static str,
    port: u16,
    target: &'static str,
    forwarded_for: Option<&'static str>,
}

impl Request {
    fn url(&self) -> String {
        format!("http://a.test:{}{}", self.port, self.target)
    }

    fn header(&self) -> Option<String> {
        self.forwarded_for.map(|list| format!("X-Forwarded-For: {list}"))
    }

    fn send(&self) -> Response {
        let Request { method, port, target, .. } = self;
        let header = self.header().map_or_default(|line| line + "\r\n");
        let head = format!("{method} {target} HTTP/1.1\r\nHost: a.test:{port}\r\n{header}\r\n");
        let mut connection = Connection::open(SocketAddr::from((Ipv4Addr::LOCALHOST, *port))).unwrap();
        connection.send(head.as_bytes()).unwrap();
        connection.receive(method).unwrap()
    }

    fn explain(&self, manifests: &Path) -> Value {
        let url = self.url();
        let header = self.header();
        let mut arguments = vec!["explain", self.method, &url, "--client-address", PEER, "-ojson"];
        arguments.extend(["--from", manifests.to_str().unwrap()]);
        arguments.extend(header.iter().flat_map(|line| ["-H", line]));
        serde_json::from_slice(&program::output(arguments).stdout).unwrap()
    }

    fn case(&self, expect: &Value) -> String {
        let headers = self.forwarded_for.map_or(json!({}), |list| json!({"x-forwarded-for": list}));
        let request = json!({"method": self.method, "url": self.url(), "headers": headers});
        format!("- {}\n", json!({"request": request, "expect": expect}))
    }
}

/// What has happened to a request, as the expectations of a test case.
fn observed(response: &Response) -> Value {
    match (echo::received(response), response.header("location")) {
        (Some(received), _) => {
            let path = received.target.split('?').next();
            json!({"backend": response.header(echo::BACKEND_HEADER), "backendPath": path})
        }
        (None, Some(location)) => json!({"status": response.status, "redirect": location}),
        (None, None) => json!({"status": response.status}),
    }
}

/// The same of an explanation.
fn predicted(explanation: &Value) -> Value {
    assert_eq!(explanation["unjudged"], Value::Null);
    let backend = &explanation["backends"][0];
    match (explanation["outcome"].as_str(), explanation.get("location")) {
        (Some("forward"), _) => json!({"backend": backend["object"]["name"], "backendPath": backend["path"]}),
        (_, Some(location)) => json!({"status": explanation["status"], "redirect": location}),
        (_, None) => json!({"status": explanation["status"]}),
    }
}

/// The last line of `portcullis test`.
fn summary(manifests: &Path, cases: &str) -> String {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    fs::write(&file, format!("portcullisTest: v1\nclientAddress: {PEER}\ncases:\n{cases}")).unwrap();
    let output =
        program::output(["test", file.path().to_str().unwrap(), "--from", manifests.to_str().unwrap()]);
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().last().unwrap_or_default().to_owned()
}

#[test]
fn explain_says_what_it_cannot_judge_and_which_rule_came_first() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("all.yaml"), manifests(80, 81)).unwrap();
    let explain = |format| {
        let arguments =
            ["explain", "http://a.test/into/flag", format, "--from", folder.path().to_str().unwrap()];
        String::from_utf8(program::output(arguments).stdout).unwrap()
    };
    let message = "a snippet depends on the client's address";
    let text = explain("-otext");
    assert_eq!(text.lines().nth(2).unwrap(), format!("not judged {message}; add --client-address"));
    assert!(
        text.contains("\nfirst rule Ingress default/into, rule 0, then matched again as /flag\n"),
        "{text}"
    );
    let explanation: Value = serde_json::from_str(&explain("-ojson")).unwrap();
    assert_eq!(explanation["unjudged"], json!([{"cause": "clientAddress", "message": message}]));
    assert_eq!(explanation["movedFrom"]["route"]["name"], "into");
    assert_eq!(explanation["route"]["name"], "flag");
}

#[test]
fn snippets_and_access_rules_do_what_explain_and_test_predict() {
    let folder = tempfile::tempdir().unwrap();
    let direct = ports::free();
    let proxied = ports::free();
    fs::write(folder.path().join("all.yaml"), manifests(direct, proxied)).unwrap();
    let _running = Portcullis::run(folder.path(), [""; 0]);
    let mut true_cases = String::new();
    let mut false_cases = String::new();
    let mut statuses = std::collections::BTreeSet::new();
    for (method, target) in REQUESTS {
        for port in [direct, proxied] {
            for forwarded_for in FORWARDED_FOR {
                let request = Request { method, port, target, forwarded_for };
                let response = request.send();
                let happened = observed(&response);
                let explanation = request.explain(folder.path());
                assert_eq!(predicted(&explanation), happened, "{forwarded_for:?}: {explanation:#}");
                let opposite = if response.status == 200 { "respond" } else { "forward" };
                true_cases += &request.case(&happened);
                false_cases += &request.case(&json!({"outcome": opposite}));
                statuses.insert(response.status);
            }
        }
    }
    assert_eq!(Vec::from_iter(statuses), [200, 301, 302, 308, 403, 404, 418, 451, 500]);
    assert_eq!(
        summary(folder.path(), &true_cases),
        "114 cases: 114 passed, 0 failed; 15 of 15 rules reached"
    );
    assert_eq!(
        summary(folder.path(), &false_cases),
        "114 cases: 0 passed, 114 failed; 15 of 15 rules reached"
    );
}
