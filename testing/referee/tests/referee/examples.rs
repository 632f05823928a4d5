//! The commands on the Gateway API's examples and the suite's manifests: `check` rejects what the API server
//! rejects, and the API server accepts every status that `status` prints.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use portcullis_e2e::program;
use portcullis_referee::{
    Referee,
    crd::{self, Version},
    go,
};
use serde_json::{Value, json};

fn manifests() -> Vec<PathBuf> {
    let suite = go::CONFORMANCE.folder().unwrap();
    let folders =
        [go::GATEWAY_API.folder().unwrap().join("examples"), suite.join("base"), suite.join("tests")];
    folders.iter().flat_map(|folder| go::yaml_files(folder)).collect()
}

/// The objects that have one of the CRDs, with their files, in the namespaces that kubectl would choose.
fn objects(referee: &Referee, versions: &[Version], files: &[PathBuf]) -> Vec<(PathBuf, Value)> {
    let is_known = |object: &Value| {
        versions.iter().any(|version| {
            object["kind"] == version.kind.as_str() && object["apiVersion"] == version.api_version.as_str()
        })
    };
    let documents = referee.read(files).into_iter().filter(|document| is_known(&document.object));
    documents
        .map(|mut document| {
            let object = &mut document.object;
            if object["kind"] != "GatewayClass" && object["metadata"]["namespace"].is_null() {
                object["metadata"]["namespace"] = json!("default");
            }
            (document.file, document.object)
        })
        .collect()
}

fn run_with_json_output(command: &str, file: &Path) -> Value {
    let output = program::output([Path::new(command), Path::new("-o"), Path::new("json"), file]);
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{command} {}: {error}: {output:?}", file.display()))
}

#[test]
fn check_rejects_what_the_api_server_rejects() {
    let Some(referee) = Referee::find() else { return };
    let versions = crd::versions(&referee);
    let files = manifests();
    let objects = objects(&referee, &versions, &files);
    let verdicts = referee.validate(objects.iter().map(|(_, object)| object));
    let rejected: BTreeSet<&PathBuf> = objects
        .iter()
        .zip(&verdicts)
        .filter(|(_, verdict)| !verdict.allowed)
        .map(|((file, _), _)| file)
        .collect();
    for file in &files {
        let found = run_with_json_output("check", file);
        let errors: Vec<&Value> = found["diagnostics"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|found| {
                found["severity"] == "error" && found["code"].as_str().unwrap().starts_with("PC02")
            })
            .collect();
        assert_eq!(!errors.is_empty(), rejected.contains(file), "{}: {errors:?}", file.display());
    }
    // The two templates with placeholders.
    let names: Vec<_> = rejected.iter().map(|file| file.file_name().unwrap()).collect();
    assert_eq!(names, ["gateway-static-addresses.yaml", "gatewayclass-observed-generation-bump.yaml"]);
}

#[test]
fn the_api_server_accepts_every_status_that_we_print() {
    let Some(referee) = Referee::find() else { return };
    let versions = crd::versions(&referee);
    let objects = objects(&referee, &versions, &manifests());
    let mut checked = Vec::new();
    for file in objects.iter().map(|(file, _)| file).collect::<BTreeSet<_>>() {
        for item in run_with_json_output("status", file)["items"].as_array().unwrap() {
            let is_same_object = |(object_file, object): &&(PathBuf, Value)| {
                let same_metadata = |part| object["metadata"][part] == item["metadata"][part];
                object_file == file
                    && object["kind"] == item["kind"]
                    && same_metadata("namespace")
                    && same_metadata("name")
            };
            let (_, object) = objects.iter().find(is_same_object).unwrap();
            let mut object = object.clone();
            object["status"] = item["status"].clone();
            checked.push((file, object));
        }
    }
    println!("{} statuses", checked.len());
    assert!(checked.len() > 200);
    let verdicts = referee.validate(checked.iter().map(|(_, object)| object));
    for ((file, object), verdict) in checked.iter().zip(verdicts) {
        let rejected: Vec<_> =
            verdict.causes.iter().filter(|cause| cause.path.starts_with("status")).collect();
        let unknown: Vec<_> =
            verdict.unknown_fields.iter().filter(|path| path.starts_with("status")).collect();
        assert!(
            rejected.is_empty() && unknown.is_empty(),
            "{}: {rejected:?} {unknown:?}\n{object}",
            file.display()
        );
    }
}
