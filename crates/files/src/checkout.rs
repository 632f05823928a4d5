//! A GitOps repository as it is checked out, for `check --for cluster`. Nothing here is exact enough for serving.
//!
//! [`layout`] finds how Flux, Argo CD and kustomize deploy each file, and [`variables`] reads its objects accordingly.
//! [`patches`] are not applied. The fields that they change are *unknown*, as are those with a variable that has no value.

mod layout;
mod patches;
mod variables;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_api::admission::rules::NO_KIND;
use portcullis_api::references::PolicyTargetRef;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};

pub(crate) use self::layout::Deployment;
use self::layout::Layout;
use crate::contents::{self, Contents, Definition, mentions_gateway_api};
use crate::positions::at;
use crate::rules::{
    ENCRYPTED_OBJECT, HELM_CHART, KUSTOMIZATION, KUSTOMIZE_PATCH, NOT_AN_OBJECT, NOT_CHECKED, NOT_UTF8,
    NOT_YAML, PLACEHOLDER, PROTECTION_NOT_CHECKED, TEMPLATE,
};
use crate::yaml::Location;

/// How much is parsed for the further deployments of one file.
const MAX_REREAD_BYTES: usize = 2 << 20;

/// How a file starts that git-crypt has not decrypted.
const GIT_CRYPT: &[u8] = b"\0GITCRYPT";

/// For each object, the fields that may have another value in a cluster. `metadata` means that a reference to the object may
/// find another one there.
pub type UnknownFields = BTreeMap<ObjectKey, Vec<FieldPath>>;

/// Turns a diagnostic into one that says that its subject could not be checked.
#[must_use]
pub fn not_checked(diagnostic: Diagnostic, may_protect: bool) -> Diagnostic {
    let may_protect = may_protect || diagnostic.object.as_ref().is_some_and(|key| key.kind.can_protect());
    let rule = if may_protect { &PROTECTION_NOT_CHECKED } else { &NOT_CHECKED };
    Diagnostic { rule, message: format!("not checked: {}", diagnostic.message), hint: None, ..diagnostic }
}

fn note(path: FieldPath, message: impl Into<String>) -> Diagnostic {
    Diagnostic::new(&NOT_CHECKED, path, message)
}

#[derive(Default)]
pub(crate) struct Checkout {
    layout: Layout,
    /// The first definition of each object, and the root of its deployment.
    first: HashMap<ObjectKey, (PathBuf, Definition)>,
    /// The policies that a further deployment of their file puts into another namespace.
    copied_policies: HashSet<ObjectKey>,
    pub(crate) unknown: UnknownFields,
}

impl Checkout {
    /// Reads what deploys these files. Call it before [`Checkout::read`].
    pub(crate) fn index(&mut self, files: &[PathBuf]) {
        self.layout = Layout::read(files);
    }

    /// As [`contents::read`] for the file at `path`, which diagnostics call `file`.
    pub(crate) fn read(
        &mut self,
        path: &Path,
        file: &Arc<PathBuf>,
        bytes: &[u8],
        namespace: Option<&str>,
    ) -> Contents {
        let text = lossy_text(bytes);
        let skipped = |why: &str, may_protect| {
            let diagnostic =
                not_checked(note(FieldPath::ROOT, why).at(at(file, Location::START)), may_protect);
            Contents { diagnostics: vec![diagnostic], ..Contents::default() }
        };
        if bytes.starts_with(GIT_CRYPT) {
            return skipped("encrypted with git-crypt", !is_named_as_secret(file));
        } else if self.layout.is_patch(path) {
            return skipped("a kustomize patch", mentions_protection(&text));
        }

        let (first, others) = self.layout.deployments_of(path, &text);
        let mut contents = read_as(&first, file, bytes, namespace);
        let mut keys: Vec<ObjectKey> = contents.definitions.iter().map(|it| it.key.clone()).collect();
        self.define_all(&mut contents, &first);
        if keys.is_empty() {
            return contents;
        }

        let max_others = MAX_REREAD_BYTES / bytes.len().max(1);
        if others.len() > max_others {
            let why = format!("all but {} of its {} users", max_others + 1, others.len() + 1);
            contents.diagnostics.extend(skipped(&why, mentions_protection(&text)).diagnostics);
        }
        for deployment in others.iter().take(max_others) {
            let mut further = read_as(deployment, file, bytes, namespace);
            self.retain_new_objects(&mut further, deployment, &keys);
            keys.extend(further.definitions.iter().map(|it| it.key.clone()));
            self.define_all(&mut further, deployment);
            contents.definitions.append(&mut further.definitions);
            contents.diagnostics.append(&mut further.diagnostics);
        }
        contents
    }

    /// Keeps what a further deployment of a file adds to the objects with these keys. The same name in another namespace is
    /// taken for another cluster's overlay, unless a Component adds it, or it is a policy that has a target there.
    fn retain_new_objects(&mut self, contents: &mut Contents, deployment: &Deployment, keys: &[ObjectKey]) {
        let is_new = |key: &ObjectKey| {
            let mut namesakes = keys.iter().filter(|known| known.kind == key.kind && known.name == key.name);
            !namesakes.any(|known| !deployment.is_component || known.namespace == key.namespace)
        };
        contents.diagnostics.retain(|found| found.object.as_ref().is_some_and(is_new));
        contents.definitions.retain(|Definition { key, object, .. }| {
            if is_new(key) {
                return true;
            }
            let is_policy = object.as_ref().is_some_and(|object| object.policy().is_some());
            let is_copy = is_policy && !keys.contains(key) && !self.first.contains_key(key);
            if is_copy {
                self.copied_policies.insert(key.clone());
            }
            is_copy
        });
    }

