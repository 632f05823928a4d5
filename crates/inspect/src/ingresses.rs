//! Which Ingresses are meant for Portcullis, and how many of them it serves whole.

use std::collections::BTreeMap;

use portcullis_api::ingress::{class_gateway, is_default_class};
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use portcullis_store::Store;

/// The warning about a setting that a migration does not lose.
const IGNORED_BY_NGINX_TOO: &str = "PC0909";
/// The warning about a class whose Gateway is not served.
const CLASS_UNSERVED: &str = "PC0901";

/// Whether an object is an Ingress, and its class names no Gateway.
pub(crate) fn is_foreign(store: &Store, object: &Object) -> bool {
    matches!(object, Object::Ingress(_)) && !has_class(store, object, &[])
}

/// Whether an object is an Ingress whose class names a Gateway, and is not one of `excluded`.
fn has_class(store: &Store, object: &Object, excluded: &[&ObjectKey]) -> bool {
    let Object::Ingress(ingress) = object else { return false };
    store.list(Kind::IngressClass).filter(|class| !excluded.contains(&&class.key())).any(|class| {
        let Object::IngressClass(class) = class else { return false };
        let is_named = class.metadata.name.as_deref() == Some(&ingress.class);
        (is_named || (ingress.class.is_empty() && is_default_class(class))) && class_gateway(class).is_some()
    })
}

pub(crate) fn served(store: &Store) -> impl Iterator<Item = &Object> {
    store.list(Kind::Ingress).filter(|ingress| !is_foreign(store, ingress))
}

/// One line that counts the Ingresses by their worst diagnostic. Empty without Ingresses or without classes.
pub(crate) fn summary(store: &Store, found: &[Diagnostic]) -> String {
    let without_gateway =
        found.iter().filter(|one| one.rule.code == CLASS_UNSERVED).filter_map(|one| one.object.as_ref());
    let without_gateway: Vec<&ObjectKey> = without_gateway.collect();
    let mut worst: BTreeMap<ObjectKey, Severity> = store
        .list(Kind::Ingress)
        .filter(|ingress| has_class(store, ingress, &without_gateway))
        .map(|ingress| (ingress.key(), Severity::Info))
        .collect();
    let count = store.list(Kind::Ingress).count();
    if count == 0 || store.list(Kind::IngressClass).next().is_none() {
        return String::new();
    }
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
