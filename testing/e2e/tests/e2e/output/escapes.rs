//! Control characters from manifests, file names and clients are escaped in every view and log.

use std::fs;

use portcullis_e2e::{configured_gateway, manifests, ports, program};
use serde_json::{Value, json};

use crate::output::process::{Process, access_log, get};

/// A string as written in double-quoted YAML, and its value.
const YAML_ESCAPED: &str = r"\e[31mX\e]0;title\a\x7f\x9b\u202e\u2066\u2028\r\nerror: forged";
const UNESCAPED: &str = "\u{1b}[31mX\u{1b}]0;title\u{7}\u{7f}\u{9b}\u{202e}\u{2066}\u{2028}\r\nerror: forged";

fn assert_escaped(text: &str, view: &str) {
    let is_raw =
        |char: char| char != '\n' && (char.is_control() || "\u{202e}\u{2066}\u{2028}".contains(char));
    assert!(!text.contains(is_raw), "{view}: {text:?}");
    assert!(!text.lines().any(|line| line.starts_with("error: forged")), "{view}: {text}");
}

fn resources(port: u16) -> String {
    manifests::http(port).replace("{name: a, port: 80}", &format!("{{name: \"{YAML_ESCAPED}\", port: 80}}"))
}

#[test]
fn every_view_escapes_what_manifests_and_file_names_hold() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(format!("{UNESCAPED}.yaml")), resources(80)).unwrap();
    let rejected = manifests::SERVICE
        .replace("{name: a}", &format!("{{name: \"{YAML_ESCAPED}\", \"{YAML_ESCAPED}\": 1}}"));
    fs::write(folder.path().join("rejected.yaml"), rejected).unwrap();
    for view in [
        "check",
        "check -o json",
        "check -o sarif",
        "status",
        "status -o json",
        "status -o yaml",
        "explain http://a.test/ --from",
        "explain http://a.test/ -o json --from",
        "translate --to model",
        "translate --to model -o json",
        "translate --to xds",
        "run --admin off --bind 127.0.0.1",
    ] {
        let output = program::output(view.split(' ').chain([folder.path().to_str().unwrap()]));
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_escaped(&text, view);
        assert!(text.contains("forged"), "{view}: {text}");
    }
}

#[test]
fn json_and_yaml_keep_the_value() {
    let file = tempfile::NamedTempFile::with_suffix(".yaml").unwrap();
    fs::write(&file, resources(80)).unwrap();
    let status = |format| program::output(["status", "-o", format, file.path().to_str().unwrap()]).stdout;
    let json: Value = serde_json::from_slice(&status("json")).unwrap();
    let yaml: Value = serde_saphyr::from_slice(&status("yaml")).unwrap();
    for status in [json, yaml] {
        let route = status["items"].as_array().unwrap().iter().find(|item| item["kind"] == "HTTPRoute");
        let message = &route.unwrap()["status"]["parents"][0]["conditions"][1]["message"];
        assert!(message.as_str().unwrap().contains(UNESCAPED), "{message}");
    }
}

#[test]
fn the_log_and_the_announcement_escape_them() {
    for format in ["text", "json"] {
        let mut process = Process::run(&resources(ports::free()), &["--log-format", format], |_| {});
        process.wait_for_log("forged");
        fs::write(process.path(&format!("resources/{UNESCAPED}.yaml")), "kind: [").unwrap();
        process.wait_for_log("forged.yaml");
        process.terminate();
        assert_escaped(&process.read("stdout"), "the announcement");
        assert_escaped(&process.read("stderr"), format);
    }
}

#[test]
fn values_in_access_logs_are_escaped_exactly_once() {
    let agent = "a\tb \"c\" \\ \u{85}\u{202e}é";
    let line = |format: &str| {
        let port = ports::free();
        let resources = configured_gateway::gateway_manifests(&access_log(format, "access"), port);
        let mut process = Process::run(&resources, &["--echo", "--access-log", "json=own"], |_| {});
        get(port, "/x", &format!("User-Agent: {agent}\r\n"));
        process.terminate();
        let (builtin, configured) = (process.read("own"), process.read("access"));
        assert_escaped(&format!("{builtin}{configured}"), format);
        assert_eq!(serde_json::from_str::<Value>(&builtin).unwrap()["user_agent"], agent);
        configured
    };
    let json = line(
        "{type: JSON, json: {alone: '%REQ(USER-AGENT)%', among: '<%REQ(USER-AGENT)%>', cut: '%REQ(USER-AGENT):2%'}}",
    );
    let expected = json!({"alone": agent, "among": format!("<{agent}>"), "cut": "a\t"});
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), expected);
    assert_eq!(line("{type: Text, text: '%REQ(USER-AGENT)%'}"), "a\\tb \"c\" \\ \\u{85}\\u{202e}é\n");
}
