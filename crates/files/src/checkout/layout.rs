//! What includes each file: kustomizations, Flux's Kustomizations and Argo CD's Applications.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::patches::Patch;
use crate::kustomize::{Kustomization, list, resolve_relative, text};
use crate::yaml::{self, Content, Node};
use crate::{contents, reader};

/// The inclusions that are followed from one file. They may form cycles.
const MAX_INCLUSIONS: usize = 256;

/// How a file reaches a cluster.
#[derive(Clone, Default)]
pub(crate) struct Deployment {
    /// What is applied as a whole. It cannot have an object twice.
    pub(super) root: PathBuf,
    /// Replaces the namespace of every object.
    pub(super) namespace: Option<String>,
    /// For the objects without one.
    pub(super) default_namespace: Option<String>,
    pub(super) has_other_namespaces: bool,
    /// The file is in a Kustomize Component, which adds to each of its users.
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

    /// Whether both make the same objects of this text.
    fn reads_like(&self, other: &Deployment, text: &str) -> bool {
        let names = self.variables.keys().chain(other.variables.keys());
        let mut differing = names.filter(|name| self.variables.get(*name) != other.variables.get(*name));
        self.has_namespace_of(other) && !differing.any(|name| text.contains(&format!("${{{name}")))
    }
}

/// Something that includes files and directories.
struct Includer {
    /// The file that defines it.
    file: PathBuf,
    /// A kustomization can be included itself. Flux and Argo CD apply what they include.
    is_kustomization: bool,
    settings: Deployment,
}

#[derive(Default)]
pub(super) struct Layout {
    /// By the file or directory that they include.
    includers: HashMap<PathBuf, Vec<Arc<Includer>>>,
    /// By their directories.
    kustomizations: HashMap<PathBuf, Arc<Includer>>,
    /// The components of each kustomization's directory. Their patches apply to its resources.
    components: HashMap<PathBuf, Vec<PathBuf>>,
    patch_files: HashSet<PathBuf>,
}

