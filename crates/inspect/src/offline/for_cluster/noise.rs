//! Diagnostics about files that are irrelevant to the Gateways of a cluster.

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::{Diagnostic, Kind, ObjectKey};
use portcullis_files::rules::{DUPLICATE, ENCRYPTED_SECRET, KUSTOMIZATION, PLACEHOLDER};
use portcullis_resolve::CAUSES;
use portcullis_store::{Bucket, Store};

use crate::lint::NO_ENDPOINTS;

/// The name that repositories give a Namespace which kustomize renames.
const RENAMED_NAMESPACE: &str = "_";

/// Whether a diagnostic is of no use to someone who checks manifests for a cluster.
pub(super) fn is_noise(finding: &Diagnostic, store: &Store) -> bool {
    // Another controller may serve an Ingress, Kubernetes creates endpoints, and the deployment tool decrypts
    // Secrets.
    if [&INGRESS_NOT_READ, &NO_ENDPOINTS, &ENCRYPTED_SECRET].contains(&finding.rule) {
        return true;
    }

    let Some(object) = &finding.object else { return false };
    let is_file_layout_issue = [&DUPLICATE, &PLACEHOLDER].contains(&finding.rule);
    match object.kind {
        Kind::Namespace => is_file_layout_issue || *object.name == *RENAMED_NAMESPACE,
        Kind::Service | Kind::Secret | Kind::ConfigMap => {
            is_file_layout_issue && !is_referred_to(object, store)
        }
        _ => false,
    }
}

/// Whether any object refers to this one. An EndpointSlice does not count: it belongs to its Service.
fn is_referred_to(object: &ObjectKey, store: &Store) -> bool {
    let mut kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::EndpointSlice);
    kinds.any(|kind| {
        store.count(&Bucket::referring(*kind, object.clone())) > 0
            || store.count(&Bucket::attached(*kind, object.clone())) > 0
    })
}

/// Adapts diagnostics about unrendered files: a kustomization's namespace is applied here, and suggested commands
/// keep `--for cluster`.
pub(super) fn reworded(mut finding: Diagnostic) -> Diagnostic {
    if finding.rule == &KUSTOMIZATION && finding.omitted == 0 {
        finding.message = "a kustomization that has not been built: only its namespace is applied".to_owned();
    }
    // An EnvoyProxy's field for the other engine is only ignored (PC0351) when running from files.
    // In a cluster it is an error (PC0350).
    if finding.rule.code == "PC0351"
        && let Some(cause) = CAUSES.iter().find(|cause| cause.rule.code == "PC0350")
    {
        finding.rule = &cause.rule;
        finding.message =
            format!("{} is not supported by this engine, so its Gateways serve nothing", finding.path);
    }

    match finding.hint().split_once("portcullis check -") {
        Some((before, after)) if !after.starts_with('-') => {
            let hint = format!("{before}portcullis check --for cluster -{after}");
            finding.with_hint(hint)
        }
        _ => finding,
    }
}
