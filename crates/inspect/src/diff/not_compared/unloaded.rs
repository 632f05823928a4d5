//! Lists the changed YAML documents whose effect `diff` cannot see.
//!
//! `diff` compares two *sides*, the old and the new configuration, by tracing sample requests through the objects that
//! it has loaded. That misses a document that was not loaded as an object, and one that a deployment tool transforms
//! before the cluster gets it. Each such document is reported as "not compared", unless there is a *ground* (a reason)
//! to accept the change as harmless.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Kind, ObjectKey, Position};
use portcullis_files::has_extension;
use serde_json::Value;

use super::accepted::{Candidate, Ground, Lists, is_schedule};
use super::chart_routes::ChartRoutes;
use super::documents::{self, Document, changed_fields};
use super::loaded::Loaded;
use super::new_files::NewFiles;
use super::{Edit, Findings, NotCompared, Reason, charts, directives};
use crate::diff::{Both, Configuration, Side};

/// The names of the fields that make up a container image's reference, in charts and kustomizations.
const IMAGE_PARTS: [&str; 10] =
    ["digest", "name", "newName", "newTag", "pullPolicy", "registry", "repository", "sha", "tag", "version"];

/// The positions of the documents that the new side adds, by the JSON of their `spec`. This recognizes an object that
/// was renamed and moved to another file.
type AddedSpecs<'d> = HashMap<String, &'d Position>;

/// The old and the new version of a document.
type Pair = Both<Option<Document>>;

/// Everything that is needed to judge a changed document.
struct Context<'c> {
    loaded: &'c Both<Loaded<'c>>,
    added: AddedSpecs<'c>,
    new_files: Option<NewFiles>,
    chart_routes: ChartRoutes<'c>,
    /// The lists of changes that the user accepts as harmless.
    lists: &'c Lists<'c>,
}

/// Adds to `findings` each differing document that is not compared, and each inclusion of files that were not read.
pub(super) fn find(configurations: Both<&Configuration>, lists: &Lists<'_>, findings: &mut Findings) {
    let loaded = configurations.map(|configuration| Loaded::new(configuration));
    let Both { old, new } = configurations;
    let ignored = &old.ignored_files(new) | &new.ignored_files(old);
    let files = configurations.map(|configuration| configuration.files.as_ref());
    let pairs = documents::differing(files, &ignored);

    let mut new_files = NewFiles::find(files, &ignored);
    if let Some(new_files) = &mut new_files {
        mark_policies_doubtful(&pairs, &loaded, new_files);
    }
    let added = added_specs(&pairs);
    let context =
        Context { loaded: &loaded, added, new_files, chart_routes: ChartRoutes::new(&loaded), lists };
    for (item, ground) in pairs.iter().filter_map(|pair| context.judge(pair)) {
        findings.add(item, ground);
    }

    add_outside_paths(&loaded, lists, findings);
}

fn added_specs(pairs: &[Pair]) -> AddedSpecs<'_> {
    let mut added = AddedSpecs::new();
    for pair in pairs {
        if let Both { old: None, new: Some(document) } = pair
            && let Some(spec) = spec(document)
        {
            added.insert(spec, &document.position);
        }
    }
    added
}

/// Lists the paths that the new side includes from outside its directory. Their files may have changed unseen.
fn add_outside_paths(loaded: &Both<Loaded<'_>>, lists: &Lists<'_>, findings: &mut Findings) {
    for (position, path) in &loaded.new.tooling.outside_paths {
        let item = NotCompared {
            reason: Reason::NotRead,
            position: Some(loaded.new.configuration.as_given(position).to_string()),
            object: None,
            change: Edit::Unknown,
            fields: Vec::new(),
            message: Some(format!("it includes {path}")),
        };

        // Only an inclusion that the old side has too can be accepted. Otherwise a change could bring in any files by
        // adding an inclusion to an accepted path.
        let name = loaded.new.name_of(position);
        let mut old_inclusions = loaded.old.tooling.outside_paths.iter();
        let is_unchanged = old_inclusions
            .any(|(old_position, old_path)| loaded.old.name_of(old_position) == name && old_path == path);
        let ground = if is_unchanged { lists.for_path(name) } else { None };
        findings.add(item, ground);
    }
}

