//! Decides which Ingresses are meant for Portcullis, so that commands do not report on those of another controller.
//!
//! Portcullis serves an Ingress through a Gateway, which the Ingress's IngressClass must name.

use portcullis_api::ingress::{
    IngressClass, class_controller, is_built_in_controller, is_default_class, named_gateway,
};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{Action, Rule};
use portcullis_resolve::{Engine, Source};
use portcullis_store::Store;

/// Whether an object is an Ingress for another controller, because none of its classes names a Gateway for Portcullis.
pub(crate) fn is_foreign(store: &Store, object: &Object) -> bool {
    matches!(object, Object::Ingress(_)) && classes(store, object).next().is_none()
}

/// The classes of an Ingress that are meant for Portcullis. There can be several only if the Ingress names none, and
/// several are marked as the default.
pub(crate) fn classes<'s>(store: &'s Store, object: &'s Object) -> impl Iterator<Item = ObjectKey> {
    store
        .list(Kind::IngressClass)
        .filter(move |class| is_served_through(store, object, class))
        .map(Object::key)
}

/// Whether an Ingress has this class, and the class is meant for Portcullis.
fn is_served_through(store: &Store, ingress: &Object, class: &Object) -> bool {
    let (Object::Ingress(ingress), Object::IngressClass(class)) = (ingress, class) else { return false };
    let is_named = class.metadata.name.as_deref() == Some(&ingress.class);
    let applies_by_default = ingress.class.is_empty() && is_default_class(class);
    (is_named || applies_by_default) && is_for_portcullis(store, class)
}

/// Whether a class names a Gateway, and its controller name is either one of our built-in names or is also used by a
/// GatewayClass.
fn is_for_portcullis(store: &Store, class: &IngressClass) -> bool {
    let controller = class_controller(class);
    named_gateway(class).is_some()
        && (is_built_in_controller(controller) || has_gateway_class(store, controller))
}

/// Whether any GatewayClass has this controller name.
fn has_gateway_class(store: &Store, controller: &str) -> bool {
    store.list(Kind::GatewayClass).any(|object| match object {
        Object::GatewayClass(class) => class.spec.controller_name.as_str() == controller,
        _ => false,
    })
}

/// The Ingresses that are meant for this engine, and not for another installation.
pub(crate) fn served<'s>(store: &'s Store, engine: &'s Engine) -> impl Iterator<Item = &'s Object> {
    store
        .list(Kind::Ingress)
        .filter(move |ingress| classes(store, ingress).any(|class| owns_class(engine, store, &class)))
}

/// Whether the engine is responsible for an IngressClass. An engine that reads files is responsible for all.
fn owns_class(engine: &Engine, store: &Store, class: &ObjectKey) -> bool {
    let Some(Object::IngressClass(class)) = store.get(class) else { return false };
    engine.source == Source::Files || engine.owns_ingress_classes(class_controller(class))
}

/// Whether a rule is the generated 421 (Misdirected Request) response for the host of an `ssl-passthrough` Ingress.
/// That rule only keeps an HTTPS listener from serving the host. Normal connections for the host are passed through to
/// the backend, and never reach the rule.
pub(crate) fn is_passed_through(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Fail(failure) if failure.status == 421)
}
