//! Objects of unsupported kinds, and what they target.
//!
//! Another implementation's policy may secure what it targets, so ignoring it deserves a warning and not just a
//! note. That takes two steps. Admission sees one object at a time, and warns about every such policy. Once all objects
//! are known, [`check_targets`] keeps the warning only if one of the policy's targets exists.

use std::{collections::BTreeMap, fmt};

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{
    admission::rules::{KIND_NOT_READ, KIND_WITHOUT_EFFECT, POLICY_NOT_READ},
    diagnostic::Diagnostic,
    kind::Kind,
    label_selector::LabelSelector,
    names::ObjectKey,
    object::Object,
};

/// The maximum number of targets named in a message.
const MAX_NAMED_TARGETS: usize = 5;
/// The labels that carry a Gateway's name on its pods (GEP-1762, and Istio's earlier name). Policies that select pods
/// use them to target a Gateway.
const GATEWAY_LABELS: [&str; 2] = ["gateway.networking.k8s.io/gateway-name", "istio.io/gateway-name"];

/// The target of an object of an unsupported kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Target {
    /// One object.
    Named(ObjectKey),
    /// The objects of a kind that have certain labels.
    Selected {
        /// The kind of the objects.
        kind: Kind,
        /// The namespace of the objects, or `None` for any.
        namespace: Option<String>,
        /// The label selector, as JSON.
        selector: String,
    },
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(key) => key.fmt(f),
            Self::Selected { kind, .. } => write!(f, "{kind} objects by label"),
        }
    }
}

/// The targets in `spec.target*`, `spec.parentRef*` and workload selectors, limited to the kinds in `carries_traffic`.
pub(crate) fn targets(object: &Map<String, Value>) -> Vec<Target> {
    let namespace =
        object.get("metadata").and_then(|metadata| text(metadata, "namespace")).unwrap_or("default");
    let mut targets = Vec::new();
    for (field, value) in object.get("spec").and_then(Value::as_object).into_iter().flatten() {
        let entries = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter();
        match field.as_str() {
            "parentRef" | "parentRefs" => {
                targets
                    .extend(entries.filter_map(|entry| target_of_entry(entry, Some("Gateway"), namespace)));
            }
            "selector" | "workloadSelector" => targets.extend(gateway_of_pods(value, namespace)),
            field if field.starts_with("target") => {
                targets.extend(entries.filter_map(|entry| target_of_entry(entry, None, namespace)));
            }
            _ => {}
        }
    }
    targets
}

fn text<'a>(value: &'a Value, field: &str) -> Option<&'a str> {
    value.get(field)?.as_str().filter(|text| !text.is_empty())
}

/// The target that one entry names, by name or else by labels. `None` if its kind is not in `carries_traffic`, or its
/// group is not that kind's. An absent group and `core` are accepted for any kind.
fn target_of_entry(entry: &Value, default_kind: Option<&str>, namespace: &str) -> Option<Target> {
    let kind_name = text(entry, "kind").or(default_kind)?;
    let kind = Kind::ALL.iter().copied().find(|kind| kind.as_str().eq_ignore_ascii_case(kind_name))?;
    let is_own_group = text(entry, "group").is_none_or(|group| group == kind.group() || group == "core");
    if !is_own_group || !carries_traffic(kind) {
        return None;
    }

    let namespace = text(entry, "namespace").unwrap_or(namespace);
    if let Some(name) = text(entry, "name") {
        return Some(Target::Named(ObjectKey::new(kind, namespace, name)));
    }

    // An entry that selects namespaces is taken to reach all of them.
    let is_in_one_namespace = kind.is_namespaced() && entry.get("namespaces").is_none();
    Some(Target::Selected {
        kind,
        namespace: is_in_one_namespace.then(|| namespace.to_owned()),
        selector: entry.get("selector").unwrap_or(entry).to_string(),
    })
}

