//! The annotations by which owners restrict what is served: the protections that rules must have, and the namespaces that may
//! name addresses. A mistake in one allows nothing.

mod annotation;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway::{
    ADDRESS_NAMESPACES_ANNOTATION, Gateway, REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION,
};
use portcullis_api::names::Namespace;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{ClusterKey, Exemptions, Requirement, Requirements, list_items};

use crate::attachment::gateways::parent_of;
use crate::base::causes::{ADDRESS_NOT_PERMITTED, PROTECTION_MISSING, RESTRICTION_INVALID};
use crate::base::finding::Finding;
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;
use crate::references::backends::objects_with_addresses;
use crate::references::policy_targets::sections;

/// What a Gateway or ListenerSet imposes on the routes of its listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restrictions {
    /// Those of the Gateway, and then those of the ListenerSet.
    pub requirements: Vec<Arc<ParentRequirements>>,
    /// The only namespaces that may name addresses. `None` if all may.
    pub address_namespaces: Option<BTreeSet<Arc<str>>>,
    /// The mistakes in its own annotations.
    findings: Vec<Finding>,
}

/// The protections that a Gateway or ListenerSet requires.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParentRequirements {
    /// Which of the two it is.
    pub kind: Kind,
    /// The sections are its own listeners. `None` if the annotation is invalid, which no route meets.
    pub required: Option<Requirements>,
    /// They apply to no other object's requirements.
    pub exemptions: Exemptions,
}

impl ParentRequirements {
    /// Those on a listener, whose owner is of this kind. A Gateway's sections are not the listeners of its ListenerSets.
    pub fn on_listener<'r>(&'r self, owner: Kind, name: &'r str) -> impl Iterator<Item = &'r Requirement> {
        let section = (owner == self.kind).then_some(name);
        self.required.iter().flat_map(move |required| required.of_section(section))
    }
}

impl Restrictions {
    pub(crate) fn is_empty(&self) -> bool {
        self.requirements.is_empty() && self.address_namespaces.is_none()
    }

    pub(crate) fn allows_addresses(&self, namespace: &str) -> bool {
        self.address_namespaces.as_ref().is_none_or(|listed| listed.contains(namespace))
    }

    /// The error for a cluster whose addresses an object of an unlisted namespace names.
    pub(crate) fn check_addresses(
        &self,
        view: &View<'_>,
        cluster: &ClusterKey,
        path: &FieldPath,
    ) -> Option<Finding> {
        self.address_namespaces.as_ref()?;
        let objects = objects_with_addresses(view, cluster);
        let object = objects.iter().find(|object| !self.allows_addresses(&object.namespace))?;
        let message = format!(
            "{object} names addresses, which the Gateway does not allow namespace {}",
            object.namespace
        );
        Some(Finding::new(&ADDRESS_NOT_PERMITTED, path.clone(), message))
    }

    fn add_requirements(
        &mut self,
        view: &View<'_>,
        parent: &ObjectKey,
        read: Option<Result<Requirements, Finding>>,
    ) {
        let annotations = view.object(parent).and_then(|object| object.metadata().annotations.as_ref());
        let listed = annotations.and_then(|all| all.get(REQUIRE_EXCEPT_ANNOTATION));
        // Whoever lists what is public takes the rest to be protected.
        let missing = |_| {
            Err(annotation::invalid(
                REQUIRE_EXCEPT_ANNOTATION,
                format!("this object has no {REQUIRE_ANNOTATION}"),
            ))
        };
        let Some(read) = read.or_else(|| listed.map(missing)) else { return };
        let required = read.map_err(|error| self.findings.push(error)).ok();

        let (exemptions, invalid) = Exemptions::parse(listed.map_or("", String::as_str));
        if let Some(item) = invalid.first() {
            let problem = format!(
                "{} is neither a hostname nor KIND/NAMESPACE/NAME, and exempts nothing",
                quoted(item)
            );
            self.findings.push(annotation::invalid(REQUIRE_EXCEPT_ANNOTATION, problem));
        }
        self.requirements.push(Arc::new(ParentRequirements { kind: parent.kind, required, exemptions }));
    }

    /// Keeps only the namespaces that `owner` lists, and its own.
    fn limit_addresses(&mut self, owner: &ObjectKey, read: Option<Result<&str, Finding>>) {
        let Some(read) = read else { return };
        let text = read.map_err(|error| self.findings.push(error)).unwrap_or_default();
        if let Some(item) = list_items(text).find(|item| Namespace::new(*item).is_err()) {
            let problem = format!("{}, on {owner}, is not the name of a namespace", quoted(item));
            self.findings.push(annotation::invalid(ADDRESS_NAMESPACES_ANNOTATION, problem));
        }

        let listed = list_items(text).chain([&*owner.namespace]).filter(|item| Namespace::new(*item).is_ok());
        self.address_namespaces =
            Some(listed.filter(|name| self.allows_addresses(name)).map(Arc::from).collect());
    }

