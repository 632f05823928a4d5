//! Decides whether `diff` covers a change to a YAML document, or must list the change as "not compared".
//!
//! `diff` compares two *sides*, the old and the new configuration, by tracing sample requests through the objects that
//! it has loaded. That misses a change if the document was not loaded, or if a deployment tool transforms the document
//! before the cluster gets it. `Loaded` holds what is needed to recognize those cases on one side.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use portcullis_api::policy::PolicySpec;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_files::{TEST_FILE_KEY, decode_text, has_extension};

use super::Reason;
use super::documents::{self, Document};
use super::references::References;
use super::routing_words::has_routing_objects;
use super::tooling::Tooling;
use crate::diff::Configuration;

/// The API groups whose objects never lead to a route or policy. `reason_without_object` treats the groups that end in
/// `.k8s.io` the same, apart from Kustomize's and the kinds that Portcullis reads.
const INERT_GROUPS: [&str; 8] =
    ["", "apps", "autoscaling", "batch", "policy", "bitnami.com", "cert-manager.io", "monitoring.coreos.com"];
/// The kinds that are, or make, a Secret or ConfigMap.
const DATA_KINDS: [&str; 5] = ["Certificate", "ConfigMap", "ExternalSecret", "SealedSecret", "Secret"];
/// The fields in which those kinds name the Secret or ConfigMap. The first field that a document has is used.
const DATA_NAME_FIELDS: [&str; 3] = ["/spec/secretName", "/spec/target/name", "/metadata/name"];
/// The extensions of documentation and images, which no tool deploys.
const DOCUMENTATION_EXTENSIONS: [&str; 7] = ["adoc", "gif", "jpg", "md", "png", "rst", "svg"];

pub(super) struct Loaded<'c> {
    pub(super) configuration: &'c Configuration,
    /// The key of each loaded object, by the position of its document.
    pub(super) objects: HashMap<Position, ObjectKey>,
    /// The positions of the errors in loading.
    errors: BTreeSet<&'c Position>,
    /// What Kustomize, Flux and Argo CD will do with the files. Empty unless the manifests are for a cluster.
    pub(super) tooling: Tooling,
    /// The files that manifests refer to. Computed at first use, because most comparisons do not need them.
    references: OnceCell<References>,
    /// The text of each route, Gateway or policy that an error keeps from being loaded.
    broken_objects: OnceCell<Vec<(Position, String)>>,
}

impl<'c> Loaded<'c> {
    pub(super) fn new(configuration: &'c Configuration) -> Loaded<'c> {
        let offline = configuration.offline();

        let mut objects = HashMap::new();
        for key in offline.store.objects().map(Object::key) {
            if let Some(position) = offline.sources.locate(&key, &FieldPath::ROOT) {
                objects.insert(position, key);
            }
        }

        let errors = offline.admission.iter().filter(|diagnostic| diagnostic.is_error());
        let tooling = match &configuration.files {
            Some(files) if configuration.is_for_cluster() => Tooling::from_files(files),
            _ => Tooling::default(),
        };
        Loaded {
            configuration,
            objects,
            errors: errors.filter_map(|error| error.position.as_ref()).collect(),
            tooling,
            references: OnceCell::new(),
            broken_objects: OnceCell::new(),
        }
    }

    pub(super) fn directory(&self) -> Option<&'c Path> {
        self.configuration.files.as_ref()?.directory()
    }

