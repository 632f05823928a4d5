//! Removes a site (a Gateway with its routes and policies) from a folder of manifests, and cleans up the objects and
//! files that any change leaves unused.
//!
//! A *referent* is an object such as a Service or a Secret, which does nothing unless another object refers to it. A
//! *local CA* is a generated `ca.crt` and `ca.key`, which is in use while a certificate that it signed is in the
//! folder.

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

/// The referents and the local CAs that are in use before a change.
pub(super) struct Usage {
    objects: BTreeSet<ObjectId>,
    /// The directories of the local CAs.
    cas: BTreeSet<PathBuf>,
}

impl Usage {
    /// Records what is in use in `folder` now.
    ///
    /// If one of `edits` removes the settings of a `--policy` file, the objects that the file refers to are not recorded.
    /// The user wrote them, so they must not be deleted when they become unused.
    pub(super) fn new(folder: &Folder, edits: &[Edit]) -> Usage {
        let mut objects = referents(folder);
        for edit in edits {
            let Edit::NoPolicy(file, text) = edit else { continue };
            for kept in policy_file::referents(file, text) {
                objects.retain(|id| id.kind != kept.kind || id.name != kept.name);
            }
        }
        Usage { objects, cas: used_cas(folder) }
    }

    /// Removes what was in use before the change, and no longer is. An object that was already unused stays, since the
    /// user must have put it there.
    pub(super) fn remove_unused(&self, folder: &mut Folder) -> Result<(), FatalError> {
        // Repeat until nothing changes. Removing a Backend, for example, can leave its Service unused.
        loop {
            let used = referents(folder);
            let Some(unused) = self.objects.difference(&used).find(|id| folder.get(id).is_some()) else {
                break;
            };
            let slice_ids: Vec<ObjectId> = slices(folder, unused).map(|slice| slice.id.clone()).collect();
            for slice in slice_ids {
                folder.remove(&slice)?;
            }
            remove_with_dependents(folder, unused)?;
        }

        // Delete the local CAs that are no longer in use. Emptying a file marks it for deletion.
        for directory in self.cas.difference(&used_cas(folder)) {
            for name in [CA_CERTIFICATE_FILE, CA_KEY_FILE] {
                folder.open(&directory.join(name))?.replace("");
            }
        }
        remove_lone_ignore_files(folder)
    }
}

/// The referents that any object of the folder refers to.
fn referents(folder: &Folder) -> BTreeSet<ObjectId> {
    folder.manifests().flat_map(referents_of).collect()
}

/// The referents that an object refers to anywhere in its `spec`.
pub(super) fn referents_of(manifest: &Manifest) -> BTreeSet<ObjectId> {
    let mut referents = BTreeSet::new();
    collect_referents(&manifest.id, "spec", manifest.value.at("/spec"), &mut referents);
    referents.retain(|id| REFERENT_KINDS.contains(&id.kind.as_str()));
    referents
}

/// Adds to `referents` each object that `value`, a part of the object `owner`, seems to refer to.
///
/// This knows no schema: any mapping with a `name` counts as a reference. The caller filters the result by kind.
///
/// `key` is the key of the value, or of the list that it is in. The recursion is bounded, because the YAML parser
/// limits how deeply a document can nest.
fn collect_referents(owner: &ObjectId, key: &str, value: &Value, referents: &mut BTreeSet<ObjectId>) {
    match value {
        Value::Array(items) => {
            for item in items {
                collect_referents(owner, key, item, referents);
            }
        }
        // A policy that targets an object does not keep it in use.
        Value::Object(fields) if !matches!(key, "targetRef" | "targetRefs") => {
            if value.has("/name") {
                referents.insert(owner.resolve(value, default_kind(key)));
            }
            for (key, field) in fields {
                collect_referents(owner, key, field, referents);
            }
        }

        // These references are plain strings: the ACME options of a listener, and an Ingress's `secretName`.
        Value::String(name) if key.ends_with("/acmeCABundle") => {
            referents.insert(owner.sibling("ConfigMap", name));
        }
        Value::String(name)
            if key == "secretName"
                || key.ends_with("/acmeExternalAccount")
                || key.ends_with("/acmeDNSSecret") =>
        {
            referents.insert(owner.sibling(SECRET, name));
        }
        _ => {}
    }
}

