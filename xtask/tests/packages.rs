//! What `cargo package` and `cargo install --git` need, checked without compiling.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::fs;
use std::path::{Component, Path, PathBuf};

use portcullis_workspace::root;

/// What precedes the path of a file that the compiler reads.
const INCLUDES: [&str; 4] = ["include!(\"", "include_str!(\"", "include_bytes!(\"", "#[path = \""];

/// All files under a directory, except build output and hidden ones.
fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    entries
        .filter(|entry| {
            entry.file_name() != "target" && !entry.file_name().to_string_lossy().starts_with('.')
        })
        .flat_map(
            |entry| {
                if entry.file_type().unwrap().is_dir() { files(&entry.path()) } else { vec![entry.path()] }
            },
        )
        .collect()
}

fn manifests() -> Vec<PathBuf> {
    files(&root()).into_iter().filter(|path| path.ends_with("Cargo.toml")).collect()
}

/// Resolves `..` without following links: `cargo package` replaces a link with its target.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => drop(normal.pop()),
            other => normal.push(other),
        }
    }
    normal
}

/// A package has only the files under its own directory. Use a symbolic link to share one.
#[test]
fn no_crate_includes_a_file_outside_its_directory() {
    let mut outside = Vec::new();
    let packages = manifests().into_iter().map(|manifest| manifest.with_file_name(""));
    for package in packages.filter(|package| package.join("src").is_dir()) {
        for source in
            files(&package.join("src")).iter().filter(|path| path.extension() == Some("rs".as_ref()))
        {
            let text = fs::read_to_string(source).unwrap();
            let included = INCLUDES.iter().flat_map(|start| text.split(start).skip(1));
            let paths = included.map(|rest| source.with_file_name(rest.split('"').next().unwrap()));
            outside.extend(paths.filter(|path| !normalize(path).starts_with(&package)));
        }
    }
    assert_eq!(outside, Vec::<PathBuf>::new());
}

/// `cargo install --git` searches all manifests of the repository, also those outside the workspace.
#[test]
fn only_one_package_is_named_portcullis() {
    let mut named = manifests();
    named.retain(|path| fs::read_to_string(path).unwrap().contains("[package]\nname = \"portcullis\"\n"));
    assert_eq!(named, [root().join("crates/portcullis/Cargo.toml")]);
}

/// `cargo install --git` does not read the repository's `.cargo/config.toml`.
#[test]
fn the_cargo_configuration_sets_nothing_that_a_build_needs() {
    let text = fs::read_to_string(root().join(".cargo/config.toml")).unwrap();
    let settings = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let names: Vec<&str> = settings.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(names, ["[alias]", "xtask", "[env]", "PROPTEST_RNG_SEED"]);
}