/// Whether a policy that targets this kind could affect the traffic that we serve.
fn carries_traffic(kind: Kind) -> bool {
    use Kind::{Backend, Gateway, GatewayClass, ListenerSet, Namespace, Service};
    kind.is_route() || matches!(kind, GatewayClass | Gateway | ListenerSet | Service | Backend | Namespace)
}

/// The Gateway whose pods a workload selector selects, if it does so by the Gateway's name.
fn gateway_of_pods(selector: &Value, namespace: &str) -> Option<Target> {
    let labels = selector.get("matchLabels").or_else(|| selector.get("labels"))?;
    let name = GATEWAY_LABELS.iter().find_map(|label| text(labels, label))?;
    Some(Target::Named(ObjectKey::new(Kind::Gateway, namespace, name)))
}

/// Adds an object's targets to the diagnostic that says that its kind is not read. If that diagnostic is only a note,
/// it becomes a warning. Other diagnostics, and those of objects without targets, are returned unchanged.
pub(crate) fn with_targets(diagnostic: Diagnostic, object: &Value) -> Diagnostic {
    let targets = object.as_object().map_or_default(targets);
    if targets.is_empty() || ![&KIND_NOT_READ, &KIND_WITHOUT_EFFECT].contains(&diagnostic.rule) {
        return diagnostic;
    }
    let rule = if diagnostic.rule == &KIND_NOT_READ { &POLICY_NOT_READ } else { diagnostic.rule };
    Diagnostic { rule, message: no_effect_on(&diagnostic.message, &targets), ..diagnostic }
}

const NO_EFFECT_ON: &str = ", so it has no effect on ";

/// Appends the first few targets to `not_read`, the message that a kind is not read.
fn no_effect_on(not_read: &str, targets: &[impl ToString]) -> String {
    let names: Vec<String> = targets.iter().take(MAX_NAMED_TARGETS).map(ToString::to_string).collect();
    let more = if targets.len() > MAX_NAMED_TARGETS { " and others" } else { "" };
    format!("{not_read}{NO_EFFECT_ON}{}{more}", names.join(", "))
}

/// Narrows each warning about an unsupported policy to those targets that are among `objects`. If there are none,
/// it becomes a note.
pub fn check_targets<'a>(
    diagnostics: &mut [Diagnostic],
    objects: impl Iterator<Item = (&'a ObjectKey, &'a Object)>,
) {
    // An "and N more" entry does not record its policies' targets, so it stays a warning.
    let is_policy =
        |diagnostic: &&mut Diagnostic| diagnostic.rule == &POLICY_NOT_READ && diagnostic.omitted == 0;
    let mut policies = diagnostics.iter_mut().filter(is_policy).peekable();
    if policies.peek().is_none() {
        return;
    }

    let mut index = Index::new();
    for (key, object) in objects {
        index.entry(key.kind).or_default().insert(key, object);
    }

    for policy in policies {
        let targets = policy.document.iter().flat_map(|document| &document.targets);
        let mut existing: Vec<&ObjectKey> =
            targets.flat_map(|target| matching_objects(target, &index)).collect();
        existing.sort();
        existing.dedup();

        // The message's start, without the list of targets that admission appended.
        let not_read = policy.message.split(NO_EFFECT_ON).next().unwrap_or_default().to_owned();
        if existing.is_empty() {
            policy.rule = &KIND_NOT_READ;
            policy.message = not_read;
        } else {
            policy.message = no_effect_on(&not_read, &existing);
        }
    }
}

type Index<'a> = BTreeMap<Kind, BTreeMap<&'a ObjectKey, &'a Object>>;

