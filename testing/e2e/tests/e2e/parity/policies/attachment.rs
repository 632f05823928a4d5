//! Which BackendTrafficPolicy applies to a route, and what an invalid one affects.

use portcullis_e2e::program;
use serde_json::Value;

use super::{backend_policy, hourly_limit, named_route, select_route};
use crate::parity::{ENGINES, Engines, NATIVE, TO_BACKEND};

/// The setting that replaces the body of a 404.
fn not_found_page(text: &str) -> String {
    format!(
        "responseOverride: [{{match: {{statusCodes: [{{type: Value, value: 404}}]}}, \
         response: {{body: {{type: Inline, inline: {text}}}}}}}]"
    )
}

#[test]
fn a_routes_policy_replaces_the_gateways_unless_it_has_a_merge_type() {
    let routes = ["inherits", "replaces", "strategic", "json"];
    let manifests = [
        routes.map(|name| named_route(name, TO_BACKEND)).concat(),
        backend_policy("Gateway", "web", &format!("{}, {}", hourly_limit(5), not_found_page("gateway"))),
        backend_policy("HTTPRoute", "replaces", &not_found_page("route")),
        backend_policy("HTTPRoute", "strategic", &format!("mergeType: StrategicMerge, {}", hourly_limit(7))),
        backend_policy("HTTPRoute", "json", &format!("mergeType: JSONMerge, {}", not_found_page("route"))),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    // For each route: the rate limit in effect, and whose 404 page is served.
    let expected = [(Some("5"), "gateway"), (None, "route"), (Some("7"), "gateway"), (Some("5"), "route")];
    for engine in ENGINES {
        for (route, expected) in routes.into_iter().zip(expected) {
            let [served, missing] = ["GET /", "GET /status/404"]
                .map(|target| engines.request(engine, target, &select_route(route)));
            assert_eq!((served.header("x-ratelimit-limit"), &*missing.text()), expected, "{engine} {route}");
        }
    }
}

#[test]
fn an_invalid_policy_affects_only_its_targets_and_says_why() {
    let routes = ["invalid", "valid", "without"];
    let manifests = [
        routes.map(|name| named_route(name, TO_BACKEND)).concat(),
        backend_policy("HTTPRoute", "invalid", "timeout: {tcp: {connectTimeout: 0s}}"),
        backend_policy("HTTPRoute", "valid", "timeout: {tcp: {connectTimeout: 5s}}"),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    for engine in ENGINES {
        let statuses = routes.map(|route| engines.request(engine, "GET /", &select_route(route)).status);
        assert_eq!(statuses, [500, 200, 200], "{engine}");
    }

    let why = "spec.timeout.tcp.connectTimeout: must be above zero";
    let file = engines.file(NATIVE);
    let file = file.to_str().unwrap();
    let check = program::output(["check", "-o", "json", file]);
    let report: Value = serde_json::from_slice(&check.stdout).unwrap();
    let invalid = report["diagnostics"].as_array().unwrap().iter().filter(|found| found["code"] == "PC0510");
    let messages: Vec<&str> = invalid.map(|found| found["message"].as_str().unwrap()).collect();
    assert_eq!((check.status.code(), messages), (Some(1), vec![why]));
    let explain =
        ["explain", &format!("http://a.test:{}/", engines.port), "-H", "x-route: invalid", "--from"];
    let which = "BackendTrafficPolicy/default/invalid is invalid";
    for (command, expected) in [(&["status"][..], why), (&explain[..], which)] {
        let output = program::output([command, &[file, "-o", "json"][..]].concat());
        let output = String::from_utf8(output.stdout).unwrap();
        assert!(output.contains(expected), "{command:?}: {output}");
    }
}
