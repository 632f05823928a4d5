//! The workspace's crates, and which of them a changed file can affect.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_workspace::cargo::FEATURES_PACKAGE;
use serde::Deserialize;
use xtask::process::{self, Failure};
use xtask::tools::{self, Tool};

/// The output of `cargo metadata --no-deps`.
#[derive(Deserialize)]
pub(super) struct Workspace {
    packages: Vec<Package>,
    /// The IDs of the crates that plain `cargo test` tests.
    #[serde(default)]
    workspace_default_members: Vec<String>,
    workspace_root: PathBuf,
}

/// A crate of the workspace.
#[derive(Clone, PartialEq, Hash, Deserialize)]
pub(super) struct Package {
    #[serde(default)]
    id: String,
    pub(super) name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
    targets: Vec<Target>,
    metadata: Option<Metadata>,
}

#[derive(Clone, PartialEq, Hash, Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
}

#[derive(Clone, PartialEq, Hash, Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Clone, PartialEq, Hash, Deserialize)]
struct Metadata {
    #[serde(default)]
    xtask: TestInputs,
}

/// `[package.metadata.xtask]`: what a crate's tests depend on that Cargo does not know.
#[derive(Clone, Default, PartialEq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TestInputs {
    /// Files and directories outside the crate, relative to the workspace.
    reads: Vec<PathBuf>,
    /// The crates whose binaries they run.
    runs: Vec<String>,
    /// The other programs that they run, beyond those of the end-to-end tests.
    programs: Vec<Program>,
}

/// A program that a crate's own tests run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Program {
    Curl,
    Envoy,
    Go,
    Ip,
    Nft,
}

impl Program {
    pub(super) fn tool(self) -> Tool {
        match self {
            Self::Curl => tools::CURL,
            // The tests download it themselves.
            Self::Envoy => tools::PIP,
            Self::Go => tools::GO,
            Self::Ip => tools::IP,
            Self::Nft => tools::NFT,
        }
    }
}

/// How directly a change affects a crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Impact {
    /// A file that its tests read or a binary that they run has changed.
    TestInput,
    /// A dependency or the workspace's configuration has changed.
    Recompiled,
    /// One of its own files has changed.
    Edited,
}

impl Workspace {
    pub(super) fn read() -> Result<Self, Failure> {
        let mut metadata = process::cargo(&["metadata", "--format-version", "1", "--no-deps"]);
        let mut workspace: Self = serde_json::from_str(&process::output(&mut metadata)?)
            .map_err(|error| Failure::Other(format!("cargo metadata: {error}")))?;
        workspace.packages.retain(|package| package.name != FEATURES_PACKAGE);
        Ok(workspace)
    }

    /// A crate by its name, with or without `portcullis-`.
    pub(super) fn find(&self, name: &str) -> Result<&Package, Failure> {
        let is_named = |package: &&Package| {
            package.name == name || package.name.strip_prefix("portcullis-") == Some(name)
        };
        let found = self.packages.iter().find(is_named);
        found.ok_or_else(|| Failure::Other(format!("the workspace has no crate `{name}`")))
    }

    /// The names of the crates that plain `cargo test` tests.
    pub(super) fn default_members(&self) -> Vec<&str> {
        let members =
            self.packages.iter().filter(|package| self.workspace_default_members.contains(&package.id));
        members.map(|package| package.name.as_str()).collect()
    }

    /// The product's crates that have a library.
    pub(super) fn product_libraries(&self) -> Vec<Package> {
        let directory = self.workspace_root.join("crates");
        let is_selected = |package: &&Package| {
            package.manifest_path.starts_with(&directory) && !package.targets("lib").is_empty()
        };
        self.packages.iter().filter(is_selected).cloned().collect()
    }

    /// The crates that these files can affect, or all crates for `None`. Paths are relative to the workspace.
    pub(super) fn affected_by(&self, files: Option<&[PathBuf]>) -> Vec<(&Package, Impact)> {
        let Some(files) = files else {
            return self.packages.iter().map(|package| (package, Impact::Recompiled)).collect();
        };
        let changes: Vec<Change<'_>> = files.iter().map(|file| self.change(file)).collect();
        let rebuilt = self.with_dependents(changes.iter().filter_map(Change::rebuilt_package).collect());
        let impact = |package: &Package| {
            let direct = changes.iter().filter_map(|change| change.impact_on(package)).max();
            direct.max(package.impact_of_rebuilding(&rebuilt))
        };
        self.packages.iter().filter_map(|package| Some((package, impact(package)?))).collect()
    }

    fn change<'a>(&'a self, file: &'a Path) -> Change<'a> {
        let owners = self.packages.iter().filter_map(|package| {
            let directory = package.manifest_path.parent()?.strip_prefix(&self.workspace_root).ok()?;
            Some((package.name.as_str(), file.strip_prefix(directory).ok()?))
        });
        // Crates nest, as `xtask/cluster` does.
        let owner = owners.min_by_key(|(_, within)| within.components().count());
        let is_global = owner.is_none() && !self.packages.iter().any(|package| package.reads(file));
        Change { file, owner, is_global }
    }

