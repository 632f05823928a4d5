//! Which Ingresses are meant for Portcullis.

use portcullis_api::ingress::{class_gateway, is_default_class};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{Action, Rule};
use portcullis_store::Store;

/// Whether an object is an Ingress, and its class names no Gateway.
pub(crate) fn is_foreign(store: &Store, object: &Object) -> bool {
    matches!(object, Object::Ingress(_)) && classes(store, object).next().is_none()
}

/// The classes of an Ingress that name a Gateway. Only the default may be more than one.
pub(crate) fn classes<'s>(store: &'s Store, object: &'s Object) -> impl Iterator<Item = ObjectKey> {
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
