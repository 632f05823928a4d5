//! Lets `diff` compare policies whose target Gateway or route is not in the manifests.
//!
//! Manifests for a cluster are often incomplete: a SecurityPolicy may target a route that a Helm chart creates later.
//! `diff` finds changes by tracing sample requests through the old and the new configuration (the two *sides*). No
//! request reaches a policy without a target, so the removal of that policy would go unnoticed.
//!
//! This module therefore makes up a placeholder for each absent target. On both sides, the same placeholders replace
//! all real Gateways and routes, and then the sides are compared a second time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::label_selector::LabelOperator;
use portcullis_api::policy::TargetSelector;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::{Both, Change, Configuration, Diff, Group};
use crate::origin::origin;

/// The name of the placeholders' GatewayClass and backend. It is also the prefix of the other generated names.
const PLACEHOLDER: &str = "placeholder";

/// The Gateways or routes that a policy targets.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    kind: Kind,
    namespace: Arc<str>,
    selection: Selection,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Selection {
    Name(Arc<str>),
    Labels(BTreeMap<Arc<str>, Arc<str>>),
}

/// The names of the rules or listeners that policies target.
type Sections = BTreeSet<Arc<str>>;

/// The changes that remove or alter a protection (such as authentication) of an absent target. Empty unless the
/// manifests are for a cluster.
pub(super) fn changes(configurations: Both<&Configuration>) -> Result<Vec<Change>, FatalError> {
    let targets = absent_targets(configurations);
    if targets.is_empty() || !configurations.new.is_for_cluster() {
        return Ok(Vec::new());
    }

    let mut placeholders = Vec::new();
    let mut targets_by_route = BTreeMap::new();
    for (number, (target, sections)) in targets.iter().enumerate() {
        let [gateway, route] = target.placeholders(number, sections);
        if let Some(gateway) = admit(gateway).object {
            placeholders.push(gateway);
        }
        if let Some(route) = admit(route).object {
            targets_by_route.insert(origin(&route.key()), target);
            placeholders.push(route);
        }
    }
    let old = with_placeholders(configurations.old, &placeholders)?;
    let new = with_placeholders(configurations.new, &placeholders)?;
    let mut changes = Diff::between(&old, &new).changes;

    // Groups are ordered with the most serious first. This keeps the lost and the changed protections.
    changes.retain(|change| change.group <= Group::ChangedProtection);

    // The user has never seen the placeholders, so the output names the policy's target instead of them.
    for requests in changes.iter_mut().flat_map(|change| &mut change.requests) {
        let Some(route) = &requests.routes.new else { continue };
        let Some(target) = targets_by_route.get(route) else { continue };
        requests.scope = format!("{}, which is not in these manifests", target.description());
        requests.sample.gateway = None;
        requests.sources.retain(|source| source.object != route.to_string());
    }
    Ok(changes)
}

/// A copy of the configuration that has the placeholders instead of its own Gateways and routes.
fn with_placeholders(
    configuration: &Configuration,
    placeholders: &[Object],
) -> Result<Configuration, FatalError> {
    let kept = configuration.offline().store.objects().filter(|object| !is_replaced(object.kind()));
    configuration.with_objects(kept.chain(placeholders).cloned().collect())
}

/// Whether objects of this kind are replaced by the placeholders.
fn is_replaced(kind: Kind) -> bool {
    kind.is_route() || matches!(kind, Kind::Gateway | Kind::ListenerSet | Kind::Ingress | Kind::IngressClass)
}

/// The targets that a policy of either side names, but that exist on neither side. Each comes with the sections that
/// the policies name.
fn absent_targets(configurations: Both<&Configuration>) -> BTreeMap<Target, Sections> {
    let old_objects = configurations.old.offline().store.objects();
    let new_objects = configurations.new.offline().store.objects();

    let mut targets: BTreeMap<Target, Sections> = BTreeMap::new();
    for object in old_objects.chain(new_objects) {
        for (target, section) in targets_of(object) {
            targets.entry(target).or_default().extend(section);
        }
    }
    targets.retain(|target, _| !target.is_in(configurations.old) && !target.is_in(configurations.new));
    targets
}

/// Finds the policies that may be in the wrong namespace. Each pair is a policy whose target is absent, and an object
/// in another namespace that has the target's kind and its name or labels.
pub(super) fn in_other_namespaces(configuration: &Configuration) -> BTreeSet<(ObjectKey, ObjectKey)> {
    let store = &configuration.offline().store;
    let mut pairs = BTreeSet::new();
    for policy in store.objects() {
        for (target, _) in targets_of(policy) {
            if target.is_in(configuration) {
                continue;
            }
            let selected = store.list(target.kind).filter(|object| target.selection.selects(object));
            pairs.extend(selected.map(|object| (policy.key(), object.key())));
        }
    }
    pairs
}

/// The Gateways and routes that a policy targets, each with the section that it names.
fn targets_of(object: &Object) -> Vec<(Target, Option<Arc<str>>)> {
    let Some(policy) = object.policy() else { return Vec::new() };
    let namespace = &object.key().namespace;
    let mut targets = Vec::new();

    for reference in policy.references() {
        let Some(kind) = target_kind(reference.kind.as_str()) else { continue };
        let selection = Selection::Name(reference.name.as_str().into());
        let section = reference.section_name.as_ref().map(|name| name.as_str().into());
        targets.push((Target { kind, namespace: Arc::clone(namespace), selection }, section));
    }

    for selector in &policy.target_selectors {
        let Some(kind) = target_kind(selector.kind.as_str()) else { continue };
        let selection = Selection::Labels(matching_labels(selector));
        targets.push((Target { kind, namespace: Arc::clone(namespace), selection }, None));
    }
    targets
}

