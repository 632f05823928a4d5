//! HTTPRouteFilters: direct responses, regex rewrites and credential injection.
//!
//! Each case runs on both engines. The backend responds with the request that it received.

use std::fs;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_e2e::{Portcullis, http, ports, program};
use portcullis_testkit::wait_for;

use super::{named_route, select_route};
use crate::parity::backend::{self, header};
use crate::parity::{ENGINES, Engines, TO_BACKEND, http_listener, route};

const CREDENTIAL: &str = "kept-from-every-output";

/// An HTTPRouteFilter. `spec` is the content of a YAML flow mapping.
pub(super) fn filter(name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: HTTPRouteFilter\nmetadata: {{name: {name}}}\n\
         spec: {{{spec}}}\n"
    )
}

/// An entry of `filters` that refers to an HTTPRouteFilter.
pub(super) fn extension_ref(name: &str) -> String {
    let reference = format!("{{group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: {name}}}");
    format!("{{type: ExtensionRef, extensionRef: {reference}}}")
}

/// The content of a rule that has this HTTPRouteFilter and the backend `a`.
fn rule_with(name: &str) -> String {
    format!("filters: [{}], {TO_BACKEND}", extension_ref(name))
}

/// An HTTPRouteFilter, and a route of the same name that has it.
fn filtered_route(name: &str, spec: &str) -> String {
    filter(name, spec) + &named_route(name, &rule_with(name))
}

fn secret() -> String {
    format!(
        "---\napiVersion: v1\nkind: Secret\nmetadata: {{name: token}}\nstringData: {{credential: {CREDENTIAL}}}\n"
    )
}

const INJECTION: &str = "credentialInjection: {credential: {valueRef: {name: token}}}";

#[test]
fn a_direct_response_has_its_status_headers_and_body() {
    let full = "directResponse: {statusCode: 503, contentType: text/html, body: {type: Inline, inline: '<p>Later</p>'}, \
                header: {set: [{name: retry-after, value: '120'}]}}";
    let minimal = "directResponse: {body: {type: Inline, inline: fine}}";
    let manifests = filtered_route("full", full) + &filtered_route("minimal", minimal);
    let Some(engines) = Engines::with_policies(&manifests) else { return };
    for engine in ENGINES {
        for (route, expected) in [
            ("full", (503, [Some("text/html"), Some("120")], "<p>Later</p>")),
            ("minimal", (200, [Some("text/plain"), None], "fine")),
        ] {
            let response = engines.request(engine, "GET /", &select_route(route));
            let headers = ["content-type", "retry-after"].map(|name| response.header(name));
            assert_eq!((response.status, headers, &*response.text()), expected, "{engine} {route}");
        }
    }
}

#[test]
fn a_regex_rewrite_changes_matching_paths_and_keeps_the_query() {
    let spec = r"urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: '^/users/([0-9]+)/(.*)$', substitution: '/\2/of/\1'}}}";
    let Some(engines) = Engines::with_policies(&filtered_route("rewrite", spec)) else { return };
    for engine in ENGINES {
        for (sent, expected) in [
            ("GET /users/17/orders", "GET /orders/of/17 HTTP/1.1"),
            ("GET /users/17/a%20b?page=2", "GET /a%20b/of/17?page=2 HTTP/1.1"),
            ("GET /users/ann/orders", "GET /users/ann/orders HTTP/1.1"),
        ] {
            let received = engines.request(engine, sent, &select_route("rewrite")).text();
            assert_eq!(received.lines().next(), Some(expected), "{engine}");
        }
    }
}

#[test]
fn a_credential_replaces_the_clients_only_with_overwrite() {
    let overwriting = "credentialInjection: {overwrite: true, credential: {valueRef: {name: token}}}";
    let manifests =
        filtered_route("keeps", INJECTION) + &filtered_route("overwrites", overwriting) + &secret();
    let Some(engines) = Engines::with_policies(&manifests) else { return };
    let own = "authorization: own\r\n";
    for engine in ENGINES {
        // Envoy responds 401 until it has the Secret.
        wait_for("the Secret", || engines.request(engine, "GET /", &select_route("keeps")).status == 200);
        for (route, sent, expected) in [
            ("keeps", "", Some(CREDENTIAL)),
            ("keeps", own, Some("own")),
            ("overwrites", own, Some(CREDENTIAL)),
            ("another", "", None),
        ] {
            let received = engines.request(engine, "GET /", &(select_route(route) + sent)).text();
            assert_eq!(header(&received, "authorization"), expected, "{engine} {route} {sent}");
        }
    }
}

