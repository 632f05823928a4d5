//! What loading has made of one side's documents, and so whether a change of one is compared.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_files::{TEST_FILE_KEY, decode_text};

use super::Reason;
use super::documents::{self, Document, has_extension};
use super::references::References;
use super::routing_words::has_routing_objects;
use super::tooling::Tooling;
use crate::diff::Configuration;

/// The API groups whose kinds make no route or policy. All that end in `.k8s.io` are among them too.
const INERT_GROUPS: [&str; 8] =
    ["", "apps", "autoscaling", "batch", "policy", "bitnami.com", "cert-manager.io", "monitoring.coreos.com"];
/// The kinds that are, or make, a Secret or ConfigMap.
const DATA_KINDS: [&str; 5] = ["Certificate", "ConfigMap", "ExternalSecret", "SealedSecret", "Secret"];
/// Where they have its name.
const DATA_NAMES: [&str; 3] = ["/spec/secretName", "/spec/target/name", "/metadata/name"];
const DOCUMENTATION: [&str; 7] = ["adoc", "gif", "jpg", "md", "png", "rst", "svg"];

pub(super) struct Loaded<'c> {
    pub(super) configuration: &'c Configuration,
    pub(super) objects: HashMap<Position, ObjectKey>,
    errors: BTreeSet<&'c Position>,
    pub(super) tooling: Tooling,
    /// Most comparisons do not need them.
    references: OnceCell<References>,
    /// The text of each route, Gateway or policy that an error keeps from being loaded.
    broken_objects: OnceCell<Vec<(Position, String)>>,
}

impl<'c> Loaded<'c> {
    pub(super) fn new(configuration: &'c Configuration) -> Loaded<'c> {
        let offline = configuration.offline();
        let located = |key: ObjectKey| Some((offline.sources.locate(&key, &FieldPath::ROOT)?, key));
        let errors = offline.admission.iter().filter(|found| found.is_error());
        Loaded {
            configuration,
            objects: offline.store.objects().filter_map(|object| located(object.key())).collect(),
            errors: errors.filter_map(|error| error.position.as_ref()).collect(),
            tooling: configuration
                .files
                .as_ref()
                .filter(|_| configuration.is_for_cluster())
                .map(Tooling::of)
                .unwrap_or_default(),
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

    /// Empty if the file cannot be read.
    pub(super) fn text_of(&self, file: &Path) -> String {
        let bytes = self.configuration.files.as_ref().and_then(|files| files.read(file)).unwrap_or_default();
        decode_text(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes)).into_owned()
    }

    /// Whether a manifest may refer to a file, or a tool may find it by itself.
    pub(super) fn may_refer_to(&self, name: &Path) -> bool {
        let Some(files) = self.configuration.files.as_ref().filter(|files| files.directory().is_some())
        else {
            return true;
        };
        self.tooling.inclusions.is_included(name)
            || self.references.get_or_init(|| References::of(files)).contains(name)
    }

    /// Whether a file, such as a script or a list of users, becomes a ConfigMap or Secret that may be in use.
    pub(super) fn supplies_data(&self, name: &Path) -> bool {
        let mut generated = self.tooling.inclusions.generated_from(name);
        generated.any(|object| self.is_assumed(object) || self.tooling.value_sources.contains(object))
    }

    /// The key of a document's object, if that is a route, a Gateway, a policy or another kind that only serves them.
    pub(super) fn routing_key(&self, document: &Document) -> Option<&ObjectKey> {
        let is_general = |kind: Kind| kind.group().is_empty() || kind == Kind::EndpointSlice;
        self.objects.get(&document.position).filter(|key| !is_general(key.kind))
    }

    /// Where an object is that cannot be loaded, and may refer to that of a document. A cluster may still have it, and
    /// lose its protection by the change.
    pub(super) fn broken_referrer(&self, document: &Document) -> Option<&Position> {
        if !self.configuration.is_for_cluster() {
            return None;
        }
        let key = self.objects.get(&document.position).filter(|key| key.kind != Kind::Namespace)?;
        let may_refer = |text: &str| {
            let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c));
            words.any(|word| word == &*key.name)
                || (text.contains("targetSelectors") && text.contains(key.kind.as_str()))
        };
        let broken_objects = self.broken_objects.get_or_init(|| self.find_broken_objects());
        broken_objects.iter().find(|(_, text)| may_refer(text)).map(|(position, _)| position)
    }

    fn find_broken_objects(&self) -> Vec<(Position, String)> {
        let files: BTreeSet<_> = self.errors.iter().map(|position| &position.file).collect();
        let mut found = Vec::new();
        for file in files {
            let whole = self.text_of(file);
            for Document { position, content } in documents::parse(file, Some(whole.as_bytes())) {
                let text = if content.is_null() { whole.clone() } else { content.to_string() };
                if !self.objects.contains_key(&position) && has_routing_objects(&text) {
                    found.push((position, text));
                }
            }
        }
        found
    }

