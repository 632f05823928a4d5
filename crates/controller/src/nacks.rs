//! Maps the resources that proxies reject (NACKs) to reports on the objects they were generated from.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{DroppedRule, Event, NackReason, ResourceType, Snapshot};
use portcullis_controller_core::object_key;
use portcullis_model::Origin;
use portcullis_store::{Change, Report};
use portcullis_xds::{PatchFailure, PatchFailureKind, RuleOverLimit};

use crate::active_reports::ActiveReports;

/// Identifies a resource on a proxy: `node.cluster`, `node.id`, resource type and name.
type ResourceId = (Arc<str>, Arc<str>, ResourceType, Arc<str>);

/// Error messages, each with the object to report it on.
type Messages = Vec<(Origin, Arc<str>)>;

/// Error messages by object.
pub(crate) type NackMessages = BTreeMap<Origin, BTreeSet<Arc<str>>>;

/// The current NACKs.
#[derive(Default)]
pub(crate) struct Nacks {
    /// Rejected resources.
    rejected: HashMap<ResourceId, Messages>,
    /// Rules that were dropped from route tables, which serve without them.
    dropped: HashMap<ResourceId, Messages>,
    /// Rules that exceed Envoy's limits and patches that do not apply, by `node.cluster`.
    unsent: HashMap<Arc<str>, Messages>,
    /// Patches of resources that do not exist, by `node.cluster`. Every controller finds these itself.
    missing_resources: HashMap<Arc<str>, Messages>,
    /// The NACKs that other controllers received.
    peers: Vec<NackMessages>,
    reported: ActiveReports,
}

impl Nacks {
    /// Handles an event of the xDS server. Returns the reports that changed.
    pub(crate) fn handle_event(&mut self, event: &Event) -> Vec<Change> {
        match event {
            Event::Refused { node, kind, resource, reason, message } if *reason != NackReason::CannotBind => {
                let resource_id =
                    (Arc::clone(&node.cluster), Arc::clone(&node.id), *kind, Arc::clone(&resource.name));
                let messages: Arc<str> =
                    format!("{}: {message}", rejection(*kind, &resource.name, *reason)).into();
                let origins = resource.origins.iter();
                self.rejected
                    .insert(resource_id, origins.map(|one| (one.clone(), Arc::clone(&messages))).collect());
            }
            Event::Dropped { node, table, rules } => {
                let resource_id = (
                    Arc::clone(&node.cluster),
                    Arc::clone(&node.id),
                    ResourceType::Routes,
                    Arc::clone(table),
                );
                match rules.is_empty() {
                    true => self.dropped.remove(&resource_id),
                    false => self.dropped.insert(resource_id, rules.iter().map(dropped).collect()),
                };
            }
            Event::Applied { node, kind, resources } => {
                if self.rejected.is_empty() {
                    return Vec::new();
                }
                for resource in resources {
                    let (cluster, id) = (Arc::clone(&node.cluster), Arc::clone(&node.id));
                    self.rejected.remove(&(cluster, id, *kind, Arc::clone(&resource.name)));
                }
            }
            Event::Disconnected { node } => {
                let is_other = |(cluster, id, ..): &ResourceId| (cluster, id) != (&node.cluster, &node.id);
                self.rejected.retain(|resource_id, _| is_other(resource_id));
                self.dropped.retain(|resource_id, _| is_other(resource_id));
            }
            Event::Refused { .. } | Event::Connected { .. } | Event::Settled { .. } => return Vec::new(),
        }
        self.report()
    }

