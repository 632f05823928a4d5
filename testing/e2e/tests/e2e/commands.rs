//! The commands as scripts use them: output, streams and exit codes.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use portcullis_e2e::{manifests, program};
use serde_json::{Value, json};

/// Runs a command with this standard input.
fn run_with_stdin(arguments: &[&str], input: &str) -> Output {
    let mut child = Command::new(program::binary())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
        panic!(
            "{error}: {} {}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        )
    })
}

fn condition<'a>(status: &'a Value, name: &str) -> &'a Value {
    let conditions = status["conditions"].as_array().unwrap();
    conditions.iter().find(|condition| condition["type"] == name).unwrap()
}

#[test]
fn check_exits_with_0_for_valid_input() {
    let output = run_with_stdin(&["check", "-"], &manifests::served(80));
    assert_eq!(output.status.code(), Some(0));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.starts_with("4 objects: ") || text.starts_with("5 objects: "), "{text}");
}

#[test]
fn check_fails_on_a_warning_only_with_strict() {
    let warned = manifests::served(80) + &manifests::policy("SecurityPolicy", "Gateway", "web", "");
    let code = |arguments, input| run_with_stdin(arguments, input).status.code();
    assert_eq!(code(&["check", "-"], &warned), Some(0));
    assert_eq!(code(&["check", "--strict", "-"], &warned), Some(1));
    let only_notes = manifests::served(80);
    assert_eq!(code(&["check", "--strict", "-"], &only_notes), Some(0));
}

#[test]
fn status_prints_a_warning_that_has_no_condition_to_standard_error() {
    let warned = manifests::served(80) + &manifests::policy("SecurityPolicy", "Gateway", "web", "");
    for format in ["text", "json", "yaml"] {
        let output = run_with_stdin(&["status", "-o", format, "-"], &warned);
        let warnings = String::from_utf8(output.stderr).unwrap().matches("warning[PC0460]").count();
        assert_eq!((output.status.code(), warnings), (Some(0), 1), "{format}");
    }
}

#[test]
fn check_exits_with_1_and_names_file_line_column_and_field_of_an_error() {
    let broken = manifests::http(80).replace("port: 80}]\n", "port: 70000}]\n");
    let output = run_with_stdin(&["check", "-o", "json", "-"], &broken);
    assert_eq!(output.status.code(), Some(1));
    let report = json(&output);
    let finding = &report["diagnostics"][0];
    assert_eq!(finding["severity"], "error");
    assert_eq!(
        finding["object"],
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
            "namespace": "default", "name": "web",
        })
    );
    assert_eq!((&finding["file"], &finding["line"]), (&json!("-"), &json!(11)));
    assert_eq!(finding["path"], "spec.listeners[0].port");
    assert!(finding["code"].as_str().unwrap().starts_with("PC02"));
    assert!(
        !finding["message"].as_str().unwrap().is_empty() && !finding["hint"].as_str().unwrap().is_empty()
    );
}

#[test]
fn check_reports_resolution_diagnostics() {
    let output = run_with_stdin(&["check", "-o", "json", "-"], &manifests::http(80));
    assert_eq!(output.status.code(), Some(1), "the Service is missing");
    let report = json(&output);
    let codes: Vec<&str> = report["diagnostics"]
        .as_array()
        .unwrap()
        .iter()
        .map(|diagnostic| diagnostic["code"].as_str().unwrap())
        .collect();
    assert!(codes.contains(&"PC0501"), "{codes:?}");
}

#[test]
fn sarif_is_of_version_2_1_0_and_points_at_the_rule_of_each_result() {
    let output = run_with_stdin(&["check", "-o", "sarif", "-"], &manifests::http(80));
    let log = json(&output);
    assert_eq!(log["version"], "2.1.0");
    let run = &log["runs"][0];
    for result in run["results"].as_array().unwrap() {
        let index = usize::try_from(result["ruleIndex"].as_u64().unwrap()).unwrap();
        assert_eq!(run["tool"]["driver"]["rules"][index]["id"], result["ruleId"]);
    }
}

