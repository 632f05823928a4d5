//! Reads a GitOps repository as it is checked out, for `portcullis check --for cluster`.
//!
//! The files of such a repository are not yet what a cluster gets: Flux, Argo CD and kustomize first set namespaces,
//! substitute variables and apply patches. This module approximates that, so that a check does not report false errors.
//! What it cannot judge, it reports as "not checked". That is more serious if the object may hold a *protection*, such
//! as authentication. The result is not exact enough for serving.
//!
//! [`layout`] finds how each file is deployed, and [`variables`] reads its objects accordingly. A *deployment* is one
//! way in which a file is applied, so a file that several overlays include has several. [`patches`] are not applied.
//! The fields that they change are *unknown*, as are those with a variable that has no value.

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

/// A file is parsed again for each of its deployments. This limits the total bytes parsed for the deployments after the
/// first.
const MAX_REREAD_BYTES: usize = 2 << 20;

/// How a file starts that git-crypt has not decrypted.
const GIT_CRYPT: &[u8] = b"\0GITCRYPT";

/// For each object, the fields that may have another value in a cluster.
///
/// The path `metadata` has a special meaning: the object's identity is uncertain, so in a cluster a reference to it may
/// find a different object.
pub type UnknownFields = BTreeMap<ObjectKey, Vec<FieldPath>>;

/// Turns a diagnostic into one that says that its subject could not be checked.
///
/// The result has the more serious rule `PROTECTION_NOT_CHECKED` if `may_protect` is set, or if its object is of a kind
/// that can hold a protection.
#[must_use]
pub fn not_checked(diagnostic: Diagnostic, may_protect: bool) -> Diagnostic {
    let may_protect = may_protect || diagnostic.object.as_ref().is_some_and(|key| key.kind.can_protect());
    let rule = if may_protect { &PROTECTION_NOT_CHECKED } else { &NOT_CHECKED };
    Diagnostic { rule, message: format!("not checked: {}", diagnostic.message), hint: None, ..diagnostic }
}

/// A diagnostic about something that is not checked, without a position yet.
fn note(path: FieldPath, message: impl Into<String>) -> Diagnostic {
    Diagnostic::new(&NOT_CHECKED, path, message)
}

/// What is known about a repository while its files are read.
#[derive(Default)]
pub(crate) struct Checkout {
    layout: Layout,
    /// The first definition of each object, and the root directory of the deployment that made it.
    first_definitions: HashMap<ObjectKey, (PathBuf, Definition)>,
    /// The policies that exist only because a later deployment of their file puts them into another namespace.
    copied_policies: HashSet<ObjectKey>,
    pub(crate) unknown: UnknownFields,
}

impl Checkout {
    /// Finds out how these files are deployed. Call it before [`Checkout::read`].
    pub(crate) fn index(&mut self, files: &[PathBuf]) {
        self.layout = Layout::read(files);
    }

    /// Reads the objects of the file at `path` like [`contents::read`], but once for each way in which it is deployed.
    ///
    /// `file` is the name to use for the file in diagnostics.
    pub(crate) fn read(
        &mut self,
        path: &Path,
        file: &Arc<PathBuf>,
        bytes: &[u8],
        namespace: Option<&str>,
    ) -> Contents {
        let text = lossy_text(bytes);
        let only_note = |note| Contents { diagnostics: vec![note], ..Contents::default() };
        if bytes.starts_with(GIT_CRYPT) {
            // The contents cannot be read, so they may hold a protection, unless the name suggests that they are Secrets.
            return only_note(file_not_checked(file, "encrypted with git-crypt", !is_named_as_secret(file)));
        }
        if self.layout.is_patch(path) {
            return only_note(file_not_checked(file, "a kustomize patch", mentions_protection(&text)));
        }

        let (first, others) = self.layout.deployments_of(path, &text);
        let mut contents = read_as(&first, file, bytes, namespace);
        let mut keys: Vec<ObjectKey> =
            contents.definitions.iter().map(|definition| definition.key.clone()).collect();
        self.define_all(&mut contents, &first);
        if keys.is_empty() {
            return contents;
        }

        let max_others = MAX_REREAD_BYTES / bytes.len().max(1);
        if others.len() > max_others {
            // This completes the message "not checked: ...". The file's users are its deployments.
            let why = format!("all but {} of its {} users", max_others + 1, others.len() + 1);
            contents.diagnostics.push(file_not_checked(file, &why, mentions_protection(&text)));
        }

        for deployment in others.iter().take(max_others) {
            let mut later_contents = read_as(deployment, file, bytes, namespace);
            self.retain_new_objects(&mut later_contents, deployment, &keys);
            keys.extend(later_contents.definitions.iter().map(|definition| definition.key.clone()));
            self.define_all(&mut later_contents, deployment);
            contents.definitions.append(&mut later_contents.definitions);
            contents.diagnostics.append(&mut later_contents.diagnostics);
        }
        contents
    }

