//! `limit_req` with the zones of the `http-snippet`. A rate of one request a minute refills nothing during a test.

use portcullis_e2e::manifests::{http_gateway, ingress, ingress_class};
use portcullis_e2e::{Engine, Engines};

use super::{SNIPPETS, backends, commands, convert, get, start};

/// A zone with this key that all hosts inherit, and that allows two requests.
fn for_all_hosts(key: &str) -> String {
    format!("limit_req_zone {key} zone=all:10m rate=1r/m; limit_req zone=all burst=1 nodelay;")
}

/// The status for a URL, and a client that the load balancer names.
fn status(engines: &Engines, engine: Engine, (url, client): (&str, &str)) -> u16 {
    engines.send(engine, &get("counted", url).header("x-forwarded-for", client)).status
}

fn behind_load_balancer(http_snippet: &str) -> Option<Engines> {
    let config =
        [("use-forwarded-headers", "true"), ("limit-req-status-code", "429"), ("http-snippet", http_snippet)];
    let yaml = ingress_class(&config).replace("portcullis.dev/config-map", super::CONFIGURE_GATEWAY)
        + &ingress("a", &[], &["Prefix a.test/ app"])
        + &ingress("second", &[], &["Prefix a.test/second app"])
        + &ingress("b", &[], &["Prefix b.test/ app"]);
    Engines::start(&yaml)
}

#[test]
fn the_key_decides_which_requests_share_a_bucket() {
    let requests = [
        ("a.test/", "192.0.2.1"),
        ("a.test/second", "192.0.2.1"),
        ("A.test:81/", "192.0.2.1"),
        ("a.test/", "192.0.2.2"),
        ("b.test/", "192.0.2.1"),
    ];
    for (key, on_native, on_envoy) in [
        ("$binary_remote_addr$host", [200, 200, 429, 200, 200], [200, 200, 429, 200, 200]),
        ("$host", [200, 200, 429, 429, 200], [200, 200, 429, 429, 200]),
        // Envoy counts each host apart, which `check` reports.
        ("$binary_remote_addr", [200, 200, 429, 200, 429], [200, 200, 429, 200, 200]),
    ] {
        let Some(engines) = behind_load_balancer(&for_all_hosts(key)) else { return };
        for (engine, expected) in [(Engine::Native, on_native), (Engine::Envoy, on_envoy)] {
            assert_eq!(
                requests.map(|request| status(&engines, engine, request)),
                expected,
                "{key} on {engine:?}"
            );
        }
    }
}

#[test]
fn an_empty_key_has_no_limit() {
    let maps =
        "geo $outside { default 1; 198.51.100.0/24 0; } map $outside $key { 0 ''; 1 $binary_remote_addr; }";
    let Some(engines) = behind_load_balancer(&format!("{maps} {}", for_all_hosts("$key"))) else { return };
    let thrice = |engine, client| [("a.test/", client); 3].map(|request| status(&engines, engine, request));
    assert_eq!(thrice(Engine::Native, "198.51.100.7"), [200; 3]);
    assert_eq!(thrice(Engine::Native, "192.0.2.1"), [200, 200, 429]);
    assert_eq!(thrice(Engine::Native, "192.0.2.2"), [200, 200, 429]);
    assert_eq!(thrice(Engine::Envoy, "192.0.2.1"), [500; 3]);
}

#[test]
fn a_block_inherits_limits_only_if_it_has_none() {
    let http = for_all_hosts("$host") + "limit_req_zone $remote_addr$host zone=own:1m rate=1r/m;";
    let objects = [
        ingress("a", &[], &["Prefix inherits.test/ app"]),
        ingress("b", &[("limit-rpm", "1000")], &["Prefix annotation.test/ app"]),
        ingress(
            "c",
            &[("server-snippet", "limit_req zone=own; limit_req_status 418;")],
            &["Prefix server.test/ app"],
        ),
        ingress(
            "d",
            &[("configuration-snippet", "limit_req zone=own burst=9 nodelay;")],
            &["Prefix server.test/path app"],
        ),
        ingress("e", &[("configuration-snippet", "return 204;")], &["Prefix returns.test/ app"]),
    ];
    let Some(engines) = start(&[SNIPPETS, ("http-snippet", &http)], &objects) else { return };
    // Envoy cannot respond with 418.
    for (engine, own_status) in [(Engine::Native, 418), (Engine::Envoy, 429)] {
        for (url, expected) in [
            ("inherits.test/", [200, 200, 503]),
            ("annotation.test/", [200; 3]),
            ("server.test/path", [200; 3]),
            ("server.test/", [200, own_status, own_status]),
            ("returns.test/", [204; 3]),
        ] {
            let statuses = [url; 3].map(|url| engines.send(engine, &get("counted", url)).status);
            assert_eq!(statuses, expected, "{url} on {engine:?}");
        }
    }
}

fn manifests(http_snippet: &str, annotations: &[(&str, &str)]) -> String {
    http_gateway(80)
        + &ingress_class(&[SNIPPETS, ("http-snippet", http_snippet)])
        + &ingress("a", annotations, &["Prefix a.test/ app"])
}

#[test]
fn check_reports_a_limit_that_is_not_as_in_nginx() {
    let delayed = for_all_hosts("$host").replace(" nodelay", "");
    for (http, on_native, on_envoy) in [
        (for_all_hosts("$host"), "", ""),
        ("limit_req_zone $unknown zone=unused:1m rate=1r/h;".to_owned(), "", ""),
        (for_all_hosts("$binary_remote_addr"), "", "PC0903"),
        (for_all_hosts("$http_x_api_key"), "", "PC0902"),
        (delayed, "PC0903", "PC0903"),
        ("limit_req zone=missing;".to_owned(), "PC0902", "PC0902"),
        (for_all_hosts("$host").replace("1r/m", "0r/s"), "PC0902", "PC0902"),
        (for_all_hosts("$host").replace("nodelay", "nodealy"), "PC0902", "PC0902"),
        (for_all_hosts("$host") + "limit_req zone=all;", "PC0902", "PC0902"),
        (for_all_hosts("$server_port"), "PC0902", "PC0902"),
    ] {
        let codes = |options: &[&str]| commands::check_with(options, &manifests(&http, &[])).1.join(" ");
        let found = [codes(&["--for=cluster"]), codes(&["--for=cluster", "--envoy"])];
        assert_eq!(found, [on_native, on_envoy], "{http}");
    }
}

#[test]
fn a_key_cannot_read_what_a_snippet_sets_later() {
    let yaml = manifests(&for_all_hosts("$user"), &[("configuration-snippet", "set $user $http_x_user;")]);
    assert_eq!(commands::check_with(&["--for=cluster"], &yaml).1, ["PC0902"]);
}

#[test]
fn explain_names_the_key_and_convert_keeps_only_one_for_each_client() {
    for (key, words, is_converted) in [
        ("$binary_remote_addr", "from one address,", true),
        ("$binary_remote_addr$host", "with the same $remote_addr$host,", true),
        ("$host", "with the same $host,", false),
        ("$http_x_api_key", "with the same $http_x_api_key unless that is empty,", false),
    ] {
        let yaml = manifests(&for_all_hosts(key), &[]) + &backends();
        let (_, explanation) = commands::run(&["explain", "http://a.test/"], &yaml);
        assert!(explanation.contains(words), "{explanation}");

        let (_, objects, report) = convert::run(&["convert"], &yaml);
        let is_refused = report.contains("no policy has the key of limit_req_zone all");
        assert_eq!((objects.contains("rateLimit"), is_refused), (is_converted, !is_converted), "{report}");
    }
}
