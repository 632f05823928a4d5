//! The documents that differ, but gave no object, or one that a cluster gets in another form.

use std::collections::HashMap;
use std::path::Path;

use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Kind, Position};
use serde_json::Value;

use super::accepted::{Candidate, Ground, Lists, is_schedule};
use super::chart_routes::ChartRoutes;
use super::documents::{self, Document, changed_fields, has_extension};
use super::loaded::Loaded;
use super::new_files::NewFiles;
use super::{Edit, Findings, NotCompared, Reason, charts, directives};
use crate::diff::{Both, Configuration, Side};

/// The parts of an image's reference, in charts and kustomizations.
const IMAGE_PARTS: [&str; 10] =
    ["digest", "name", "newName", "newTag", "pullPolicy", "registry", "repository", "sha", "tag", "version"];

/// Where the objects that a file has gained are, by their `spec`.
type AddedSpecs<'d> = HashMap<String, &'d Position>;

type Pair = Both<Option<Document>>;

/// What the documents that differ are judged with.
struct Context<'c> {
    loaded: &'c Both<Loaded<'c>>,
    added: AddedSpecs<'c>,
    new_files: Option<NewFiles>,
    chart_routes: ChartRoutes<'c>,
    lists: &'c Lists<'c>,
}

pub(super) fn find(configurations: Both<&Configuration>, lists: &Lists<'_>, findings: &mut Findings) {
    let loaded = configurations.map(|configuration| Loaded::new(configuration));
    let Both { old, new } = configurations;
    let ignored = &old.ignored_files(new) | &new.ignored_files(old);
    let files = configurations.map(|configuration| configuration.files.as_ref());
    let pairs = documents::differing(files, &ignored);

    let added = pairs.iter().filter(|pair| pair.old.is_none()).flat_map(|pair| &pair.new);
    let added = added.filter_map(|document| Some((spec(document)?, &document.position))).collect();
    let mut new_files = NewFiles::of(files, &ignored);
    if let Some(new_files) = &mut new_files {
        doubt_replacing_policies(&pairs, &loaded, new_files);
    }
    let context =
        Context { loaded: &loaded, added, new_files, chart_routes: ChartRoutes::new(&loaded), lists };
    for (item, ground) in pairs.iter().filter_map(|pair| context.judge(pair)) {
        findings.add(item, ground);
    }

    for (position, path) in &loaded.new.tooling.outside_paths {
        let item = NotCompared {
            reason: Reason::NotRead,
            position: Some(new.as_given(position).to_string()),
            object: None,
            change: Edit::Unknown,
            fields: Vec::new(),
            message: Some(format!("it includes {path}")),
        };
        // A change must not bring in files by an inclusion that it adds to an accepted path.
        let name = loaded.new.name_of(position);
        let is_same =
            |(at, included): &(Position, String)| loaded.old.name_of(at) == name && included == path;
        let is_unchanged = loaded.old.tooling.outside_paths.iter().any(is_same);
        findings.add(item, if is_unchanged { lists.for_path(name) } else { None });
    }
}

/// A new policy may make up for an edit of another object, and yet be deployed elsewhere, as by another overlay.
fn doubt_replacing_policies(pairs: &[Pair], loaded: &Both<Loaded<'_>>, new_files: &mut NewFiles) {
    if !pairs.iter().flat_map(|pair| &pair.old).any(|old| loaded.old.routing_key(old).is_some()) {
        return;
    }
    for new in pairs.iter().flat_map(|pair| &pair.new) {
        if loaded.new.routing_key(new).is_some_and(|key| key.kind.is_policy()) {
            new_files.doubt(loaded.new.name_of(&new.position));
        }
    }
}

