//! Presents a resource to an EnvoyPatchPolicy's patch in the shape that it has in Envoy Gateway, and converts the result
//! back.
//!
//! Patches are written for Envoy Gateway's resources. They address filter chains, virtual hosts and routes by that
//! project's names and list indexes, which differ from ours.

use std::collections::HashMap;

use portcullis_model::Listener;
use serde_json::{Value, json};

use super::targets::{ChainName, PatchTarget, listener_name};
use crate::listeners::upgrades::WEBSOCKET;
use crate::names;

/// Runs `patch` on a document that is temporarily given Envoy Gateway's shape for this target.
pub(super) fn edit<T>(
    target: &PatchTarget<'_>,
    document: &mut Value,
    patch: impl FnOnce(&mut Value) -> T,
) -> T {
    match target {
        PatchTarget::Whole(_) => patch(document),
        PatchTarget::Listener { name, chains } => {
            rename_chains(document, chains, |chain| (&chain.ours, &chain.in_envoy_gateway));
            let result = edit_listener(name, document, patch);
            rename_chains(document, chains, |chain| (&chain.in_envoy_gateway, &chain.ours));
            keep_websocket_upgrade(document);
            result
        }
        PatchTarget::Routes { listeners, is_scheme_v2, .. } => {
            edit_table(listeners, *is_scheme_v2, document, patch)
        }
    }
}

/// Makes WebSocket the first entry in the `upgrade_configs` of each connection manager, and its only entry of that
/// type.
///
/// We present every upgrade to the connection manager as a WebSocket upgrade, so it needs exactly one such entry. Envoy
/// Gateway's connection managers have no `upgrade_configs`. So a patch, not expecting our entry, may replace the list or
/// add a second WebSocket entry. If the patch adds such an entry, that entry is the one that is kept.
fn keep_websocket_upgrade(listener: &mut Value) {
    for chain in items(listener, "filter_chains") {
        for filter in items(chain, "filters") {
            let Some(Value::Array(upgrades)) = filter.pointer_mut("/typed_config/upgrade_configs") else {
                continue;
            };
            let last_websocket = upgrades.extract_if(.., |upgrade| is_websocket(upgrade)).last();
            upgrades.insert(0, last_websocket.unwrap_or_else(|| json!({"upgrade_type": WEBSOCKET})));
        }
    }
}

/// Whether an entry of `upgrade_configs` is for WebSocket. A patch may spell the field in snake_case or in camelCase.
fn is_websocket(upgrade: &Value) -> bool {
    let name = upgrade.get("upgrade_type").or(upgrade.get("upgradeType"));
    name.and_then(Value::as_str).is_some_and(|name| name.eq_ignore_ascii_case(WEBSOCKET))
}

