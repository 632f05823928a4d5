//! The crates that the released binaries link, for their licences and the SBOM.
//!
//! `cargo metadata` alone lists too many, because it selects the features of the whole workspace, tests included.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use xtask::process::{self, Failure};

use crate::architecture::Architecture;

/// A build dependency that holds the source of a C library in the binary, after the crate that links it.
const LINKED_SOURCES: [(&str, &str); 1] = [("portcullis-lua", "luajit-src")];

/// A name and a version.
pub(crate) type CrateId = (String, String);

/// The direct dependencies of each crate.
type Graph = BTreeMap<CrateId, BTreeSet<CrateId>>;

/// The part of `cargo metadata` that is used.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
pub(crate) struct Crate {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) license: Option<String>,
    pub(crate) manifest_path: PathBuf,
    /// `None` for the workspace's own crates.
    pub(crate) source: Option<String>,
    /// Its direct dependencies among the linked crates.
    #[serde(skip)]
    pub(crate) linked_dependencies: BTreeSet<CrateId>,
}

impl Crate {
    pub(crate) fn id(&self) -> CrateId {
        (self.name.clone(), self.version.clone())
    }
}

/// The crates in the binary of any architecture, including the workspace's own.
pub(crate) fn linked() -> Result<Vec<Crate>, Failure> {
    let mut tree = process::cargo(&["tree", "--locked", "--package=portcullis", "--prefix=depth"]);
    tree.args(["--edges=normal,no-proc-macro", "--color=never"]);
    let mut metadata = process::cargo(&["metadata", "--locked", "--format-version=1"]);
    for target in Architecture::ALL.map(Architecture::rust_target) {
        tree.args(["--target", &target]);
        metadata.args(["--filter-platform", &target]);
    }
    let mut graph = parse_tree(&process::output(&mut tree)?);
    let Metadata { packages } =
        serde_json::from_str(&process::output(&mut metadata)?).map_err(Failure::other)?;

    for (user, source) in LINKED_SOURCES {
        let find = |name: &str| {
            let found = packages.iter().find(|package| package.name == name);
            found.map(Crate::id).ok_or_else(|| Failure::Other(format!("{name} is no longer a dependency")))
        };
        graph.entry(find(user)?).or_default().insert(find(source)?);
        graph.entry(find(source)?).or_default();
    }
    let with_dependencies =
        |package: Crate| Some(Crate { linked_dependencies: graph.remove(&package.id())?, ..package });
    Ok(packages.into_iter().filter_map(with_dependencies).collect())
}

/// Reads lines such as `2bytes v1.12.0 (*)`, which start with their depth.
fn parse_tree(tree: &str) -> Graph {
    let mut graph = Graph::new();
    let mut ancestors: Vec<CrateId> = Vec::new();
    for (depth, id) in tree.lines().filter_map(parse_line) {
        ancestors.truncate(depth);
        if let Some(parent) = ancestors.last() {
            graph.entry(parent.clone()).or_default().insert(id.clone());
        }
        graph.entry(id.clone()).or_default();
        ancestors.push(id);
    }
    graph
}

fn parse_line(line: &str) -> Option<(usize, CrateId)> {
    let (depth, rest) = line.split_at(line.find(|character: char| !character.is_ascii_digit())?);
    let (name, rest) = rest.split_once(" v")?;
    let version = rest.split(' ').next()?;
    Some((depth.parse().ok()?, (name.to_owned(), version.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trees_of_all_targets_give_one_graph() {
        let tree = "0app v1 (/src/app)\n1h2 v2\n2bytes v3\n1bytes v3 (*)\n\n0app v1 (/src/app)\n1neon v4\n";
        let describe = |((name, version), dependencies): (CrateId, BTreeSet<CrateId>)| {
            let names = Vec::from_iter(dependencies.into_iter().map(|(name, _)| name));
            format!("{name} {version}: {}", names.join(" "))
        };
        let described = Vec::from_iter(parse_tree(tree).into_iter().map(describe));
        assert_eq!(described, ["app 1: bytes h2 neon", "bytes 3: ", "h2 2: bytes", "neon 4: "]);
    }
}