impl Context<'_> {
    /// `None` if the change is compared, or cannot matter. Otherwise the item, and why it is accepted if it is.
    fn judge(&self, pair: &Pair) -> Option<(NotCompared, Option<Ground>)> {
        let loaded = self.loaded;
        let side = if pair.new.is_some() { Side::New } else { Side::Old };
        let document = pair.get(side).as_ref()?;
        let name = loaded.get(side).name_of(&document.position);
        let fields = self.relevant_fields(pair, document, name);
        fields.first()?;

        let (reason, message) = self.reason(pair, name, &fields)?;
        let ground = Candidate { pair, name, fields: &fields, loaded }.ground(reason, self.lists);
        let item = NotCompared {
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
            message,
        };
        Some((item, ground))
    }

    /// The fields that differ, without images and the lines of new files.
    fn relevant_fields(&self, pair: &Pair, document: &Document, name: &Path) -> Vec<FieldPath> {
        let mut fields = match pair {
            Both { old: Some(old), new: Some(new) } if !old.content.is_null() => {
                changed_fields(&old.content, &new.content, &FieldPath::ROOT)
            }
            _ => vec![FieldPath::ROOT],
        };
        // The image of a Wasm module may be a protection.
        if document.text("/kind") != Some(Kind::EnvoyExtensionPolicy.as_str()) {
            fields.retain(|field| {
                !is_image(field)
                    && !is_image_parameter(field, document)
                    && !has_other_images_only(field, pair)
            });
        }
        let inclusions = &self.loaded.new.tooling.inclusions;
        if let Some(part) =
            self.new_files.as_ref().and_then(|files| files.compared_part(pair, name, inclusions))
        {
            fields.retain(|field| !field.is_within(&part));
        }
        fields
    }

    /// Also returns more about the reason.
    fn reason(&self, pair: &Pair, name: &Path, fields: &[FieldPath]) -> Option<(Reason, Option<String>)> {
        let loaded = self.loaded;
        let reason_on = |side| loaded.get(side).reason(pair.get(side).as_ref()?, fields);
        if let Some(reason) = reason_on(Side::New).or_else(|| reason_on(Side::Old)) {
            let is_for_another_tool = matches!(reason, Reason::NotRendered | Reason::OtherKind);
            let update = if is_for_another_tool { self.chart_update(pair, fields) } else { None };
            return Some(update.unwrap_or((reason, None)));
        }

        for (side, document) in pair.sides() {
            if let Some(position) = document.as_ref().and_then(|it| loaded.get(side).broken_referrer(it)) {
                let position = loaded.get(side).configuration.as_given(position);
                return Some((
                    Reason::NotLoaded,
                    Some(format!("what may refer to it has an error, at {position}")),
                ));
            }
        }
        if let Some(message) = directives::find(pair, loaded) {
            return Some((Reason::NotApplied, Some(message)));
        }
        match pair {
            Both { old: Some(old), new: None } if has_moved(old, loaded, &self.added) => {
                Some((Reason::Moved, None))
            }
            Both { old: None, new: Some(new) } if self.is_unlisted(new, name) => {
                Some((Reason::NotListed, None))
            }
            _ => Some((Reason::ChartRoute, Some(self.chart_routes.shared_with(pair, fields)?))),
        }
    }

    /// The reason for a change of nothing but the versions of charts.
    fn chart_update(&self, pair: &Pair, fields: &[FieldPath]) -> Option<(Reason, Option<String>)> {
        let old = pair.old.as_ref()?;
        let new = pair.new.as_ref()?;
        let versions: Vec<&FieldPath> = fields.iter().filter(|field| !is_schedule(field, new)).collect();
        let is_version = |field: &&FieldPath| {
            charts::is_version(field, old, &self.loaded.old.tooling)
                && charts::is_version(field, new, &self.loaded.new.tooling)
        };
        if !versions.iter().all(is_version) {
            return None;
        }
        Some((Reason::ChartVersion, charts::describe(versions.first()?, old, new)))
    }

    /// Whether a new file is compared as if it were deployed, although its line is missing.
    fn is_unlisted(&self, document: &Document, name: &Path) -> bool {
        self.new_files.as_ref().is_some_and(|files| files.contains(name))
            && self.loaded.new.routing_key(document).is_some()
            && self.loaded.new.tooling.inclusions.is_left_out(name)
    }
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
