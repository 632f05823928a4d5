//! Presents a resource to a patch in the shape that it has in Envoy Gateway, and converts the result back.

use std::collections::HashMap;

use portcullis_model::Listener;
use serde_json::{Value, json};

use super::targets::{ChainName, PatchTarget, listener_name};
use crate::listeners::upgrades::WEBSOCKET;
use crate::names;

/// Runs `patch` on the target's view of a document.
pub(super) fn edit<T>(
    target: &PatchTarget<'_>,
    document: &mut Value,
    patch: impl FnOnce(&mut Value) -> T,
) -> T {
    match target {
        PatchTarget::Whole(_) => patch(document),
        PatchTarget::Listener { name, chains } => {
            rename_chains(document, chains, |chain| (&chain.ours, &chain.envoy_gateways));
            let result = edit_listener(name, document, patch);
            rename_chains(document, chains, |chain| (&chain.envoy_gateways, &chain.ours));
            keep_websocket_upgrade(document);
            result
        }
        PatchTarget::Routes { listeners, is_scheme_v2, .. } => {
            edit_table(listeners, *is_scheme_v2, document, patch)
        }
    }
}

/// Envoy Gateway's connection managers have no `upgrade_configs`. Ours need exactly one entry for WebSocket, as which all
/// upgrades pass, whether a patch replaces the list or adds that type.
fn keep_websocket_upgrade(listener: &mut Value) {
    let filters = items(listener, "filter_chains").flat_map(|chain| items(chain, "filters"));
    for upgrades in
        filters.filter_map(|filter| filter.pointer_mut("/typed_config/upgrade_configs")?.as_array_mut())
    {
        let is_websocket = |upgrade: &mut Value| {
            let name = upgrade.get("upgrade_type").or(upgrade.get("upgradeType"));
            name.and_then(Value::as_str).is_some_and(|name| name.eq_ignore_ascii_case(WEBSOCKET))
        };
        let last = upgrades.extract_if(.., is_websocket).last();
        upgrades.insert(0, last.unwrap_or_else(|| json!({"upgrade_type": WEBSOCKET})));
    }
}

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

/// The chain for plaintext HTTP, our first, is the default filter chain there.
fn edit_listener<T>(name: &str, listener: &mut Value, patch: impl FnOnce(&mut Value) -> T) -> T {
    let mut chains = take_list(listener, "filter_chains");
    let is_moved = chains.first().is_some_and(|first| name_of(first) == format!("{name}/http"));
    if is_moved {
        set(listener, "default_filter_chain", chains.remove(0));
    }
    set(listener, "filter_chains", chains.into());
    let result = patch(listener);
    if is_moved
        && let Some(chain) = listener.as_object_mut().and_then(|fields| fields.remove("default_filter_chain"))
    {
        let chains = [chain].into_iter().chain(take_list(listener, "filter_chains")).collect();
        set(listener, "filter_chains", chains);
    }
    result
}

/// A table has only the virtual hosts of these listeners there, and only those with rules.
fn edit_table<T>(
    listeners: &[&Listener],
    is_scheme_v2: bool,
    table: &mut Value,
    patch: impl FnOnce(&mut Value) -> T,
) -> T {
    let (mut shown, mut hidden, mut originals) = (Vec::new(), Vec::new(), HashMap::new());
    for mut host in take_list(table, "virtual_hosts") {
        let is_owner = |listener: &&&Listener| name_of(&host).starts_with(&names::host_prefix(&listener.id));
        let Some(listener) = listeners.iter().find(is_owner).filter(|_| has_rules(&host)) else {
            hidden.push(host);
            continue;
        };
        let hostname =
            host.pointer("/domains/0").and_then(Value::as_str).unwrap_or_default().replace('.', "_");
        let name =
            if is_scheme_v2 { hostname.clone() } else { format!("{}/{hostname}", listener_name(listener)) };
        originals.insert(name.clone(), OriginalHost::replace(&mut host, &name, &hostname));
        shown.push(host);
    }
    set(table, "virtual_hosts", shown.into());
    let result = patch(table);
    let mut hosts = take_list(table, "virtual_hosts");
    for host in &mut hosts {
        originals.remove(name_of(host)).into_iter().for_each(|original| original.restore(host));
    }
    set(table, "virtual_hosts", hosts.into_iter().chain(hidden).collect());
    result
}

