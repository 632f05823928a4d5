//! The SecurityPolicy of a whole site, with its allow list and its password.

use ipnet::IpNet;
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::logins::IdTokenCheck;
use super::manifest::{ENVOY_GATEWAY_API, Manifest, ObjectId, SECURITY_POLICY, TARGETS};
use super::scope::Scope;

pub(super) const AUTHORIZATION: &str = "/spec/authorization";
pub(super) const BASIC_AUTH: &str = "/spec/basicAuth";
pub(super) const MERGE_TYPE: &str = "/spec/mergeType";
/// The name of the rule that `site` writes, and may change.
const ALLOW_RULE: &str = "site-allow-list";
/// The fields of the policy that `site` writes.
const OWN_FIELDS: [&str; 4] = ["authorization", "basicAuth", "extAuth", "oidc"];

pub(super) fn authorization(networks: &[IpNet]) -> Value {
    let networks: Vec<String> = networks.iter().map(|network| network.trunc().to_string()).collect();
    let rule = json!({"name": ALLOW_RULE, "action": "Allow", "principal": {"clientCIDRs": networks}});
    json!({"defaultAction": "Deny", "rules": [rule]})
}

/// The networks of a policy's `authorization`, if that does nothing but allow them.
pub(super) fn allowed_networks(policy: &Manifest) -> Option<Vec<IpNet>> {
    let found = policy.value.at(AUTHORIZATION);
    let [rule] = found.items("/rules") else { return None };
    let is_plain = found.text("/defaultAction").is_none_or(|action| action == "Deny")
        && rule.text("/action") == Some("Allow")
        && rule.keys("").all(|key| ["name", "action", "principal"].contains(&key))
        && rule.keys("/principal").eq(["clientCIDRs"]);
    if !is_plain {
        return None;
    }
    rule.items("/principal/clientCIDRs").iter().map(|network| network.as_str()?.parse().ok()).collect()
}

pub(super) fn has_own_allow_list(policy: &Manifest) -> bool {
    allowed_networks(policy).is_some()
        && policy.value.at(AUTHORIZATION).text("/rules/0/name") == Some(ALLOW_RULE)
}

pub(super) fn set_allow_list(site: &mut Scope<'_>, networks: &[IpNet]) -> Result<(), FatalError> {
    refuse_handwritten_rules(site)?;
    for policy in site.route_policies(SECURITY_POLICY).iter().filter(|it| it.value.has(AUTHORIZATION)) {
        let is_allowed = |own: &IpNet| networks.iter().any(|network| network.contains(own));
        if !allowed_networks(policy).is_some_and(|own| own.iter().all(is_allowed)) {
            return Err(policy
                .obstacle("has access rules that would replace the allow list on its routes")
                .hint("remove them, or make them a list of networks within the site's"));
        }
    }
    let policies = site.gateway_policies(SECURITY_POLICY);
    let policy = match policies.iter().find(|policy| has_own_allow_list(policy)) {
        Some(own) if policies.len() > 1 => own.id.clone(),
        _ => site_policy(site)?,
    };
    site.update(&policy, |policy| policy.set(AUTHORIZATION, authorization(networks)))?;
    extend_to_routes(site, &policy, "authorization")
}

pub(super) fn unset_allow_list(site: &mut Scope<'_>) -> Result<(), FatalError> {
    refuse_handwritten_rules(site)?;
    if let Some(policy) = site.gateway_policies(SECURITY_POLICY).into_iter().find(has_own_allow_list) {
        return unset_fields(site, &policy.id, &[AUTHORIZATION]);
    }
    if let Some(policy) = site.route_policies(SECURITY_POLICY).iter().find(|it| it.value.has(AUTHORIZATION)) {
        return Err(handwritten(policy, "access rules"));
    }
    site.note_absent("allow list");
    Ok(())
}

fn refuse_handwritten_rules(site: &Scope<'_>) -> Result<(), FatalError> {
    let policies = site.gateway_policies(SECURITY_POLICY);
    // The site's own list, which targets listeners, already replaces the rules of the whole Gateway.
    let has_own = policies.iter().any(has_own_allow_list);
    let is_replaced = |policy: &Manifest| has_own && policy.targets().all(|(_, listener)| listener.is_none());
    match policies
        .iter()
        .find(|it| it.value.has(AUTHORIZATION) && !has_own_allow_list(it) && !is_replaced(it))
    {
        Some(policy) => Err(handwritten(policy, "access rules")),
        None => Ok(()),
    }
}