    /// Removes the copies of policies that name none of these objects. Call it once all files are read.
    pub(crate) fn remove_unused_copies(&self, objects: &mut Vec<Object>) {
        objects.retain(|object| {
            let key = object.key();
            let Some(policy) = object.policy().filter(|_| self.copied_policies.contains(&key)) else {
                return true;
            };
            let is_defined = |target: &PolicyTargetRef| {
                let kind = Kind::of(target.group.as_str(), target.kind.as_str());
                kind.is_some_and(|kind| {
                    self.first.contains_key(&ObjectKey::new(kind, &key.namespace, target.name.as_str()))
                })
            };
            !policy.target_selectors.is_empty() || policy.references().any(is_defined)
        });
    }

    /// Replaces the definitions that another deployment has made first by notes.
    fn define_all(&mut self, contents: &mut Contents, deployment: &Deployment) {
        contents.definitions.retain(|definition| {
            let unknown = contents.unknown.remove(&definition.key).unwrap_or_default();
            self.define(definition, &deployment.root, unknown)
                .map_err(|note| contents.diagnostics.push(*note))
                .is_ok()
        });
    }

    /// Records a definition. The error is a note, if another deployment has defined the object first.
    fn define(
        &mut self,
        definition: &Definition,
        root: &Path,
        unknown: Vec<FieldPath>,
    ) -> Result<(), Box<Diagnostic>> {
        let Definition { key, object, source, .. } = definition;
        let (first_root, first) =
            self.first.entry(key.clone()).or_insert_with(|| (root.to_owned(), definition.clone()));
        let fields = self.unknown.entry(key.clone()).or_default();
        if first_root == root {
            fields.extend(unknown);
            return Ok(());
        }
        let differs = first.object != *object;
        fields.extend(differs.then(|| FieldPath::of("metadata")));
        let message = format!(
            "its references, because another overlay defines it at {}",
            first.source.locate(&FieldPath::ROOT)
        );
        let note = note(FieldPath::ROOT, message).at(source.locate(&FieldPath::ROOT));
        Err(Box::new(not_checked(note, differs && key.kind.can_protect()).about(key.clone())))
    }
}

fn lossy_text(bytes: &[u8]) -> Cow<'_, str> {
    contents::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes))
}

/// A file's objects as one deployment would apply them.
fn read_as(deployment: &Deployment, file: &Arc<PathBuf>, bytes: &[u8], namespace: Option<&str>) -> Contents {
    let text = lossy_text(bytes);
    let mut contents = contents::read(file, bytes, namespace, Some(deployment))
        .unwrap_or_else(|unusable| Contents { diagnostics: unusable.diagnostics, ..Contents::default() });
    contents.patches.clear();
    for Definition { key, object, .. } in &contents.definitions {
        let patched = deployment.patches.iter().flat_map(|patch| patch.fields_of(key)).cloned();
        let is_uncertain = object.is_none() || deployment.has_other_namespaces;
        contents
            .unknown
            .entry(key.clone())
            .or_default()
            .extend(patched.chain(is_uncertain.then(|| FieldPath::of("metadata"))));
    }
    let diagnostics = contents.diagnostics.into_iter().filter(|found| found.rule != &KUSTOMIZATION);
    contents.diagnostics = diagnostics.map(|found| relaxed(found, file, &text, &contents.unknown)).collect();
    contents
}

/// Replaces an error that only says that the file is not rendered, or is another tool's.
fn relaxed(found: Diagnostic, file: &Path, text: &str, unknown: &UnknownFields) -> Diagnostic {
    if [&TEMPLATE, &PLACEHOLDER, &KUSTOMIZE_PATCH, &HELM_CHART].contains(&found.rule) {
        return not_checked(found, mentions_protection(text));
    } else if found.rule == &ENCRYPTED_OBJECT {
        let may_protect = found.object.is_none() && !is_named_as_secret(file);
        return not_checked(found, may_protect);
    }
    let is_irrelevant = if [&NOT_YAML, &NOT_UTF8, &NOT_AN_OBJECT].contains(&found.rule) {
        !mentions_gateway_api(text)
            && !text.lines().filter_map(|line| line.strip_prefix("kind:")).any(is_known_kind)
    } else if let Some(document) = found.document.as_ref().filter(|_| found.rule == &NO_KIND) {
        let is_object = document.name.is_some() && document.kind.as_deref().is_none_or(is_known_kind);
        !is_object && !document.api_version.as_deref().is_some_and(mentions_gateway_api)
    } else {
        let mut fields = found.object.iter().filter_map(|key| unknown.get(key)).flatten();
        found.is_error() && fields.any(|field| field.steps().len() > 1 && found.path.is_within(field))
    };
    if is_irrelevant { not_checked(found, false) } else { found }
}

/// An Ingress does not count, because it may be another controller's.
fn is_known_kind(name: &str) -> bool {
    Kind::ALL
        .iter()
        .any(|kind| kind.as_str() == name.trim() && !matches!(kind, Kind::Ingress | Kind::IngressClass))
}

fn mentions_protection(text: &str) -> bool {
    let kinds = Kind::ALL.iter().filter(|kind| kind.can_protect()).map(|kind| kind.as_str());
    kinds.chain(["ExternalAuth", "ExtensionRef", "caCertificateRefs"]).any(|word| text.contains(word))
}

/// The name is all that is known of an encrypted file. A missing Secret leaves nothing unprotected.
fn is_named_as_secret(file: &Path) -> bool {
    file.to_string_lossy().to_ascii_lowercase().contains("secret")
}
