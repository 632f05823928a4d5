//! How many Ingresses are served whole.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use portcullis_store::Store;

use crate::ingresses::classes;
use crate::lint::OBJECT_PROBABLY_MISSING;

/// The warning about a setting that a migration does not lose.
const IGNORED_BY_NGINX_TOO: &str = "PC0909";
/// The warning about a class whose Gateway is not served.
const CLASS_UNSERVED: &str = "PC0901";

/// One line that counts the Ingresses by their worst diagnostic. Empty if there are none, or if each is reported as not
/// served.
pub(super) fn summary(store: &Store, found: &[Diagnostic]) -> String {
    let with_code = |code: &str| -> BTreeSet<&ObjectKey> {
        found.iter().filter(|one| one.rule.code == code).filter_map(|one| one.object.as_ref()).collect()
    };
    let count = store.list(Kind::Ingress).count();
    if count == 0 || store.list(Kind::IngressClass).next().is_none() {
        return match count > 0 && with_code(INGRESS_NOT_READ.code).is_empty() {
            true => format!("Ingresses: {count} not checked, because the input has no IngressClass\n"),
            false => String::new(),
        };
    }
    let without_gateway = with_code(CLASS_UNSERVED);
    let incomplete = with_code(OBJECT_PROBABLY_MISSING.code);
    let by_class = |ingress: &Object| {
        let class = classes(store, ingress).find(|class| !without_gateway.contains(class))?;
        Some((ingress.key(), if incomplete.contains(&class) { Severity::Warning } else { Severity::Info }))
    };
    let mut worst: BTreeMap<ObjectKey, Severity> = store.list(Kind::Ingress).filter_map(by_class).collect();
    for diagnostic in found.iter().filter(|one| one.rule.code != IGNORED_BY_NGINX_TOO) {
        if let Some(severity) = diagnostic.object.as_ref().and_then(|key| worst.get_mut(key)) {
            *severity = diagnostic.severity().max(*severity);
        }
    }
    let [whole, warnings, errors] = [Severity::Info, Severity::Warning, Severity::Error]
        .map(|severity| worst.values().filter(|one| **one == severity).count());
    let unserved = count - worst.len();
    format!(
        "Ingresses: {whole} served whole, {warnings} with warnings, {errors} with errors, {unserved} not served\n"
    )
}
