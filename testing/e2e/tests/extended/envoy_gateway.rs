//! Envoy Gateway's own examples: each is served, or `check` names the unsupported feature.

mod applied;
mod asked;
mod examples;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use portcullis_e2e::{Backend, Portcullis, ports, program, translated};
use portcullis_golang::ENVOY_GATEWAY;
use serde_json::Value;

use applied::Applied;
use examples::{EXAMPLES, Example};

/// For every example, `check` reports only the expected diagnostics, Envoy accepts the output of `translate`, and
/// `run --envoy` serves it.
#[test]
fn every_example_is_served_or_reports_what_is_unsupported() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    if !portcullis_golang::is_usable() {
        return;
    }
    let folder = ENVOY_GATEWAY.folder().unwrap().join("examples");
    let mut there = BTreeSet::new();
    gather(&folder, &folder, &mut there);
    let known: BTreeSet<String> = EXAMPLES.iter().map(|example| example.file.to_owned()).collect();
    assert_eq!(there, known, "the table has to know each example");
    let mut wrong = Vec::new();
    let mut snapshots = Vec::new();
    for example in EXAMPLES {
        let backend = Backend::named("backend");
        let applied = Applied::of(example, &folder, backend.address.port());
        let own = tempfile::tempdir().unwrap();
        let file = own.path().join("applied.yaml");
        fs::write(&file, &applied.text).unwrap();
        wrong.extend(found(example, &file));
        snapshots.push(translated::snapshot(example.file, &[&file]));
        wrong.extend(served(example, &applied, &file, &envoy));
    }
    let refused = portcullis_envoy::refused(&envoy, &translated::runtime(), &snapshots).unwrap();
    wrong.extend(refused.into_iter().map(|(file, words)| format!("{file}: Envoy refuses it: {words}")));
    assert!(wrong.is_empty(), "{} things are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

/// The YAML files below a directory, relative to `root`.
fn gather(folder: &Path, root: &Path, files: &mut BTreeSet<String>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            gather(&path, root, files);
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            files.insert(path.strip_prefix(root).unwrap().display().to_string());
        }
    }
}

/// Unexpected diagnostics of `check`, or their absence when nothing is served.
fn found(example: &Example, file: &Path) -> Vec<String> {
    let output = program::output(["check", "--envoy", "-o", "json", file.to_str().unwrap()]);
    let reported_text: Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = reported_text["diagnostics"].as_array().unwrap();
    let graver = findings.iter().filter(|finding| finding["severity"] != "info");
    let reported_text: Vec<String> = graver
        .map(|finding| {
            format!("{} {}", finding["code"].as_str().unwrap(), finding["message"].as_str().unwrap())
        })
        .collect();
    let is_known = |finding: &&String| example.lacks.iter().any(|words| finding.contains(words));
    let unknown = reported_text.iter().filter(|finding| !is_known(finding));
    let mut wrong: Vec<String> = unknown.map(|finding| format!("{}: {finding}", example.file)).collect();
    if example.asks.is_empty() && reported_text.is_empty() {
        wrong.push(format!("{}: nothing is served, and there is no diagnostic", example.file));
    }
    wrong
}

/// The responses that differ from the table.
fn served(example: &Example, applied: &Applied, file: &Path, envoy: &Path) -> Vec<String> {
    let offset = ports::free_offset(&applied.ports);
    let arguments = ["--echo", "--port-offset", &offset.to_string(), "--envoy", envoy.to_str().unwrap()];
    let _running = Portcullis::run(file, arguments);
    let wrong = example.asks.iter().filter_map(|ask| ask.wrong(offset));
    wrong.map(|wrong| format!("{}: {wrong}", example.file)).collect()
}
