//! The documents that differ, but gave no object, or one that a cluster gets in another form.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_files::TEST_FILE_KEY;
use serde_json::Value;

use super::documents::{self, Document, changed_fields, has_extension};
use super::tooling::Tooling;
use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side};

/// The API groups whose kinds make no route or policy. All that end in `.k8s.io` are among them too.
const INERT_GROUPS: [&str; 8] =
    ["", "apps", "autoscaling", "batch", "policy", "bitnami.com", "cert-manager.io", "monitoring.coreos.com"];
/// The kinds that are, or make, a Secret or ConfigMap.
const DATA_KINDS: [&str; 5] = ["Certificate", "ConfigMap", "ExternalSecret", "SealedSecret", "Secret"];
/// Where they have its name.
const DATA_NAMES: [&str; 3] = ["/spec/secretName", "/spec/target/name", "/metadata/name"];
const DOCUMENTATION: [&str; 7] = ["adoc", "gif", "jpg", "md", "png", "rst", "svg"];
/// The parts of an image's reference, in charts and kustomizations.
const IMAGE_PARTS: [&str; 9] =
    ["digest", "name", "newName", "newTag", "pullPolicy", "registry", "repository", "tag", "version"];

/// What loading has made of one side's documents.
struct Loaded<'c> {
    configuration: &'c Configuration,
    objects: HashMap<Position, ObjectKey>,
    errors: BTreeSet<&'c Position>,
    tooling: Tooling,
}

/// Where the objects that a file has gained are, by their `spec`.
type AddedSpecs<'d> = HashMap<String, &'d Position>;

pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let loaded = configurations.map(|configuration| Loaded::new(configuration));
    let Both { old, new } = configurations;
    let ignored = &old.ignored_files(new) | &new.ignored_files(old);
    let pairs =
        documents::differing(configurations.map(|configuration| configuration.files.as_ref()), &ignored);
    let added = pairs.iter().filter(|pair| pair.old.is_none()).flat_map(|pair| &pair.new);
    let added: AddedSpecs<'_> =
        added.filter_map(|document| Some((spec(document)?, &document.position))).collect();
    let unread = loaded.new.tooling.outside_paths.iter().map(|(position, path)| NotCompared {
        reason: Reason::NotRead,
        position: Some(configurations.new.as_given(position).to_string()),
        object: None,
        change: Edit::Unknown,
        fields: Vec::new(),
        message: Some(format!("it includes {path}")),
    });
    pairs.iter().filter_map(|pair| judge(pair, &loaded, &added)).chain(unread).collect()
}

fn judge(
    pair: &Both<Option<Document>>,
    loaded: &Both<Loaded<'_>>,
    added: &AddedSpecs<'_>,
) -> Option<NotCompared> {
    let mut fields = match pair {
        Both { old: Some(old), new: Some(new) } if !old.content.is_null() => {
            changed_fields(&old.content, &new.content, &FieldPath::ROOT)
        }
        _ => vec![FieldPath::ROOT],
    };
    let side = if pair.new.is_some() { Side::New } else { Side::Old };
    let document = pair.get(side).as_ref()?;
    // The image of a Wasm module may be a protection.
    if document.text("/kind") != Some(Kind::EnvoyExtensionPolicy.as_str()) {
        fields.retain(|field| {
            !is_image(field) && !is_image_parameter(field, document) && !has_other_images_only(field, pair)
        });
    }
    fields.first()?;

    let reason_on = |side| loaded.get(side).reason(pair.get(side).as_ref()?, &fields);
    let moved = || (side == Side::Old && has_moved(document, loaded, added)).then_some(Reason::Moved);
    let reason = reason_on(Side::New).or_else(|| reason_on(Side::Old)).or_else(moved)?;
    Some(NotCompared {
        reason,
        position: Some(loaded.get(side).configuration.as_given(&document.position).to_string()),
        object: document.name(),
        // A cluster is not asked for other kinds.
        change: if loaded.get(side.other()).configuration.is_cluster() {
            Edit::Unknown
        } else {
            Edit::of(pair)
        },
        fields: fields.iter().filter(|field| !field.is_root()).map(ToString::to_string).collect(),
        message: None,
    })
}

/// Whether an object that has left a file of a cluster's manifests is in another, under any name.
fn has_moved(document: &Document, loaded: &Both<Loaded<'_>>, added: &AddedSpecs<'_>) -> bool {
    let file_below_root = |side: Side| {
        let configuration = loaded.get(side).configuration;
        let root = configuration.files.as_ref()?.directory().filter(|_| configuration.is_for_cluster())?;
        let position = configuration
            .offline()
            .sources
            .locate(loaded.old.objects.get(&document.position)?, &FieldPath::ROOT);
        let position = position.as_ref().or_else(|| added.get(&spec(document)?).copied())?;
        Some(position.file.strip_prefix(root).ok()?.to_owned())
    };
    file_below_root(Side::Old).zip(file_below_root(Side::New)).is_some_and(|(old, new)| old != new)
}

fn spec(document: &Document) -> Option<String> {
    Some(document.content.get("spec")?.to_string())
}

impl<'c> Loaded<'c> {
    fn new(configuration: &'c Configuration) -> Loaded<'c> {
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
        }
    }

    /// `None` if a change of these fields is compared, or cannot matter.
    fn reason(&self, document: &Document, fields: &[FieldPath]) -> Option<Reason> {
        let key = self.objects.get(&document.position);
        let is_other_kind = document
            .kind()
            .is_some_and(|(group, kind)| Kind::of(group, kind).is_none() && !group.starts_with("gateway."));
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

/// Whether a field is a container's image, as in `image`, `initImage.tag` and `images[0].newTag`.
fn is_image(field: &FieldPath) -> bool {
    let mut names = field.steps().iter().rev().filter_map(|step| match step {
        Step::Field(name) | Step::Key(name) => Some(&**name),
        Step::Index(_) => None,
    });
    let names_image =
        |name: &str| ["image", "images", "imageName", "imageTag"].contains(&name) || name.ends_with("Image");
    names.next().is_some_and(|last| {
        names_image(last) || (IMAGE_PARTS.contains(&last) && names.next().is_some_and(names_image))
    })
}

/// Whether a field is the value of a Helm parameter of Argo CD, such as `image.tag`.
fn is_image_parameter(field: &FieldPath, document: &Document) -> bool {
    let [parameter @ .., Step::Field(last)] = field.steps() else { return false };
    let name = document.at(parameter).and_then(|parameter| parameter.get("name")?.as_str());
    **last == *"value" && name.is_some_and(|name| is_image(&FieldPath::ROOT.fields(name)))
}

/// Whether a field holds a chart's values as text, and those differ in nothing but images.
fn has_other_images_only(field: &FieldPath, pair: &Both<Option<Document>>) -> bool {
    let Some(Step::Field(name) | Step::Key(name)) = field.steps().last() else { return false };
    let file = Path::new(&**name);
    if **name != *"values" && !has_extension(file, &["yaml", "yml"]) {
        return false;
    }
    let values = |document: &Option<Document>| {
        let text = document.as_ref()?.at(field.steps())?.as_str()?;
        let [values] = <[Document; 1]>::try_from(documents::parse(file, Some(text.as_bytes()))).ok()?;
        Some(values.content).filter(Value::is_object)
    };
    let Some((old, new)) = values(&pair.old).zip(values(&pair.new)) else { return false };
    changed_fields(&old, &new, &FieldPath::ROOT).iter().all(is_image)
}