    /// Forgets the NACKs of resources that are no longer in `snapshot`. `cluster` is the snapshot's fleet, or
    /// `None` if all proxies share it.
    pub(crate) fn publish(&mut self, cluster: Option<&str>, snapshot: Option<&Snapshot>) -> Vec<Change> {
        if self.rejected.is_empty() && self.dropped.is_empty() {
            return Vec::new();
        }
        let is_in_snapshot =
            |kind: ResourceType, name: &str| snapshot.is_some_and(|all| all.get(kind, name).is_some());
        let should_keep = |(node_cluster, _, kind, name): &ResourceId| {
            cluster.is_some_and(|cluster| **node_cluster != *cluster) || is_in_snapshot(*kind, name)
        };
        self.rejected.retain(|resource_id, _| should_keep(resource_id));
        self.dropped.retain(|resource_id, _| should_keep(resource_id));
        self.report()
    }

    /// Sets the rules of a `node.cluster` that exceed Envoy's limits, and its patches that do not apply. Returns the
    /// reports that changed.
    pub(crate) fn set_unsent(
        &mut self,
        cluster: &str,
        rules: &[RuleOverLimit],
        patches: &[PatchFailure],
    ) -> Vec<Change> {
        let rules = rules.iter().map(|rule| (rule.route.clone(), rule.to_string().into()));
        let patches_of = |kind| {
            let patches = patches.iter().filter(move |patch| patch.kind == kind);
            patches.map(|patch| (patch.policy.clone(), Arc::clone(&patch.message)))
        };
        let unsent = rules.chain(patches_of(PatchFailureKind::Invalid)).collect();
        let missing = patches_of(PatchFailureKind::ResourceMissing).collect();
        let changed = [
            replace_messages(&mut self.unsent, cluster, unsent),
            replace_messages(&mut self.missing_resources, cluster, missing),
        ];
        if changed.contains(&true) { self.report() } else { Vec::new() }
    }

    /// The NACKs of this controller's own proxies.
    pub(crate) fn local(&self) -> NackMessages {
        let mut by_object = NackMessages::new();
        for (origin, messages) in
            self.rejected.values().chain(self.dropped.values()).chain(self.unsent.values()).flatten()
        {
            by_object.entry(origin.clone()).or_default().insert(Arc::clone(messages));
        }
        by_object
    }

    /// Sets the NACKs of other controllers. Returns the reports that changed.
    pub(crate) fn set_peer_nacks(&mut self, peers: Vec<NackMessages>) -> Vec<Change> {
        self.peers = peers;
        self.report()
    }

    fn report(&mut self) -> Vec<Change> {
        let mut by_object = self.local();
        for (origin, messages) in self.peers.iter().flatten() {
            by_object.entry(origin.clone()).or_default().extend(messages.iter().cloned());
        }
        let report = |(origin, messages): (Origin, BTreeSet<_>)| {
            Some(Report::EngineRefused(object_key(&origin)?, messages.into_iter().collect()))
        };
        let missing = self.missing_resources.values().flatten().filter_map(|(policy, message)| {
            Some(Report::PatchResourceMissing(object_key(policy)?, Arc::clone(message)))
        });
        self.reported.replace(by_object.into_iter().filter_map(report).chain(missing))
    }
}

/// Sets the messages of a `node.cluster`. Returns whether they changed.
fn replace_messages(by_cluster: &mut HashMap<Arc<str>, Messages>, cluster: &str, messages: Messages) -> bool {
    let changed = by_cluster.remove(cluster).unwrap_or_default() != messages;
    if !messages.is_empty() {
        by_cluster.insert(cluster.into(), messages);
    }
    changed
}

/// The prefix for the proxy's own error message.
fn rejection(kind: ResourceType, name: &str, reason: NackReason) -> String {
    if reason == NackReason::AccessLog {
        return format!("Envoy rejected an access log of {name} and serves without it");
    }
    let proxy_name = if ResourceType::NATIVE.contains(&kind) { "the proxy" } else { "Envoy" };
    format!("{proxy_name} rejected {} {name}", format!("{kind:?}").trim_start_matches("Native"))
}

