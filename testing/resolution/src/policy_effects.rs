//! Renders what policies have put into the model, in the notation of the cases (see `tests/cases/README.md`).

use portcullis_model::{EffectivePolicy, L4Route, Model, Origin, Route, Rule};
use serde_json::{Map, Value, json};

use crate::served::{by_route, listener_name};

/// The fields of the serialised model that hold provenance.
const PROVENANCE: [&str; 2] = ["effectivePolicy", "filterPolicies"];

/// That of the first policy kind on the rule.
fn effective_policy(rule: &Rule) -> Option<&EffectivePolicy> {
    rule.options.as_ref()?.effective_policies().next().map(|policy| &**policy)
}

fn names(policies: &[Origin], separator: &str) -> String {
    policies.iter().map(|policy| &*policy.name).collect::<Vec<_>>().join(separator)
}

fn over(overridden: &[Origin]) -> String {
    if overridden.is_empty() { String::new() } else { format!(" over {}", names(overridden, ", ")) }
}

/// `owner/listener: {route: [for each rule, "policy+parent over others" or "none"]}`, for listeners with routes.
pub(super) fn policies(model: &Model) -> Map<String, Value> {
    let of_rule = |rule: &Rule| {
        effective_policy(rule)
            .map_or("none".to_owned(), |policy| names(&policy.policies, "+") + &over(&policy.overridden))
    };
    let of_route = |route: &Route| {
        (route.origin.name.to_string(), route.rules.iter().map(|rule| of_rule(rule)).collect())
    };
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let listeners = listeners.map(|listener| {
        let routes: Map<String, Value> =
            listener.routes.iter().chain(&listener.grpc_routes).map(|route| of_route(route)).collect();
        (listener_name(&listener.id), routes)
    });
    listeners.filter(|(_, routes)| !routes.is_empty()).map(|(name, routes)| (name, routes.into())).collect()
}

/// `route: ["path = value from policy over others"…]`, of its first rule.
pub(super) fn provenance(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let fields = effective_policy(&route.rules[0]).into_iter().flat_map(|policy| &policy.fields);
        fields
            .map(|field| {
                format!(
                    "{} = {} from {}{}",
                    field.path,
                    field.value,
                    field.origin.name,
                    over(&field.overrides)
                )
            })
            .collect()
    })
}

/// `route: {filters, timeouts, retry, options}` of its first rule, as the model serialises them.
pub(super) fn rule_settings(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let Rule { filters, timeouts, retry, options, .. } = &*route.rules[0];
        pruned(json!({"filters": filters, "timeouts": timeouts, "retry": retry, "options": options}))
    })
}

/// `cluster: its traffic policy`, as the model serialises it. A digest in a name is written as `…`.
pub(super) fn clusters(model: &Model) -> Map<String, Value> {
    let clusters = model.clusters.values().map(|cluster| {
        let mut name = cluster.key.to_string().replace("default/", "");
        if ["@EnvoyProxy/", "@SecurityPolicy/"].iter().any(|owner| name.contains(owner)) {
            name.replace_range(name.len() - 16.., "…");
        }
        (name, pruned(json!(cluster.policy)))
    });
    clusters.collect()
}

/// Without provenance, and without the fields that are null, false or an empty list or object.
pub fn pruned(value: Value) -> Value {
    let is_empty = |value: &Value| [Value::Null, json!(false), json!([]), json!({})].contains(value);
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, value)| (name, pruned(value)));
            fields
                .filter(|(name, value)| !PROVENANCE.contains(&name.as_str()) && !is_empty(value))
                .collect::<Map<_, _>>()
                .into()
        }
        Value::Array(items) => items.into_iter().map(pruned).collect(),
        scalar => scalar,
    }
}

/// `route: the policy that its authorization comes from`, for the L4 routes that have one.
pub(super) fn l4_authorizations(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let routes = listeners
        .flat_map(|listener| listener.protocol.l4_routes())
        .filter(|route| route.authorization.is_some());
    let policies =
        |route: &L4Route| route.security_policy.as_ref().map(|policy| names(&policy.policies, "+"));
    routes.map(|route| (route.origin.name.to_string(), json!(policies(route)))).collect()
}
