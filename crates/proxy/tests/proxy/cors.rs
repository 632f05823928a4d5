//! CORS: the proxy responds to preflight requests and adds CORS headers to responses.

use portcullis_model::{
    Cors, Filter, HeaderMatch, HeaderModifier, HeaderName, ListOrWildcard, OriginPattern, Origins, ValueMatch,
};

use crate::support::client::TestResponse;
use crate::support::model::{forward, prefix};
use crate::support::{Backend, Gateway, Rules, TestProxy};

fn none<T>() -> ListOrWildcard<T> {
    ListOrWildcard::Only(Vec::new())
}

fn names(names: &[&str]) -> ListOrWildcard<HeaderName> {
    ListOrWildcard::Only(names.iter().map(|name| HeaderName::new(name).unwrap()).collect())
}

fn origins(patterns: &[&str]) -> Origins {
    Origins::Matching(patterns.iter().map(|pattern| OriginPattern::new(pattern).unwrap()).collect())
}

fn cors() -> Cors {
    Cors {
        origins: origins(&["https://www.foo.test", "https://*.bar.test"]),
        credentials: false,
        methods: none(),
        request_headers: none(),
        exposed_headers: none(),
        max_age: Some(5),
    }
}

fn start(cors: Cors) -> (Backend, TestProxy) {
    let backend = Backend::named("web");
    let rules = Rules::new().to("/", "web").filters(vec![Filter::Cors(cors)]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    (backend, running)
}

fn preflight(running: &TestProxy, fields: &str) -> TestResponse {
    running.send(&format!("OPTIONS / HTTP/1.1\r\nHost: a\r\n{fields}\r\n"))
}

fn cors_headers(response: &TestResponse) -> Vec<(&str, &str)> {
    let headers =
        response.headers.iter().filter(|(name, _)| name.starts_with("access-control") || name == "vary");
    headers.map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

/// HTTPCORSFilter: allowed origins receive the lists as configured.
#[test]
fn a_preflight_request_gets_what_the_filter_lists() {
    let (backend, running) = start(Cors {
        credentials: true,
        methods: ListOrWildcard::Only(vec!["GET".into(), "OPTIONS".into()]),
        request_headers: names(&["x-1", "x-2"]),
        exposed_headers: names(&["x-3", "x-4"]),
        max_age: Some(3600),
        ..cors()
    });
    let response = preflight(
        &running,
        "Origin: https://a.b.bar.test\r\nAccess-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: x-9\r\n",
    );
    assert_eq!(response.status, 200);
    assert_eq!(
        cors_headers(&response),
        [
            ("vary", "Origin"),
            ("access-control-allow-origin", "https://a.b.bar.test"),
            ("access-control-allow-credentials", "true"),
            ("access-control-expose-headers", "x-3, x-4"),
            ("access-control-allow-methods", "GET, OPTIONS"),
            ("access-control-allow-headers", "x-1, x-2"),
            ("access-control-max-age", "3600"),
        ]
    );
    assert!(backend.no_more_heads());
}

/// HTTPCORSFilter.allowOrigins: without CORS headers in the response, the browser fails the request.
#[test]
fn a_disallowed_origin_gets_no_cors_headers() {
    let (backend, running) = start(cors());
    for origin in ["https://foo.test", "http://www.foo.test", "null", "https://www.foo.test\r\nOrigin: x"] {
        let response =
            preflight(&running, &format!("Origin: {origin}\r\nAccess-Control-Request-Method: GET\r\n"));
        assert_eq!((response.status, cors_headers(&response)), (200, vec![("vary", "Origin")]), "{origin}");
    }
    assert!(backend.no_more_heads());
}

/// HTTPCORSFilter: with credentials no header is `*`. The requested value is echoed, or the header is omitted.
#[test]
fn with_credentials_the_requested_value_is_echoed() {
    let everything = |credentials| Cors {
        origins: Origins::Any,
        credentials,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: Some(5),
    };
    let request_fields = "Origin: https://x.test:1234\r\nAccess-Control-Request-Method: PUT\r\n";
    let headers = "Access-Control-Request-Headers: x-1, authorization\r\n";
    let (_backend, running) = start(everything(true));
    let with = [
        ("vary", "Origin"),
        ("access-control-allow-origin", "https://x.test:1234"),
        ("access-control-allow-credentials", "true"),
        ("access-control-allow-methods", "PUT"),
        ("access-control-max-age", "5"),
    ];
    assert_eq!(cors_headers(&preflight(&running, request_fields)), with);
    let response = preflight(&running, &format!("{request_fields}{headers}"));
    assert_eq!(response.header("access-control-allow-headers"), Some("x-1, authorization"));
    let (_backend, running) = start(everything(false));
    let without = [
        ("access-control-allow-origin", "*"),
        ("access-control-expose-headers", "*"),
        ("access-control-allow-methods", "PUT"),
        ("access-control-allow-headers", "x-1, authorization"),
        ("access-control-max-age", "5"),
    ];
    assert_eq!(cors_headers(&preflight(&running, &format!("{request_fields}{headers}"))), without);
}

/// The filter replaces the backend's CORS headers, and keeps its Vary.
#[test]
fn an_actual_response_has_the_filters_fields_and_not_the_backends() {
    let backend = Backend::scripted(|connection| {
        while connection.request().is_some() {
            connection.write(
                "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nVary: Accept\r\nAccess-Control-Allow-Origin: *\r\n\
                 Access-Control-Allow-Credentials: true\r\n\r\n",
            );
        }
    });
    let set =
        HeaderModifier { remove: vec![HeaderName::new("origin").unwrap()], ..HeaderModifier::default() };
    let rules = Rules::new().to("/", "web").filters(vec![Filter::RequestHeaders(set), Filter::Cors(cors())]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    let mut client = running.client();
    let mut send_request = |origin: &str| {
        client.send(format!("GET / HTTP/1.1\r\nHost: a\r\n{origin}\r\n"));
        cors_headers(&client.read_response())
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect::<Vec<_>>()
    };
    let allowed = "Origin: https://www.foo.test\r\n";
    assert_eq!(
        send_request(allowed),
        ["vary: Accept,Origin", "access-control-allow-origin: https://www.foo.test"]
    );
    assert_eq!(send_request("Origin: https://evil.test\r\n"), ["vary: Accept,Origin"]);
    assert_eq!(send_request(""), ["vary: Accept,Origin"]);
}

/// Without CORS headers a script would see that the request failed, but not why.
#[test]
fn a_local_error_has_cors_headers_too() {
    let rules = Rules::new().to("/", "web").filters(vec![Filter::Cors(cors())]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[]));
    let response = running.send("GET / HTTP/1.1\r\nHost: a\r\nOrigin: https://www.foo.test\r\n\r\n");
    assert_eq!(response.status, 503);
    assert_eq!(response.header("access-control-allow-origin"), Some("https://www.foo.test"));
}

/// The rule that would match the actual request responds, even if no rule matches OPTIONS.
#[test]
fn a_preflight_request_is_handled_by_the_rule_that_it_announces() {
    let backend = Backend::named("web");
    let mut put = prefix("/");
    put.method = Some("PUT".into());
    let name = HeaderName::new("x-version").unwrap();
    put.headers = vec![HeaderMatch { name, value: ValueMatch::Exact("2".into()) }];
    let mut get = prefix("/");
    get.method = Some("GET".into());
    let max_age = |max_age| vec![Filter::Cors(Cors { max_age: Some(max_age), ..cors() })];
    let rules = Rules::new().rule("/", forward(&[("web", 1)])).matching(vec![put]).filters(max_age(1));
    let rules = rules.rule("/", forward(&[("web", 1)])).matching(vec![get]).filters(max_age(2));
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    let send_request = |fields: &str| {
        let response = preflight(&running, &format!("Origin: https://www.foo.test\r\n{fields}"));
        let max_age = response.header("access-control-max-age").map(str::to_owned);
        (response.status, max_age.unwrap_or_default())
    };
    let announced = "Access-Control-Request-Headers: X-Version\r\n";
    assert_eq!(
        send_request(&format!("Access-Control-Request-Method: PUT\r\n{announced}")),
        (200, "1".into())
    );
    assert_eq!(send_request("Access-Control-Request-Method: GET\r\n"), (200, "2".into()));
    assert_eq!(send_request("Access-Control-Request-Method: PUT\r\n"), (404, String::new()));
    assert_eq!(send_request(""), (404, String::new()));
}

/// Without the filter a preflight request is a request like any other.
#[test]
fn without_a_filter_the_backend_handles_preflight_requests() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response = preflight(&running, "Origin: https://a\r\nAccess-Control-Request-Method: GET\r\n");
    assert_eq!((response.status, response.body.as_str()), (200, "web"));
}
