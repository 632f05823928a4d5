//! Which objects a policy targets, by `targetRef`, `targetRefs` and `targetSelectors`.
//!
//! Source: Envoy Gateway's `PolicyTargetReferences` and `TargetSelector` field documentation.

use std::sync::Arc;

use portcullis_api::label_selector::LabelSelector;
use portcullis_api::names::SectionName;
use portcullis_api::policy::{PolicySpec, TargetSelector};
use portcullis_api::{Kind, Object, ObjectKey};

use crate::grants::{Referrer, permits};
use crate::namespaces::Allowed;
use crate::view::View;

/// An object, or a listener or rule of it by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub(super) object: ObjectKey,
    pub(super) section: Option<SectionName>,
}

/// The targets that a policy names. They are in its namespace.
pub(super) fn named(policy: &ObjectKey, spec: &PolicySpec) -> impl Iterator<Item = Target> {
    spec.references().filter_map(|reference| {
        let kind = policy.kind.meant_target(reference.group.as_str(), reference.kind.as_str())?;
        let object = ObjectKey::new(kind, &policy.namespace, reference.name.shared());
        Some(Target { object, section: reference.section_name.clone() })
    })
}

/// A policy's selector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    pub(super) policy: ObjectKey,
    pub(super) kind: Kind,
    namespaces: Allowed,
    labels: LabelSelector,
}

/// The selectors of a policy that name a kind that it can target.
pub(super) fn selectors(policy: &ObjectKey, spec: &PolicySpec) -> impl Iterator<Item = Selector> {
    spec.target_selectors.iter().filter_map(|written| Selector::read(policy, written))
}

impl Selector {
    fn read(policy: &ObjectKey, written: &TargetSelector) -> Option<Selector> {
        let kind = policy.kind.meant_target(written.group.as_str(), written.kind.as_str())?;
        let namespaces = match &written.namespaces {
            None => Allowed::Namespace(Arc::clone(&policy.namespace)),
            Some(written) => match Allowed::read(&written.from, written.selector.as_ref(), &policy.namespace)
            {
                // What cannot be understood selects more, never less; other namespaces still need a grant.
                Allowed::Selected(selector) if selector.validate().is_err() => Allowed::All,
                Allowed::None => Allowed::All,
                allowed => allowed,
            },
        };
        Some(Selector { policy: policy.clone(), kind, namespaces, labels: written.labels() })
    }

    /// Whether it looks in a namespace.
    pub(super) fn reaches(&self, view: &View<'_>, namespace: &Arc<str>) -> bool {
        self.namespaces.admits(view, namespace)
    }

    /// Whether it selects an object of a namespace that it [reaches](Selector::reaches). An invalid one selects all.
    pub(super) fn selects(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let Some(object) = view.object(target) else { return false };
        let none = Default::default();
        let labels = object.metadata().labels.as_ref().unwrap_or(&none);
        let (from, kind) = (Referrer::of(&self.policy), target.kind);
        self.labels.matches(labels).unwrap_or(true)
            && permits(view, &from, kind.group(), kind.as_str(), &target.namespace, &target.name)
    }

    /// Everything that it selects.
    pub(super) fn targets(&self, view: &View<'_>) -> Vec<Target> {
        let mut keys = match &self.namespaces {
            Allowed::Namespace(namespace) => view.in_namespace(self.kind, namespace),
            _ => view.all(self.kind),
        };
        keys.retain(|key| self.reaches(view, &key.namespace) && self.selects(view, key));
        keys.into_iter().map(|object| Target { object, section: None }).collect()
    }
}

/// Whether an object has a listener or rule of this name.
pub(super) fn has_section(object: &Object, name: &SectionName) -> bool {
    let is_named = |other: &Option<SectionName>| other.as_ref() == Some(name);
    match object {
        Object::Gateway(gateway) => gateway.spec.listeners.iter().any(|listener| listener.name == *name),
        Object::ListenerSet(set) => set.spec.listeners.iter().any(|listener| listener.name == *name),
        Object::HttpRoute(route) => route.spec.rules.iter().any(|rule| is_named(&rule.name)),
        Object::GrpcRoute(route) => route.spec.rules.iter().any(|rule| is_named(&rule.name)),
        Object::TlsRoute(route) => route.spec.rules.iter().any(|rule| is_named(&rule.name)),
        Object::TcpRoute(route) => route.spec.rules.iter().any(|rule| is_named(&rule.name)),
        Object::UdpRoute(route) => route.spec.rules.iter().any(|rule| is_named(&rule.name)),
        _ => false,
    }
}