    /// Reduces the `contents` of a later deployment of a file to the objects that it adds. `keys` are the objects of
    /// the earlier deployments.
    ///
    /// An object that has the kind and name of one of `keys`, but another namespace, is normally dropped. A policy is
    /// kept as a *copy*, since it may protect something in that namespace. `remove_unused_copies` drops it later if it
    /// does not.
    fn retain_new_objects(&mut self, contents: &mut Contents, deployment: &Deployment, keys: &[ObjectKey]) {
        contents.diagnostics.retain(|diagnostic| {
            diagnostic.object.as_ref().is_some_and(|key| is_new_object(key, deployment, keys))
        });
        contents.definitions.retain(|Definition { key, object, .. }| {
            if is_new_object(key, deployment, keys) {
                return true;
            }
            let is_policy = object.as_ref().is_some_and(|object| object.policy().is_some());
            let is_copy = is_policy && !keys.contains(key) && !self.first_definitions.contains_key(key);
            if is_copy {
                self.copied_policies.insert(key.clone());
            }
            is_copy
        });
    }

    /// Removes the copies of policies that have no target in their namespace. Call it once all files are read.
    pub(crate) fn remove_unused_copies(&self, objects: &mut Vec<Object>) {
        objects.retain(|object| {
            let Some(policy) = object.policy() else { return true };
            let key = object.key();
            if !self.copied_policies.contains(&key) {
                return true;
            }
            !policy.target_selectors.is_empty()
                || policy.references().any(|target| self.is_defined(target, &key.namespace))
        });
    }

    /// Whether any file defines the target of a policy in `namespace`.
    fn is_defined(&self, target: &PolicyTargetRef, namespace: &Arc<str>) -> bool {
        let Some(kind) = Kind::of(target.group.as_str(), target.kind.as_str()) else { return false };
        self.first_definitions.contains_key(&ObjectKey::new(kind, namespace, target.name.as_str()))
    }

    /// Records the definitions in `contents`. If another deployment has already defined one of the objects, that
    /// definition is removed from `contents`, and a note is added instead.
    fn define_all(&mut self, contents: &mut Contents, deployment: &Deployment) {
        contents.definitions.retain(|definition| {
            let unknown = contents.unknown.remove(&definition.key).unwrap_or_default();
            match self.define(definition, &deployment.root, unknown) {
                Ok(()) => true,
                Err(note) => {
                    contents.diagnostics.push(*note);
                    false
                }
            }
        });
    }

    /// Records a definition that the deployment with this `root` makes, and its `unknown` fields.
    ///
    /// If another deployment has defined the object first, the error is a note that says so.
    fn define(
        &mut self,
        definition: &Definition,
        root: &Path,
        unknown: Vec<FieldPath>,
    ) -> Result<(), Box<Diagnostic>> {
        let Definition { key, object, source, .. } = definition;
        let (first_root, first) = self
            .first_definitions
            .entry(key.clone())
            .or_insert_with(|| (root.to_owned(), definition.clone()));
        let fields = self.unknown.entry(key.clone()).or_default();
        if first_root == root {
            fields.extend(unknown);
            return Ok(());
        }

        // If the two definitions differ, it is not known which one a cluster has. Mark the object's identity as unknown.
        let differs = first.object != *object;
        if differs {
            fields.push(FieldPath::of("metadata"));
        }
        let message = format!(
            "its references, because another overlay defines it at {}",
            first.source.locate(&FieldPath::ROOT)
        );
        let note = note(FieldPath::ROOT, message).at(source.locate(&FieldPath::ROOT));
        Err(Box::new(not_checked(note, differs && key.kind.can_protect()).about(key.clone())))
    }
}

/// Whether the object `key` of a later `deployment` of a file is new, compared with the objects `earlier_keys` of its
/// earlier deployments.
///
/// The same name in another namespace does not count as new, because that is usually an overlay for another cluster. A
/// kustomize Component is the exception: it is meant to be added to several namespaces of one cluster.
fn is_new_object(key: &ObjectKey, deployment: &Deployment, earlier_keys: &[ObjectKey]) -> bool {
    if deployment.is_component {
        return !earlier_keys.contains(key);
    }
    !earlier_keys.iter().any(|other| other.kind == key.kind && other.name == key.name)
}

/// A diagnostic at the start of `file`, which says that the file was not checked, and `why`.
fn file_not_checked(file: &Arc<PathBuf>, why: &str, may_protect: bool) -> Diagnostic {
    not_checked(note(FieldPath::ROOT, why).at(at(file, Location::START)), may_protect)
}

/// A file's text, with replacement characters if it is not valid in any encoding.
fn lossy_text(bytes: &[u8]) -> Cow<'_, str> {
    contents::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes))
}