/// The items of a list field. There are none if the field is missing or no list.
fn items<'v>(object: &'v mut Value, field: &str) -> impl Iterator<Item = &'v mut Value> + use<'v> {
    object.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Renames filter chains. `direction` selects the old and the new name.
fn rename_chains(listener: &mut Value, names: &[ChainName], direction: fn(&ChainName) -> (&str, &str)) {
    for chain in items(listener, "filter_chains") {
        if let Some((_, new)) = names.iter().map(direction).find(|(old, _)| *old == name_of(chain)) {
            set(chain, "name", new.into());
        }
    }
}

/// Runs `patch` on a listener. Our chain for plaintext HTTP is the first in the list of chains. Envoy Gateway's is the
/// default filter chain, so the chain is moved there while the patch runs.
fn edit_listener<T>(name: &str, listener: &mut Value, patch: impl FnOnce(&mut Value) -> T) -> T {
    let mut chains = take_list(listener, "filter_chains");
    let has_plaintext_chain = chains.first().is_some_and(|first| name_of(first) == format!("{name}/http"));
    if has_plaintext_chain {
        set(listener, "default_filter_chain", chains.remove(0));
    }
    set(listener, "filter_chains", chains.into());

    let result = patch(listener);

    if has_plaintext_chain
        && let Some(plaintext_chain) =
            listener.as_object_mut().and_then(|fields| fields.remove("default_filter_chain"))
    {
        let mut chains = take_list(listener, "filter_chains");
        chains.insert(0, plaintext_chain);
        set(listener, "filter_chains", chains.into());
    }
    result
}

/// Runs `patch` on a route table as Envoy Gateway would have it. The patch sees only the virtual hosts that belong to these
/// listeners and have rules, under Envoy Gateway's names. Afterwards the names are restored and the other virtual hosts are
/// put back. `is_scheme_v2` selects Envoy Gateway's second naming scheme.
fn edit_table<T>(
    listeners: &[&Listener],
    is_scheme_v2: bool,
    table: &mut Value,
    patch: impl FnOnce(&mut Value) -> T,
) -> T {
    let mut shown = Vec::new();
    let mut hidden = Vec::new();
    let mut originals = HashMap::new();
    for mut host in take_list(table, "virtual_hosts") {
        let owner =
            listeners.iter().find(|listener| name_of(&host).starts_with(&names::host_prefix(&listener.id)));
        match owner {
            Some(listener) if has_rules(&host) => {
                let first_domain = host.pointer("/domains/0").and_then(Value::as_str).unwrap_or_default();
                let hostname = first_domain.replace('.', "_");
                let name = if is_scheme_v2 {
                    hostname.clone()
                } else {
                    format!("{}/{hostname}", listener_name(listener))
                };
                let original = OriginalHost::replace(&mut host, &name, &hostname);
                originals.insert(name, original);
                shown.push(host);
            }
            _ => hidden.push(host),
        }
    }
    set(table, "virtual_hosts", shown.into());

    let result = patch(table);

    let mut hosts = take_list(table, "virtual_hosts");
    for host in &mut hosts {
        // A host that the patch has added or renamed has no original.
        if let Some(original) = originals.remove(name_of(host)) {
            original.restore(host);
        }
    }
    hosts.extend(hidden);
    set(table, "virtual_hosts", hosts.into());
    result
}

/// Whether a route belongs to a rule. Only such routes have names. The routes that we add to respond 421 or 404 have none.
fn belongs_to_rule(route: &Value) -> bool {
    !name_of(route).is_empty()
}

/// Whether a virtual host serves any rule, from a match tree or from a list of routes.
fn has_rules(host: &Value) -> bool {
    let routes = host.get("routes").and_then(Value::as_array);
    host.get("matcher").is_some() || routes.is_some_and(|routes| routes.iter().any(belongs_to_rule))
}

/// What a virtual host had before it was shown to a patch.
struct OriginalHost {
    name: String,
    /// Our name for each of the host's routes, by Envoy Gateway's name.
    route_names: HashMap<String, String>,
    /// The routes before those of the rules, which the patch does not see.
    leading_routes: Vec<Value>,
    /// The routes after those of the rules, which the patch does not see.
    trailing_routes: Vec<Value>,
}

impl OriginalHost {
    /// Gives a virtual host Envoy Gateway's names and only the routes of its rules, and returns what it had before.
    /// `hostname` has underscores for dots.
    fn replace(host: &mut Value, name: &str, hostname: &str) -> OriginalHost {
        let mut routes = take_list(host, "routes");
        let rules_end = routes.iter().rposition(belongs_to_rule).map_or(0, |last| last + 1);
        let trailing_routes = routes.split_off(rules_end);
        let rules_start = routes.iter().position(belongs_to_rule).unwrap_or_default();
        let leading_routes = routes.drain(..rules_start).collect();

        let mut route_names = HashMap::new();
        for route in &mut routes {
            let Some(renamed) = route_name(name_of(route), hostname) else { continue };
            route_names.insert(renamed.clone(), name_of(route).to_owned());
            set(route, "name", renamed.into());
            if let Some(Value::Object(action)) = route.get_mut("route") {
                action.entry("upgrade_configs").or_insert_with(default_upgrades);
            }
        }

        let original =
            OriginalHost { name: name_of(host).to_owned(), route_names, leading_routes, trailing_routes };
        set(host, "name", name.into());
        set(host, "routes", routes.into());
        original
    }

    /// Undoes `replace`, keeping what the patch has changed.
    fn restore(self, host: &mut Value) {
        let mut routes = take_list(host, "routes");
        for route in &mut routes {
            if let Some(name) = self.route_names.get(name_of(route)) {
                set(route, "name", name.as_str().into());
            }
            // The `upgrade_configs` that `replace` added are removed, unless the patch has changed them.
            if let Some(Value::Object(action)) = route.get_mut("route") {
                action.retain(|field, value| field != "upgrade_configs" || *value != default_upgrades());
            }
        }

        set(host, "name", self.name.into());
        set(host, "routes", [self.leading_routes, routes, self.trailing_routes].concat().into());
    }
}

/// The `upgrade_configs` that every route has in Envoy Gateway.
fn default_upgrades() -> Value {
    json!([{"upgrade_type": WEBSOCKET}])
}

/// Envoy Gateway's name for one of our routes: `HTTPRoute/shop/cart/0/1` becomes
/// `httproute/shop/cart/rule/0/match/1/HOSTNAME`. `None` if our name has another form.
fn route_name(ours: &str, hostname: &str) -> Option<String> {
    let [kind, namespace, name, rule_index, match_index] = *ours.split('/').collect::<Vec<_>>() else {
        return None;
    };
    Some(format!(
        "{}/{namespace}/{name}/rule/{rule_index}/match/{match_index}/{hostname}",
        kind.to_ascii_lowercase()
    ))
}

/// The `name` field of an object. Empty if it has none.
pub(super) fn name_of(object: &Value) -> &str {
    object.get("name").and_then(Value::as_str).unwrap_or_default()
}

/// Sets a field of an object. Does nothing if a patch has replaced the object by another kind of value. That mistake is
/// reported later, when the resource fails to encode.
pub(super) fn set(object: &mut Value, field: &str, value: Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(field.to_owned(), value);
    }
}

/// Removes a list field and returns its items. If a patch has put another kind of value there, that value is returned as
/// the only item, so that the mistake is reported when the resource is encoded, and is not silently dropped.
fn take_list(object: &mut Value, field: &str) -> Vec<Value> {
    match object.as_object_mut().and_then(|fields| fields.remove(field)) {
        Some(Value::Array(items)) => items,
        other => other.into_iter().collect(),
    }
}
