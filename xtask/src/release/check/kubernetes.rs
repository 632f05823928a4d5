//! skopeo reads the image, Helm the chart, and kubectl the manifest.
//!
//! The cluster tests show the rest: that each architecture's image without the licences equals the Containerfile's, that
//! the chart's objects equal the manifest's, and that they serve traffic.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use xtask::process::{self, Failure};
use xtask::tools::{HELM, KUBECTL, SKOPEO};

use super::{expect, expect_same_file};
use crate::dist::licences;
use crate::release::VERSION;
use crate::release::binary::Binary;
use crate::release::files::Files;
use crate::release::kubernetes::{image_name, public_cas};
use crate::staging;

pub(super) fn image(
    archive: &Path,
    binaries: &[Binary],
    repository: &str,
    scratch: &Path,
) -> Result<(), Failure> {
    let source = format!("oci-archive:{}:{}", archive.display(), image_name(repository));
    for binary in binaries {
        let architecture = binary.architecture.debian_name();
        let directory = scratch.join(architecture);
        // It selects the architecture from the index, and verifies each digest.
        let mut copy = SKOPEO.command()?;
        copy.args(["--insecure-policy", "--override-arch", architecture, "copy", "--quiet", &source]);
        process::run(copy.arg(format!("dir:{}", directory.display())))?;

        let mut inspect = SKOPEO.command()?;
        inspect.args(["inspect", "--config"]).arg(format!("dir:{}", directory.display()));
        let config = parse(&process::output(&mut inspect)?)?;
        expect("the architecture", &config.get("architecture"), &Some(&json!(architecture)))?;
        expect("the user", &config.pointer("/config/User"), &Some(&json!("65532:65532")))?;

        extract_layers(&directory)?;
        expect_same_file(&directory.join("portcullis"), &binary.path)?;
        let cas = staging::read(&directory.join("etc/ssl/certs/ca-certificates.crt"))?;
        expect("whether the CAs are the public ones", &(cas == public_cas()?), &true)?;
        expect_licences(&directory.join("licenses"))?;
    }
    Ok(())
}

/// Extracts the layers of an image in skopeo's `dir` format, into the same directory.
fn extract_layers(directory: &Path) -> Result<(), Failure> {
    let manifest = parse(&staging::read(&directory.join("manifest.json"))?)?;
    for layer in manifest.get("layers").and_then(Value::as_array).into_iter().flatten() {
        let digest = layer.get("digest").and_then(Value::as_str).unwrap_or_default();
        let mut extract = Command::new("tar");
        process::run(extract.args(["-xf", digest.trim_start_matches("sha256:")]).current_dir(directory))?;
    }
    Ok(())
}

fn expect_licences(directory: &Path) -> Result<(), Failure> {
    expect_same_file(&directory.join("LICENSE"), &process::root().join("LICENSE"))?;
    let third_party = staging::read(&directory.join(licences::FILE))?;
    for part in ["\ntokio ", "= glibc ="] {
        expect(&format!("whether the licences contain {part:?}"), &third_party.contains(part), &true)?;
    }
    Ok(())
}

pub(super) fn chart(chart: &Path, repository: &str) -> Result<(), Failure> {
    process::run(HELM.command()?.args(["lint", "--strict", "--quiet"]).arg(chart))?;
    expect_images(&render(chart)?, repository)
}

pub(super) fn manifest(files: &Files, repository: &str, scratch: &Path) -> Result<(), Failure> {
    staging::copy(&files.manifest(), &scratch.join("install.yaml"))?;
    staging::write(&scratch.join("kustomization.yaml"), "resources: [install.yaml]\n")?;
    // The only subcommand that reads objects without a cluster.
    let objects = process::output(KUBECTL.command()?.arg("kustomize").arg(scratch))?;
    expect_images(&objects, repository)?;
    let of_chart = format!("kind: Namespace\n{}", render(&files.chart())?);
    expect("the kinds of its objects", &kinds(&objects), &kinds(&of_chart))
}

/// The chart's objects for the manifest's setup.
fn render(chart: &Path) -> Result<String, Failure> {
    let mut template = HELM.command()?;
    template.args(["template", "portcullis", "--namespace=portcullis", "--set=fleet.engine=native"]);
    process::output(template.arg(chart))
}

/// The controller's own image, and the one that it gives to fleets.
fn expect_images(objects: &str, repository: &str) -> Result<(), Failure> {
    let words = objects.split([' ', '\n', '"', ',', '=', ']']);
    let images = Vec::from_iter(words.filter(|word| word.ends_with(&format!(":{VERSION}"))));
    let expected = image_name(repository);
    expect("the images", images.as_slice(), &[expected.as_str(); 2])
}

fn kinds(objects: &str) -> Vec<&str> {
    let mut kinds = Vec::from_iter(objects.lines().filter_map(|line| line.strip_prefix("kind: ")));
    kinds.sort_unstable();
    kinds
}

fn parse(text: &str) -> Result<Value, Failure> {
    serde_json::from_str(text).map_err(Failure::other)
}
