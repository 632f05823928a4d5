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

use applied::CombinedManifests;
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
    let mut on_disk = BTreeSet::new();
    collect_yaml_files(&folder, &folder, &mut on_disk);
    let listed: BTreeSet<String> = EXAMPLES.iter().map(|example| example.file.to_owned()).collect();
    assert_eq!(on_disk, listed, "EXAMPLES must list every example");
    let mut problems = Vec::new();
    let mut snapshots = Vec::new();
    for example in EXAMPLES {
        let backend = Backend::named("backend");
        let applied = CombinedManifests::load(example, &folder, backend.address.port());
        let temp_dir = tempfile::tempdir().unwrap();
        let file = temp_dir.path().join("applied.yaml");
        fs::write(&file, &applied.text).unwrap();
        problems.extend(diagnostic_problems(example, &file));
        snapshots.push(translated::snapshot(example.file, &[&file]));
        problems.extend(response_problems(example, &applied, &file, &envoy));
    }
    let refused = portcullis_envoy::refused(&envoy, &translated::runtime(), &snapshots).unwrap();
    problems.extend(refused.into_iter().map(|(file, error)| format!("{file}: Envoy refuses it: {error}")));
    assert!(problems.is_empty(), "{} problems:\n{}", problems.len(), problems.join("\n"));
}

/// The YAML files below a directory, relative to `root`.
fn collect_yaml_files(folder: &Path, root: &Path, files: &mut BTreeSet<String>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            collect_yaml_files(&path, root, files);
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            files.insert(path.strip_prefix(root).unwrap().display().to_string());
        }
    }
}

/// The problems with the output of `check`: unexpected diagnostics, or none at all for an example that serves
/// nothing.
fn diagnostic_problems(example: &Example, file: &Path) -> Vec<String> {
    let output = program::output(["check", "--envoy", "-o", "json", file.to_str().unwrap()]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = report["diagnostics"].as_array().unwrap();
    let errors_and_warnings = findings.iter().filter(|finding| finding["severity"] != "info");
    let messages: Vec<String> = errors_and_warnings
        .map(|finding| {
            format!("{} {}", finding["code"].as_str().unwrap(), finding["message"].as_str().unwrap())
        })
        .collect();
    let is_known = |finding: &&String| example.allowed_diagnostics.iter().any(|text| finding.contains(text));
    let unknown = messages.iter().filter(|finding| !is_known(finding));
    let mut problems: Vec<String> = unknown.map(|finding| format!("{}: {finding}", example.file)).collect();
    if example.probes.is_empty() && messages.is_empty() {
        problems.push(format!("{}: nothing is served, and there is no diagnostic", example.file));
    }
    problems
}

/// Serves the example, and describes each response that differs from what [`EXAMPLES`] expects.
fn response_problems(
    example: &Example,
    applied: &CombinedManifests,
    file: &Path,
    envoy: &Path,
) -> Vec<String> {
    let offset = ports::free_offset(&applied.ports);
    let arguments = ["--echo", "--port-offset", &offset.to_string(), "--envoy", envoy.to_str().unwrap()];
    let _running = Portcullis::run(file, arguments);
    let problems = example.probes.iter().filter_map(|probe| probe.mismatch(offset));
    problems.map(|mismatch| format!("{}: {mismatch}", example.file)).collect()
}