    /// `None` if a change of these fields is compared, or cannot matter.
    pub(super) fn reason(&self, document: &Document, fields: &[FieldPath]) -> Option<Reason> {
        let key = self.objects.get(&document.position);
        let is_other_kind = document.kind().is_some() && !document.is_of_own_kind();
        if key.is_none() && !is_other_kind && self.has_error_from(&document.position) {
            return Some(Reason::NotLoaded);
        }
        // `run` serves only what it loads.
        if !self.configuration.is_for_cluster() {
            return None;
        }
        if let Some(name) = data_name(document) {
            let is_unknown =
                (key.is_none() && self.is_assumed(name)) || self.tooling.value_sources.contains(name);
            if is_unknown {
                return Some(Reason::UnknownContent);
            }
            return key.filter(|key| self.is_in_another_overlay(key, document)).map(|_| Reason::NotRendered);
        }
        let Some(key) = key else { return reason_without_object(document, is_other_kind) };
        let may_change_patches = self.tooling.selects_metadata
            && fields.iter().any(|field| field.is_within(&FieldPath::of("metadata")));
        if may_change_patches || self.is_any_unknown(key, fields) || self.is_in_another_overlay(key, document)
        {
            return Some(Reason::NotRendered);
        }
        let object = self.configuration.offline().store.get(key)?;
        (self.tooling.installs_charts && concerns_any_route(object, fields)).then_some(Reason::OtherRoutes)
    }

    /// That definition has a note, and takes the place of this one if it is removed.
    fn is_in_another_overlay(&self, key: &ObjectKey, document: &Document) -> bool {
        let notes =
            self.configuration.offline().admission.iter().filter(|note| note.object.as_ref() == Some(key));
        notes
            .filter_map(|note| note.position.as_ref())
            .any(|position| position.file != document.position.file)
    }

    /// Whether the rest of the file has an error.
    fn has_error_from(&self, position: &Position) -> bool {
        self.errors.range::<Position, _>(position..).next().is_some_and(|at| at.file == position.file)
    }

    fn is_any_unknown(&self, key: &ObjectKey, fields: &[FieldPath]) -> bool {
        let mut unknown = self.configuration.unknown.get(key).into_iter().flatten();
        unknown.any(|unknown| fields.iter().any(|field| field.is_within(unknown) || unknown.is_within(field)))
    }

    /// Whether the side has a Secret or ConfigMap that such a document could stand for. A tool may set its namespace.
    fn is_assumed(&self, name: &str) -> bool {
        let store = &self.configuration.offline().store;
        let mut data = store.list(Kind::Secret).chain(store.list(Kind::ConfigMap));
        name.contains('$') || data.any(|object| *object.key().name == *name)
    }
}

/// Whether these fields can matter to routes that the object does not name.
fn concerns_any_route(object: &Object, fields: &[FieldPath]) -> bool {
    let has_field_in =
        |names: &str| fields.iter().any(|field| field.is_within(&FieldPath::ROOT.fields(names)));
    let changes_spec = has_field_in("spec") || fields.iter().any(FieldPath::is_root);
    match object.kind() {
        Kind::Namespace => has_field_in("metadata.labels"),
        Kind::Gateway | Kind::ListenerSet | Kind::ReferenceGrant => changes_spec,
        // These target a Service, which a chart's route may lead to.
        Kind::BackendTlsPolicy | Kind::XBackendTrafficPolicy => changes_spec,
        _ => {
            changes_spec
                && object.policy().is_some_and(|policy| {
                    !policy.target_selectors.is_empty()
                        || policy.references().any(|target| !target.kind.as_str().ends_with("Route"))
                })
        }
    }
}

fn reason_without_object(document: &Document, is_other_kind: bool) -> Option<Reason> {
    if has_extension(&document.position.file, &DOCUMENTATION) || document.content.get(TEST_FILE_KEY).is_some()
    {
        return None;
    }
    match document.kind() {
        None | Some(("kustomize.config.k8s.io", _)) => Some(Reason::NotRendered),
        Some((_, "Pod")) => None,
        Some(_) if !is_other_kind => Some(Reason::NotRendered),
        Some((group, _)) if INERT_GROUPS.contains(&group) || group.ends_with(".k8s.io") => None,
        Some(_) => Some(Reason::OtherKind),
    }
}

/// The name of the Secret or ConfigMap that a document is or makes.
fn data_name(document: &Document) -> Option<&str> {
    document.kind().filter(|(_, kind)| DATA_KINDS.contains(kind))?;
    DATA_NAMES.into_iter().find_map(|pointer| document.text(pointer))
}
