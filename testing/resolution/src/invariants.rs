//! Invariants that every status must satisfy, in every case.

use portcullis_api::ObjectKey;
use portcullis_api::status::{Condition, ConditionStatus};
use portcullis_model::{ConsumerNamespace, HostPattern, Listener, ListenerProtocol};
use portcullis_resolve::{Resolved, Status};
use portcullis_store::Store;

/// Sources: the field documentation of the conditions. Each listener has Accepted, Programmed and ResolvedRefs, and
/// each parent of a route has Accepted and ResolvedRefs. `observedGeneration` is the object's generation in all
/// conditions, and each type occurs once. Messages are one line, because tables and logs print them.
pub fn violations(resolved: &Resolved, store: &Store) -> Vec<String> {
    let mut violations = Vec::new();
    for (key, status) in &resolved.statuses {
        let generation = store.get(key).and_then(|object| object.metadata().generation).unwrap_or(1);
        for (part, conditions, required_types) in parts(status) {
            let mut report = |what: String| violations.push(format!("{key} {part}: {what}"));
            // Rejected objects and most policies have no ResolvedRefs.
            let needs_all_conditions = store.get(key).is_some()
                && (!key.kind.is_policy() || key.kind == portcullis_api::Kind::BackendTlsPolicy);
            for condition_type in
                required_types.iter().filter(|name| needs_all_conditions || **name == "Accepted")
            {
                if !conditions.iter().any(|found| found.condition_type.as_str() == *condition_type) {
                    report(format!("{condition_type} is missing"));
                }
            }
            for condition in conditions {
                check(condition, conditions, generation, &mut report);
            }
        }
        if let Some(fault) = more_programmed_than_accepted(status) {
            violations.push(format!("{key}: {fault}"));
        }
    }
    for diagnostic in resolved.diagnostics.values().flat_map(|list| list.iter()) {
        if diagnostic.message.contains('\n') {
            violations.push(format!("a finding is not one line: {:?}", diagnostic.message));
        }
    }
    violations.extend(orphaned_statuses(resolved, store));
    violations.extend(indistinct_listeners(resolved));
    violations
}

/// Gateway.spec.listeners, "Distinct Listeners": an engine can always distinguish a port's listeners by SNI or
/// Host, and a protocol that has neither never shares a port.
fn indistinct_listeners(resolved: &Resolved) -> Vec<String> {
    let mut violations = Vec::new();
    let fleets = resolved.model.fleets.values().flat_map(|ports| ports.iter());
    for (address, port) in resolved.model.ports.iter().chain(fleets) {
        let all: Vec<SelectedBy<'_>> =
            port.listeners.iter().map(|listener| SelectedBy::of(listener)).collect();
        let twice = (0..all.len()).any(|place| all[..place].contains(&all[place]));
        if twice || (all.contains(&SelectedBy::PortOnly) && all.len() > 1) {
            violations.push(format!("listeners of {address:?} that are not distinct"));
        }
    }
    violations
}

/// What distinguishes a listener from the others on its port.
#[derive(PartialEq)]
enum SelectedBy<'a> {
    Host(&'a HostPattern),
    ServerName(&'a HostPattern),
    ClientNamespace(Option<&'a ConsumerNamespace>),
    PortOnly,
}

impl SelectedBy<'_> {
    fn of(listener: &Listener) -> SelectedBy<'_> {
        match listener.protocol {
            _ if &*listener.id.owner.kind == "Service" => {
                SelectedBy::ClientNamespace(listener.consumer_namespace.as_ref())
            }
            ListenerProtocol::Http => SelectedBy::Host(&listener.hostname),
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => SelectedBy::PortOnly,
            _ => SelectedBy::ServerName(&listener.hostname),
        }
    }
}

fn check(condition: &Condition, all: &[Condition], generation: i64, report: &mut impl FnMut(String)) {
    let name = condition.condition_type.as_str();
    if condition.observed_generation != Some(generation) {
        report(format!(
            "{name} has observedGeneration {:?}, expected {generation}",
            condition.observed_generation
        ));
    }
    if all.iter().filter(|other| other.condition_type == condition.condition_type).count() != 1 {
        report(format!("{name} occurs twice"));
    }
    if condition.message.is_empty() || condition.message.contains('\n') {
        report(format!("the message of {name} is not one line: {:?}", condition.message));
    }
}

type Part<'a> = (String, &'a [Condition], &'static [&'static str]);

fn parts(status: &Status) -> Vec<Part<'_>> {
    const LISTENER: &[&str] = &["Accepted", "Programmed", "ResolvedRefs"];
    const ROUTE: &[&str] = &["Accepted", "ResolvedRefs"];
    let (whole, listeners): (Part<'_>, _) = match status {
        Status::GatewayClass(status) => {
            (("class".into(), &status.conditions, &["Accepted", "SupportedVersion"]), None)
        }
        Status::Gateway(status) => {
            (("gateway".into(), &status.conditions, LISTENER), Some(&status.listeners))
        }
        Status::ListenerSet(status) => {
            (("set".into(), &status.conditions, &["Accepted", "Programmed"]), Some(&status.listeners))
        }
        Status::Ingress(_) => return Vec::new(),
        Status::Backend(status) => (("backend".into(), &status.conditions, &["Accepted"]), None),
        Status::Route(status) => {
            let parents = status.parents.iter();
            return parents.map(|one| (one.parent_ref.name.to_string(), &*one.conditions, ROUTE)).collect();
        }
        Status::Policy(status) => {
            let ancestors = status.ancestors.iter();
            return ancestors
                .map(|one| (one.ancestor_ref.name.to_string(), &*one.conditions, ROUTE))
                .collect();
        }
        Status::EnvoyProxy(status) => {
            let ancestors = status.ancestors.iter().filter(|one| !one.conditions.is_empty());
            return ancestors
                .map(|one| (one.ancestor_ref.name.to_string(), &*one.conditions, &["Accepted"][..]))
                .collect();
        }
    };
    let listeners = listeners.into_iter().flatten();
    let listeners = listeners.map(|one| (one.name.to_string(), &*one.conditions, LISTENER));
    std::iter::once(whole).chain(listeners).collect()
}

/// A listener that is not accepted is not programmed.
fn more_programmed_than_accepted(status: &Status) -> Option<String> {
    let listeners = match status {
        Status::Gateway(status) => &status.listeners,
        Status::ListenerSet(status) => &status.listeners,
        _ => return None,
    };
    let is_true = |conditions: &[Condition], name: &str| {
        let mut found = conditions.iter().filter(|condition| condition.condition_type.as_str() == name);
        found.any(|condition| condition.status == ConditionStatus::True)
    };
    let both = listeners.iter().find(|listener| {
        is_true(&listener.conditions, "Programmed") && !is_true(&listener.conditions, "Accepted")
    });
    both.map(|listener| format!("{} is programmed and not accepted", listener.name))
}

/// Objects that do not exist have no status or diagnostics.
fn orphaned_statuses(resolved: &Resolved, store: &Store) -> Vec<String> {
    let output: Vec<&ObjectKey> = resolved.statuses.keys().chain(resolved.diagnostics.keys()).collect();
    let deleted =
        output.into_iter().filter(|key| store.get(key).is_none() && store.admission_error(key).is_none());
    deleted.map(|key| format!("{key} does not exist but has a status")).collect()
}