/// A file's objects as one deployment would apply them.
fn read_as(deployment: &Deployment, file: &Arc<PathBuf>, bytes: &[u8], namespace: Option<&str>) -> Contents {
    let text = lossy_text(bytes);
    let mut contents = contents::read(file, bytes, namespace, Some(deployment))
        .unwrap_or_else(|unusable| Contents { diagnostics: unusable.diagnostics, ..Contents::default() });

    // If the file is a kustomization, `Layout` has taken its patches into account already.
    contents.patches.clear();

    for Definition { key, object, .. } in &contents.definitions {
        let unknown = contents.unknown.entry(key.clone()).or_default();
        unknown.extend(deployment.patches.iter().flat_map(|patch| patch.fields_of(key)).cloned());

        // The object's identity is uncertain if it was rejected, or if its file is deployed to several namespaces.
        if object.is_none() || deployment.has_other_namespaces {
            unknown.push(FieldPath::of("metadata"));
        }
    }

    // Kustomizations are followed here, so the warning about finding one is dropped.
    let diagnostics = contents.diagnostics.into_iter().filter(|diagnostic| diagnostic.rule != &KUSTOMIZATION);
    contents.diagnostics = diagnostics
        .map(|diagnostic| downgrade_expected_error(diagnostic, file, &text, &contents.unknown))
        .collect();
    contents
}

/// Turns an error into a "not checked" note if it only shows that the file is a template or patch that is not rendered
/// yet, or belongs to another tool. `text` is the text of `file`.
fn downgrade_expected_error(
    diagnostic: Diagnostic,
    file: &Path,
    text: &str,
    unknown: &UnknownFields,
) -> Diagnostic {
    if [&TEMPLATE, &PLACEHOLDER, &KUSTOMIZE_PATCH, &HELM_CHART].contains(&diagnostic.rule) {
        return not_checked(diagnostic, mentions_protection(text));
    }
    if diagnostic.rule == &ENCRYPTED_OBJECT {
        // If not even the object's kind is known, it may hold a protection. `not_checked` judges a known kind itself.
        let may_protect = diagnostic.object.is_none() && !is_named_as_secret(file);
        return not_checked(diagnostic, may_protect);
    }
    let may_protect = false;
    if is_irrelevant(&diagnostic, text, unknown) { not_checked(diagnostic, may_protect) } else { diagnostic }
}

/// Whether a diagnostic is about a file or document that is not meant for us, or about a field whose value is unknown.
fn is_irrelevant(diagnostic: &Diagnostic, text: &str, unknown: &UnknownFields) -> bool {
    // The file could not be parsed. It is ours only if its text mentions the Gateway API, or has a line with a kind
    // that we read.
    if [&NOT_YAML, &NOT_UTF8, &NOT_AN_OBJECT].contains(&diagnostic.rule) {
        let mut kinds = text.lines().filter_map(|line| line.strip_prefix("kind:"));
        return !mentions_gateway_api(text) && !kinds.any(is_known_kind);
    }

    if diagnostic.rule == &NO_KIND
        && let Some(document) = &diagnostic.document
    {
        let looks_like_object = document.name.is_some() && document.kind.as_deref().is_none_or(is_known_kind);
        return !looks_like_object && !document.api_version.as_deref().is_some_and(mentions_gateway_api);
    }

    // An error within an unknown field may not exist in the cluster. Top-level fields do not count: `metadata` only
    // marks an uncertain identity, and would otherwise excuse too much.
    let Some(fields) = diagnostic.object.as_ref().and_then(|key| unknown.get(key)) else { return false };
    diagnostic.is_error()
        && fields.iter().any(|field| field.steps().len() > 1 && diagnostic.path.is_within(field))
}

/// Whether `name` is a kind that we read. An Ingress does not count, because it may be another controller's.
fn is_known_kind(name: &str) -> bool {
    Kind::ALL
        .iter()
        .any(|kind| kind.as_str() == name.trim() && !matches!(kind, Kind::Ingress | Kind::IngressClass))
}

/// Whether a text has a word that suggests a protection, such as the name of a kind that can protect.
fn mentions_protection(text: &str) -> bool {
    let kinds = Kind::ALL.iter().filter(|kind| kind.can_protect()).map(|kind| kind.as_str());
    kinds.chain(["ExternalAuth", "ExtensionRef", "caCertificateRefs"]).any(|word| text.contains(word))
}

/// Whether a file's path has the word "secret". For an encrypted file, the path is the only clue to its contents.
///
/// Such a file probably has only Secrets. Not checking those is harmless: a missing Secret blocks requests, and opens
/// nothing.
fn is_named_as_secret(file: &Path) -> bool {
    file.to_string_lossy().to_ascii_lowercase().contains("secret")
}