    /// The name of one of the side's files, below its directory.
    pub(super) fn name_of<'p>(&self, position: &'p Position) -> &'p Path {
        let name = self.configuration.files.as_ref().and_then(|files| files.name_of(&position.file));
        name.unwrap_or(&position.file)
    }

    /// The text of one of the side's files. Empty if the file cannot be read.
    pub(super) fn text_of(&self, file: &Path) -> String {
        let bytes = self.configuration.files.as_ref().and_then(|files| files.read(file)).unwrap_or_default();
        decode_text(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes)).into_owned()
    }

    /// Whether a manifest may refer to a file, or a tool may find the file by convention. If the side is not a
    /// directory, that cannot be checked, and the result is `true`.
    pub(super) fn may_refer_to(&self, name: &Path) -> bool {
        let Some(files) = self.configuration.files.as_ref().filter(|files| files.directory().is_some())
        else {
            return true;
        };
        self.tooling.inclusions.is_included(name)
            || self.references.get_or_init(|| References::new(files)).contains(name)
    }

    /// Whether a file, such as a script or a list of users, becomes a ConfigMap or Secret that may be in use.
    pub(super) fn supplies_data(&self, name: &Path) -> bool {
        let mut generated = self.tooling.inclusions.generated_from(name);
        generated
            .any(|object| self.may_have_data_named(object) || self.tooling.value_sources.contains(object))
    }

    /// The key of a document's object, if that object is specific to routing: a route, a Gateway, a policy and the
    /// like. `None` for general Kubernetes kinds such as Service, Secret and EndpointSlice.
    pub(super) fn routing_key(&self, document: &Document) -> Option<&ObjectKey> {
        let key = self.objects.get(&document.position)?;
        let is_general_kind = key.kind.group().is_empty() || key.kind == Kind::EndpointSlice;
        if is_general_kind { None } else { Some(key) }
    }

    /// The position of a routing object that cannot be loaded, and that may refer to this document's object. The
    /// cluster may still hold a working version of the broken object. A change to this document could then remove that
    /// object's protection, and no sample would show it.
    pub(super) fn broken_referrer(&self, document: &Document) -> Option<&Position> {
        if !self.configuration.is_for_cluster() {
            return None;
        }
        let key = self.objects.get(&document.position).filter(|key| key.kind != Kind::Namespace)?;
        let broken_objects = self.broken_objects.get_or_init(|| self.find_broken_objects());
        broken_objects.iter().find(|(_, text)| may_refer_to_object(text, key)).map(|(position, _)| position)
    }

    /// The routes, Gateways and policies that are in files with errors and were not loaded, each with its text.
    fn find_broken_objects(&self) -> Vec<(Position, String)> {
        let files: BTreeSet<_> = self.errors.iter().map(|position| &position.file).collect();
        let mut broken = Vec::new();
        for file in files {
            let file_text = self.text_of(file);
            for Document { position, content } in documents::parse(file, Some(file_text.as_bytes())) {
                let text = if content.is_null() { file_text.clone() } else { content.to_string() };
                if !self.objects.contains_key(&position) && has_routing_objects(&text) {
                    broken.push((position, text));
                }
            }
        }
        broken
    }

    /// Why a change of these fields of a document is not compared. `None` if it is compared, or cannot matter.
    pub(super) fn reason(&self, document: &Document, fields: &[FieldPath]) -> Option<Reason> {
        let key = self.objects.get(&document.position);
        let is_other_kind = document.kind().is_some() && !document.is_of_own_kind();
        if key.is_none() && !is_other_kind && self.has_error_at_or_after(&document.position) {
            return Some(Reason::NotLoaded);
        }

        // The remaining reasons are about deployment tools. With `portcullis run` there are no such tools: it serves
        // exactly what it loads.
        if !self.configuration.is_for_cluster() {
            return None;
        }

        if let Some(name) = data_name(document) {
            return self.reason_for_data(document, key, name);
        }
        match key {
            Some(key) => self.reason_for_object(document, key, fields),
            None => reason_without_object(document, is_other_kind),
        }
    }

    /// The reason for a document that is, or produces, the Secret or ConfigMap `name`. `key` is `None` if the document
    /// was not loaded as an object.
    fn reason_for_data(&self, document: &Document, key: Option<&ObjectKey>, name: &str) -> Option<Reason> {
        // For example a SealedSecret: the comparison only has a placeholder for the Secret that it produces.
        let stands_for_placeholder = key.is_none() && self.may_have_data_named(name);
        if stands_for_placeholder || self.tooling.value_sources.contains(name) {
            return Some(Reason::UnknownContent);
        }
        if key.is_some_and(|key| self.is_in_another_overlay(key, document)) {
            return Some(Reason::NotRendered);
        }
        None
    }

    /// The reason for a document that was loaded as the object `key`.
    fn reason_for_object(
        &self,
        document: &Document,
        key: &ObjectKey,
        fields: &[FieldPath],
    ) -> Option<Reason> {
        // If patches select objects by their metadata, a change there can change which patches apply.
        let may_change_patches = self.tooling.selects_metadata
            && fields.iter().any(|field| field.is_within(&FieldPath::of("metadata")));
        if may_change_patches || self.is_any_unknown(key, fields) || self.is_in_another_overlay(key, document)
        {
            return Some(Reason::NotRendered);
        }

        let object = self.configuration.offline().store.get(key)?;
        if self.tooling.installs_charts && may_affect_unnamed_routes(object, fields) {
            return Some(Reason::OtherRoutes);
        }
        None
    }

    /// Whether another file, such as another Kustomize overlay, defines the same object. The loader uses one definition
    /// and reports a note at each of the others, so this looks for a note about the object in a different file.
    fn is_in_another_overlay(&self, key: &ObjectKey, document: &Document) -> bool {
        let notes =
            self.configuration.offline().admission.iter().filter(|note| note.object.as_ref() == Some(key));
        notes
            .filter_map(|note| note.position.as_ref())
            .any(|position| position.file != document.position.file)
    }

    /// Whether the file has an error at or after this position.
    fn has_error_at_or_after(&self, position: &Position) -> bool {
        self.errors.range::<Position, _>(position..).next().is_some_and(|error| error.file == position.file)
    }

    /// Whether any of the fields overlaps one whose value is unknown, because a variable or a patch sets it.
    fn is_any_unknown(&self, key: &ObjectKey, fields: &[FieldPath]) -> bool {
        let Some(unknown_fields) = self.configuration.unknown.get(key) else { return false };
        unknown_fields.iter().any(|unknown| fields.iter().any(|field| field.overlaps(unknown)))
    }

    /// Whether the side has a Secret or ConfigMap with this name, either real or a placeholder. The namespace is
    /// ignored, because a deployment tool may set it. A name with a variable (`$`) could be any name, so it always
    /// counts.
    fn may_have_data_named(&self, name: &str) -> bool {
        let store = &self.configuration.offline().store;
        let mut data = store.list(Kind::Secret).chain(store.list(Kind::ConfigMap));
        name.contains('$') || data.any(|object| *object.key().name == *name)
    }
}