/// If the change edits or removes a routing object, marks the files of all added or changed policies as doubtful. A
/// kustomization that starts to list a doubtful file is reported.
///
/// In the comparison, a new policy can appear to replace a protection that the edit removes. In the cluster it may not,
/// because the new policy may be deployed somewhere else, for example by another overlay.
fn mark_policies_doubtful(pairs: &[Pair], loaded: &Both<Loaded<'_>>, new_files: &mut NewFiles) {
    let mut old_versions = pairs.iter().filter_map(|pair| pair.old.as_ref());
    let edits_routing_object = old_versions.any(|old| loaded.old.routing_key(old).is_some());
    if !edits_routing_object {
        return;
    }

    for new in pairs.iter().filter_map(|pair| pair.new.as_ref()) {
        if loaded.new.routing_key(new).is_some_and(|key| key.kind.is_policy()) {
            new_files.mark_doubtful(loaded.new.name_of(&new.position));
        }
    }
}

impl Context<'_> {
    /// The item to list for a differing document, and the ground for accepting it, if there is one. `None` if the
    /// change is compared, or cannot matter.
    fn judge(&self, pair: &Pair) -> Option<(NotCompared, Option<Ground>)> {
        let loaded = self.loaded;
        let side = if pair.new.is_some() { Side::New } else { Side::Old };
        let document = pair.get(side).as_ref()?;
        let name = loaded.get(side).name_of(&document.position);
        let fields = self.relevant_fields(pair, document, name);
        if fields.is_empty() {
            return None;
        }

        let (reason, message) = self.reason(pair, name, &fields)?;
        let ground = Candidate { pair, name, fields: &fields, loaded }.ground(reason, self.lists);
        let item = NotCompared {
            reason,
            position: Some(loaded.get(side).configuration.as_given(&document.position).to_string()),
            object: document.name(),
            // Only the kinds that Portcullis reads are fetched from a cluster. So if the other side is a cluster, it is
            // unknown whether that side has this object.
            change: if loaded.get(side.other()).configuration.is_live_cluster() {
                Edit::Unknown
            } else {
                Edit::between(pair)
            },
            fields: fields.iter().filter(|field| !field.is_root()).map(ToString::to_string).collect(),
            message,
        };
        Some((item, ground))
    }

    /// The fields that differ and may matter to routing. Container images do not, and neither do the entries with which
    /// a kustomization lists new files.
    fn relevant_fields(&self, pair: &Pair, document: &Document, name: &Path) -> Vec<FieldPath> {
        let mut fields = match pair {
            Both { old: Some(old), new: Some(new) } if !old.content.is_null() => {
                changed_fields(&old.content, &new.content, &FieldPath::ROOT)
            }
            _ => vec![FieldPath::ROOT],
        };
        // In an EnvoyExtensionPolicy, an image holds a Wasm module, which may enforce access control. So a changed image
        // stays relevant there.
        if document.text("/kind") != Some(Kind::EnvoyExtensionPolicy.as_str()) {
            fields.retain(|field| {
                !is_image(field)
                    && !is_image_parameter(field, document)
                    && !differs_only_in_images(field, pair)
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

    /// Why the change of a document is not compared, with a message that says more. `None` if it is compared, or cannot
    /// matter. The first reason that applies is returned.
    fn reason(&self, pair: &Pair, name: &Path, fields: &[FieldPath]) -> Option<(Reason, Option<String>)> {
        let loaded = self.loaded;
        let reason_on = |side| loaded.get(side).reason(pair.get(side).as_ref()?, fields);
        if let Some(reason) = reason_on(Side::New).or_else(|| reason_on(Side::Old)) {
            let is_for_another_tool = matches!(reason, Reason::NotRendered | Reason::OtherKind);
            if is_for_another_tool && let Some(update) = self.chart_update(pair, fields) {
                return Some(update);
            }
            return Some((reason, None));
        }

        for (side, document) in pair.sides() {
            let Some(document) = document else { continue };
            if let Some(position) = loaded.get(side).broken_referrer(document) {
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
            _ => {
                let message = self.chart_routes.shared_with(pair, fields)?;
                Some((Reason::ChartRoute, Some(message)))
            }
        }
    }

    /// `Reason::ChartVersion` with a message that names the versions, if the only changes are chart versions and Flux's
    /// timing fields (such as `interval`).
    fn chart_update(&self, pair: &Pair, fields: &[FieldPath]) -> Option<(Reason, Option<String>)> {
        let old = pair.old.as_ref()?;
        let new = pair.new.as_ref()?;
        let changed: Vec<&FieldPath> = fields.iter().filter(|field| !is_schedule(field, new)).collect();
        let has_only_versions = changed.iter().all(|field| {
            charts::is_version(field, old, &self.loaded.old.tooling)
                && charts::is_version(field, new, &self.loaded.new.tooling)
        });
        if !has_only_versions {
            return None;
        }
        Some((Reason::ChartVersion, charts::describe(changed.first()?, old, new)))
    }

    /// Whether a routing object is in a new file that no deployed kustomization lists. The comparison assumes that the
    /// object is deployed, but the cluster will not get it.
    fn is_unlisted(&self, document: &Document, name: &Path) -> bool {
        self.new_files.as_ref().is_some_and(|files| files.contains(name))
            && self.loaded.new.routing_key(document).is_some()
            && self.loaded.new.tooling.inclusions.is_left_out(name)
    }
}

/// Whether an object that was removed from one file now appears in another file, possibly renamed. That matters because
/// the other file may not be deployed.
fn has_moved(old_document: &Document, loaded: &Both<Loaded<'_>>, added: &AddedSpecs<'_>) -> bool {
    let Some(key) = loaded.old.objects.get(&old_document.position) else { return false };
    let Some(old_file) = file_of_object(key, old_document, loaded.old.configuration, added) else {
        return false;
    };
    let Some(new_file) = file_of_object(key, old_document, loaded.new.configuration, added) else {
        return false;
    };
    old_file != new_file
}

/// The file in which a side defines an object, relative to the side's directory. If the side has no object with this
/// key, an added one with the document's `spec` counts as the same object, renamed.
///
/// `None` unless the side is a directory of a cluster's manifests.
fn file_of_object(
    key: &ObjectKey,
    document: &Document,
    configuration: &Configuration,
    added: &AddedSpecs<'_>,
) -> Option<PathBuf> {
    if !configuration.is_for_cluster() {
        return None;
    }
    let root = configuration.files.as_ref()?.directory()?;

    let position_by_key = configuration.offline().sources.locate(key, &FieldPath::ROOT);
    let position = match &position_by_key {
        Some(position) => position,
        None => *added.get(&spec(document)?)?,
    };
    Some(position.file.strip_prefix(root).ok()?.to_owned())
}

/// The document's `spec` as JSON text.
fn spec(document: &Document) -> Option<String> {
    Some(document.content.get("spec")?.to_string())
}

/// Whether a field is a container's image, as in `image`, `initImage.tag` and `images[0].newTag`.
fn is_image(field: &FieldPath) -> bool {
    let mut names = field.steps().iter().rev().filter_map(|step| match step {
        Step::Field(name) | Step::Key(name) => Some(&**name),
        Step::Index(_) => None,
    });
    let Some(last) = names.next() else { return false };
    if is_image_field_name(last) {
        return true;
    }
    let parent = names.next();
    IMAGE_PARTS.contains(&last) && parent.is_some_and(is_image_field_name)
}

fn is_image_field_name(name: &str) -> bool {
    ["image", "images", "imageName", "imageTag"].contains(&name) || name.ends_with("Image")
}

/// Whether a field is the value of a Helm parameter of Argo CD, such as `image.tag`.
fn is_image_parameter(field: &FieldPath, document: &Document) -> bool {
    let [parameter @ .., Step::Field(last)] = field.steps() else { return false };
    let name = document.at(parameter).and_then(|parameter| parameter.get("name")?.as_str());
    **last == *"value" && name.is_some_and(|name| is_image(&FieldPath::ROOT.fields(name)))
}

/// Whether a field holds a chart's values as text, and the old and the new values differ in nothing but images.
fn differs_only_in_images(field: &FieldPath, pair: &Both<Option<Document>>) -> bool {
    let Some(Step::Field(name) | Step::Key(name)) = field.steps().last() else { return false };
    let file = Path::new(&**name);
    if **name != *"values" && !has_extension(file, &["yaml", "yml"]) {
        return false;
    }

    let Some(old) = embedded_values(pair.old.as_ref(), field, file) else { return false };
    let Some(new) = embedded_values(pair.new.as_ref(), field, file) else { return false };
    changed_fields(&old, &new, &FieldPath::ROOT).iter().all(is_image)
}

/// Parses the text in a field as the YAML file `file`. `None` unless it is exactly one mapping.
fn embedded_values(document: Option<&Document>, field: &FieldPath, file: &Path) -> Option<Value> {
    let text = document?.at(field.steps())?.as_str()?;
    let [values] = <[Document; 1]>::try_from(documents::parse(file, Some(text.as_bytes()))).ok()?;
    if values.content.is_object() { Some(values.content) } else { None }
}
