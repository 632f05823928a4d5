//! Which Ingresses are meant for Portcullis, and how many of them it serves whole.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::ingress::{class_gateway, is_default_class};
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use portcullis_model::{Action, Rule};
use portcullis_store::Store;

use crate::lint::OBJECT_PROBABLY_MISSING;

/// The warning about a setting that a migration does not lose.
const IGNORED_BY_NGINX_TOO: &str = "PC0909";
/// The warning about a class whose Gateway is not served.
const CLASS_UNSERVED: &str = "PC0901";

/// Whether an object is an Ingress, and its class names no Gateway.
pub(crate) fn is_foreign(store: &Store, object: &Object) -> bool {
    matches!(object, Object::Ingress(_)) && classes(store, object).next().is_none()
}

/// The classes of an Ingress that name a Gateway. Only the default may be more than one.
fn classes<'s>(store: &'s Store, object: &'s Object) -> impl Iterator<Item = ObjectKey> {
    let is_its_class = move |class: &&Object| {
        let (Object::Ingress(ingress), Object::IngressClass(class)) = (object, class) else { return false };
        let is_named = class.metadata.name.as_deref() == Some(&ingress.class);
        (is_named || (ingress.class.is_empty() && is_default_class(class))) && class_gateway(class).is_some()
    };
    store.list(Kind::IngressClass).filter(is_its_class).map(Object::key)
}

pub(crate) fn served(store: &Store) -> impl Iterator<Item = &Object> {
    store.list(Kind::Ingress).filter(|ingress| !is_foreign(store, ingress))
}

/// Whether a rule only keeps the host of an `ssl-passthrough` from an HTTPS listener. Its own connections never get there.
pub(crate) fn is_passed_through(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Fail(failure) if failure.status == 421)
}

/// One line that counts the Ingresses by their worst diagnostic. Empty if there are none, or if each is reported as not
/// served.
pub(crate) fn summary(store: &Store, found: &[Diagnostic]) -> String {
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
    let (without_gateway, incomplete) = (with_code(CLASS_UNSERVED), with_code(OBJECT_PROBABLY_MISSING.code));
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
