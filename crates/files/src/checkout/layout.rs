//! Finds how each file of a GitOps repository is deployed, so that the file can be checked with the namespace,
//! variables and patches that it would get on its way to a cluster.
//!
//! An *includer* is a kustomization, a Kustomization of Flux or an Application of Argo CD. Starting at a file, this
//! module follows the includers outwards. Each chain of includers is one *deployment* of the file.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::patches::Patch;
use crate::kustomize::{Kustomization, list, resolve_relative, text};
use crate::yaml::{self, Content, Node};
use crate::{contents, reader};

/// The most inclusions that are followed from one file. A limit is needed because inclusions may form cycles.
const MAX_INCLUSIONS: usize = 256;

/// How a file reaches a cluster.
#[derive(Clone, Default)]
pub(crate) struct Deployment {
    /// The file or directory that is applied as a whole. Two definitions of an object under the same root are a
    /// mistake, whereas under different roots they are alternatives.
    pub(super) root: PathBuf,
    /// The namespace that replaces that of every object.
    pub(super) namespace: Option<String>,
    /// The namespace for the objects without one.
    pub(super) default_namespace: Option<String>,
    /// Whether the file is also deployed to other namespaces.
    pub(super) has_other_namespaces: bool,
    /// Whether the file is in a Kustomize Component, which adds its objects to each kustomization that uses it.
    pub(super) is_component: bool,
    /// Flux's `postBuild.substitute`.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) patches: Vec<Arc<Patch>>,
}

impl Deployment {
    pub(crate) fn sets_namespace(&self) -> bool {
        self.namespace.is_some() || self.default_namespace.is_some()
    }

    fn has_namespace_of(&self, other: &Deployment) -> bool {
        self.namespace == other.namespace && self.default_namespace == other.default_namespace
    }

    /// Whether both deployments make the same objects of a file with this text: they have the same namespace, and the same
    /// value for each variable that the text uses.
    fn reads_like(&self, other: &Deployment, text: &str) -> bool {
        if !self.has_namespace_of(other) {
            return false;
        }
        let names = self.variables.keys().chain(other.variables.keys());
        let mut differing = names.filter(|name| self.variables.get(*name) != other.variables.get(*name));
        !differing.any(|name| text.contains(&format!("${{{name}")))
    }
}

/// A kustomization, a Kustomization of Flux or an Application of Argo CD, which includes files and directories.
struct Includer {
    /// The file that defines the includer.
    file: PathBuf,
    /// Whether this is a kustomization, which can in turn be included by something else. Otherwise it is Flux or Argo CD,
    /// which apply what they include, so that the chain of includers ends.
    is_kustomization: bool,
    /// What the includer does to the objects that it includes.
    settings: Deployment,
}

/// Which files and directories of a repository are included by what.
#[derive(Default)]
pub(super) struct Layout {
    /// The includers, by the file or directory that they include.
    includers: HashMap<PathBuf, Vec<Arc<Includer>>>,
    /// The kustomizations, by their directories.
    kustomizations: HashMap<PathBuf, Arc<Includer>>,
    /// The components of each kustomization's directory. Their patches apply to its resources.
    components: HashMap<PathBuf, Vec<PathBuf>>,
    /// The files that a kustomization names as patches.
    patch_files: HashSet<PathBuf>,
}

impl Layout {
    /// Finds the includers in these files.
    ///
    /// Errors are ignored here. They are reported when the files are read for their objects.
    pub(super) fn read(files: &[PathBuf]) -> Layout {
        let checked_paths = files.iter().flat_map(|file| file.ancestors()).collect();
        let mut layout = Layout::default();
        for file in files {
            let text = read_text(file).filter(|text| may_define_includer(file, text)).unwrap_or_default();
            yaml::parse(&text, |document| {
                if let Ok(node) = &document {
                    layout.add(file, node, &checked_paths);
                }
            });
        }
        layout
    }

    /// Adds the document `node` of `file`, if it is an includer.
    ///
    /// `checked_paths` has the files that the user asked to check, and their directories. A path outside that set is
    /// never read.
    fn add(&mut self, file: &Path, node: &Node, checked_paths: &HashSet<&Path>) {
        if let Some(Kustomization { patches, .. }) = Kustomization::parse(file, node) {
            self.patch_files.extend(patches.iter().map(|patch| resolve_relative(file, patch)));
            self.add_kustomization(file, node, checked_paths);
            return;
        }

        let group = text(node, "apiVersion").and_then(|version| version.split('/').next());
        if matches!(group, Some("kustomize.toolkit.fluxcd.io" | "argoproj.io"))
            && let Some(spec) = node.get("spec")
        {
            self.add_application(file, spec, checked_paths);
        }
    }

