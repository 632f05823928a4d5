//! The summary line that `check` prints about Ingresses, so that a user who migrates from ingress-nginx sees how many
//! still need work. An Ingress is fully served (without a warning), served with warnings or errors, or not served.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::{Diagnostic, Kind, ObjectKey, Severity};
use portcullis_store::Store;

use crate::ingresses::classes;
use crate::lint::OBJECT_PROBABLY_MISSING;

/// The code of the warning about a setting that ingress-nginx ignores too. Nothing is lost by migrating such a setting,
/// so this warning does not count against its Ingress.
const IGNORED_BY_NGINX_TOO: &str = "PC0909";
/// The code of the warning about an IngressClass whose Gateway is not served.
const CLASS_UNSERVED: &str = "PC0901";

/// One line that counts the Ingresses by their worst diagnostic. Empty if there are no Ingresses, or if there is no
/// IngressClass and the diagnostics already say that the Ingresses are not read.
pub(super) fn summary(store: &Store, diagnostics: &[Diagnostic]) -> String {
    let count = store.list(Kind::Ingress).count();
    if count == 0 {
        return String::new();
    }

    if store.list(Kind::IngressClass).next().is_none() {
        let is_already_reported = !objects_with_code(diagnostics, INGRESS_NOT_READ.code).is_empty();
        if is_already_reported {
            return String::new();
        }
        return format!("Ingresses: {count} not checked, because the input has no IngressClass\n");
    }

    let worst_by_ingress = worst_severities(store, diagnostics);
    let count_with =
        |severity: Severity| worst_by_ingress.values().filter(|worst| **worst == severity).count();
    let whole = count_with(Severity::Info);
    let warnings = count_with(Severity::Warning);
    let errors = count_with(Severity::Error);
    let unserved = count - worst_by_ingress.len();
    format!(
        "Ingresses: {whole} served whole, {warnings} with warnings, {errors} with errors, {unserved} not served\n"
    )
}

/// The worst severity among the diagnostics of each Ingress. An Ingress without a served class is left out.
fn worst_severities(store: &Store, diagnostics: &[Diagnostic]) -> BTreeMap<ObjectKey, Severity> {
    let unserved_classes = objects_with_code(diagnostics, CLASS_UNSERVED);
    let incomplete_classes = objects_with_code(diagnostics, OBJECT_PROBABLY_MISSING.code);

    // Each Ingress starts at `Info`, which stands for "served whole". It starts at `Warning` if an object that its
    // IngressClass needs seems to be missing from the input.
    let mut worst = BTreeMap::new();
    for ingress in store.list(Kind::Ingress) {
        let Some(class) = classes(store, ingress).find(|class| !unserved_classes.contains(class)) else {
            continue;
        };
        let severity = if incomplete_classes.contains(&class) { Severity::Warning } else { Severity::Info };
        worst.insert(ingress.key(), severity);
    }

    for diagnostic in diagnostics.iter().filter(|diagnostic| diagnostic.rule.code != IGNORED_BY_NGINX_TOO) {
        if let Some(severity) = diagnostic.object.as_ref().and_then(|key| worst.get_mut(key)) {
            *severity = diagnostic.severity().max(*severity);
        }
    }
    worst
}

fn objects_with_code<'d>(diagnostics: &'d [Diagnostic], code: &str) -> BTreeSet<&'d ObjectKey> {
    let with_code = diagnostics.iter().filter(|diagnostic| diagnostic.rule.code == code);
    with_code.filter_map(|diagnostic| diagnostic.object.as_ref()).collect()
}
