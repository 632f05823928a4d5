//! Finds *directives*: annotations and labels that tell a deployment tool (Argo CD, Flux, Helm and others) not to apply
//! an object, or not to delete it.
//!
//! `diff` assumes that the cluster gets the manifests as they are written. A directive breaks that assumption, so a
//! change to such an object is reported as "not compared".

use portcullis_api::{Kind, ObjectKey};
use portcullis_store::each_target;

use super::documents::Document;
use super::loaded::Loaded;
use crate::diff::Both;

/// The annotation and label keys that can keep an object, or an edit of it, from reaching a cluster. Each key is listed
/// with the values for which the object is applied as usual.
const NOT_APPLIED: [(&str, &[&str]); 13] = [
    ("argocd.argoproj.io/hook", &[]),
    ("argocd.argoproj.io/hook-delete-policy", &[]),
    ("client.lifecycle.config.k8s.io/mutation", &[]),
    ("config.k8s.io/local-config", &["false"]),
    ("config.kubernetes.io/local-config", &["false"]),
    ("configmanagement.gke.io/managed", &["enabled"]),
    ("helm.sh/hook", &[]),
    ("helm.sh/hook-delete-policy", &[]),
    ("kapp.k14s.io/noop", &[]),
    ("kustomize.toolkit.fluxcd.io/reconcile", &["enabled"]),
    ("kustomize.toolkit.fluxcd.io/ssa", &["merge", "override"]),
    ("kustomize.toolkit.fluxcd.io/substitute", &["enabled"]),
    ("werf.io/deploy-on", &[]),
];
/// The keys that leave a removed object in the cluster, each with the part of its value that does so.
const NOT_DELETED: [(&str, &str); 3] = [
    ("argocd.argoproj.io/sync-options", "prune=false"),
    ("helm.sh/resource-policy", "keep"),
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
];

/// A key, and its value in lower case.
type Directive = (&'static str, String);

/// A message that names the directive which may keep this change from reaching the cluster. `None` if there is no such
/// directive, or if the object does not matter to routing.
pub(super) fn find(pair: &Both<Option<Document>>, loaded: &Both<Loaded<'_>>) -> Option<String> {
    if !loaded.new.configuration.is_for_cluster() {
        return None;
    }

    // Use the new version of the document, or the old version if the document was removed.
    let (side, document) = match pair {
        Both { new: Some(new), .. } => (&loaded.new, new),
        Both { old, .. } => (&loaded.old, old.as_ref()?),
    };
    let key = side.objects.get(&document.position)?;

    // A directive against deletion only matters for a removed route or Ingress. If that stays in the cluster while its
    // policy is deleted, it is left unprotected.
    let is_removed_route = pair.new.is_none() && (key.kind.is_route() || key.kind == Kind::Ingress);
    let directives = pair.map(|document| document.as_ref().map_or_default(directives_against_applying));
    let name = match directives.new.first().or(directives.old.first()) {
        Some((name, _)) => *name,
        None if is_removed_route => directive_against_deleting(document)?,
        None => return None,
    };

    // On a route, Gateway or policy, any directive matters. On another object, such as a Service, it only matters if
    // the directive itself changed and something refers to the object.
    let is_routing_object = side.routing_key(document).is_some();
    let matters = is_routing_object || (directives.old != directives.new && is_used(key, side));
    if !matters {
        return None;
    }
    Some(format!("see {name}"))
}

/// The document's directives that can keep it from being applied.
fn directives_against_applying(document: &Document) -> Vec<Directive> {
    let mut directives = Vec::new();
    for (name, harmless_values) in NOT_APPLIED {
        for value in values(document, name) {
            if !harmless_values.contains(&value.as_str()) {
                directives.push((name, value));
            }
        }
    }
    directives
}

/// The name of the document's first directive that keeps its object from being deleted.
fn directive_against_deleting(document: &Document) -> Option<&'static str> {
    for (name, part) in NOT_DELETED {
        if values(document, name).any(|value| value.contains(part)) {
            return Some(name);
        }
    }
    None
}

/// The values of the annotation and of the label with this name, in lower case. Flux reads both.
fn values<'d>(document: &'d Document, name: &'d str) -> impl Iterator<Item = String> + 'd {
    ["/metadata/annotations", "/metadata/labels"].into_iter().filter_map(move |pointer| {
        let value = document.content.pointer(pointer)?.get(name)?;
        Some(value.as_str().map_or_else(|| value.to_string(), str::to_ascii_lowercase))
    })
}

/// Whether a route, Gateway or policy refers to an object, such as a Service or Secret.
fn is_used(key: &ObjectKey, loaded: &Loaded<'_>) -> bool {
    let mut is_used = false;
    for object in loaded.configuration.offline().store.objects() {
        each_target(object, &mut |target| is_used |= target == *key);
    }
    is_used
}
