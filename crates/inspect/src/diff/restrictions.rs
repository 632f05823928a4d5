//! Changes to the annotations that require protections of routes,
//! and that restrict which namespaces may name addresses.
//!
//! The model shows such an annotation only once it blocks something, so they are compared here. A route can require
//! protections of itself, and a Gateway or ListenerSet can impose them on all its routes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::gateway::REQUIRE_ANNOTATION;
use portcullis_api::{Kind, Object};
use portcullis_controller_core::object_key;
use portcullis_model::{
    EndpointsKey, Exemptions, HostPattern, Listener, Model, Origin, ProtectionCategory, Requirement,
    Requirements,
};

use super::entries::Entry;
use super::treatment::Treatment;
use super::{Both, ChangeKind, Configuration, Difference, Statement};

pub(super) const REQUIREMENT: &str = ProtectionCategory::Requirement.as_str();
const ADDRESS_NAMESPACES: &str = "address namespaces";

fn listeners(model: &Model) -> impl Iterator<Item = &Arc<Listener>> {
    model.ports.values().flat_map(|port| &port.listeners)
}

/// The text of the annotation by which a route requires protections.
fn annotation(route: &Object) -> Option<&String> {
    route.metadata().annotations.as_ref()?.get(REQUIRE_ANNOTATION)
}

