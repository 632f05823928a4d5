//! Adapts diagnostics for `check --for cluster`.
//!
//! A GitOps repository contains much that has nothing to do with its Gateways, and some checks only make sense when
//! Portcullis serves files directly. This module recognizes the diagnostics that would be noise, and rewords those
//! whose text is wrong for a cluster.

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::{Diagnostic, Kind, ObjectKey};
use portcullis_files::rules::{DUPLICATE, ENCRYPTED_SECRET, KUSTOMIZATION, PLACEHOLDER};
use portcullis_resolve::CAUSES;
use portcullis_store::{Bucket, Store};

use crate::lint::NO_ENDPOINTS;

/// A conventional dummy name for a Namespace that Kustomize will rename.
const RENAMED_NAMESPACE: &str = "_";

/// Whether a diagnostic is of no use to someone who checks manifests for a cluster.
pub(super) fn is_noise(finding: &Diagnostic, store: &Store) -> bool {
    // These three are normal in a cluster. An Ingress that we do not read may be served by another controller. Missing
    // endpoints are created by Kubernetes. An encrypted Secret is decrypted by the deployment tool.
    if [&INGRESS_NOT_READ, &NO_ENDPOINTS, &ENCRYPTED_SECRET].contains(&finding.rule) {
        return true;
    }

    let Some(object) = &finding.object else { return false };

    // A duplicate or an unsubstituted variable only matters in an object that a Gateway, route or policy uses.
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

/// Rewords the diagnostics whose text assumes that Portcullis serves the files directly.
pub(super) fn reworded(mut finding: Diagnostic) -> Diagnostic {
    // For a cluster, the `namespace` of a kustomization is applied, so the message must not say that the file is
    // ignored.
    if finding.rule == &KUSTOMIZATION && finding.omitted == 0 {
        finding.message = "a kustomization that has not been built: only its namespace is applied".to_owned();
    }
    // An EnvoyProxy can have a field that the chosen proxy (native or Envoy) does not support. When serving files, that
    // field is only ignored (PC0351). In a cluster it is an error (PC0350).
    if finding.rule.code == "PC0351"
        && let Some(cause) = CAUSES.iter().find(|cause| cause.rule.code == "PC0350")
    {
        finding.rule = &cause.rule;
        finding.message =
            format!("{} is not supported by this engine, so its Gateways serve nothing", finding.path);
    }

    // If the hint suggests piping into `portcullis check -`, add `--for cluster` to that command. If another `-`
    // follows, as in `check --admin`, the hint names an option and not standard input, so it is left alone.
    match finding.hint().split_once("portcullis check -") {
        Some((before, after)) if !after.starts_with('-') => {
            let hint = format!("{before}portcullis check --for cluster -{after}");
            finding.with_hint(hint)
        }
        _ => finding,
    }
}