/// The kind with this name. `None` unless a placeholder can be made for it.
fn target_kind(name: &str) -> Option<Kind> {
    [Kind::Gateway, Kind::HttpRoute, Kind::GrpcRoute].into_iter().find(|kind| kind.as_str() == name)
}

/// Labels with which an object would match the selector.
fn matching_labels(selector: &TargetSelector) -> BTreeMap<Arc<str>, Arc<str>> {
    let mut labels = selector.match_labels.clone();
    for requirement in &selector.match_expressions {
        // Only `In` and `Exists` require a label. The other operators are satisfied by its absence.
        if matches!(requirement.operator, LabelOperator::In | LabelOperator::Exists) {
            let value = requirement.values.first().cloned().unwrap_or_else(|| PLACEHOLDER.into());
            labels.entry(Arc::clone(&requirement.key)).or_insert(value);
        }
    }
    labels
}

impl Selection {
    fn selects(&self, object: &Object) -> bool {
        match self {
            Selection::Name(name) => *object.key().name == **name,
            Selection::Labels(labels) => has_labels(object, labels),
        }
    }
}

impl Target {
    fn is_in(&self, configuration: &Configuration) -> bool {
        let store = &configuration.offline().store;
        match &self.selection {
            Selection::Name(name) => {
                store.get(&ObjectKey::new(self.kind, &self.namespace, &**name)).is_some()
            }
            Selection::Labels(labels) => store
                .list(self.kind)
                .any(|object| object.key().namespace == self.namespace && has_labels(object, labels)),
        }
    }

    /// Names the target in the output.
    fn description(&self) -> String {
        match &self.selection {
            Selection::Name(name) => format!("{}/{}/{name}", self.kind, self.namespace),
            Selection::Labels(labels) => {
                format!("any {} in {} with the labels {labels:?}", self.kind, self.namespace)
            }
        }
    }

    /// The manifests of a Gateway and of a route on it, one of which is the target. `number` differs from target to
    /// target, and keeps the generated names apart.
    fn placeholders(&self, number: usize, sections: &Sections) -> [Value; 2] {
        let generated_name = format!("{PLACEHOLDER}-{number}");
        let is_gateway = self.kind == Kind::Gateway;
        let route_kind = if is_gateway { Kind::HttpRoute } else { self.kind };
        let backends = json!([{"name": PLACEHOLDER, "port": 80}]);

        // A policy may target one section (a listener or a rule) by name, and a sample must be able to reach each such
        // section. So each listener gets its own hostname, and each rule gets its own header match.
        let mut listeners = Vec::new();
        let mut rules = Vec::new();
        for name in sections {
            if is_gateway {
                listeners.push(placeholder_listener(name));
            } else {
                let matches = json!([{"headers": [{"name": "rule", "value": name}]}]);
                rules.push(json!({"name": name, "matches": matches, "backendRefs": backends}));
            }
        }

        // One more listener and rule stand for the sections that no policy names.
        listeners.push(placeholder_listener(&generated_name));
        rules.push(json!({"backendRefs": backends}));

        let gateway_name = self.placeholder_name(Kind::Gateway, &generated_name);
        let gateway_spec = json!({"gatewayClassName": PLACEHOLDER, "listeners": listeners});
        let route_spec = json!({"parentRefs": [{"name": gateway_name}], "rules": rules});
        [
            self.placeholder_manifest(Kind::Gateway, &generated_name, &gateway_spec),
            self.placeholder_manifest(route_kind, &generated_name, &route_spec),
        ]
    }

    /// The name of the placeholder of this kind. If the placeholder stands for a target that is selected by name, it
    /// needs that name. Otherwise the generated name will do.
    fn placeholder_name<'n>(&'n self, kind: Kind, generated_name: &'n str) -> &'n str {
        match &self.selection {
            Selection::Name(name) if kind == self.kind => name,
            _ => generated_name,
        }
    }

    /// The manifest of one placeholder. If it is of the target's kind, it has the target's name or labels.
    fn placeholder_manifest(&self, kind: Kind, generated_name: &str, spec: &Value) -> Value {
        let name = self.placeholder_name(kind, generated_name);
        let labels = match &self.selection {
            Selection::Labels(labels) if kind == self.kind => Some(labels),
            _ => None,
        };
        let metadata = json!({"namespace": self.namespace, "name": name, "labels": labels});
        json!({"apiVersion": kind.api_version(), "kind": kind.as_str(), "metadata": metadata, "spec": spec})
    }
}

fn placeholder_listener(name: &str) -> Value {
    json!({"name": name, "hostname": format!("{name}.invalid"), "port": 80, "protocol": "HTTP"})
}

fn has_labels(object: &Object, labels: &BTreeMap<Arc<str>, Arc<str>>) -> bool {
    let label_value = |name: &str| Some(object.metadata().labels.as_ref()?.get(name)?.as_str());
    labels.iter().all(|(name, value)| label_value(name) == Some(value))
}
