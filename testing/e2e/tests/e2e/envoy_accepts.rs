//! A real Envoy accepts the configuration generated from every example and from the official suite's manifests.

use std::fs;
use std::path::{Path, PathBuf};

use portcullis_e2e::{program, translated};
use portcullis_envoy::{Snapshot, refused};
use portcullis_golang::CONFORMANCE;

/// The YAML files and subdirectories of a directory.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.is_dir() || path.extension().is_some_and(|extension| extension == "yaml"));
    paths.sort();
    paths
}

fn assert_accepted(envoy: &Path, snapshots: &[Snapshot]) {
    let refused = refused(envoy, &translated::runtime(), snapshots).unwrap();
    assert!(refused.is_empty(), "{refused:#?}");
}

#[test]
fn envoy_accepts_the_configuration_of_every_example() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let examples = entries(&program::root().join("examples"));
    let snapshot = |path: &PathBuf| translated::snapshot(&path.display().to_string(), &[path]);
    let snapshots: Vec<Snapshot> = examples.iter().map(snapshot).collect();
    assert!(snapshots.len() > 20, "{}", snapshots.len());
    assert_accepted(&envoy, &snapshots);
}

/// Each of the suite's test manifests, together with its base manifests.
#[test]
fn envoy_accepts_the_configuration_of_the_official_suite() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    if !portcullis_golang::is_usable() {
        return;
    }
    let (suite, folder) = (CONFORMANCE.folder().unwrap(), tempfile::tempdir().unwrap());
    let copied = |path: &Path| {
        let text = fs::read_to_string(path).unwrap();
        let copy = folder.path().join(path.file_name().unwrap());
        fs::write(&copy, text.replace("{GATEWAY_CLASS_NAME}", "suite")).unwrap();
        copy
    };
    let class = folder.path().join("class.yaml");
    let object = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: suite}, \
                  spec: {controllerName: portcullis.dev/envoy-gateway-controller}}";
    fs::write(&class, object).unwrap();
    let base = copied(&suite.join("base/manifests.yaml"));
    let tests = entries(&suite.join("tests"));
    let tests = tests.iter().filter(|path| path.is_file());
    let snapshots: Vec<Snapshot> = tests
        .map(|path| translated::snapshot(&path.display().to_string(), &[&class, &base, &copied(path)]))
        .collect();
    assert!(snapshots.len() > 100, "{}", snapshots.len());
    assert_accepted(&envoy, &snapshots);
}
