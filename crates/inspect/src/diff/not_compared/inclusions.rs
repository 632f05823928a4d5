//! Tracks which files and directories are included by Kustomize's kustomizations, and by objects of Flux and Argo CD.
//!
//! `diff` uses this to answer two questions about a changed file: does anything deploy it, and can it affect *routing*
//! (routes, Gateways and their policies)?
//!
//! There is one graph for each *side* of the diff (old or new). All paths are relative to that side's directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use serde_json::Value;

use super::documents::Document;

/// A kustomization's lists of the files and directories whose objects it takes.
pub(super) const RESOURCE_LISTS: [&str; 3] = ["bases", "components", "resources"];
/// A kustomization's lists of the files that change objects.
const PATCH_LISTS: [&str; 6] =
    ["configurations", "patches", "patchesJson6902", "patchesStrategicMerge", "replacements", "transformers"];

/// A kustomization's lists that make ConfigMaps and Secrets.
const GENERATOR_LISTS: [&str; 2] = ["configMapGenerator", "secretGenerator"];

/// The graph of what includes or patches what, on one side.
#[derive(Default)]
pub(super) struct Inclusions {
    /// What includes each path: the directory of a kustomization, or the file of an object of Flux or Argo CD.
    includers: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// The directories that have a kustomization.
    kustomizations: BTreeSet<PathBuf>,
    /// The directories whose kustomization is a Component, which only adds to the kustomizations that use it.
    components: BTreeSet<PathBuf>,
    /// The directories of the kustomizations that name each patch.
    patch_users: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// For each file, the names of the ConfigMaps and Secrets that are generated from it. A kustomization's own file is
    /// listed with everything that it generates, because it can contain literal values.
    generated: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The files that have routes, Gateways or policies, or a chart's values for them.
    routing_files: BTreeSet<PathBuf>,
}

impl Inclusions {
    pub(super) fn add_routing_file(&mut self, name: &Path) {
        self.routing_files.insert(name.to_owned());
    }

    /// Records what a document includes, patches and generates. The document is in the file `name` below `root`.
    pub(super) fn add(&mut self, document: &Document, name: &Path, root: &Path) {
        if !document.is_kustomization() {
            for path in application_paths(document, root) {
                self.includers.entry(path).or_default().insert(name.to_owned());
            }
            return;
        }

        let directory = directory_of(name);
        let paths = |lists: &'static [&str]| {
            let written = lists.iter().flat_map(|list| entries(document, list));
            written.filter_map(|entry| resolve(directory, entry))
        };
        for path in paths(&RESOURCE_LISTS) {
            self.includers.entry(path).or_default().insert(directory.to_owned());
        }
        for path in paths(&PATCH_LISTS) {
            self.patch_users.entry(path).or_default().insert(directory.to_owned());
        }

        self.add_generators(document, name);
        self.kustomizations.insert(directory.to_owned());
        if document.text("/kind") == Some("Component") {
            self.components.insert(directory.to_owned());
        }
    }

    fn add_generators(&mut self, kustomization: &Document, name: &Path) {
        let lists = GENERATOR_LISTS.iter().filter_map(|list| kustomization.content.get(list)?.as_array());
        for generator in lists.flatten() {
            let Some(object_name) = generator.get("name").and_then(Value::as_str) else { continue };
            let mut files = generator_inputs(generator, directory_of(name));
            // The kustomization itself can have literal values.
            files.push(name.to_owned());
            for file in files {
                self.generated.entry(file).or_default().insert(object_name.to_owned());
            }
        }
    }

    /// The names of the ConfigMaps and Secrets whose content comes from a file.
    pub(super) fn generated_from(&self, name: &Path) -> impl Iterator<Item = &String> {
        self.generated.get(name).into_iter().flatten()
    }

    pub(super) fn has_kustomization(&self, directory: &Path) -> bool {
        self.kustomizations.contains(directory)
    }

    /// Whether something includes the path, either directly or by including a directory above it. See `includers_of`.
    pub(super) fn is_included(&self, path: &Path) -> bool {
        self.includers_of(path).is_some()
    }

    /// The includers of the path itself, or else those of the nearest included directory above it.
    ///
    /// Including a plain directory includes every file below it. Including a directory with a kustomization only
    /// includes what the kustomization lists, so the search upwards stops at such a directory.
    fn includers_of(&self, path: &Path) -> Option<&BTreeSet<PathBuf>> {
        let directories = path.ancestors().skip(1).take_while(|directory| !self.has_kustomization(directory));
        [path].into_iter().chain(directories).find_map(|path| self.includers.get(path))
    }

    /// Whether nothing deploys a path.
    ///
    /// This follows what includes the path, then what includes that, and so on, until it reaches an *end*: a path that
    /// nothing includes. An end is normally a root that gets deployed directly, and one such end makes `path` deployed too.
    /// Two kinds of end are not deployed: a Component, and a path below a kustomization that does not list it.
    pub(super) fn is_left_out(&self, path: &Path) -> bool {
        let mut visited = BTreeSet::from([path]);
        let mut pending = vec![path];
        let mut has_undeployed_end = false;

        while let Some(path) = pending.pop() {
            let Some(includers) = self.includers_of(path) else {
                let is_below_kustomization =
                    path.ancestors().skip(1).any(|ancestor| self.has_kustomization(ancestor));
                if !is_below_kustomization && !self.components.contains(path) {
                    return false;
                }
                has_undeployed_end = true;
                continue;
            };
            for includer in includers {
                if visited.insert(includer) {
                    pending.push(includer);
                }
            }
        }

        // If there was no end at all, the inclusions form a cycle, as when Flux deploys its own Kustomization. Such a
        // cycle is deployed, so the result is `false`.
        has_undeployed_end
    }

    /// Whether routes, Gateways or policies are at or below a path, or in what it includes.
    pub(super) fn reaches_routing(&self, path: &Path) -> bool {
        let mut visited = BTreeSet::from([path]);
        let mut pending = vec![path];
        while let Some(path) = pending.pop() {
            if self.routing_files.iter().any(|file| file.starts_with(path)) {
                return true;
            }
            for (included, includers) in &self.includers {
                if includers.iter().any(|includer| includer.starts_with(path)) && visited.insert(included) {
                    pending.push(included);
                }
            }
        }
        false
    }

    /// Whether the patches of a directory's kustomization can apply to routes, Gateways or policies.
    pub(super) fn may_patch_routing(&self, directory: &Path) -> bool {
        if self.reaches_routing(directory) {
            return true;
        }

        // The patches of a Component apply to the objects of the kustomizations that use it.
        if !self.components.contains(directory) {
            return false;
        }
        self.includers.get(directory).is_some_and(|users| users.iter().any(|user| self.reaches_routing(user)))
    }

    /// Whether a kustomization whose patches can apply to routes, Gateways or policies names this file as a patch.
    pub(super) fn is_routing_patch(&self, name: &Path) -> bool {
        let Some(directories) = self.patch_users.get(name) else { return false };
        directories.iter().any(|directory| self.may_patch_routing(directory))
    }
}