/// The routes of rules have names. Those for 421 and 404 do not.
fn is_of_rule(route: &Value) -> bool {
    !name_of(route).is_empty()
}

fn has_rules(host: &Value) -> bool {
    let routes = host.get("routes").and_then(Value::as_array);
    host.get("matcher").is_some() || routes.is_some_and(|routes| routes.iter().any(is_of_rule))
}

/// What a virtual host had before it was shown to a patch.
struct OriginalHost {
    name: String,
    /// Our names of its routes, by Envoy Gateway's.
    route_names: HashMap<String, String>,
    /// The routes before and after those of its rules.
    around: (Vec<Value>, Vec<Value>),
}

impl OriginalHost {
    /// Gives a virtual host and its routes Envoy Gateway's names. `hostname` has underscores for dots.
    fn replace(host: &mut Value, name: &str, hostname: &str) -> OriginalHost {
        let mut before = take_list(host, "routes");
        let after = before.split_off(before.iter().rposition(is_of_rule).map_or(0, |last| last + 1));
        let mut routes = before.split_off(before.iter().position(is_of_rule).unwrap_or_default());
        let mut route_names = HashMap::new();
        for route in &mut routes {
            let Some(renamed) = route_name(name_of(route), hostname) else { continue };
            route_names.insert(renamed.clone(), name_of(route).to_owned());
            set(route, "name", renamed.into());
            if let Some(Value::Object(action)) = route.get_mut("route") {
                action.entry("upgrade_configs").or_insert_with(default_upgrades);
            }
        }
        let original = OriginalHost { name: name_of(host).to_owned(), route_names, around: (before, after) };
        set(host, "name", name.into());
        set(host, "routes", routes.into());
        original
    }

    fn restore(self, host: &mut Value) {
        let mut routes = take_list(host, "routes");
        for route in &mut routes {
            if let Some(name) = self.route_names.get(name_of(route)) {
                set(route, "name", name.as_str().into());
            }
            if let Some(Value::Object(action)) = route.get_mut("route") {
                action.retain(|field, value| field != "upgrade_configs" || *value != default_upgrades());
            }
        }
        let (before, after) = self.around;
        set(host, "name", self.name.into());
        set(host, "routes", [before, routes, after].concat().into());
    }
}

/// The `upgrade_configs` that every route has there.
fn default_upgrades() -> Value {
    json!([{"upgrade_type": WEBSOCKET}])
}

/// `HTTPRoute/shop/cart/0/1` is `httproute/shop/cart/rule/0/match/1/HOSTNAME` there.
fn route_name(ours: &str, hostname: &str) -> Option<String> {
    let [kind, namespace, name, rule, index] = *ours.split('/').collect::<Vec<_>>() else { return None };
    Some(format!("{}/{namespace}/{name}/rule/{rule}/match/{index}/{hostname}", kind.to_ascii_lowercase()))
}

pub(super) fn name_of(object: &Value) -> &str {
    object.get("name").and_then(Value::as_str).unwrap_or_default()
}

/// Sets a field, unless a patch has replaced the object by something else, which then fails to encode.
pub(super) fn set(object: &mut Value, field: &str, value: Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(field.to_owned(), value);
    }
}

/// The items of a list field. Any other value counts as one item, so that it fails to encode rather than disappears.
fn take_list(object: &mut Value, field: &str) -> Vec<Value> {
    match object.as_object_mut().and_then(|fields| fields.remove(field)) {
        Some(Value::Array(items)) => items,
        other => other.into_iter().collect(),
    }
}