/// The route and the message for a dropped rule.
fn dropped(dropped: &DroppedRule) -> (Origin, Arc<str>) {
    let DroppedRule { rule, message } = dropped;
    let messages = format!("Dropped Rule: Envoy rejected spec.rules[{}]: {message}", rule.index);
    (rule.route.clone(), messages.into())
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::config::listener::v3::Listener;
    use portcullis_ads::{Node, Resource};
    use portcullis_model::RuleId;
    use portcullis_store::ReportKey;

    use super::*;

    fn resource(name: &str) -> Arc<Resource> {
        let origin = Origin { kind: "HTTPRoute".into(), namespace: "shop".into(), name: "cart".into() };
        Arc::new(Resource::new(name.into(), &Listener::default(), vec![origin]))
    }

    /// One line per change: `OBJECT: MESSAGES` for a report, and `OBJECT is fine` for a retraction.
    fn reported(changes: &[Change]) -> Vec<String> {
        let reported = changes.iter().map(|change| match change {
            Change::Report(Report::EngineRefused(object, messages)) => {
                format!("{object}: {}", messages.join(" | "))
            }
            Change::Retract(ReportKey::EngineRefused(object)) => format!("{object} is fine"),
            other => panic!("{other:?}"),
        });
        reported.collect()
    }

    /// A NACK from two Envoys is reported once, until neither has it.
    #[test]
    fn a_nack_is_reported_until_no_proxy_has_it() {
        let node = |id: &str| Arc::new(Node { id: id.into(), cluster: "web".into(), version: "".into() });
        let nack = |id: &str| Event::Refused {
            node: node(id),
            kind: ResourceType::Routes,
            resource: resource("table"),
            reason: NackReason::Invalid,
            message: "no".into(),
        };
        let mut nacks = Nacks::default();
        let messages = "HTTPRoute/shop/cart: Envoy rejected Routes table: no";
        assert_eq!(reported(&nacks.handle_event(&nack("a"))), [messages]);
        assert_eq!(reported(&nacks.handle_event(&nack("b"))), [""; 0]);
        let resources = vec![resource("table")];
        let applied = Event::Applied { node: node("a"), kind: ResourceType::Routes, resources };
        assert_eq!(reported(&nacks.handle_event(&applied)), [""; 0]);
        assert_eq!(reported(&nacks.publish(Some("other"), None)), [""; 0]);
        assert_eq!(reported(&nacks.publish(Some("web"), None)), ["HTTPRoute/shop/cart is fine"]);
        nacks.handle_event(&nack("b"));
        let gone = Event::Disconnected { node: node("b") };
        assert_eq!(reported(&nacks.handle_event(&gone)), ["HTTPRoute/shop/cart is fine"]);
    }

    /// A dropped rule is reported only on its route, until it is restored or its route table is removed.
    #[test]
    fn a_dropped_rule_is_reported_on_its_route() {
        let node = Arc::new(Node { id: "a".into(), cluster: "web".into(), version: "".into() });
        let route = Origin { kind: "HTTPRoute".into(), namespace: "shop".into(), name: "cart".into() };
        let rule = RuleId { route, index: 2, name: None };
        let dropped_event = |rules| Event::Dropped { node: Arc::clone(&node), table: "table".into(), rules };
        let dropped = || vec![DroppedRule { rule: rule.clone(), message: "no".into() }];
        let mut nacks = Nacks::default();
        let messages = "HTTPRoute/shop/cart: Dropped Rule: Envoy rejected spec.rules[2]: no";
        assert_eq!(reported(&nacks.handle_event(&dropped_event(dropped()))), [messages]);
        let resources = vec![resource("table")];
        let applied = Event::Applied { node: Arc::clone(&node), kind: ResourceType::Routes, resources };
        assert_eq!(reported(&nacks.handle_event(&applied)), [""; 0]);
        assert_eq!(
            reported(&nacks.handle_event(&dropped_event(Vec::new()))),
            ["HTTPRoute/shop/cart is fine"]
        );
        nacks.handle_event(&dropped_event(dropped()));
        assert_eq!(reported(&nacks.publish(Some("web"), None)), ["HTTPRoute/shop/cart is fine"]);
    }
}