    /// Adds the crates whose libraries or binaries link any of these.
    fn with_dependents<'a>(&'a self, mut names: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        while let Some(dependent) = self
            .packages
            .iter()
            .find(|package| !names.contains(package.name.as_str()) && package.links(&names))
        {
            names.insert(&dependent.name);
        }
        names
    }
}

/// A changed file.
struct Change<'a> {
    file: &'a Path,
    /// The crate that contains it, and its path within.
    owner: Option<(&'a str, &'a Path)>,
    /// No crate contains it or says that it reads it, as for `Cargo.lock`. It may affect all.
    is_global: bool,
}

impl<'a> Change<'a> {
    /// The crate whose library or binary changes.
    fn rebuilt_package(&self) -> Option<&'a str> {
        let (name, within) = self.owner?;
        (!["tests", "benches", "examples"].iter().any(|directory| within.starts_with(directory)))
            .then_some(name)
    }

    fn impact_on(&self, package: &Package) -> Option<Impact> {
        let is_rust = self.file.extension().is_some_and(|extension| extension == "rs");
        if self.owner.is_some_and(|(name, _)| name == package.name) {
            Some(Impact::Edited)
        } else if self.is_global || (is_rust && package.reads(self.file)) {
            Some(Impact::Recompiled)
        } else {
            // xtask's tests check rules for the whole repository.
            (package.reads(self.file) || package.name == env!("CARGO_PKG_NAME")).then_some(Impact::TestInput)
        }
    }
}

impl Package {
    /// Whether its tests run the binaries of other crates.
    pub(super) fn runs_binaries(&self) -> bool {
        self.inputs().is_some_and(|inputs| !inputs.runs.is_empty())
    }

    pub(super) fn programs(&self) -> &[Program] {
        self.inputs().map_or(&[], |inputs| &inputs.programs)
    }

    /// The names of its targets of a kind, such as `lib` or `bin`.
    pub(super) fn targets(&self, kind: &str) -> Vec<&str> {
        self.targets
            .iter()
            .filter(|target| target.kind == [kind])
            .map(|target| target.name.as_str())
            .collect()
    }

    fn inputs(&self) -> Option<&TestInputs> {
        self.metadata.as_ref().map(|metadata| &metadata.xtask)
    }

    fn reads(&self, file: &Path) -> bool {
        self.inputs().is_some_and(|inputs| inputs.reads.iter().any(|path| file.starts_with(path)))
    }

    fn links(&self, names: &BTreeSet<&str>) -> bool {
        let mut linked =
            self.dependencies.iter().filter(|dependency| dependency.kind.as_deref() != Some("dev"));
        linked.any(|dependency| names.contains(dependency.name.as_str()))
    }

    fn impact_of_rebuilding(&self, rebuilt: &BTreeSet<&str>) -> Option<Impact> {
        if self.dependencies.iter().any(|dependency| rebuilt.contains(dependency.name.as_str())) {
            return Some(Impact::Recompiled);
        }
        self.inputs()?.runs.iter().any(|name| rebuilt.contains(name.as_str())).then_some(Impact::TestInput)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn workspace() -> Workspace {
        let package = |directory: &str, dependencies: Value, inputs: Value| {
            json!({
                "name": directory.rsplit('/').next(), "manifest_path": format!("/w/{directory}/Cargo.toml"),
                "dependencies": dependencies, "targets": [], "metadata": {"xtask": inputs},
            })
        };
        let packages = [
            package("cli", json!([{"name": "proxy"}]), json!({})),
            package("proxy", json!([{"name": "model"}, {"name": "kit", "kind": "dev"}]), json!({})),
            package("model", json!([]), json!({})),
            package("model/kit", json!([]), json!({})),
            package("e2e", json!([]), json!({"runs": ["cli"], "reads": ["docs", "model/tests/shared"]})),
        ];
        serde_json::from_value(json!({"workspace_root": "/w", "packages": packages})).unwrap()
    }

    #[test]
    fn a_file_affects_its_crate_and_whatever_links_runs_or_reads_it() {
        let all = "cli Recompiled, proxy Recompiled, model Recompiled, kit Recompiled, e2e Recompiled";
        for (files, expected) in [
            ("model/src/a.rs", "cli Recompiled, proxy Recompiled, model Edited, e2e TestInput"),
            ("model/src/a.rs cli/src/a.rs", "cli Edited, proxy Recompiled, model Edited, e2e TestInput"),
            ("model/tests/a.rs", "model Edited"),
            ("model/tests/shared/a.rs", "model Edited, e2e Recompiled"),
            ("model/kit/src/a.rs", "proxy Recompiled, kit Edited"),
            ("docs/a.md", "e2e TestInput"),
            ("docs.md", all),
            ("Cargo.lock", all),
            ("", ""),
        ] {
            let paths: Vec<PathBuf> = files.split_whitespace().map(PathBuf::from).collect();
            let describe = |(package, impact): (&Package, Impact)| format!("{} {impact:?}", package.name);
            let affected: Vec<String> =
                workspace().affected_by(Some(&paths)).into_iter().map(describe).collect();
            assert_eq!(affected.join(", "), expected, "{files}");
        }
    }
}
