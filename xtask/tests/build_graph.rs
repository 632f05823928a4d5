//! What keeps `cargo xtask test` quick, and `--changed` complete.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use portcullis_workspace::cargo::FEATURES_PACKAGE;
use xtask::process;

/// The crates that `cargo tree` lists with these arguments, each as `NAME VERSION [FEATURES]`. By default they include those
/// that only tests compile.
fn compiled_crates(arguments: &str) -> BTreeSet<String> {
    let mut tree = process::cargo(&["tree", "--locked", "--prefix=none", "--format={p} [{f}]"]);
    let output = process::output(tree.args(arguments.split(' '))).unwrap();
    output.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn the_features_package_selects_every_feature_of_the_workspace() {
    let selected = compiled_crates(&format!("--package={FEATURES_PACKAGE}"));
    let mut missing = compiled_crates("--workspace");
    missing.retain(|line| !selected.contains(line) && !line.ends_with(" []"));
    assert_eq!(missing, BTreeSet::new(), "add these to testing/features/Cargo.toml");
}

#[test]
fn the_quick_start_and_xtask_compile_their_dependencies_as_the_tests_do() {
    let in_tests = compiled_crates("--workspace");
    for (arguments, manifest) in [
        ("--edges=normal,build", "testing/features/Cargo.toml"),
        ("--edges=normal,build --package=xtask", "xtask/Cargo.toml"),
    ] {
        let mut compiled_twice = compiled_crates(arguments);
        compiled_twice.retain(|line| !in_tests.contains(line));
        assert_eq!(compiled_twice, BTreeSet::new(), "give these the features of the tests in {manifest}");
    }
}

/// Tokio's paused clock costs a lock for each timer.
#[test]
fn a_release_build_has_no_feature_for_tests() {
    let mut found = compiled_crates("--edges=normal,build --package=portcullis");
    found.retain(|line| line.contains("test-util"));
    assert_eq!(found, BTreeSet::new());
}

#[test]
fn a_crate_and_its_tests_do_not_wait_for_large_crates_that_they_do_not_need() {
    let cases: [(&str, &[&str]); 3] = [
        ("xtask", &["aws-lc-sys", "envoy-types", "k8s-openapi", "kube", "tokio"]),
        ("portcullis-dashboard", &["portcullis-controller", "portcullis-proxy"]),
        ("portcullis-resolve", &["portcullis-ads", "portcullis-fleet", "portcullis-wire", "portcullis-xds"]),
    ];
    for (package, unwanted) in cases {
        let mut found = compiled_crates(&format!("--package={package}"));
        found.retain(|line| unwanted.contains(&line.split(' ').next().unwrap()));
        assert_eq!(found, BTreeSet::new(), "{package}");
    }
}

/// Each further toolchain would compile and vet the standard library again.
#[test]
fn all_go_modules_have_the_toolchain_of_the_control_plane() {
    let toolchain = |go_mod: &str| {
        let text = std::fs::read_to_string(process::root().join(go_mod)).unwrap();
        text.lines().find(|line| line.starts_with("toolchain ")).map(str::to_owned)
    };
    let expected = toolchain("testing/cluster/control-plane/go.mod").unwrap();
    for go_mod in process::output(&mut process::command("git", &["ls-files", "*/go.mod"])).unwrap().lines() {
        assert_eq!(toolchain(go_mod).as_ref(), Some(&expected), "{go_mod}");
    }
}

/// One different version, low in the graph, would compile the API types and client-go twice.
#[test]
fn the_official_suite_has_the_module_versions_of_the_control_plane() {
    let [suite, control_plane] = ["conformance", "cluster/control-plane"].map(|module| {
        let go_mod =
            std::fs::read_to_string(process::root().join("testing").join(module).join("go.mod")).unwrap();
        let pairs =
            go_mod.lines().filter_map(|line| line.trim().trim_end_matches(" // indirect").split_once(' '));
        let versions = pairs.filter(|(_, version)| version.starts_with('v'));
        versions.map(|(name, version)| (name.to_owned(), version.to_owned())).collect::<BTreeMap<_, _>>()
    });
    for (name, version) in suite.iter().filter(|(name, _)| control_plane.contains_key(*name)) {
        assert_eq!(*version, control_plane[name], "{name}");
    }
}

/// Otherwise `--changed` would not run a crate's tests after an edit of these files.
#[test]
fn a_crate_declares_the_files_outside_it_that_its_tests_read() {
    let metadata =
        process::output(&mut process::cargo(&["metadata", "--format-version=1", "--no-deps"])).unwrap();
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    let mut undeclared = BTreeSet::new();
    // xtask's own tests run after every change.
    for package in
        metadata["packages"].as_array().unwrap().iter().filter(|package| package["name"] != "xtask")
    {
        let directory = Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        let reads = package["metadata"]["xtask"]["reads"].as_array().cloned().unwrap_or_default();
        for path in workspace_paths(directory) {
            let file = process::root().join(&path);
            let is_declared = reads.iter().any(|read| Path::new(&path).starts_with(read.as_str().unwrap()));
            if file.exists() && !file.starts_with(directory) && !is_declared {
                undeclared.insert(format!("{}: {path}", package["name"]));
            }
        }
    }
    assert_eq!(undeclared, BTreeSet::new(), "add these to `reads` under [package.metadata.xtask]");
}

/// The literal paths that a crate's sources join to the workspace's root.
fn workspace_paths(directory: &Path) -> Vec<String> {
    let pattern = r#"(root\(\)\.join\("|"(\.\./){2,})\K\w[^"]*"#;
    let found =
        process::command("grep", &["-rhoP", "--include=*.rs", pattern]).arg(directory).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stderr), "");
    String::from_utf8(found.stdout).unwrap().lines().map(str::to_owned).collect()
}
