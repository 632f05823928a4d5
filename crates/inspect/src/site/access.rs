//! Edits the SecurityPolicy that applies to a whole site (a Gateway with its routes). That policy has the site's access
//! rules, such as its allow list, and its login, such as a password.
//!
//! *Own* rules and fields are those that the command `portcullis site` wrote, and may change. *Handwritten* ones are the
//! user's, and are never changed: a request that would have to change them fails. A route's policy may still get a
//! `mergeType` added, so that the site's settings apply to that route (see `extend_to_routes`).

use ipnet::IpNet;
use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::access_rules::{self, AUTHORIZATION, AccessRules, plain_allow_list};
use super::fields::Fields;
use super::logins::{self, GroupsClaim, IdTokenCheck, Login};
use super::manifest::{ENVOY_GATEWAY_API, Manifest, ObjectId, SECURITY_POLICY, TARGETS};
use super::oidc_users::OidcUsers;
use super::path_policies::keeping_rules_in_step;
use super::path_settings::{PathAccess, PathSettings};
use super::scope::Scope;

pub(super) const BASIC_AUTH: &str = "/spec/basicAuth";
pub(super) const MERGE_TYPE: &str = "/spec/mergeType";
/// The fields of the policy that `portcullis site` writes.
const OWN_FIELDS: [&str; 4] = ["authorization", "basicAuth", "extAuth", "oidc"];

/// Whether `policy` has only fields that `portcullis site` writes, and none of the user's.
pub(super) fn has_only_own_fields(policy: &Manifest) -> bool {
    // `jwt` is an own field only if it is the check of the ID token that `--oidc-allow` needs.
    let has_own_jwt = IdTokenCheck::read(policy) != IdTokenCheck::Off;
    policy.settings().all(|field| OWN_FIELDS.contains(&field) || (field == "jwt" && has_own_jwt))
}

/// The site's policy that has own access rules, and those rules.
fn policy_with_rules(site: &Scope<'_>) -> Option<(Manifest, AccessRules)> {
    site.gateway_policies(SECURITY_POLICY).into_iter().find_map(|policy| {
        let rules = AccessRules::read(&policy).filter(|rules| *rules != AccessRules::default())?;
        Some((policy, rules))
    })
}

/// The own access rules of the whole site. Handwritten rules are ignored.
pub(super) fn own_rules(site: &Scope<'_>) -> AccessRules {
    policy_with_rules(site).map_or_default(|(_, rules)| rules)
}

/// The own access rules of the whole site. Fails if handwritten rules are in effect for the site.
pub(super) fn site_rules(site: &Scope<'_>) -> Result<AccessRules, FatalError> {
    let policies = site.gateway_policies(SECURITY_POLICY);
    let has_own_rules =
        policies.iter().any(|policy| policy.value.has(AUTHORIZATION) && AccessRules::read(policy).is_some());

    for policy in &policies {
        let is_handwritten = AccessRules::read(policy).is_none();
        // Own rules target single listeners, and so take precedence over a policy that targets the whole Gateway. The
        // handwritten rules of such a policy already have no effect.
        let is_overridden = has_own_rules && policy.targets().all(|(_, listener)| listener.is_none());
        if is_handwritten && !is_overridden {
            return Err(handwritten(policy, "access rules"));
        }
    }
    Ok(own_rules(site))
}

/// The networks that skip the site's login.
pub(super) fn no_login_networks(site: &Scope<'_>) -> Vec<IpNet> {
    site.gateway_policies(SECURITY_POLICY).iter().flat_map(access_rules::no_login_networks).collect()
}

/// How the site's OpenID provider lists a user's groups.
pub(super) fn groups_claim(site: &Scope<'_>) -> GroupsClaim {
    let policies = site.gateway_policies(SECURITY_POLICY);
    let oidc_policy = policies.iter().find(|policy| Login::Oidc.own_settings(policy).is_some());
    GroupsClaim::for_policy(oidc_policy.unwrap_or(site.gateway()))
}

