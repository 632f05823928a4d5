//! The annotations with which the owner of a shared Gateway restricts its routes:
//!
//! - `portcullis.dev/require` lists *requirements*: protections, such as authentication, that every rule must have. A
//!   second annotation lists the hosts and routes that are exempt.
//! - Another annotation lists the namespaces that may *name addresses*, that is, point a backend at an IP address or
//!   DNS name of their choice. The proxy could otherwise be made to reach anything on its network.
//!
//! A mistake in such an annotation fails closed. If the requirements are invalid, no route meets them. An invalid entry
//! in either list, or a misspelt or misplaced list of namespaces, allows nothing.

mod annotation;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway::{
    ADDRESS_NAMESPACES_ANNOTATION, Gateway, REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION,
};
use portcullis_api::names::Namespace;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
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
    /// The requirements of the Gateway, and then those of the ListenerSet.
    pub requirements: Vec<Arc<ParentRequirements>>,
    /// The only namespaces that may name addresses. `None` if all may.
    pub address_namespaces: Option<BTreeSet<Arc<str>>>,
    /// The mistakes in the annotations of the Gateway or ListenerSet itself.
    findings: Vec<Finding>,
}

/// The protections that a Gateway or ListenerSet requires.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParentRequirements {
    /// Whether a Gateway or a ListenerSet has these requirements.
    pub kind: Kind,
    /// The required protections. If one is limited to a section, that names a listener of this object. `None` if the
    /// annotation is invalid. No route then meets the requirements.
    pub required: Option<Requirements>,
    /// What is exempt from these requirements. An exemption applies to no other object's requirements.
    pub exemptions: Exemptions,
}

impl ParentRequirements {
    /// The requirements on the listener `name` of an object of the kind `owner`. Requirements that name a section apply only
    /// to the object's own listeners: a Gateway's sections are not the listeners of its ListenerSets.
    pub fn on_listener<'r>(&'r self, owner: Kind, name: &'r str) -> impl Iterator<Item = &'r Requirement> {
        let section = (owner == self.kind).then_some(name);
        self.required.as_ref().map(|required| required.of_section(section)).into_iter().flatten()
    }
}

impl Restrictions {
    pub(crate) fn is_empty(&self) -> bool {
        self.requirements.is_empty() && self.address_namespaces.is_none()
    }

    pub(crate) fn allows_addresses(&self, namespace: &str) -> bool {
        self.address_namespaces.as_ref().is_none_or(|listed| listed.contains(namespace))
    }

    /// The error at `path` if the addresses of a cluster come from an object whose namespace may not name addresses.
    pub(crate) fn check_addresses(
        &self,
        view: &View<'_>,
        cluster: &ClusterKey,
        path: &FieldPath,
    ) -> Option<Finding> {
        let allows_all = self.address_namespaces.is_none();
        if allows_all {
            return None;
        }

        let objects = objects_with_addresses(view, cluster);
        let object = objects.iter().find(|object| !self.allows_addresses(&object.namespace))?;
        let message = format!(
            "{object} names addresses, which the Gateway does not allow namespace {}",
            object.namespace
        );
        Some(Finding::new(&ADDRESS_NOT_PERMITTED, path.clone(), message))
    }

    /// Adds the requirements of `parent`, with the exemptions in its annotation. `parsed` is its annotation
    /// `portcullis.dev/require`: `None` if it has none, and `Err` if that is invalid.
    fn add_requirements(
        &mut self,
        view: &View<'_>,
        parent: &ObjectKey,
        parsed: Option<Result<Requirements, Finding>>,
    ) {
        let annotations = view.object(parent).and_then(|object| object.metadata().annotations.as_ref());
        let exemption_list = annotations.and_then(|annotations| annotations.get(REQUIRE_EXCEPT_ANNOTATION));
        let required = match parsed {
            Some(Ok(required)) => Some(required),
            Some(Err(error)) => {
                self.findings.push(error);
                None
            }
            // Exemptions without requirements are an error. Whoever lists what is public believes that the rest is protected.
            None if exemption_list.is_some() => {
                let problem = format!("this object has no {REQUIRE_ANNOTATION}");
                self.findings.push(annotation::invalid(REQUIRE_EXCEPT_ANNOTATION, problem));
                None
            }
            None => return,
        };

        let (exemptions, invalid) = Exemptions::parse(exemption_list.map_or("", String::as_str));
        if let Some(item) = invalid.first() {
            let problem = format!(
                "{} is neither a hostname nor KIND/NAMESPACE/NAME, and exempts nothing",
                quoted(item)
            );
            self.findings.push(annotation::invalid(REQUIRE_EXCEPT_ANNOTATION, problem));
        }
        self.requirements.push(Arc::new(ParentRequirements { kind: parent.kind, required, exemptions }));
    }

    /// Narrows the namespaces that may name addresses to those that `owner` lists, plus the namespace of `owner` itself.
    ///
    /// `annotation_value` is the list in the annotation of `owner`. If it has none, nothing changes. If it is in error, it
    /// counts as an empty list.
    fn limit_addresses(&mut self, owner: &ObjectKey, annotation_value: Option<Result<&str, Finding>>) {
        let text = match annotation_value {
            Some(Ok(text)) => text,
            Some(Err(error)) => {
                self.findings.push(error);
                ""
            }
            None => return,
        };
        if let Some(item) = list_items(text).find(|item| Namespace::new(*item).is_err()) {
            let problem = format!("{}, on {owner}, is not the name of a namespace", quoted(item));
            self.findings.push(annotation::invalid(ADDRESS_NAMESPACES_ANNOTATION, problem));
        }

        let listed = list_items(text).chain([&*owner.namespace]).filter(|item| Namespace::new(*item).is_ok());
        self.address_namespaces =
            Some(listed.filter(|name| self.allows_addresses(name)).map(Arc::from).collect());
    }