    /// Adds the kustomization `node`, whose paths are relative to its `file`.
    fn add_kustomization(&mut self, file: &Path, node: &Node, checked_paths: &HashSet<&Path>) {
        let resolve = |name: &str| resolve_relative(file, name.as_ref());
        let paths = |key| list(node, key).iter().filter_map(Node::as_str).map(resolve);
        let folder = resolve(".");

        let settings = Deployment {
            root: folder.clone(),
            namespace: text(node, "namespace").map(str::to_owned),
            is_component: text(node, "kind") == Some("Component"),
            patches: Patch::all(node, &|name| read_text(checked_paths.get(resolve(name).as_path())?)),
            ..Deployment::default()
        };
        let includer = Arc::new(Includer { file: file.to_owned(), is_kustomization: true, settings });

        self.include(&includer, ["resources", "bases", "components"].into_iter().flat_map(paths));
        self.components.insert(folder.clone(), paths("components").collect());
        self.kustomizations.insert(folder, includer);
    }

    /// Adds a Kustomization of Flux or an Application of Argo CD. Their paths start at the repository's root.
    fn add_application(&mut self, file: &Path, spec: &Node, checked_paths: &HashSet<&Path>) {
        let sources = [spec].into_iter().chain(spec.get("source")).chain(list(spec, "sources"));
        for path in sources.filter_map(|source| text(source, "path")) {
            // The repository's root is not known. Try each directory above the file, and take the outermost in which
            // the path exists. (`resolve_relative` starts from the parent of its first argument.)
            let candidates = file
                .ancestors()
                .map(|ancestor| resolve_relative(ancestor, path.trim_start_matches('/').as_ref()));
            let Some(root) =
                candidates.filter(|candidate| checked_paths.contains(candidate.as_path())).last()
            else {
                continue;
            };

            let destination_namespace =
                spec.get("destination").and_then(|destination| text(destination, "namespace"));
            let settings = Deployment {
                root: root.clone(),
                namespace: text(spec, "targetNamespace").map(str::to_owned),
                default_namespace: destination_namespace.map(str::to_owned),
                variables: variables(spec),
                // These patches are written inline, so there is no file to read.
                patches: Patch::all(spec, &|_| None),
                ..Deployment::default()
            };
            let includer = Arc::new(Includer { file: file.to_owned(), is_kustomization: false, settings });

            let component_names = list(spec, "components").iter().filter_map(Node::as_str);
            let components =
                component_names.map(|name| resolve_relative(&root.join("kustomization.yaml"), name.as_ref()));
            self.include(&includer, components.chain([root.clone()]));
        }
    }

    /// Records that `includer` includes each of `paths`.
    fn include(&mut self, includer: &Arc<Includer>, paths: impl Iterator<Item = PathBuf>) {
        for path in paths {
            self.includers.entry(path).or_default().push(Arc::clone(includer));
        }
    }

    /// Whether a file is used only as a patch, and not as a resource too.
    pub(super) fn is_patch(&self, file: &Path) -> bool {
        self.patch_files.contains(file) && !self.includers.contains_key(file)
    }

    /// The ways in which a file with this text is deployed: the first deployment, and the others that matter.
    ///
    /// Another deployment matters only if it would make different objects of the text, because it has another namespace
    /// or other values for the text's variables. The patches of all deployments are added to the first, so that any
    /// field that one of them changes counts as unknown.
    pub(super) fn deployments_of(&self, file: &Path, text: &str) -> (Deployment, Vec<Deployment>) {
        // A file is normally applied with its directory. But if the directory has a kustomization that does not list
        // the file, the file stands alone. (If the file is listed, `follow` replaces this root.)
        let root = file.parent().filter(|folder| !self.kustomizations.contains_key(*folder)).unwrap_or(file);
        let start = Deployment { root: root.to_owned(), ..Deployment::default() };
        let mut deployments = Vec::new();
        let mut budget = MAX_INCLUSIONS;
        self.follow(file, start, &mut budget, &mut deployments);

        let mut deployments = deployments.into_iter();
        let mut first = deployments.next().unwrap_or_default();
        let mut others: Vec<Deployment> = Vec::new();
        for other in deployments {
            first.has_other_namespaces |= !first.has_namespace_of(&other);
            first.patches.extend(other.patches.iter().cloned());
            if let Some(same) = others.iter_mut().find(|earlier| earlier.reads_like(&other, text)) {
                same.patches.extend(other.patches);
            } else if !first.reads_like(&other, text) {
                others.push(other);
            }
        }
        (first, others)
    }