/// Changes the access rules of the site. The rules of its paths are built from the site's, so they are updated too.
pub(super) fn update_rules(
    site: &mut Scope<'_>,
    change: impl FnOnce(&mut AccessRules),
) -> Result<(), FatalError> {
    let mut rules = site_rules(site)?;
    change(&mut rules);
    keeping_rules_in_step(site, |site| write_rules(site, &rules))
}

/// Runs `change`, which changes the site's OpenID provider, and keeps the users of `--oidc-allow`.
///
/// The access rules for these users are written again, since providers differ in how they list a user's groups.
pub(super) fn keeping_users(
    site: &mut Scope<'_>,
    change: impl FnOnce(&mut Scope<'_>) -> Result<(), FatalError>,
) -> Result<(), FatalError> {
    let Some((policy, rules)) = policy_with_rules(site).filter(|(_, rules)| !rules.users.is_empty()) else {
        return change(site);
    };
    keeping_rules_in_step(site, |site| {
        change(site)?;
        let groups = groups_claim(site);
        site.update(&policy.id, |policy| rules.write(policy, groups))
    })
}

/// Writes `rules` to the site's SecurityPolicy. The policy is added if it is needed, and removed if it becomes empty.
fn write_rules(site: &mut Scope<'_>, rules: &AccessRules) -> Result<(), FatalError> {
    let groups = groups_claim(site);
    let has_authorization = !rules.authorization(groups).is_null();
    let has_several_policies = site.gateway_policies(SECURITY_POLICY).len() > 1;
    let policy = match policy_with_rules(site) {
        // Use this policy directly in two cases. If the rules are being removed, `site_policy` would needlessly add
        // listeners to the policy. If the site has several policies, `site_policy` would fail.
        Some((policy, _)) if !has_authorization || has_several_policies => policy.id,
        _ => site_policy(site)?,
    };

    site.update(&policy, |policy| rules.write(policy, groups))?;
    if has_authorization {
        extend_to_routes(site, &policy, "authorization")
    } else {
        // There is no field left to remove, but this deletes the policy if it is now empty.
        unset_fields(site, &policy, &[])
    }
}

/// The policies of the site's routes with access rules that the user wrote.
fn handwritten_route_rules(site: &Scope<'_>) -> Vec<Manifest> {
    let mut policies = site.route_policies(SECURITY_POLICY);
    policies.retain(|policy| {
        let is_own = PathAccess::read(policy).is_some_and(|access| access.has_own_authorization());
        policy.value.has(AUTHORIZATION) && !is_own
    });
    policies
}

/// Replaces the site's allow list. Fails if handwritten rules of a route would let in other addresses.
pub(super) fn set_allow_list(site: &mut Scope<'_>, networks: &[IpNet]) -> Result<(), FatalError> {
    // Called only for its error: handwritten rules of the whole site are reported before those of its routes.
    site_rules(site)?;

    // A route's rules replace the site's. So a route's handwritten rules are acceptable only if they are an allow list
    // whose networks all lie within `networks`.
    let is_allowed = |network: &IpNet| networks.iter().any(|allowed| allowed.contains(network));
    for policy in handwritten_route_rules(site) {
        let is_narrower =
            plain_allow_list(&policy).is_some_and(|route_list| route_list.iter().all(is_allowed));
        if !is_narrower {
            return Err(policy
                .obstacle("has access rules that would replace the allow list on its routes")
                .hint("remove them, or make them a list of networks within the site's"));
        }
    }

    update_rules(site, |rules| rules.networks = networks.to_vec())
}

/// Removes the site's allow list.
///
/// If the site has none, but one of its routes or paths has access rules, the user probably meant those. This then fails
/// with a hint, instead of reporting that there is nothing to do.
pub(super) fn unset_allow_list(site: &mut Scope<'_>) -> Result<(), FatalError> {
    if !site_rules(site)?.networks.is_empty() {
        return update_rules(site, |rules| rules.networks.clear());
    }

    if let Some(policy) = handwritten_route_rules(site).first() {
        return Err(handwritten(policy, "access rules"));
    }
    if let Some(path) = PathSettings::read(site).allow_lists.keys().next() {
        let command = site.command("unset", &format!("--allow {path}"));
        return Err(FatalError::new(format!("{} has no allow list on /; nothing was written", site.host))
            .hint(format!("it has one on {path}: {command}")));
    }
    site.note_absent("allow list");
    Ok(())
}

/// Replaces the users whom single sign-on lets in. Without any, it lets in everyone who can log in.
pub(super) fn set_users(site: &mut Scope<'_>, users: &[OidcUsers]) -> Result<(), FatalError> {
    if users.is_empty() && own_rules(site).users.is_empty() {
        site.note_absent("--oidc-allow");
        return Ok(());
    }
    if Login::Oidc.current(site)?.is_none() {
        return Err(FatalError::usage(format!("{} has no single sign-on", site.host))
            .hint("add --oidc ISSUER --oidc-client-id ID to this command"));
    }
    if let Some(policy) = handwritten_route_rules(site).first()
        && !users.is_empty()
    {
        return Err(policy
            .obstacle("has access rules that would replace --oidc-allow on its routes")
            .hint("remove them; for a list of networks, use --allow PATH=ADDRESSES instead"));
    }

    // The rules identify users by the claims of their ID token, so the policy has to verify that token.
    let check = if users.is_empty() {
        IdTokenCheck::Off
    } else if users.iter().any(OidcUsers::is_group) {
        IdTokenCheck::ClaimsWithGroups
    } else {
        IdTokenCheck::Claims
    };
    logins::set_id_token_check(site, check)?;
    update_rules(site, |rules| rules.users = users.to_vec())
}

/// The error for a handwritten setting, which `portcullis site` never changes. `protection` names the setting.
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

/// The site's one SecurityPolicy, which is added if there is none. Fails if there are several.
///
/// If the policy targets single listeners and has no handwritten fields, its targets are also extended to all listeners
/// that serve the site's applications.
pub(super) fn site_policy(site: &mut Scope<'_>) -> Result<ObjectId, FatalError> {
    let targets: Vec<Value> =
        site.serving_listeners().map(|listener| site.id.to_target(listener.text("/name"))).collect();
    if targets.is_empty() {
        return Err(site.gateway().obstacle("has no route to an application").hint("add one first"));
    }

    match site.gateway_policies(SECURITY_POLICY).as_slice() {
        [] => add_site_policy(site, targets),
        [policy] => {
            let targets_only_listeners = policy.targets().all(|(_, listener)| listener.is_some());
            if has_only_own_fields(policy) && targets_only_listeners {
                let missing =
                    targets.into_iter().filter(|target| !policy.value.items(TARGETS).contains(target));
                site.update(&policy.id, |policy| {
                    for target in missing {
                        policy.push(TARGETS, target);
                    }
                })?;
            }
            Ok(policy.id.clone())
        }
        [first, second, ..] => Err(second
            .obstacle(format!("applies to the site, and so does {first}"))
            .hint("join them into one policy, or edit both by hand")),
    }
}

/// Adds a SecurityPolicy that has only `targets` to the Gateway's file.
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

/// Makes `field` of the site's policy `parent` apply also to the routes that have a SecurityPolicy of their own.
///
/// A route's policy replaces the site's unless it has a `mergeType`, so this adds one. But the route then inherits all
/// fields of `parent` that its policy lacks. If those include more than `field`, this fails, because the user may have
/// exempted the route from the other fields on purpose.
pub(super) fn extend_to_routes(
    site: &mut Scope<'_>,
    parent: &ObjectId,
    field: &str,
) -> Result<(), FatalError> {
    let Some(parent) = site.folder.get(parent).cloned() else { return Ok(()) };
    for policy in site.route_policies(SECURITY_POLICY) {
        let has_field = |field: &str| policy.settings().any(|setting| setting == field);
        if policy.value.has(MERGE_TYPE) || has_field(field) {
            continue;
        }
        if let Some(other) = parent.settings().find(|other| *other != field && !has_field(other)) {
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
