//! Removes a site, and the objects and files that a change leaves unused.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::backends::slices;
use super::certificates::used_cas;
use super::edits::Edit;
use super::fields::Fields;
use super::folder::{Folder, IGNORE_FILE};
use super::manifest::{GATEWAY, GATEWAY_CLASS, Manifest, ObjectId, PARENTS, SECRET, TARGETS};
use super::policy_file;
use crate::init::manifests::{CLASS_COMMENT, HEADER};
use crate::init::{CA_CERTIFICATE_FILE, CA_KEY_FILE, CLASS_FILE};

/// The kinds that do nothing unless another object refers to them.
const REFERENT_KINDS: [&str; 6] =
    ["Service", "Backend", SECRET, "ConfigMap", "HTTPRouteFilter", "EnvoyProxy"];

/// What is in use before a change.
pub(super) struct Usage {
    objects: BTreeSet<ObjectId>,
    cas: BTreeSet<PathBuf>,
}

impl Usage {
    pub(super) fn new(folder: &Folder, edits: &[Edit]) -> Usage {
        let mut objects = referents(folder);
        for edit in edits {
            if let Edit::NoPolicy(file, text) = edit {
                let kept = policy_file::referents(file, text);
                objects.retain(|id| !kept.iter().any(|own| own.kind == id.kind && own.name == id.name));
            }
        }
        Usage { objects, cas: used_cas(folder) }
    }

    /// Removes what was in use and no longer is. What nothing used before is the user's, and stays.
    pub(super) fn remove_unused(&self, folder: &mut Folder) -> Result<(), FatalError> {
        loop {
            let used = referents(folder);
            let Some(unused) = self.objects.difference(&used).find(|id| folder.get(id).is_some()) else {
                break;
            };
            for slice in slices(folder, unused).map(|slice| slice.id.clone()).collect::<Vec<_>>() {
                folder.remove(&slice)?;
            }
            remove_with_dependents(folder, unused)?;
        }
        for directory in self.cas.difference(&used_cas(folder)) {
            for name in [CA_CERTIFICATE_FILE, CA_KEY_FILE] {
                folder.open(&directory.join(name))?.replace("");
            }
        }
        remove_lone_ignore_files(folder)
    }
}

fn referents(folder: &Folder) -> BTreeSet<ObjectId> {
    folder.manifests().flat_map(referents_of).collect()
}

pub(super) fn referents_of(manifest: &Manifest) -> BTreeSet<ObjectId> {
    let mut found = BTreeSet::new();
    collect_referents(&manifest.id, "spec", manifest.value.at("/spec"), &mut found);
    found.retain(|id| REFERENT_KINDS.contains(&id.kind.as_str()));
    found
}

/// `key` is that of the value, or of the list that it is in. The parser limits the depth of the recursion.
fn collect_referents(owner: &ObjectId, key: &str, value: &Value, found: &mut BTreeSet<ObjectId>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect_referents(owner, key, item, found)),
        Value::Object(fields) if !matches!(key, "targetRef" | "targetRefs") => {
            if value.has("/name") {
                found.insert(owner.resolve(value, default_kind(key)));
            }
            fields.iter().for_each(|(key, value)| collect_referents(owner, key, value, found));
        }
        Value::String(name) if key.ends_with("/acmeCABundle") => {
            found.insert(owner.sibling("ConfigMap", name));
        }

        Value::String(name)
            if key == "secretName"
                || key.ends_with("/acmeExternalAccount")
                || key.ends_with("/acmeDNSSecret") =>
        {
            found.insert(owner.sibling(SECRET, name));
        }
        _ => {}
    }
}

/// The kind of a reference that names none.
fn default_kind(key: &str) -> &'static str {
    match key {
        "backendRef" | "backendRefs" | "service" | "kubernetesService" => "Service",
        "certificateRefs"
        | "caCertificateRefs"
        | "clientCertificateRef"
        | "users"
        | "credentialRefs"
        | "clientSecret"
        | "clientIDRef"
        | "valueRef" => SECRET,
        _ => "",
    }
}

/// Removes an object, and the routes and policies that attach to nothing else. Those that do lose only their reference.
pub(super) fn remove_with_dependents(folder: &mut Folder, id: &ObjectId) -> Result<(), FatalError> {
    folder.remove(id)?;
    let attachments = |it: &Manifest| -> Vec<ObjectId> {
        it.parents().map(|(parent, _)| parent).chain(it.targets().map(|(target, _)| target)).collect()
    };
    loop {
        let Some(dependent) = folder.manifests().find(|it| attachments(it).contains(id)).cloned() else {
            return Ok(());
        };
        let own = &dependent.id;
        if attachments(&dependent).iter().all(|it| it == id) && !dependent.value.has("/spec/targetSelectors")
        {
            remove_with_dependents(folder, own)?;
            continue;
        }
        folder.update(own, |value| {
            value.retain(PARENTS, |parent| own.resolve(parent, GATEWAY) != *id);
            value.retain(TARGETS, |target| own.resolve(target, "") != *id);
            if own.resolve(value.at("/spec/targetRef"), "") == *id {
                value.unset("/spec/targetRef");
            }
        })?;
    }
}

/// Removes the `.gitignore` of a site's directory if nothing else is left there.
fn remove_lone_ignore_files(folder: &mut Folder) -> Result<(), FatalError> {
    let deleted: BTreeSet<PathBuf> =
        folder.files.iter().filter(|file| file.contents().is_none()).map(|file| file.path.clone()).collect();
    let directories: BTreeSet<&Path> = deleted.iter().filter_map(|path| path.parent()).collect();
    for directory in directories {
        let ignore_file = directory.join(IGNORE_FILE);
        let mut entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
        if directory != folder.root && entries.all(|path| path == ignore_file || deleted.contains(&path)) {
            folder.open(&ignore_file)?.replace("");
        }
    }
    Ok(())
}

/// Moves the GatewayClass out of the first site's file, where release 0.2 wrote it.
pub(super) fn separate_class(folder: &mut Folder) -> Result<(), FatalError> {
    let is_beside_gateway =
        |class: &&Manifest| folder.manifests_of_kind(GATEWAY).any(|it| it.file == class.file);
    let Some(class) = folder.manifests_of_kind(GATEWAY_CLASS).find(is_beside_gateway).cloned() else {
        return Ok(());
    };
    let text = folder.remove(&class.id)?;
    let header =
        text.split_inclusive('\n').next().filter(|line| line.starts_with(HEADER)).unwrap_or_default();
    let file = folder.open(&class.file)?;
    file.replace(&format!("{header}{}", file.text()));
    let own_text = text.strip_prefix(header).unwrap_or(&text);
    folder.append(&folder.root.join(CLASS_FILE), &format!("{CLASS_COMMENT}\n{own_text}"))
}