/// The backends of the routes whose annotation has changed. Their rules must be sampled.
pub(super) fn backends_of_changed_routes(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<EndpointsKey> {
    let has_changed = |route: &Origin| {
        let texts = configurations.map(|configuration| configuration.object(route).and_then(annotation));
        texts.old != texts.new
    };

    let mut clusters = Vec::new();
    for listener in listeners(&entry.models.new) {
        let routes =
            listener.routes.iter().chain(&listener.grpc_routes).filter(|route| has_changed(&route.origin));
        clusters.extend(routes.flat_map(|route| &route.rules).flat_map(|rule| rule.clusters()));
        let l4_routes = listener.protocol.l4_routes().iter().filter(|route| has_changed(&route.origin));
        clusters.extend(l4_routes.flat_map(|route| route.clusters()));
    }
    clusters.into_iter().map(|cluster| cluster.endpoints.clone()).collect()
}

/// What the route of a sample requires on each side. Both are empty if the sample reaches no backend on the new side.
pub(super) fn route_requirements(
    treatments: &Both<Treatment<'_>>,
    configurations: Both<&Configuration>,
) -> Both<BTreeSet<Requirement>> {
    if treatments.new.backends().iter().all(|backend| backend.cluster().is_none()) {
        return Both::default();
    }

    let mut required = treatments.map_with_side(|side, treatment| {
        required_by_route(treatment, configurations.get(side)).unwrap_or_default()
    });
    // The protections of an Ingress could not go missing, so it is no change that its successor requires them.
    if treatments.old.has_ingress_rule() && !treatments.new.has_ingress_rule() {
        let categories = treatments.old.protections.categories();
        required
            .old
            .extend(required.new.iter().filter(|requirement| requirement.is_met_by(&categories)).cloned());
    }
    required
}

/// What the annotation of a treatment's route requires of the winning rule. `None` without a valid annotation.
fn required_by_route(
    treatment: &Treatment<'_>,
    configuration: &Configuration,
) -> Option<BTreeSet<Requirement>> {
    let route = configuration.object(&treatment.winner.as_ref()?.route)?;
    let required: Requirements = annotation(route)?.parse().ok()?;
    let section = match treatment.rule {
        Some(rule) => rule.id.name.as_ref(),
        // An L4 route serves only one rule.
        None => required.sections().next(),
    };
    Some(required.of_section(section.map(AsRef::as_ref)).cloned().collect())
}

/// Whether one of a route's old requirements no longer holds. One that has moved to the listener still holds.
pub(super) fn is_any_lost(
    required: &Both<BTreeSet<Requirement>>,
    new: &Treatment<'_>,
    configuration: &Configuration,
) -> bool {
    required.old.iter().any(|earlier| {
        let is_kept_by_route = required.new.iter().any(|later| later.implies(earlier));
        !is_kept_by_route && !is_imposed(earlier, new, configuration)
    })
}

/// Whether a sample's listener imposes a requirement on the sample's route,
/// without exempting the route or any of its hosts.
fn is_imposed(requirement: &Requirement, treatment: &Treatment<'_>, configuration: &Configuration) -> bool {
    let Some(listener) = treatment.listener else { return false };
    let Some(winner) = &treatment.winner else { return false };

    let routes =
        listener.routes.iter().chain(&listener.grpc_routes).filter(|route| route.origin == winner.route);
    let mut hostnames: Vec<&HostPattern> = routes.flat_map(|route| &route.hostnames).collect();
    if let Some(route) = treatment.l4_route {
        hostnames.extend(&route.hostnames);
    }
    let served: Vec<&HostPattern> =
        hostnames.into_iter().filter_map(|hostname| hostname.meet(&listener.hostname)).collect();

    Imposed::by_listener(listener, configuration).requirements.iter().any(|(imposed, exemptions)| {
        let is_exempt =
            exemptions.has_route(&winner.route) || served.iter().any(|hosts| exemptions.has_hosts(hosts));
        imposed.implies(requirement) && !is_exempt
    })
}

/// What a listener imposes on its routes.
#[derive(Default)]
struct Imposed {
    requirements: Vec<(Requirement, Exemptions)>,
    /// Whether an annotation is invalid. That blocks all routes, so it opens nothing, and the samples show the outage.
    is_invalid: bool,
    /// The only namespaces that may name addresses. `None` if all may.
    address_namespaces: Option<BTreeSet<Arc<str>>>,
}

impl Imposed {
    /// The listener of a Service in the mesh imposes nothing.
    fn by_listener(listener: &Listener, configuration: &Configuration) -> Imposed {
        let id = listener.id.declared();
        let Some(owner) = object_key(&id.owner).filter(|key| key.kind != Kind::Service) else {
            return Imposed::default();
        };

        let restrictions = configuration.restrictions(&owner);
        let mut imposed =
            Imposed { address_namespaces: restrictions.address_namespaces.clone(), ..Imposed::default() };
        for parent in &restrictions.requirements {
            imposed.is_invalid |= parent.required.is_none();
            let required = parent.on_listener(owner.kind, &id.name);
            imposed
                .requirements
                .extend(required.map(|requirement| (requirement.clone(), parent.exemptions.clone())));
        }
        imposed
    }

    /// Puts each restriction into words.
    fn statements(&self) -> BTreeSet<Statement> {
        let mut statements = BTreeSet::new();
        for (requirement, exemptions) in &self.requirements {
            let except = exemptions.beyond(&Exemptions::default()).map(|list| format!(", except {list}"));
            let value = format!("{requirement} of all routes{}", except.unwrap_or_default());
            statements.insert(Statement { aspect: REQUIREMENT, value });
        }
        if self.is_invalid {
            statements.insert(Statement {
                aspect: REQUIREMENT,
                value: "invalid, which blocks all routes".to_owned(),
            });
        }
        if let Some(namespaces) = &self.address_namespaces {
            let value = format!("only [{}]", Vec::from_iter(namespaces.iter().cloned()).join(", "));
            statements.insert(Statement { aspect: ADDRESS_NAMESPACES, value });
        }
        statements
    }

    /// How this differs from what the old listener imposed. `None` if it does not.
    fn difference_from(&self, old: &Imposed) -> Option<Difference> {
        let statements = Both { old: old.statements(), new: self.statements() };
        if statements.old == statements.new {
            return None;
        }

        // A requirement is lost if no new one implies it, and weakened if all that do have further exemptions.
        let mut lost = BTreeSet::new();
        let mut weakened = BTreeSet::new();
        if !self.is_invalid {
            for (earlier, old_exemptions) in &old.requirements {
                let mut successors =
                    self.requirements.iter().filter(|(later, _)| later.implies(earlier)).peekable();
                if successors.peek().is_none() {
                    lost.insert(REQUIREMENT);
                } else if successors.all(|(_, exemptions)| exemptions.beyond(old_exemptions).is_some()) {
                    weakened.insert(REQUIREMENT);
                }
            }
        }

        match (&old.address_namespaces, &self.address_namespaces) {
            (Some(_), None) => {
                lost.insert(ADDRESS_NAMESPACES);
            }
            (Some(old), Some(new)) if !new.is_subset(old) => {
                weakened.insert(ADDRESS_NAMESPACES);
            }
            _ => {}
        }

        Some(Difference {
            kind: if lost.is_empty() && weakened.is_empty() {
                ChangeKind::Changed
            } else {
                ChangeKind::LostProtection
            },
            weakened_protections: weakened.difference(&lost).copied().collect(),
            lost_protections: lost.into_iter().collect(),
            changed_protections: Vec::new(),
            outage: None,
            exposed_backends: Vec::new(),
            old: statements.old.difference(&statements.new).cloned().collect(),
            new: statements.new.difference(&statements.old).cloned().collect(),
        })
    }
}

/// One difference for each hostname of a port whose listener imposes something else than before. The hostname need not
/// have a route in these files.
pub(super) fn listener_differences(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<(HostPattern, Difference)> {
    let imposed: Both<BTreeMap<HostPattern, Imposed>> = entry.models.map_with_side(|side, model| {
        let declared = listeners(model).filter(|listener| listener.id.listed_host().is_none());
        declared
            .map(|listener| {
                (listener.hostname.clone(), Imposed::by_listener(listener, configurations.get(side)))
            })
            .collect()
    });
    let hostnames: BTreeSet<&HostPattern> = imposed.old.keys().chain(imposed.new.keys()).collect();

    let mut differences = Vec::new();
    for hosts in hostnames {
        // On each side, the most specific listener that covers these hosts serves them.
        let serving = imposed.map(|by_host| hosts.covering().find_map(|pattern| by_host.get(&pattern)));
        if let Both { old: Some(old), new: Some(new) } = serving
            && let Some(difference) = new.difference_from(old)
        {
            differences.push((hosts.clone(), difference));
        }
    }
    differences
}