/// The kind that a reference in the field `key` means if it has no `kind`. Empty if the field is not a known reference.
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

/// Removes an object, and the routes and policies that attach only to it. Those that also attach to something else
/// lose only their reference to it.
pub(super) fn remove_with_dependents(folder: &mut Folder, id: &ObjectId) -> Result<(), FatalError> {
    folder.remove(id)?;

    loop {
        let Some(dependent) = folder.manifests().find(|object| attachments(object).contains(id)).cloned()
        else {
            return Ok(());
        };

        let attaches_elsewhere = attachments(&dependent).iter().any(|other| other != id)
            || dependent.value.has("/spec/targetSelectors");
        if attaches_elsewhere {
            detach(folder, &dependent.id, id)?;
        } else {
            remove_with_dependents(folder, &dependent.id)?;
        }
    }
}

/// The parents of a route, or the targets of a policy.
fn attachments(object: &Manifest) -> Vec<ObjectId> {
    let parents = object.parents().map(|(parent, _)| parent);
    let targets = object.targets().map(|(target, _)| target);
    parents.chain(targets).collect()
}

/// Removes `removed` from the parents and targets of `dependent`.
fn detach(folder: &mut Folder, dependent: &ObjectId, removed: &ObjectId) -> Result<(), FatalError> {
    folder.update(dependent, |value| {
        value.retain(PARENTS, |parent| dependent.resolve(parent, GATEWAY) != *removed);
        value.retain(TARGETS, |target| dependent.resolve(target, "") != *removed);
        if dependent.resolve(value.at("/spec/targetRef"), "") == *removed {
            value.unset("/spec/targetRef");
        }
    })
}

/// Removes the `.gitignore` of a site's directory if nothing else is left there.
fn remove_lone_ignore_files(folder: &mut Folder) -> Result<(), FatalError> {
    let deleted: BTreeSet<PathBuf> =
        folder.files.iter().filter(|file| file.contents().is_none()).map(|file| file.path.clone()).collect();
    let directories: BTreeSet<&Path> = deleted.iter().filter_map(|path| path.parent()).collect();

    for directory in directories {
        if directory == folder.root {
            continue;
        }

        let ignore_file = directory.join(IGNORE_FILE);
        let mut entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
        let only_ignore_file_is_left = entries.all(|path| path == ignore_file || deleted.contains(&path));
        if only_ignore_file_is_left {
            folder.open(&ignore_file)?.replace("");
        }
    }
    Ok(())
}

/// Moves the GatewayClass to a file of its own, if it is in a Gateway's file, as in folders from release 0.2. Otherwise
/// removing that site would take away the class that all sites need.
pub(super) fn separate_class(folder: &mut Folder) -> Result<(), FatalError> {
    let class_in_gateway_file = folder
        .manifests_of_kind(GATEWAY_CLASS)
        .find(|class| folder.manifests_of_kind(GATEWAY).any(|gateway| gateway.file == class.file));
    let Some(class) = class_in_gateway_file.cloned() else { return Ok(()) };
    let text = folder.remove(&class.id)?;

    // If the class was the file's first object, the file's header comment was removed with it. Put the header back,
    // since it identifies the folder as one that `init` wrote.
    let first_line = text.split_inclusive('\n').next().unwrap_or_default();
    let header = if first_line.starts_with(HEADER) { first_line } else { "" };
    let file = folder.open(&class.file)?;
    file.replace(&format!("{header}{}", file.text()));

    let class_text = text.strip_prefix(header).unwrap_or(&text);
    folder.append(&folder.root.join(CLASS_FILE), &format!("{CLASS_COMMENT}\n{class_text}"))
}