/// The error for a protection that `site` did not write, and so never changes.
pub(super) fn handwritten(policy: &Manifest, protection: &str) -> FatalError {
    policy.obstacle(format!("has {protection} written by hand")).hint("edit that file instead")
}

/// Removes fields of a policy, and the policy if it has no others.
pub(super) fn unset_fields(
    site: &mut Scope<'_>,
    policy: &ObjectId,
    fields: &[&str],
) -> Result<(), FatalError> {
    site.update(policy, |policy| fields.iter().for_each(|field| policy.unset(field)))?;
    if site.folder.get(policy).is_some_and(|policy| policy.settings().next().is_none()) {
        site.folder.remove(policy)?;
    }
    Ok(())
}

/// The site's one SecurityPolicy, which is added if there is none. Unless it has the user's own settings, it gets the listeners
/// that it lacks.
pub(super) fn site_policy(site: &mut Scope<'_>) -> Result<ObjectId, FatalError> {
    let target = |listener: &Value| site.id.to_target(listener.text("/name"));
    let targets: Vec<Value> = site.serving_listeners().map(target).collect();
    if targets.is_empty() {
        return Err(site.gateway().obstacle("has no route to an application").hint("add one first"));
    }
    match site.gateway_policies(SECURITY_POLICY).as_slice() {
        [] => add_site_policy(site, targets),
        [policy] => {
            let has_own_jwt = IdTokenCheck::of(policy) != IdTokenCheck::Off;
            let is_own =
                policy.settings().all(|field| OWN_FIELDS.contains(&field) || (field == "jwt" && has_own_jwt));
            if is_own && policy.targets().all(|(_, listener)| listener.is_some()) {
                let missing = targets.into_iter().filter(|it| !policy.value.items(TARGETS).contains(it));
                site.update(&policy.id, |policy| missing.for_each(|target| policy.push(TARGETS, target)))?;
            }
            Ok(policy.id.clone())
        }
        [first, second, ..] => Err(second
            .obstacle(format!("applies to the site, and so does {first}"))
            .hint("join them into one policy, or edit both by hand")),
    }
}

fn add_site_policy(site: &mut Scope<'_>, targets: Vec<Value>) -> Result<ObjectId, FatalError> {
    let name = site.folder.free_name(&[SECURITY_POLICY], &format!("{}-access", site.id.name));
    let id = site.id.sibling(SECURITY_POLICY, &name);
    let mut policy = id.to_object(ENVOY_GATEWAY_API);
    policy.set(TARGETS, targets.into());
    let file = site.gateway().file.clone();
    site.folder.add(
        &file,
        "Who may use the site. A route's own SecurityPolicy needs `mergeType` to keep this.",
        &policy,
    )?;
    Ok(id)
}

/// Makes a field of the site's policy apply to the routes whose own policies would replace it.
pub(super) fn extend_to_routes(
    site: &mut Scope<'_>,
    parent: &ObjectId,
    field: &str,
) -> Result<(), FatalError> {
    let Some(parent) = site.folder.get(parent).cloned() else { return Ok(()) };
    for policy in site.route_policies(SECURITY_POLICY) {
        let has = |field: &str| policy.settings().any(|own| own == field);
        if policy.value.has(MERGE_TYPE) || has(field) {
            continue;
        }
        if let Some(other) = parent.settings().find(|other| *other != field && !has(other)) {
            return Err(policy
                .obstacle(format!(
                    "exempts its routes from the site's {other}, and would from its {field} too"
                ))
                .hint(format!("add `mergeType: StrategicMerge` to its spec, or give it its own {field}")));
        }
        merge(site, &policy)?;
    }
    Ok(())
}

/// Makes a route's policy add to the site's, instead of replacing it.
pub(super) fn merge(site: &mut Scope<'_>, policy: &Manifest) -> Result<(), FatalError> {
    site.update(&policy.id, |policy| policy.set(MERGE_TYPE, "StrategicMerge".into()))?;
    site.notes.push(format!("{policy} gets `mergeType`, so that the site's settings apply to its routes"));
    Ok(())
}
