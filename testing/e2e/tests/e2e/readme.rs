//! The commands in the README and in the examples print what they are documented to print.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use portcullis_e2e::program::{self, Portcullis};
use portcullis_e2e::transcript::{self, Step};

/// The documented ports are fixed, so these tests run one at a time.
static PORTS: Mutex<()> = Mutex::new(());

/// The documented admin address. The tests replace it with a free one.
const ADMIN: &str = "localhost:9975";

fn run_steps(steps: &[Step], running: &Portcullis, source: &str) {
    assert!(!steps.is_empty(), "{source} has nothing to try");
    for Step { command, answer } in steps {
        let mut programs = command.split([' ', '(']).filter(|word| ["curl", "nc", "openssl"].contains(word));
        if !programs.all(portcullis_workspace::skip::has_program) {
            continue;
        }
        let step =
            Step { command: command.replace(ADMIN, &running.admin.to_string()), answer: answer.clone() };
        assert_eq!(step.run(), *answer, "{source}: $ {command}");
    }
}

#[test]
fn the_first_command_serves_and_its_curl_lines_print_as_documented() {
    let _ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let readme = fs::read_to_string(program::root().join("README.md")).unwrap();
    let first = readme.lines().find_map(|line| line.strip_prefix("cargo run -- ")).unwrap();
    let running = Portcullis::documented(first);
    let steps = transcript::steps(transcript::fenced(&readme, "<!-- test: readme -->"));
    run_steps(&steps, &running, "README.md");
}

/// The programs to start and the steps to run, from an example's header comment.
struct Example {
    path: PathBuf,
    programs: Vec<String>,
    steps: Vec<Step>,
}

/// The example that needs Redis and the rate limit service. The `extended` tests run it.
const NEEDS_SERVICES: &str = "global-rate-limit.yaml";

fn examples() -> Vec<Example> {
    let folder = fs::read_dir(program::root().join("examples")).unwrap();
    let mut paths: Vec<PathBuf> = folder.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    paths.retain(|path| !path.ends_with(NEEDS_SERVICES));
    paths.sort();
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).unwrap();
        let head = text.lines().take_while(|line| line.starts_with('#'));
        let head: Vec<&str> = head.filter_map(|line| line.strip_prefix("#   ")).collect();
        let programs = head.iter().filter_map(|line| line.strip_prefix("portcullis ")).map(str::to_owned);
        Example { path, programs: programs.collect(), steps: transcript::steps(head.iter().copied()) }
    };
    paths.into_iter().map(read).collect()
}

#[test]
fn every_example_behaves_as_its_header_says() {
    let _ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    for example in examples() {
        let running: Vec<Portcullis> =
            example.programs.iter().map(|line| Portcullis::documented(line)).collect();
        let path = example.path.display().to_string();
        let serving = running.first().unwrap_or_else(|| panic!("{path} does not say how to run it"));
        run_steps(&example.steps, serving, &path);
    }
}

/// Examples whose output differs on Envoy: random weights, and gRPC error messages (docs/tasks/envoy-differences.md).
const DIFFERENT_ON_ENVOY: [&str; 2] = ["canary.yaml", "grpc.yaml"];

/// The responses are the same on both engines.
#[test]
fn every_example_behaves_the_same_on_envoy() {
    let _ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let is_served = |example: &Example| !DIFFERENT_ON_ENVOY.iter().any(|name| example.path.ends_with(name));
    for example in examples().into_iter().filter(is_served) {
        let with_envoy = |line: &String| match line.starts_with("run ") {
            true => Portcullis::documented(&format!("{line} --envoy {}", envoy.display())),
            false => Portcullis::documented(line),
        };
        let running: Vec<Portcullis> = example.programs.iter().map(with_envoy).collect();
        let path = example.path.display().to_string();
        let serving = running.first().unwrap_or_else(|| panic!("{path} does not say how to run it"));
        // Envoy's metrics have different names.
        let is_proxy_request = |step: &&Step| !step.command.contains(ADMIN);
        let steps: Vec<Step> = example.steps.iter().filter(is_proxy_request).cloned().collect();
        if !steps.is_empty() {
            run_steps(&steps, serving, &format!("with Envoy, {path}"));
        }
    }
}

#[test]
fn check_finds_no_error_in_any_example() {
    let mut paths: Vec<PathBuf> = examples().into_iter().map(|example| example.path).collect();
    paths.push(program::root().join("examples/quickstart"));
    for path in paths {
        let output = program::output(["check".as_ref(), path.as_os_str()]);
        let stdout = String::from_utf8_lossy(&output.stdout);
        // That example deliberately has a reference that no ReferenceGrant allows.
        let expected = if path.ends_with("reference-grant.yaml") { 1 } else { 0 };
        assert_eq!(output.status.code(), Some(expected), "{}: {stdout}", path.display());
    }
}

/// The pages whose links are checked.
fn pages() -> Vec<PathBuf> {
    let entries = |folder: PathBuf| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let folders = ["", "deploy", "docs", "docs/start", "docs/tasks", "docs/reference", "docs/internals"];
    let mut pages: Vec<PathBuf> =
        folders.iter().flat_map(|name| entries(program::root().join(name))).collect();
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages
}

#[test]
fn every_documentation_link_resolves() {
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        for target in targets.filter(|target| !target.is_empty() && !target.contains("://")) {
            assert!(page.parent().unwrap().join(target).exists(), "{}: {target}", page.display());
        }
    }
}
