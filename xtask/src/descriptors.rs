//! `cargo xtask descriptors`: regenerates the protobuf descriptors used to print Envoy resources as JSON. Run it
//! after updating `envoy-types`.

use std::path::PathBuf;

use xtask::process::{self, Failure};

/// The generated file.
const OUTPUT: &str = "crates/ads/src/envoy.binpb";

pub(crate) fn run() -> Result<(), Failure> {
    let protos = types_folder()?.join("proto");
    let mut compile = process::cargo(&[
        "run",
        "--quiet",
        "--manifest-path",
        "xtask/descriptors/Cargo.toml",
        "--locked",
        "--",
    ]);
    process::run(compile.arg(protos).arg(OUTPUT))?;
    println!("wrote {OUTPUT}");
    Ok(())
}

/// The source directory of the workspace's version of `envoy-types`.
fn types_folder() -> Result<PathBuf, Failure> {
    let metadata = process::output(&mut process::cargo(&["metadata", "--format-version", "1", "--locked"]))?;
    let metadata: serde_json::Value = serde_json::from_str(&metadata)
        .map_err(|error| Failure::Other(format!("cargo metadata: {error}")))?;
    let packages = metadata.get("packages").and_then(serde_json::Value::as_array);
    let types = packages
        .into_iter()
        .flatten()
        .find(|package| package.get("name").and_then(serde_json::Value::as_str) == Some("envoy-types"));
    let manifest = types.and_then(|types| types.get("manifest_path")).and_then(serde_json::Value::as_str);
    let folder = manifest.and_then(|manifest| PathBuf::from(manifest).parent().map(PathBuf::from));
    folder.ok_or_else(|| Failure::Other("the workspace has no crate envoy-types".to_owned()))
}
