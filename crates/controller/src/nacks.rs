//! Turns the xDS resources that proxies reject (NACKs) into errors on the Kubernetes objects that those resources were generated from.
//!
//! A user sees a route, not an Envoy resource, so the error must appear in the route's status. This module keeps the current rejections, and
//! returns *reports*: facts for the store, from which statuses are computed.
//!
//! Proxies are grouped by their xDS `node.cluster`, which names their *fleet*: the proxy pods of one Gateway or GatewayClass. A *patch* is a
//! change that an EnvoyPatchPolicy makes to a generated resource.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{DroppedRule, Event, NackReason, Node, ResourceType, Snapshot};
use portcullis_controller_core::object_key;
use portcullis_model::Origin;
use portcullis_store::{Change, Report};
use portcullis_xds::{PatchFailure, PatchFailureKind, RuleOverLimit};

use crate::active_reports::ActiveReports;

/// Identifies a resource on a proxy.
#[derive(PartialEq, Eq, Hash)]
struct ResourceId {
    /// The proxy's `node.cluster`, which names its fleet.
    cluster: Arc<str>,
    /// The proxy's `node.id`.
    node_id: Arc<str>,
    kind: ResourceType,
    name: Arc<str>,
}

impl ResourceId {
    fn new(node: &Node, kind: ResourceType, name: &Arc<str>) -> Self {
        Self {
            cluster: Arc::clone(&node.cluster),
            node_id: Arc::clone(&node.id),
            kind,
            name: Arc::clone(name),
        }
    }

    fn is_on(&self, node: &Node) -> bool {
        self.cluster == node.cluster && self.node_id == node.id
    }
}

/// Error messages, each with the object to report it on.
type Messages = Vec<(Origin, Arc<str>)>;

/// Error messages by object.
pub(crate) type NackMessages = BTreeMap<Origin, BTreeSet<Arc<str>>>;

/// The current NACKs.
#[derive(Default)]
pub(crate) struct Nacks {
    /// Rejected resources.
    rejected: HashMap<ResourceId, Messages>,
    /// Route rules that a proxy rejected. Each was taken out of its route table, so that the rest of the table can be served.
    dropped: HashMap<ResourceId, Messages>,
    /// What we did not even send, by `node.cluster`: rules that exceed Envoy's limits, and invalid patches.
    unsent: HashMap<Arc<str>, Messages>,
    /// Patches of resources that do not exist, by `node.cluster`. `local` leaves these out, so they are not shared with the other
    /// replicas of the controller. Every replica finds them itself.
    missing_resources: HashMap<Arc<str>, Messages>,
    /// The NACKs that other controllers received.
    peers: Vec<NackMessages>,
    reported: ActiveReports,
}

impl Nacks {
    /// Handles an event of the xDS server. Returns the reports that changed.
    pub(crate) fn handle_event(&mut self, event: &Event) -> Vec<Change> {
        match event {
            // A failure to bind is reported on the port instead.
            Event::Refused { node, kind, resource, reason, message } if *reason != NackReason::CannotBind => {
                let text: Arc<str> =
                    format!("{}: {message}", rejection_prefix(*kind, &resource.name, *reason)).into();
                let messages =
                    resource.origins.iter().map(|origin| (origin.clone(), Arc::clone(&text))).collect();
                self.rejected.insert(ResourceId::new(node, *kind, &resource.name), messages);
            }
            Event::Dropped { node, table, rules } => {
                let resource_id = ResourceId::new(node, ResourceType::Routes, table);
                if rules.is_empty() {
                    self.dropped.remove(&resource_id);
                } else {
                    self.dropped.insert(resource_id, rules.iter().map(dropped_rule_message).collect());
                }
            }
            Event::Applied { node, kind, resources } => {
                if self.rejected.is_empty() {
                    return Vec::new();
                }
                for resource in resources {
                    self.rejected.remove(&ResourceId::new(node, *kind, &resource.name));
                }
            }
            Event::Disconnected { node } => {
                self.rejected.retain(|resource_id, _| !resource_id.is_on(node));
                self.dropped.retain(|resource_id, _| !resource_id.is_on(node));
            }
            Event::Refused { .. } | Event::Connected { .. } | Event::Settled { .. } => return Vec::new(),
        }
        self.report()
    }