    /// The restrictions of a Gateway. Its GatewayClass may limit addresses too, but only the Gateway may have requirements.
    fn for_gateway(view: &View<'_>, key: &ObjectKey, gateway: &Gateway) -> Restrictions {
        let mut restrictions = Restrictions::default();
        let gateway_class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.shared());
        let mut classes = view.attached(Kind::IngressClass, key);

        // The annotation for addresses is misplaced on an IngressClass, but allowed on the GatewayClass. So the GatewayClass
        // joins `classes` only further down, for the check of the requirements.
        if let Some(error) = misplacement_error(view, gateway, &classes, ADDRESS_NAMESPACES_ANNOTATION) {
            restrictions.limit_addresses(key, Some(Err(error)));
        }
        for owner in [&gateway_class, key] {
            restrictions.limit_addresses(owner, find_annotation(view, owner, ADDRESS_NAMESPACES_ANNOTATION));
        }

        classes.push(gateway_class);
        let parsed = match misplacement_error(view, gateway, &classes, REQUIRE_ANNOTATION) {
            Some(error) => Some(Err(error)),
            None => requirements(view, key),
        };
        restrictions.add_requirements(view, key, parsed);
        restrictions
    }
}

/// The value of an object's annotation. `Err` if it is misspelt or misplaced, and `None` if there is no trace of it.
fn find_annotation<'v>(
    view: &View<'v>,
    key: &ObjectKey,
    name: &'static str,
) -> Option<Result<&'v str, Finding>> {
    annotation::find(view.object(key)?.metadata(), name)
}

/// The error for an annotation that is meant for a Gateway, but is on one of these classes or in `spec.infrastructure`.
fn misplacement_error(
    view: &View<'_>,
    gateway: &Gateway,
    classes: &[ObjectKey],
    name: &'static str,
) -> Option<Finding> {
    let is_in_infrastructure = match &gateway.spec.infrastructure {
        Some(infrastructure) => {
            infrastructure.annotations.keys().any(|key| annotation::is_meant_as(key, name))
        }
        None => false,
    };
    let place = if is_in_infrastructure {
        "spec.infrastructure".to_owned()
    } else {
        classes.iter().find(|class| find_annotation(view, class, name).is_some())?.to_string()
    };
    let message = format!("{name} belongs in the Gateway's metadata.annotations, not in {place}");
    Some(Finding::new(&RESTRICTION_INVALID, FieldPath::of("metadata"), message))
}

/// What an object itself requires, or what is wrong with its annotation. `None` without the annotation.
pub(crate) fn requirements(view: &View<'_>, key: &ObjectKey) -> Option<Result<Requirements, Finding>> {
    let object = view.object(key)?;
    let annotation_value = annotation::find(object.metadata(), REQUIRE_ANNOTATION)?;
    Some(annotation_value.and_then(|text| parse_requirements(text, key.kind, object)))
}

/// Parses the requirements of an object, and checks that it has the listeners or rules that they name.
fn parse_requirements(text: &str, kind: Kind, object: &Object) -> Result<Requirements, Finding> {
    let required: Requirements =
        text.parse().map_err(|error| annotation::invalid(REQUIRE_ANNOTATION, error))?;

    let existing = sections(object);
    for name in required.sections() {
        if !existing.iter().flatten().any(|section| section == name) {
            let noun = if matches!(kind, Kind::Gateway | Kind::ListenerSet) { "listener" } else { "rule" };
            return Err(annotation::invalid(
                REQUIRE_ANNOTATION,
                format!("no {noun} is named {}", quoted(name)),
            ));
        }
    }
    Ok(required)
}

/// An error if the requirements of a `canary` Ingress are not met. The canary must then get no requests.
///
/// A canary takes a share of the requests of the `main` Ingress, and those pass only the main Ingress's protections. So the
/// main Ingress must have every requirement that the canary has.
pub(crate) fn check_canary(view: &View<'_>, canary: &ObjectKey, main: &ObjectKey) -> Option<Finding> {
    let required = match requirements(view, canary)? {
        Ok(required) => required,
        Err(invalid) => return Some(invalid),
    };
    let main_required = requirements(view, main).and_then(Result::ok).unwrap_or_default();
    let unmet = required
        .of_section(None)
        .find(|requirement| !main_required.of_section(None).any(|other| other.implies(requirement)))?;

    let path = FieldPath::of("metadata").field("annotations").key(REQUIRE_ANNOTATION);
    let message = format!("the canary gets no requests, because the main Ingress does not require {unmet}");
    let hint = Some("add the annotation to the main Ingress".into());
    Some(Finding { hint, ..Finding::new(&PROTECTION_MISSING, path, message) })
}

/// The first 64 characters of a user's text in quotes, for a message.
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
            let Some(gateway) = view.gateway(&self.parent) else { return Restrictions::default() };
            return Restrictions::for_gateway(view, &self.parent, &gateway);
        }

        // A ListenerSet starts from its Gateway's restrictions, and can only add to them. Errors in the Gateway's annotations
        // are reported on the Gateway alone.
        let Some(gateway) = parent_of(view, &self.parent) else { return Restrictions::default() };
        let mut restrictions = Restrictions::clone(&view.get(&RestrictionsOf { parent: gateway }));
        restrictions.findings.clear();
        restrictions.add_requirements(view, &self.parent, requirements(view, &self.parent));
        restrictions.limit_addresses(
            &self.parent,
            find_annotation(view, &self.parent, ADDRESS_NAMESPACES_ANNOTATION),
        );
        restrictions
    }
}