    /// Follows the includers of `path` outwards, and adds a deployment to `deployments` for each chain of includers that ends.
    ///
    /// `inner` has the settings of the kustomizations passed so far, which outer ones override. `budget` is the number
    /// of inclusions that may still be followed.
    fn follow(&self, path: &Path, inner: Deployment, budget: &mut usize, deployments: &mut Vec<Deployment>) {
        let includers = match self.includers_of(path) {
            Some(includers) if *budget > 0 => includers,
            _ => {
                deployments.push(inner);
                return;
            }
        };

        for includer in includers.iter().take(*budget) {
            *budget = budget.saturating_sub(1);
            let mut outer = self.outer_deployment(&includer.settings, &inner);
            if includer.is_kustomization {
                self.follow(&includer.settings.root, outer, budget, deployments);
                continue;
            }

            // Repositories commonly use a kustomize replacement to copy a Flux Kustomization's own namespace to its
            // `targetNamespace`. Replacements are not applied here, so assume that this namespace is the default for
            // the objects.
            if outer.default_namespace.is_none() {
                outer.default_namespace = self.kustomized_namespace(&includer.file);
            }
            deployments.push(outer);
        }
    }

    /// What includes `path`, or else the closest directory above it that is included.
    ///
    /// Including a directory includes all files below it, unless the directory has a kustomization, which lists its
    /// files itself. So the search upwards stops at a directory with a kustomization.
    fn includers_of(&self, path: &Path) -> Option<&Vec<Arc<Includer>>> {
        let folders =
            path.ancestors().skip(1).take_while(|folder| !self.kustomizations.contains_key(*folder));
        [path].into_iter().chain(folders).find_map(|path| self.includers.get(path))
    }

    /// The deployment that results when an includer with these `settings` includes `inner`.
    fn outer_deployment(&self, settings: &Deployment, inner: &Deployment) -> Deployment {
        let mut outer = settings.clone();
        outer.is_component |= inner.is_component;
        outer.namespace = outer.namespace.or_else(|| inner.namespace.clone());

        for folder in self.components.get(&settings.root).into_iter().flatten() {
            if let Some(component) = self.kustomizations.get(folder) {
                outer.patches.extend_from_slice(&component.settings.patches);
            }
        }
        outer.patches.extend_from_slice(&inner.patches);
        outer
    }

    /// The namespace that kustomize gives to the objects of `file`. It comes from the closest kustomization that sets
    /// one. If several include the same path, only the first is followed.
    fn kustomized_namespace(&self, file: &Path) -> Option<String> {
        let mut path = file;
        for _ in 0..MAX_INCLUSIONS {
            let includer = self.includers.get(path)?.first()?;
            if !includer.is_kustomization {
                return None;
            }
            if let Some(namespace) = &includer.settings.namespace {
                return Some(namespace.clone());
            }
            path = &includer.settings.root;
        }
        None
    }
}

/// Whether a file with this text is worth parsing for includers.
fn may_define_includer(file: &Path, text: &str) -> bool {
    let is_named_kustomization =
        file.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("kustomization"));
    is_named_kustomization || text.contains("kustomize.") || text.contains("argoproj.io/v")
}

/// The variables in Flux's `postBuild.substitute`. A variable whose value contains another variable is left out, so
/// that it counts as unknown.
fn variables(spec: &Node) -> BTreeMap<String, String> {
    let substitute = spec.get("postBuild").and_then(|post_build| post_build.get("substitute"));
    let Some(Content::Mapping(entries)) = substitute.map(|node| &node.content) else {
        return BTreeMap::new();
    };
    let values =
        entries.iter().filter_map(|entry| Some((entry.key.to_string(), entry.value.as_str()?.to_owned())));
    values.filter(|(_, value)| !value.contains("${")).collect()
}

/// A file's text. `None` if it cannot be read or decoded.
fn read_text(file: &Path) -> Option<String> {
    let (bytes, _) = reader::read(file).ok()?;
    let text = contents::decode(&bytes).ok()?;
    Some(text.into_owned())
}