    /// Call this when a new snapshot is published. Forgets the NACKs of resources that the snapshot no longer has, and returns the reports that
    /// changed.
    ///
    /// `cluster` is the snapshot's fleet, or `None` if all proxies share the snapshot. `snapshot` is `None` if the fleet was removed.
    pub(crate) fn publish(&mut self, cluster: Option<&str>, snapshot: Option<&Snapshot>) -> Vec<Change> {
        if self.rejected.is_empty() && self.dropped.is_empty() {
            return Vec::new();
        }

        let should_keep = |id: &ResourceId| {
            let is_of_other_fleet = cluster.is_some_and(|cluster| *id.cluster != *cluster);
            is_of_other_fleet || snapshot.is_some_and(|snapshot| snapshot.get(id.kind, &id.name).is_some())
        };
        self.rejected.retain(|resource_id, _| should_keep(resource_id));
        self.dropped.retain(|resource_id, _| should_keep(resource_id));
        self.report()
    }

    /// Sets the rules of a `node.cluster` that exceed Envoy's limits, and its patches that are invalid or whose resource is missing.
    /// Returns the reports that changed.
    pub(crate) fn set_unsent(
        &mut self,
        cluster: &str,
        rules: &[RuleOverLimit],
        patches: &[PatchFailure],
    ) -> Vec<Change> {
        let mut unsent: Messages =
            rules.iter().map(|rule| (rule.route.clone(), rule.to_string().into())).collect();
        unsent.extend(patch_messages(patches, PatchFailureKind::Invalid));
        let missing = patch_messages(patches, PatchFailureKind::ResourceMissing).collect();

        let has_unsent_changed = replace_messages(&mut self.unsent, cluster, unsent);
        let has_missing_changed = replace_messages(&mut self.missing_resources, cluster, missing);
        if has_unsent_changed || has_missing_changed { self.report() } else { Vec::new() }
    }

    /// The NACKs of this controller's own proxies, together with what it did not send to them. These are shared with the other replicas.
    pub(crate) fn local(&self) -> NackMessages {
        let all_messages = self.rejected.values().chain(self.dropped.values()).chain(self.unsent.values());
        let mut by_object = NackMessages::new();
        for (origin, message) in all_messages.flatten() {
            by_object.entry(origin.clone()).or_default().insert(Arc::clone(message));
        }
        by_object
    }

    /// Sets the NACKs of other controllers. Returns the reports that changed.
    pub(crate) fn set_peer_nacks(&mut self, peers: Vec<NackMessages>) -> Vec<Change> {
        self.peers = peers;
        self.report()
    }

    /// Recomputes the reports from the NACKs of all controllers, and returns those that changed.
    fn report(&mut self) -> Vec<Change> {
        let mut by_object = self.local();
        for (origin, messages) in self.peers.iter().flatten() {
            by_object.entry(origin.clone()).or_default().extend(messages.iter().cloned());
        }

        let mut reports = Vec::new();
        for (origin, messages) in by_object {
            if let Some(object) = object_key(&origin) {
                reports.push(Report::EngineRefused(object, messages.into_iter().collect()));
            }
        }
        for (origin, message) in self.missing_resources.values().flatten() {
            if let Some(policy) = object_key(origin) {
                reports.push(Report::PatchResourceMissing(policy, Arc::clone(message)));
            }
        }
        self.reported.replace(reports)
    }
}

/// The messages of the patches that have failed in this way, each with its policy.
fn patch_messages(
    patches: &[PatchFailure],
    kind: PatchFailureKind,
) -> impl Iterator<Item = (Origin, Arc<str>)> {
    patches
        .iter()
        .filter(move |patch| patch.kind == kind)
        .map(|patch| (patch.policy.clone(), Arc::clone(&patch.message)))
}

/// Sets the messages of a `node.cluster`. Returns whether they changed.
fn replace_messages(by_cluster: &mut HashMap<Arc<str>, Messages>, cluster: &str, messages: Messages) -> bool {
    let changed = by_cluster.remove(cluster).unwrap_or_default() != messages;
    if !messages.is_empty() {
        by_cluster.insert(cluster.into(), messages);
    }
    changed
}

/// The text that goes before the proxy's own error message, such as "Envoy rejected Listener NAME".
fn rejection_prefix(kind: ResourceType, name: &str, reason: NackReason) -> String {
    if reason == NackReason::AccessLog {
        return format!("Envoy rejected an access log of {name} and serves without it");
    }
    let proxy_name = if ResourceType::NATIVE.contains(&kind) { "the proxy" } else { "Envoy" };

    // The resource types of our own proxy have names such as `NativePort`. Users see just `Port`.
    format!("{proxy_name} rejected {} {name}", format!("{kind:?}").trim_start_matches("Native"))
}

/// The route and the message for a dropped rule.
fn dropped_rule_message(dropped: &DroppedRule) -> (Origin, Arc<str>) {
    let DroppedRule { rule, message } = dropped;
    let text = format!("Dropped Rule: Envoy rejected spec.rules[{}]: {message}", rule.index);
    (rule.route.clone(), text.into())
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