/// Whether `text`, which belongs to an object that cannot be loaded, mentions the name of `key` or may select that
/// object by labels.
fn may_refer_to_object(text: &str, key: &ObjectKey) -> bool {
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c));
    let has_name = words.any(|word| word == &*key.name);
    has_name || (text.contains("targetSelectors") && text.contains(key.kind.as_str()))
}

/// Whether a change to these fields can affect routes that the object does not name. Those may include routes that a
/// chart creates, which the comparison does not see.
fn may_affect_unnamed_routes(object: &Object, fields: &[FieldPath]) -> bool {
    let has_field_in = |path: &str| fields.iter().any(|field| field.is_within(&FieldPath::ROOT.fields(path)));
    let changes_spec = has_field_in("spec") || fields.iter().any(FieldPath::is_root);
    match object.kind() {
        Kind::Namespace => has_field_in("metadata.labels"),
        Kind::Gateway | Kind::ListenerSet | Kind::ReferenceGrant => changes_spec,
        // These target a Service, which a chart's route may lead to.
        Kind::BackendTlsPolicy | Kind::XBackendTrafficPolicy => changes_spec,
        _ => changes_spec && object.policy().is_some_and(reaches_unnamed_routes),
    }
}

/// Whether a policy has a selector, or targets something other than a route, such as a Gateway.
fn reaches_unnamed_routes(policy: &PolicySpec) -> bool {
    !policy.target_selectors.is_empty()
        || policy.references().any(|target| !target.kind.as_str().ends_with("Route"))
}

/// Why a document that was not loaded as an object is not compared. `None` if it cannot affect routing.
/// `is_other_kind` says that the document has a kind which Portcullis does not read.
fn reason_without_object(document: &Document, is_other_kind: bool) -> Option<Reason> {
    let is_documentation = has_extension(&*document.position.file, &DOCUMENTATION_EXTENSIONS);
    let is_route_test = document.content.get(TEST_FILE_KEY).is_some();
    if is_documentation || is_route_test {
        return None;
    }
    match document.kind() {
        // A document without a kind, or one of Kustomize's, is input to a tool.
        None | Some(("kustomize.config.k8s.io", _)) => Some(Reason::NotRendered),
        Some((_, "Pod")) => None,
        // A kind that Portcullis reads, in a document that it did not load, such as a patch.
        Some(_) if !is_other_kind => Some(Reason::NotRendered),
        Some((group, _)) if INERT_GROUPS.contains(&group) || group.ends_with(".k8s.io") => None,
        Some(_) => Some(Reason::OtherKind),
    }
}

/// The name of the Secret or ConfigMap that a document is or makes.
fn data_name(document: &Document) -> Option<&str> {
    let (_, kind) = document.kind()?;
    if !DATA_KINDS.contains(&kind) {
        return None;
    }
    DATA_NAME_FIELDS.into_iter().find_map(|pointer| document.text(pointer))
}