#[test]
fn a_credential_is_in_no_log_and_in_no_commands_output() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let (file, log) = (folder.path().join("all.yaml"), folder.path().join("log"));
    let rule = format!("{{{}}}", rule_with("token"));
    let manifests =
        [http_listener(port), route(&rule), backend::service("a"), filter("token", INJECTION), secret()];
    fs::write(&file, manifests.concat()).unwrap();
    let file = file.to_str().unwrap();
    let assert_hidden = |source: &[&str], output: &[u8]| {
        let output = String::from_utf8_lossy(output);
        assert!(!output.is_empty(), "{source:?} prints nothing");
        let bytes = CREDENTIAL.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(",");
        let compact: String = output.split_whitespace().collect();
        for encoded in [CREDENTIAL, &BASE64_STANDARD.encode(CREDENTIAL), &bytes] {
            assert!(!compact.contains(encoded), "{source:?} shows the credential: {output}");
        }
    };

    let envoy_options = ["--envoy", envoy.to_str().unwrap()];
    for (engine, options) in ENGINES.into_iter().zip([&[][..], &envoy_options[..]]) {
        let address = engine.to_string();
        let arguments =
            [&["run", file, "--bind", &address, "--workers", "1", "--log", "trace"][..], options].concat();
        let mut running = Portcullis::begin(&log, &arguments);
        running.wait_until_ready();
        let get = || http::get((engine, port).into(), "a.test", "/").unwrap();
        let received =
            wait_for("the Secret", || Some(get()).filter(|response| response.status == 200)).text();
        assert_eq!(header(&received, "authorization"), Some(CREDENTIAL), "{engine}");
        assert_hidden(&arguments, &fs::read(&log).unwrap());
    }

    let url = format!("http://a.test:{port}/");
    let commands: [&[&str]; 7] = [
        &["check", "--notes", "-o", "json"],
        &["status"],
        &["status", "-o", "json"],
        &["explain", &url, "--from"],
        &["explain", &url, "-o", "json", "--from"],
        &["translate", "--to", "model"],
        &["translate", "--to", "xds"],
    ];
    for command in commands {
        let output = program::output([command, &[file][..]].concat());
        assert_eq!(output.status.code(), Some(0), "{command:?}");
        assert_hidden(command, &[output.stdout, output.stderr].concat());
    }
}

#[test]
fn only_the_mirrored_request_gets_the_mirrors_host() {
    let (sender, hosts) = std::sync::mpsc::channel();
    let copy = super::spawn_backend(move |head| {
        sender.send(header(head, "host").unwrap().to_owned()).unwrap();
        super::response(200, "", "")
    });
    let mirror = "{type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 80}}}";
    let manifests = [
        portcullis_e2e::manifests::service("copy", copy),
        filter("host", "requestMirror: {hostname: {type: Literal, literal: copy.test}}"),
        named_route("mirrored", &format!("filters: [{}, {mirror}], {TO_BACKEND}", extension_ref("host"))),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    for engine in ENGINES {
        let received = engines.request(engine, "GET /", &select_route("mirrored")).text();
        assert_eq!(header(&received, "host"), Some("a.test"), "{engine}");
        assert_eq!(hosts.recv_timeout(crate::parity::TIMEOUT).unwrap(), "copy.test", "{engine}");
    }
}

#[test]
fn an_override_tests_request_headers_as_they_were_forwarded_but_never_a_credential() {
    let on = |name: &str, prefix: &str, status: u16| {
        let header = format!("{{name: {name}, value: {{type: Prefix, value: {prefix}}}}}");
        format!("{{match: {{requestHeaders: [{header}]}}, response: {{statusCode: {status}}}}}")
    };
    let overrides = [on("authorization", "kept", 401), on("accept", "text/", 402), on("x-added", "a", 403)];
    let policy = |route| {
        super::backend_policy("HTTPRoute", route, &format!("responseOverride: [{}]", overrides.join(", ")))
    };
    let modifier = "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-added, value: a}]}}";
    let manifests = [
        secret(),
        filtered_route("injected", INJECTION),
        policy("injected"),
        named_route("modified", &format!("filters: [{modifier}], {TO_BACKEND}")),
        policy("modified"),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    for engine in ENGINES {
        for (route, headers, expected) in [
            ("injected", "", 200),
            ("injected", "accept: image/png\r\n", 200),
            ("injected", "accept: text/html\r\n", 402),
            ("modified", "", 403),
            ("modified", "authorization: kept\r\n", 401),
        ] {
            let status = engines.request(engine, "GET /", &(select_route(route) + headers)).status;
            assert_eq!(status, expected, "{engine} {route} {headers}");
        }
    }
}
