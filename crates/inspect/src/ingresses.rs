//! Which Ingresses are meant for Portcullis.

use portcullis_api::ingress::{
    IngressClass, class_controller, is_built_in_controller, is_default_class, named_gateway,
};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{Action, Rule};
use portcullis_resolve::{Engine, Source};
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
        (is_named || (ingress.class.is_empty() && is_default_class(class))) && is_for_portcullis(store, class)
    };
    store.list(Kind::IngressClass).filter(is_its_class).map(Object::key)
}

/// Whether a class names a Gateway, and has a built-in controller or that of a GatewayClass.
fn is_for_portcullis(store: &Store, class: &IngressClass) -> bool {
    let controller = class_controller(class);
    let has_same_name = |other: &Object| match other {
        Object::GatewayClass(other) => other.spec.controller_name.as_str() == controller,
        _ => false,
    };
    named_gateway(class).is_some()
        && (is_built_in_controller(controller) || store.list(Kind::GatewayClass).any(has_same_name))
}

/// The Ingresses that are meant for this engine, and not for another installation.
pub(crate) fn served<'s>(store: &'s Store, engine: &'s Engine) -> impl Iterator<Item = &'s Object> {
    let is_ours = move |key: ObjectKey| {
        let Some(Object::IngressClass(class)) = store.get(&key) else { return false };
        engine.source == Source::Files || engine.owns_ingress_classes(class_controller(class))
    };
    store.list(Kind::Ingress).filter(move |ingress| classes(store, ingress).any(is_ours))
}

/// Whether a rule only keeps the host of an `ssl-passthrough` from an HTTPS listener. Its own connections never get there.
pub(crate) fn is_passed_through(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Fail(failure) if failure.status == 421)
}