#[test]
fn usage_errors_exit_with_2() {
    for line in [
        &["check"][..],
        &["frobnicate"],
        &["run", "x", "--drain-delay", "5"],
        &["run", "x", "--limit", "a=1"],
    ] {
        let output = run_with_stdin(line, "");
        assert_eq!(output.status.code(), Some(2), "{line:?}");
        assert!(output.stdout.is_empty() && !output.stderr.is_empty(), "{line:?}");
    }
}

#[test]
fn status_has_every_condition_as_a_cluster_would_hold_it() {
    let output = run_with_stdin(&["status", "-o", "json", "-"], &manifests::served(80));
    assert_eq!(output.status.code(), Some(0));
    let statuses = json(&output);
    let items = statuses["items"].as_array().unwrap();
    let kinds: Vec<&str> = items.iter().map(|item| item["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["GatewayClass", "Gateway", "HTTPRoute"]);
    let gateway = &items[1];
    assert_eq!(gateway["apiVersion"], "gateway.networking.k8s.io/v1");
    assert_eq!(gateway["metadata"], json!({"namespace": "default", "name": "web"}));
    let programmed = condition(&gateway["status"], "Programmed");
    assert_eq!((&programmed["status"], &programmed["reason"]), (&json!("True"), &json!("Programmed")));
    assert_eq!(programmed["observedGeneration"], 1);
    assert!(programmed["lastTransitionTime"].as_str().unwrap().ends_with('Z'));
    let listener = &gateway["status"]["listeners"][0];
    assert_eq!((&listener["name"], &listener["attachedRoutes"]), (&json!("http"), &json!(1)));
    let parent = &items[2]["status"]["parents"][0];
    assert_eq!(parent["controllerName"], "portcullis.dev/gateway-controller");
    assert_eq!(condition(parent, "ResolvedRefs")["status"], "True");
}

/// Only the native proxy ignores `enableEnvoyHeaders`, and says so in the policy's status.
#[test]
fn status_resolves_files_for_envoy_on_request() {
    let policy = "{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: ClientTrafficPolicy, metadata: {name: p}, spec: \
                  {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}], \
                  headers: {enableEnvoyHeaders: true}}}";
    let input = format!("{}\n---\n{policy}\n", manifests::served(80));
    let warns = |arguments: &[&str]| {
        let output = run_with_stdin(arguments, &input);
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).contains("IgnoredField")
    };
    assert_eq!([warns(&["status", "-"]), warns(&["status", "--envoy", "-"])], [true, false]);
}

#[test]
fn status_as_yaml_and_text_agree() {
    let yaml = run_with_stdin(&["status", "-o", "yaml", "-"], &manifests::served(80));
    assert!(String::from_utf8_lossy(&yaml.stdout).contains("status: \"True\""));
    let text = run_with_stdin(&["status", "-"], &manifests::served(80));
    let text = String::from_utf8_lossy(&text.stdout).into_owned();
    assert!(text.contains("Gateway/default/web\n") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn version_and_completions_print_to_standard_output() {
    let version = json(&program::output(["version", "-o", "json"]));
    assert_eq!(version["gatewayApi"], "v1.7.1");
    for shell in ["bash", "zsh", "fish"] {
        let output = program::output(["completions", shell]);
        assert!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains("portcullis"));
    }
}

#[test]
fn explain_follows_a_request_through_the_quick_start() {
    let explain = |request: &[&str]| {
        let arguments =
            ["explain"].iter().chain(request).chain(&["--from", "examples/quickstart", "-o", "json"]);
        let output = program::output(arguments);
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        json(&output)
    };
    let forwarded = explain(&["http://shop.localhost/", "-H", "x-preview: on"]);
    assert_eq!(forwarded["outcome"], "forward");
    assert_eq!(forwarded["route"], json!({"kind": "HTTPRoute", "namespace": "shop", "name": "shop"}));
    assert_eq!(forwarded["backends"][0]["object"]["name"], "storefront-next");
    assert!(!forwarded["candidates"].as_array().unwrap().is_empty());
    let redirected = explain(&["GET", "https://shop.localhost/catalogue/hats"]);
    assert_eq!((&redirected["outcome"], &redirected["status"]), (&json!("redirect"), &json!(301)));
    let rejected = explain(&["http://elsewhere.localhost/"]);
    assert_eq!((&rejected["outcome"], &rejected["status"]), (&json!("reject"), &json!(404)));
}
