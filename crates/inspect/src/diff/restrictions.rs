//! Compares two kinds of restricting annotation between the old and the new configuration (the two *sides*).
//!
//! - A *requirement* says that a route must have a protection, such as authentication, and is blocked without it. A
//!   route can require that of itself. A Gateway or ListenerSet can *impose* it on all its routes, with exemptions.
//! - A list of *address namespaces* says which namespaces may give a backend by its address.
//!
//! While all routes comply, such an annotation affects no request. Tracing sample requests would therefore not show
//! that the annotation was removed, so it is compared directly.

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
fn require_annotation(route: &Object) -> Option<&String> {
    route.metadata().annotations.as_ref()?.get(REQUIRE_ANNOTATION)
}

/// The backends of the routes whose requirement annotation has changed. The caller treats these backends as changed, so
/// that their rules get sample requests even though the rules themselves are the same.
pub(super) fn backends_of_changed_routes(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<EndpointsKey> {
    let has_changed = |route: &Origin| {
        let texts =
            configurations.map(|configuration| configuration.object(route).and_then(require_annotation));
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
    // An Ingress has its protections in its own annotations, so they cannot go missing as a separate policy can. If a
    // route replaces the Ingress and requires those same protections, nothing has changed. So count the old side as
    // having required them too.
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
    let required: Requirements = require_annotation(route)?.parse().ok()?;
    let section = match treatment.rule {
        Some(rule) => rule.id.name.as_ref(),
        // An L4 route has only one rule in effect, so any section that the annotation names is taken to be that rule.
        None => required.sections().next(),
    };
    Some(required.of_section(section.map(AsRef::as_ref)).cloned().collect())
}

/// Whether one of a route's old requirements no longer holds. One that has moved to the listener still holds.
pub(super) fn is_any_requirement_lost(
    required: &Both<BTreeSet<Requirement>>,
    new: &Treatment<'_>,
    configuration: &Configuration,
) -> bool {
    required.old.iter().any(|old_requirement| {
        let is_kept_by_route =
            required.new.iter().any(|new_requirement| new_requirement.implies(old_requirement));
        !is_kept_by_route && !is_imposed(old_requirement, new, configuration)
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
    let served_hosts: Vec<&HostPattern> =
        hostnames.into_iter().filter_map(|hostname| hostname.meet(&listener.hostname)).collect();

    Imposed::by_listener(listener, configuration).requirements.iter().any(|(imposed, exemptions)| {
        let is_exempt = exemptions.has_route(&winner.route)
            || served_hosts.iter().any(|hosts| exemptions.has_hosts(hosts));
        imposed.implies(requirement) && !is_exempt
    })
}

/// What a listener imposes on its routes.
#[derive(Default)]
struct Imposed {
    requirements: Vec<(Requirement, Exemptions)>,
    /// Whether an annotation is invalid. An invalid annotation blocks all routes, so no requirement counts as lost. The
    /// sample requests report the resulting outage.
    is_invalid: bool,
    /// The only namespaces that may give a backend by its address. `None` if all may.
    address_namespaces: Option<BTreeSet<Arc<str>>>,
}

impl Imposed {
    /// What the listener's Gateway or ListenerSet imposes on it. A listener that belongs to a Service of the mesh
    /// imposes nothing.
    fn by_listener(listener: &Listener, configuration: &Configuration) -> Imposed {
        let id = listener.id.declared();
        let Some(owner) = object_key(&id.owner).filter(|key| key.kind != Kind::Service) else {
            return Imposed::default();
        };

        let restrictions = configuration.restrictions(&owner);
        let mut imposed =
            Imposed { address_namespaces: restrictions.address_namespaces.clone(), ..Imposed::default() };
        for parent in &restrictions.requirements {
            let has_invalid_annotation = parent.required.is_none();
            imposed.is_invalid |= has_invalid_annotation;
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
            // `beyond` lists the exemptions that its argument lacks, so with an empty argument it lists them all.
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

        // An old requirement is lost if no new requirement implies it. It is weakened if every new requirement that
        // implies it has additional exemptions.
        let mut lost = BTreeSet::new();
        let mut weakened = BTreeSet::new();
        if !self.is_invalid {
            for (old_requirement, old_exemptions) in &old.requirements {
                let mut successors = self
                    .requirements
                    .iter()
                    .filter(|(new_requirement, _)| new_requirement.implies(old_requirement))
                    .peekable();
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

/// One difference for each hostname of a port whose listener imposes other restrictions than before. This includes
/// hostnames that have no route in these manifests.
pub(super) fn listener_differences(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<(HostPattern, Difference)> {
    let imposed: Both<BTreeMap<HostPattern, Imposed>> = entry.models.map_with_side(|side, model| {
        // Skip the generated per-host copies of a listener, and keep those that an object declares.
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