/// The first objects that a target matches. It returns one more than a message names, so that the message can tell
/// whether to add "and others". An unreadable or invalid selector matches all objects.
fn matching_objects<'a>(target: &Target, index: &Index<'a>) -> Vec<&'a ObjectKey> {
    match target {
        Target::Named(key) => match index.get(&key.kind).and_then(|objects| objects.get_key_value(key)) {
            Some((key, _)) => vec![*key],
            None => Vec::new(),
        },
        Target::Selected { kind, namespace, selector } => {
            let json = serde_json::from_str::<Value>(selector).ok();
            let selector = json.and_then(|json| LabelSelector::deserialize(json).ok()).unwrap_or_default();
            let no_labels = BTreeMap::new();
            let selected = index.get(kind).into_iter().flatten().filter(|(key, object)| {
                let is_in_namespace =
                    namespace.as_deref().is_none_or(|namespace| *key.namespace == *namespace);
                let labels = object.metadata().labels.as_ref().unwrap_or(&no_labels);
                is_in_namespace && selector.matches(labels).unwrap_or(true)
            });
            selected.map(|(key, _)| *key).take(MAX_NAMED_TARGETS + 1).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admit;

    /// The diagnostics for a policy with this spec, next to a Gateway `web` and a labelled HTTPRoute `admin`.
    fn diagnostics(spec: &Value) -> String {
        let admitted = |kind: &str, metadata: Value, spec: Value| {
            let api_version = "gateway.networking.k8s.io/v1";
            let object =
                admit(json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}));
            (object.key.unwrap(), object.object.unwrap())
        };
        let listeners = json!([{"name": "http", "protocol": "HTTP", "port": 80}]);
        let objects = BTreeMap::from([
            admitted(
                "Gateway",
                json!({"name": "web"}),
                json!({"gatewayClassName": "c", "listeners": listeners}),
            ),
            admitted("HTTPRoute", json!({"name": "admin", "labels": {"auth": "on"}}), json!({})),
        ]);
        let policy =
            json!({"apiVersion": "example.com/v1", "kind": "Auth", "metadata": {"name": "p"}, "spec": spec});
        let mut found = admit(policy).diagnostics;
        check_targets(&mut found, objects.iter());
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_policy_that_targets_something_served_is_a_warning() {
        let (gateway, route) = ("Gateway/default/web", "HTTPRoute/default/admin");
        let group = "gateway.networking.k8s.io";
        let exists = json!([{"key": "auth", "operator": "Exists"}]);
        for (spec, target) in [
            (json!({"targetRef": {"group": group, "kind": "Gateway", "name": "web"}}), gateway),
            (
                json!({"targetRefs": [{"kind": "Gateway", "name": "gone"}, {"kind": "HTTPRoute", "name": "admin"}]}),
                route,
            ),
            (json!({"targetSelectors": [{"kind": "HTTPRoute", "matchLabels": {"auth": "on"}}]}), route),
            (json!({"targetSelectors": [{"kind": "HTTPRoute", "matchExpressions": exists}]}), route),
            (json!({"targetSelectors": [{"kind": "HTTPRoute", "matchLabels": "unreadable"}]}), route),
            (json!({"parentRefs": [{"name": "web"}]}), gateway),
            (
                json!({"selector": {"matchLabels": {"gateway.networking.k8s.io/gateway-name": "web"}}}),
                gateway,
            ),
        ] {
            let expected =
                "warning[PC0261] Auth/p kind: Auth of group example.com is not read, so it has no effect on";
            assert_eq!(diagnostics(&spec), format!("{expected} {target}"), "{spec}");
        }
    }

    #[test]
    fn an_object_that_targets_nothing_served_is_a_note() {
        for spec in [
            json!({}),
            json!({"targetRef": {"kind": "Deployment", "name": "web"}}),
            json!({"targetRef": {"group": "networking.istio.io", "kind": "Gateway", "name": "web"}}),
            json!({"targetRef": {"kind": "Gateway", "name": "web", "namespace": "other"}}),
            json!({"targetSelectors": [{"kind": "HTTPRoute", "matchLabels": {"auth": "off"}}]}),
            json!({"target": {"name": "web"}}),
        ] {
            assert_eq!(
                diagnostics(&spec),
                "info[PC0201] Auth/p kind: Auth of group example.com is not read",
                "{spec}"
            );
        }
    }
}
