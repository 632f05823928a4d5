//! The licences of the crates in the binary. Most require their notices to be distributed with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use xtask::process::{self, Failure};

/// How the names of licence files start, in upper case.
const PREFIXES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];

/// Build dependencies that hold the source of a C library in the binary.
const LINKED_SOURCES: [&str; 1] = ["luajit-src"];

/// The part of `cargo metadata` that is used.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    manifest_path: PathBuf,
}

/// A list of the crates with their SPDX expressions, followed by each distinct licence text.
pub(super) fn text() -> Result<String, Failure> {
    let mut output = String::from("Portcullis links these crates:\n\n");
    let mut crates_by_text: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Package { name, version, license, manifest_path } in linked_packages()? {
        output += &format!("{name} {version}: {}\n", license.as_deref().unwrap_or("see below"));
        for text in licence_texts(&manifest_path.with_file_name(""))? {
            crates_by_text.entry(text).or_default().insert(name.clone());
        }
    }
    for (text, crates) in crates_by_text {
        output += &format!("\n======== {} ========\n\n{text}\n", Vec::from_iter(crates).join(", "));
    }
    Ok(output)
}

fn linked_packages() -> Result<Vec<Package>, Failure> {
    let cargo = |arguments: &str| process::output(&mut process::cargo(&Vec::from_iter(arguments.split(' '))));
    // The lines of the workspace's own crates end with a path, so they match no package below.
    let tree = cargo("tree --locked --package portcullis --edges normal,no-proc-macro --prefix none")?;
    let linked: BTreeSet<&str> = tree.lines().collect();
    let metadata = cargo("metadata --locked --format-version 1 --filter-platform host-tuple")?;
    let Metadata { mut packages } = serde_json::from_str(&metadata).map_err(Failure::other)?;
    packages.retain(|Package { name, version, .. }| {
        linked.contains(format!("{name} v{version}").as_str()) || LINKED_SOURCES.contains(&name.as_str())
    });
    Ok(packages)
}

/// Searches subdirectories too, because `-sys` crates keep the licences of their C libraries there.
fn licence_texts(directory: &Path) -> Result<Vec<String>, Failure> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(directory).map_err(Failure::file(directory))? {
        let entry = entry.map_err(Failure::file(directory))?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_uppercase());
        if path.is_dir() {
            texts.extend(licence_texts(&path)?);
        } else if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS") {
            let bytes = fs::read(&path).map_err(Failure::file(&path))?;
            texts.push(String::from_utf8_lossy(&bytes).trim_end().to_owned());
        }
    }
    Ok(texts)
}