/// The files that a generator of ConfigMaps or Secrets reads. `directory` is that of its kustomization.
fn generator_inputs(generator: &Value, directory: &Path) -> Vec<PathBuf> {
    let listed = ["envs", "files"].iter().filter_map(|list| generator.get(list)?.as_array()).flatten();
    let written = listed.chain(generator.get("env")).filter_map(Value::as_str);
    // An entry is `PATH` or `KEY=PATH`.
    let paths = written.filter_map(|entry| entry.rsplit('=').next());
    paths.filter_map(|path| resolve(directory, path)).collect()
}

pub(super) fn directory_of(name: &Path) -> &Path {
    name.parent().unwrap_or(Path::new(""))
}

/// The paths in one of a kustomization's lists, as written.
pub(super) fn entries<'d>(kustomization: &'d Document, list: &str) -> Vec<&'d str> {
    let items = kustomization.content.get(list).and_then(Value::as_array).into_iter().flatten();
    items.filter_map(|item| item.get("path").unwrap_or(item).as_str()).collect()
}

/// Joins a directory and a relative path, and resolves `.` and `..`. `None` if the result leaves the side's directory.
pub(super) fn resolve(directory: &Path, relative: &str) -> Option<PathBuf> {
    let mut path = directory.to_owned();
    for component in Path::new(relative).components() {
        match component {
            Component::Normal(name) => path.push(name),
            Component::CurDir => {}
            Component::ParentDir => {
                if !path.pop() {
                    return None;
                }
            }
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(path)
}

/// The directories below `root` that an object of Flux or Argo CD deploys.
pub(super) fn application_paths(document: &Document, root: &Path) -> Vec<PathBuf> {
    let Some(spec) = document.content.get("spec") else { return Vec::new() };

    // Flux has the path in the spec itself, and Argo CD in `source` or `sources`.
    let listed_sources = spec.get("sources").and_then(Value::as_array).into_iter().flatten();
    let sources = [spec].into_iter().chain(spec.get("source")).chain(listed_sources);
    let mut paths: Vec<PathBuf> =
        sources.filter_map(|source| below_root(source.get("path")?.as_str()?, root)).collect();
    // Flux's components are relative to its path.
    let components = spec.get("components").and_then(Value::as_array).into_iter().flatten();
    let components: Vec<PathBuf> =
        components.filter_map(|component| resolve(paths.first()?, component.as_str()?)).collect();
    paths.extend(components);
    paths
}

/// Converts the path in an object of Flux or Argo CD into one below `root`. `None` if there is no such directory.
///
/// The written path is relative to the top of the repository, but `root` may be a subdirectory. So the path may begin
/// with the last components of `root`: with the root `/repo/kubernetes`, the path `kubernetes/apps` becomes `apps`. The
/// longest such overlap is tried first.
fn below_root(written: &str, root: &Path) -> Option<PathBuf> {
    let path = resolve(Path::new(""), written.trim_start_matches('/'))?;
    let root = root.canonicalize().ok()?;
    for overlap in path.ancestors().filter(|prefix| root.ends_with(prefix)) {
        if let Ok(rest) = path.strip_prefix(overlap)
            && root.join(rest).is_dir()
        {
            return Some(rest.to_owned());
        }
    }
    None
}
