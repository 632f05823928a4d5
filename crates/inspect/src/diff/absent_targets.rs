//! Compares the policies whose targets are not in a cluster's manifests, such as the routes that a chart makes.
//!
//! Both sides get the same placeholder for each target, in place of all their own Gateways and routes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::label_selector::LabelOperator;
use portcullis_api::policy::TargetSelector;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::{Both, Change, Configuration, Diff, Group};
use crate::origin::origin;

/// The name of the placeholders' class and backend, and the start of other names.
const PLACEHOLDER: &str = "placeholder";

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

/// The protections that such targets lose, or have changed.
pub(super) fn changes(configurations: Both<&Configuration>) -> Result<Vec<Change>, FatalError> {
    let targets = absent_targets(configurations);
    if targets.is_empty() || !configurations.new.is_for_cluster() {
        return Ok(Vec::new());
    }
    let mut placeholders = Vec::new();
    let mut by_route = BTreeMap::new();
    for (number, (target, sections)) in targets.iter().enumerate() {
        let [gateway, route] = target.placeholders(number, sections).map(|object| admit(object).object);
        by_route.extend(route.as_ref().map(|route| (origin(&route.key()), target)));
        placeholders.extend(gateway.into_iter().chain(route));
    }
    let with_placeholders = |configuration: &Configuration| {
        let kept = configuration.offline().store.objects().filter(|object| !is_replaced(object.kind()));
        configuration.with_objects(kept.chain(&placeholders).cloned().collect())
    };

    let diff =
        Diff::between(&with_placeholders(configurations.old)?, &with_placeholders(configurations.new)?);
    let mut changes = diff.changes;
    changes.retain(|change| change.group <= Group::ChangedProtection);
    for requests in changes.iter_mut().flat_map(|change| &mut change.requests) {
        let Some((route, target)) =
            requests.routes.new.as_ref().and_then(|route| by_route.get_key_value(route))
        else {
            continue;
        };
        requests.scope = format!("{}, which is not in these manifests", target.words());
        requests.sample.gateway = None;
        requests.sources.retain(|source| source.object != route.to_string());
    }
    Ok(changes)
}

fn is_replaced(kind: Kind) -> bool {
    kind.is_route() || matches!(kind, Kind::Gateway | Kind::ListenerSet | Kind::Ingress | Kind::IngressClass)
}

/// Those that neither side has.
fn absent_targets(configurations: Both<&Configuration>) -> BTreeMap<Target, Sections> {
    let mut targets: BTreeMap<Target, Sections> = BTreeMap::new();
    for object in
        configurations.old.offline().store.objects().chain(configurations.new.offline().store.objects())
    {
        for (target, section) in targets_of(object) {
            targets.entry(target).or_default().extend(section);
        }
    }
    targets.retain(|target, _| !target.is_in(configurations.old) && !target.is_in(configurations.new));
    targets
}

/// Each policy that lacks a target, with an object that would be that target if it were in the policy's namespace.
pub(super) fn in_other_namespaces(configuration: &Configuration) -> BTreeSet<(ObjectKey, ObjectKey)> {
    let store = &configuration.offline().store;
    let mut pairs = BTreeSet::new();
    for policy in store.objects() {
        for (target, _) in targets_of(policy).into_iter().filter(|(target, _)| !target.is_in(configuration)) {
            let selected = store.list(target.kind).filter(|object| target.selection.selects(object));
            pairs.extend(selected.map(|object| (policy.key(), object.key())));
        }
    }
    pairs
}

/// The Gateways and routes that a policy targets, each with the section that it names.
fn targets_of(object: &Object) -> Vec<(Target, Option<Arc<str>>)> {
    let Some(policy) = object.policy() else { return Vec::new() };
    let mut targets = Vec::new();
    let mut add = |kind: &str, selection, section: Option<Arc<str>>| {
        let known = [Kind::Gateway, Kind::HttpRoute, Kind::GrpcRoute]
            .into_iter()
            .find(|known| known.as_str() == kind);
        if let Some(kind) = known {
            targets
                .push((Target { kind, namespace: Arc::clone(&object.key().namespace), selection }, section));
        }
    };
    for reference in policy.references() {
        let section = reference.section_name.as_ref().map(|name| name.as_str().into());
        add(reference.kind.as_str(), Selection::Name(reference.name.as_str().into()), section);
    }
    for selector in &policy.target_selectors {
        add(selector.kind.as_str(), Selection::Labels(selected_labels(selector)), None);
    }
    targets
}

/// Labels that a selector matches.
fn selected_labels(selector: &TargetSelector) -> BTreeMap<Arc<str>, Arc<str>> {
    let mut labels = selector.match_labels.clone();
    for requirement in &selector.match_expressions {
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

    fn words(&self) -> String {
        match &self.selection {
            Selection::Name(name) => format!("{}/{}/{name}", self.kind, self.namespace),
            Selection::Labels(labels) => {
                format!("any {} in {} with the labels {labels:?}", self.kind, self.namespace)
            }
        }
    }

    /// A Gateway and a route on it, one of which is the target. `number` differs from target to target.
    fn placeholders(&self, number: usize, sections: &Sections) -> [Value; 2] {
        let other_name = format!("{PLACEHOLDER}-{number}");
        let (route_kind, listener_names, rule_names) = match self.kind {
            Kind::Gateway => (Kind::HttpRoute, sections, &Sections::new()),
            kind => (kind, &Sections::new(), sections),
        };
        let name_of = |kind| match &self.selection {
            Selection::Name(name) if kind == self.kind => &**name,
            _ => other_name.as_str(),
        };
        let object = |kind: Kind, spec: Value| {
            let labels = match &self.selection {
                Selection::Labels(labels) if kind == self.kind => Some(labels),
                _ => None,
            };
            let metadata = json!({"namespace": self.namespace, "name": name_of(kind), "labels": labels});
            json!({"apiVersion": kind.api_version(), "kind": kind.as_str(), "metadata": metadata, "spec": spec})
        };

        let listener = |name: &str| json!({"name": name, "hostname": format!("{name}.invalid"), "port": 80, "protocol": "HTTP"});
        let listeners: Vec<Value> =
            listener_names.iter().map(AsRef::as_ref).chain([other_name.as_str()]).map(listener).collect();
        let backends = json!([{"name": PLACEHOLDER, "port": 80}]);
        let rule = |name| json!({"name": name, "matches": [{"headers": [{"name": "rule", "value": name}]}], "backendRefs": backends});
        let rules: Vec<Value> =
            rule_names.iter().map(rule).chain([json!({"backendRefs": backends})]).collect();
        [
            object(Kind::Gateway, json!({"gatewayClassName": PLACEHOLDER, "listeners": listeners})),
            object(route_kind, json!({"parentRefs": [{"name": name_of(Kind::Gateway)}], "rules": rules})),
        ]
    }
}

fn has_labels(object: &Object, labels: &BTreeMap<Arc<str>, Arc<str>>) -> bool {
    let own = |name: &str| Some(object.metadata().labels.as_ref()?.get(name)?.as_str());
    labels.iter().all(|(name, value)| own(name) == Some(value))
}