impl Layout {
    /// Errors are ignored here. They are reported when the files are read for their objects.
    pub(super) fn read(files: &[PathBuf]) -> Layout {
        let (mut layout, all) = (Layout::default(), files.iter().flat_map(|file| file.ancestors()).collect());
        for file in files {
            let is_named = file.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("kustomization"));
            let may_include =
                |text: &String| is_named || text.contains("kustomize.") || text.contains("argoproj.io/v");
            let text = read_text(file).filter(may_include).unwrap_or_default();
            yaml::parse(&text, |document| document.iter().for_each(|node| layout.add(file, node, &all)));
        }
        layout
    }

    /// `all` has the files that are checked, and their directories. Nothing else is read.
    fn add(&mut self, file: &Path, node: &Node, all: &HashSet<&Path>) {
        let group = text(node, "apiVersion").and_then(|version| version.split('/').next());
        if let Some(Kustomization { patches, .. }) = Kustomization::parse(file, node) {
            self.patch_files.extend(patches.iter().map(|patch| resolve_relative(file, patch)));
            self.add_kustomization(file, node, all);
        } else if let (Some("kustomize.toolkit.fluxcd.io" | "argoproj.io"), Some(spec)) =
            (group, node.get("spec"))
        {
            self.add_application(file, spec, all);
        }
    }

    fn add_kustomization(&mut self, file: &Path, node: &Node, all: &HashSet<&Path>) {
        let resolve = |name: &str| resolve_relative(file, name.as_ref());
        let paths = |key| list(node, key).iter().filter_map(Node::as_str).map(resolve);
        let folder = resolve(".");
        let settings = Deployment {
            root: folder.clone(),
            namespace: text(node, "namespace").map(str::to_owned),
            is_component: text(node, "kind") == Some("Component"),
            patches: Patch::all(node, &|name| read_text(all.get(resolve(name).as_path())?)),
            ..Deployment::default()
        };
        let includer = Arc::new(Includer { file: file.to_owned(), is_kustomization: true, settings });
        self.include(&includer, ["resources", "bases", "components"].into_iter().flat_map(paths));
        self.components.insert(folder.clone(), paths("components").collect());
        self.kustomizations.insert(folder, includer);
    }

    /// Adds a Kustomization of Flux or an Application of Argo CD. Their paths start at the repository's root.
    fn add_application(&mut self, file: &Path, spec: &Node, all: &HashSet<&Path>) {
        let sources = [spec].into_iter().chain(spec.get("source")).chain(list(spec, "sources"));
        for path in sources.filter_map(|source| text(source, "path")) {
            let candidates =
                file.ancestors().map(|below| resolve_relative(below, path.trim_start_matches('/').as_ref()));
            let Some(root) = candidates.filter(|it| all.contains(it.as_path())).last() else { continue };
            let components = list(spec, "components").iter().filter_map(Node::as_str);
            let components =
                components.map(|name| resolve_relative(&root.join("kustomization.yaml"), name.as_ref()));
            let settings = Deployment {
                root: root.clone(),
                namespace: text(spec, "targetNamespace").map(str::to_owned),
                default_namespace: spec
                    .get("destination")
                    .and_then(|it| text(it, "namespace"))
                    .map(str::to_owned),
                variables: variables(spec),
                patches: Patch::all(spec, &|_| None),
                ..Deployment::default()
            };
            let includer = Arc::new(Includer { file: file.to_owned(), is_kustomization: false, settings });
            self.include(&includer, components.chain([root.clone()]));
        }
    }

    fn include(&mut self, includer: &Arc<Includer>, paths: impl Iterator<Item = PathBuf>) {
        paths.for_each(|path| self.includers.entry(path).or_default().push(Arc::clone(includer)));
    }

    pub(super) fn is_patch(&self, file: &Path) -> bool {
        self.patch_files.contains(file) && !self.includers.contains_key(file)
    }

    /// The first way in which a file with this text is deployed, with the patches of all. Then those that give it another
    /// namespace or other variables.
    pub(super) fn deployments_of(&self, file: &Path, text: &str) -> (Deployment, Vec<Deployment>) {
        // A file that its directory's kustomization does not list is not applied with the others.
        let root = file.parent().filter(|folder| !self.kustomizations.contains_key(*folder)).unwrap_or(file);
        let start = Deployment { root: root.to_owned(), ..Deployment::default() };
        let (mut all, mut budget) = (Vec::new(), MAX_INCLUSIONS);
        self.follow(file, start, &mut budget, &mut all);

        let mut all = all.into_iter();
        let mut first = all.next().unwrap_or_default();
        let mut others: Vec<Deployment> = Vec::new();
        for other in all {
            first.has_other_namespaces |= !first.has_namespace_of(&other);
            first.patches.extend(other.patches.iter().cloned());
            if let Some(same) = others.iter_mut().find(|known| known.reads_like(&other, text)) {
                same.patches.extend(other.patches);
            } else if !first.reads_like(&other, text) {
                others.push(other);
            }
        }
        (first, others)
    }

    /// Collects the deployments of a path. `inner` has the settings of the kustomizations below it, which outer ones override.
    fn follow(&self, path: &Path, inner: Deployment, budget: &mut usize, all: &mut Vec<Deployment>) {
        // Without a kustomization, a directory includes all that is below it.
        let folders =
            path.ancestors().skip(1).take_while(|folder| !self.kustomizations.contains_key(*folder));
        let includers = [path].into_iter().chain(folders).find_map(|path| self.includers.get(path));
        let Some(includers) = includers.filter(|_| *budget > 0) else { return all.push(inner) };
        for Includer { file, is_kustomization, settings } in includers.iter().take(*budget).map(Arc::as_ref) {
            *budget = budget.saturating_sub(1);
            let mut outer = settings.clone();
            outer.is_component |= inner.is_component;
            outer.namespace = outer.namespace.or_else(|| inner.namespace.clone());
            let components = self
                .components
                .get(&settings.root)
                .into_iter()
                .flatten()
                .filter_map(|it| self.kustomizations.get(it));
            outer
                .patches
                .extend(components.flat_map(|it| &it.settings.patches).chain(&inner.patches).cloned());
            if *is_kustomization {
                self.follow(&settings.root, outer, budget, all);
            } else {
                // Repositories commonly have kustomize copy a Flux Kustomization's own namespace to `targetNamespace`.
                let first = |path: &Path| self.includers.get(path)?.first().filter(|it| it.is_kustomization);
                let mut outwards =
                    std::iter::successors(first(file), |it| first(&it.settings.root)).take(MAX_INCLUSIONS);
                let own_namespace = || outwards.find_map(|it| it.settings.namespace.clone());
                all.push(Deployment {
                    default_namespace: outer.default_namespace.or_else(own_namespace),
                    ..outer
                });
            }
        }
    }
}

fn variables(spec: &Node) -> BTreeMap<String, String> {
    let substitute = spec.get("postBuild").and_then(|it| it.get("substitute"));
    let Some(Content::Mapping(entries)) = substitute.map(|node| &node.content) else {
        return BTreeMap::new();
    };
    let values =
        entries.iter().filter_map(|entry| Some((entry.key.to_string(), entry.value.as_str()?.to_owned())));
    values.filter(|(_, value)| !value.contains("${")).collect()
}

fn read_text(file: &Path) -> Option<String> {
    Some(contents::decode(&reader::read(file).ok()?.0).ok()?.into_owned())
}
