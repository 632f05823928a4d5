//! Changes to the annotations that require protections and restrict addresses. The model shows them only once they block something.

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

/// What the route of a sample requires on each side. Nothing, unless it has backends on the new side.
pub(super) fn of_routes(
    treatments: &Both<Treatment<'_>>,
    configurations: Both<&Configuration>,
) -> Both<BTreeSet<Requirement>> {
    if treatments.new.backends().iter().all(|backend| backend.cluster().is_none()) {
        return Both::default();
    }
    let mut required = treatments
        .map_with_side(|side, treatment| of_route(treatment, configurations.get(side)).unwrap_or_default());
    // The protections of an Ingress could not go missing, so it is no change that its successor requires them.
    if treatments.old.is_of_ingress() && !treatments.new.is_of_ingress() {
        let categories = treatments.old.protections.categories();
        required.old.extend(required.new.iter().filter(|one| one.is_met_by(&categories)).cloned());
    }
    required
}

fn of_route(treatment: &Treatment<'_>, configuration: &Configuration) -> Option<BTreeSet<Requirement>> {
    let route = configuration.object(&treatment.winner.as_ref()?.route)?;
    let required: Requirements = annotation(route)?.parse().ok()?;
    // An L4 route serves only one rule.
    let section = treatment.rule.map_or_else(|| required.sections().next(), |rule| rule.id.name.as_ref());
    Some(required.of_section(section.map(AsRef::as_ref)).cloned().collect())
}

/// Whether one of the old requirements no longer holds. It may have moved to the Gateway.
pub(super) fn is_any_lost(
    required: &Both<BTreeSet<Requirement>>,
    new: &Treatment<'_>,
    configuration: &Configuration,
) -> bool {
    let mut dropped =
        required.old.iter().filter(|earlier| !required.new.iter().any(|later| later.implies(earlier)));
    dropped.any(|earlier| !is_imposed(earlier, new, configuration))
}

/// Whether a sample's listener requires this of its route, for all its hosts.
fn is_imposed(requirement: &Requirement, treatment: &Treatment<'_>, configuration: &Configuration) -> bool {
    let Some((listener, winner)) = treatment.listener.zip(treatment.winner.as_ref()) else { return false };
    let routes =
        listener.routes.iter().chain(&listener.grpc_routes).filter(|route| route.origin == winner.route);
    let of_l4_route = treatment.l4_route.into_iter().flat_map(|route| &route.hostnames);
    let hostnames = routes.flat_map(|route| &route.hostnames).chain(of_l4_route);
    let served: Vec<&HostPattern> = hostnames.filter_map(|own| own.meet(&listener.hostname)).collect();

    Imposed::of(listener, configuration).requirements.iter().any(|(imposed, exemptions)| {
        let is_exempt =
            exemptions.has_route(&winner.route) || served.iter().any(|hosts| exemptions.has_hosts(hosts));
        imposed.implies(requirement) && !is_exempt
    })
}

/// What a listener imposes on its routes.
#[derive(Default)]
struct Imposed {
    requirements: Vec<(Requirement, Exemptions)>,
    /// An invalid annotation opens nothing, and the samples show the outage.
    is_invalid: bool,
    address_namespaces: Option<BTreeSet<Arc<str>>>,
}

impl Imposed {
    fn of(listener: &Listener, configuration: &Configuration) -> Imposed {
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
            imposed.requirements.extend(required.map(|one| (one.clone(), parent.exemptions.clone())));
        }
        imposed
    }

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

    fn difference_from(&self, old: &Imposed) -> Option<Difference> {
        let statements = Both { old: old.statements(), new: self.statements() };
        if statements.old == statements.new {
            return None;
        }
        let mut lost = BTreeSet::new();
        let mut weakened = BTreeSet::new();
        for (earlier, exempt) in old.requirements.iter().filter(|_| !self.is_invalid) {
            let mut successors =
                self.requirements.iter().filter(|(later, _)| later.implies(earlier)).peekable();
            if successors.peek().is_none() {
                lost.insert(REQUIREMENT);
            } else if successors.all(|(_, exemptions)| exemptions.beyond(exempt).is_some()) {
                weakened.insert(REQUIREMENT);
            }
        }
        match (&old.address_namespaces, &self.address_namespaces) {
            (Some(_), None) => lost.extend([ADDRESS_NAMESPACES]),
            (Some(old), Some(new)) if !new.is_subset(old) => weakened.extend([ADDRESS_NAMESPACES]),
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

/// One difference for each hostname of a port whose listener imposes something else. It need have no route in these files.
pub(super) fn of_listeners(
    entry: &Entry,
    configurations: Both<&Configuration>,
) -> Vec<(HostPattern, Difference)> {
    let imposed: Both<BTreeMap<HostPattern, Imposed>> = entry.models.map_with_side(|side, model| {
        let declared = listeners(model).filter(|listener| listener.id.listed_host().is_none());
        declared
            .map(|listener| (listener.hostname.clone(), Imposed::of(listener, configurations.get(side))))
            .collect()
    });
    let hostnames: BTreeSet<&HostPattern> = imposed.old.keys().chain(imposed.new.keys()).collect();
    let difference = |hosts: &HostPattern| {
        let serving = imposed.map(|by_host| hosts.covering().find_map(|pattern| by_host.get(&pattern)));
        Some((hosts.clone(), serving.new?.difference_from(serving.old?)?))
    };
    hostnames.into_iter().filter_map(difference).collect()
}