    fn of_gateway(view: &View<'_>, key: &ObjectKey, gateway: &Gateway) -> Restrictions {
        let mut restrictions = Restrictions::default();
        let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.shared());
        let mut classes = view.attached(Kind::IngressClass, key);
        let misplaced_list = misplaced(view, gateway, &classes, ADDRESS_NAMESPACES_ANNOTATION);
        restrictions.limit_addresses(key, misplaced_list.map(Err));
        for owner in [&class, key] {
            restrictions.limit_addresses(owner, find(view, owner, ADDRESS_NAMESPACES_ANNOTATION));
        }

        classes.push(class);
        let error = misplaced(view, gateway, &classes, REQUIRE_ANNOTATION);
        restrictions.add_requirements(view, key, error.map(Err).or_else(|| requirements(view, key)));
        restrictions
    }
}

fn find<'v>(view: &View<'v>, key: &ObjectKey, name: &'static str) -> Option<Result<&'v str, Finding>> {
    annotation::find(view.object(key)?.metadata(), name)
}

/// The error for an annotation that is meant for a Gateway, but is on one of these classes or in `spec.infrastructure`.
fn misplaced(
    view: &View<'_>,
    gateway: &Gateway,
    classes: &[ObjectKey],
    name: &'static str,
) -> Option<Finding> {
    let mut for_infrastructure = gateway.spec.infrastructure.iter().flat_map(|spec| spec.annotations.keys());
    let place = if for_infrastructure.any(|key| annotation::is_meant_as(key, name)) {
        "spec.infrastructure".to_owned()
    } else {
        classes.iter().find(|class| find(view, class, name).is_some())?.to_string()
    };
    let message = format!("{name} belongs in the Gateway's metadata.annotations, not in {place}");
    Some(Finding::new(&RESTRICTION_INVALID, FieldPath::of("metadata"), message))
}

/// What an object itself requires. `None` without the annotation.
pub(crate) fn requirements(view: &View<'_>, key: &ObjectKey) -> Option<Result<Requirements, Finding>> {
    let object = view.object(key)?;
    let parse = |text: &str| {
        let read: Requirements =
            text.parse().map_err(|error| annotation::invalid(REQUIRE_ANNOTATION, error))?;
        let known = sections(object);
        if let Some(unknown) = read.sections().find(|name| !known.iter().flatten().any(|own| own == *name)) {
            let section =
                if matches!(key.kind, Kind::Gateway | Kind::ListenerSet) { "listener" } else { "rule" };
            return Err(annotation::invalid(
                REQUIRE_ANNOTATION,
                format!("no {section} is named {}", quoted(unknown)),
            ));
        }
        Ok(read)
    };
    Some(annotation::find(object.metadata(), REQUIRE_ANNOTATION)?.and_then(parse))
}

/// Why a canary gets no requests. They pass the protections of the main Ingress, which must therefore require as much.
pub(crate) fn check_canary(view: &View<'_>, canary: &ObjectKey, main: &ObjectKey) -> Option<Finding> {
    let required = match requirements(view, canary)? {
        Ok(required) => required,
        Err(invalid) => return Some(invalid),
    };
    let of_main = requirements(view, main).and_then(Result::ok).unwrap_or_default();
    let unmet =
        required.of_section(None).find(|own| !of_main.of_section(None).any(|other| other.implies(own)))?;

    let path = FieldPath::of("metadata").field("annotations").key(REQUIRE_ANNOTATION);
    let message = format!("the canary gets no requests, because the main Ingress does not require {unmet}");
    let hint = Some("add the annotation to the main Ingress".into());
    Some(Finding { hint, ..Finding::new(&PROTECTION_MISSING, path, message) })
}

fn quoted(text: &str) -> String {
    format!("{:?}", format!("{text:.64}"))
}

/// The mistakes in the annotations of a Gateway or ListenerSet.
pub(crate) fn findings(view: &View<'_>, parent: &ObjectKey) -> Vec<Finding> {
    view.get(&RestrictionsOf { parent: parent.clone() }).findings.clone()
}

/// Query: the restrictions of a route's parent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RestrictionsOf {
    pub(crate) parent: ObjectKey,
}

impl Query for RestrictionsOf {
    type Value = Restrictions;

    fn barrier(&self) -> Option<Barrier> {
        (self.parent.kind == Kind::Gateway).then_some(Barrier::Restrictions)
    }

    fn compute(&self, view: &View<'_>) -> Restrictions {
        if self.parent.kind == Kind::Gateway {
            let gateway = view.gateway(&self.parent);
            return gateway
                .map(|gateway| Restrictions::of_gateway(view, &self.parent, &gateway))
                .unwrap_or_default();
        }
        let Some(gateway) = parent_of(view, &self.parent) else { return Restrictions::default() };
        let mut restrictions = Restrictions::clone(&view.get(&RestrictionsOf { parent: gateway }));
        restrictions.findings.clear();
        restrictions.add_requirements(view, &self.parent, requirements(view, &self.parent));
        restrictions.limit_addresses(&self.parent, find(view, &self.parent, ADDRESS_NAMESPACES_ANNOTATION));
        restrictions
    }
}
