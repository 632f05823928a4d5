//! Generates the SecurityPolicies that enforce the settings of single paths of a site (a Gateway with its routes). A path
//! can have a password, an allow list, or an exemption from the site's login (`--no-login`).
//!
//! A policy can only target route rules, so the module `path_rules` maintains rules that match exactly these paths,
//! mostly as copies of the user's rules. A rule can have only one policy, so each combination of settings (a
//! `PathAccess`) gets one policy for each route, in that route's file. The policy merges with the policy of the whole
//! site.

use std::collections::BTreeMap;

use portcullis_api::security_policy::SKIP_AUTHENTICATION_ANNOTATION;
use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::access::{self, MERGE_TYPE};
use super::access_rules::{self, AUTHORIZATION, AccessRules};
use super::fields::{Fields, annotation};
use super::manifest::{ENVOY_GATEWAY_API, Manifest, ObjectId, SECURITY_POLICY, TARGETS};
use super::path_access;
use super::path_rules::{self, TargetedRule};
use super::path_settings::{self, PathAccess, PathSettings};
use super::scope::Scope;

/// Runs `change`, which changes the site's rules or the settings of its paths, and then updates the rules and policies
/// that enforce those settings.
///
/// Fails if a setting would be left without a rule to apply to.
pub(super) fn keeping_paths_protected(
    site: &mut Scope<'_>,
    change: impl FnOnce(&mut Scope<'_>, &mut PathSettings) -> Result<(), FatalError>,
) -> Result<(), FatalError> {
    let mut settings = PathSettings::read(site);

    // The copies that are needed before the change. Comparing against them later tells an outdated copy from one that
    // was edited by hand.
    let old_copies = path_rules::copies(site, &settings);
    refuse_edited_rules(site, &settings)?;

    change(site, &mut settings)?;
    path_access::refuse_contradiction(site, &settings)?;

    let targeted = path_rules::update(site, &settings, &old_copies)?;
    update_policies(site, &settings, &targeted)?;

    let used: Vec<&PathAccess> = targeted.iter().map(|rule| &rule.access).collect();
    match settings.first_unused(&used) {
        Some(setting) => Err(FatalError::new(format!("no rule would serve {setting}; nothing was written"))
            .hint(
                "remove that setting with `site unset` first, or give the path an application with --path",
            )),
        None => Ok(()),
    }
}

/// Runs `change`, which changes the access rules of the whole site, and then regenerates the access rules of its paths.
///
/// A path's `authorization` replaces the site's, so it has to repeat whatever of the site's rules should still apply.
pub(super) fn keeping_rules_in_step(
    site: &mut Scope<'_>,
    change: impl FnOnce(&mut Scope<'_>) -> Result<(), FatalError>,
) -> Result<(), FatalError> {
    let settings = PathSettings::read(site);
    refuse_edited_rules(site, &settings)?;
    change(site)?;

    for (access, policy) in path_settings::policies(site) {
        if access.has_own_authorization() {
            let authorization = authorization(site, &settings, &access)?;
            site.update(&policy.id, |policy| policy.set_or_remove(AUTHORIZATION, authorization))?;
        }
    }
    Ok(())
}

/// Fails if the access rules in a path's policy differ from what would be generated, which means that someone edited
/// them.
///
/// Regenerating them would overwrite the edit, and could let in clients that the edit keeps out.
fn refuse_edited_rules(site: &Scope<'_>, settings: &PathSettings) -> Result<(), FatalError> {
    for (access, policy) in path_settings::policies(site) {
        if access.has_own_authorization()
            && *policy.value.at(AUTHORIZATION) != authorization(site, settings, &access)?
        {
            return Err(policy
                .obstacle("has access rules that no longer follow from the site's settings")
                .hint("undo the edit of these rules or of the site's, or remove the policy and set the path again"));
        }
    }
    Ok(())
}

/// The `authorization` that replaces the site's access rules on a path with these settings. Null if the site's apply.
pub(super) fn authorization(
    site: &Scope<'_>,
    settings: &PathSettings,
    access: &PathAccess,
) -> Result<Value, FatalError> {
    let path_list = access.allow_list.as_ref().and_then(|path| settings.allow_lists.get(path));
    let site_rules = match access::site_rules(site) {
        Ok(rules) => rules,
        // The site's rules are handwritten, so they cannot be repeated here. A path without an allow list of its own just
        // inherits them.
        Err(_) if path_list.is_none() => return Ok(Value::Null),
        Err(error) => return Err(error),
    };

    // The path asks for the login. If it has no allow list, the site's rules apply. Otherwise its allow list replaces
    // the site's, and the site's rules for users are repeated.
    if access.no_login.is_none() {
        let Some(networks) = path_list else { return Ok(Value::Null) };
        let rules = AccessRules { networks: networks.clone(), ..site_rules };
        return Ok(rules.authorization(access::groups_claim(site)));
    }

    // The path has `--no-login`. Its requests have no token, so only their addresses can be checked.
    if let Some(networks) = path_list {
        return Ok(access_rules::allow_list(networks));
    }

    // The site's rules check only addresses, so they can stay in force.
    if site_rules.users.is_empty() {
        return Ok(Value::Null);
    }

    // The site's rules for users would deny every request here. Replace them with rules that check at most the address.
    if site_rules.networks.is_empty() {
        return Ok(access_rules::allow_everyone());
    }
    Ok(access_rules::allow_list(&site_rules.networks))
}

/// Adds, updates and removes the policies of paths, so that they target exactly the rules in `targeted`.
fn update_policies(
    site: &mut Scope<'_>,
    settings: &PathSettings,
    targeted: &[TargetedRule],
) -> Result<(), FatalError> {
    let mut needed_targets: BTreeMap<(PathAccess, ObjectId), Vec<Value>> = BTreeMap::new();
    for rule in targeted {
        let targets = needed_targets.entry((rule.access.clone(), rule.route.clone())).or_default();
        targets.push(rule.route.to_target(Some(&rule.name)));
    }

    // Update each existing policy that is still wanted, and remove the others. What remains in `needed_targets` is new.
    for (access, policy) in path_settings::policies(site) {
        let route = targeted_route(&policy, targeted)?;
        let Some(targets) = needed_targets.remove(&(access.clone(), route)) else {
            remove_policy(site, &policy, &access)?;
            continue;
        };

        site.update(&policy.id, |policy| policy.set(TARGETS, targets.into()))?;
        if access.has_own_authorization() {
            let authorization = authorization(site, settings, &access)?;
            site.update(&policy.id, |policy| policy.set_or_remove(AUTHORIZATION, authorization))?;
        }
    }

    for ((access, route), targets) in needed_targets {
        add_policy(site, settings, &access, &route, targets)?;
    }
    Ok(())
}

/// Removes the policy of a path. Fails if that would lose fields that the user has added.
fn remove_policy(site: &mut Scope<'_>, policy: &Manifest, access: &PathAccess) -> Result<(), FatalError> {
    if has_further_settings(policy, access) {
        return Err(access::handwritten(policy, "further settings"));
    }
    site.folder.remove(&policy.id)?;
    Ok(())
}

/// Whether the user has added fields to the policy of a path.
pub(super) fn has_further_settings(policy: &Manifest, access: &PathAccess) -> bool {
    policy.settings().any(|field| match field {
        "basicAuth" => access.password.is_none(),
        "authorization" => !access.has_own_authorization(),
        _ => true,
    })
}

/// The one route whose rules a path's policy targets. Fails if the user has added other targets.
fn targeted_route(policy: &Manifest, targeted: &[TargetedRule]) -> Result<ObjectId, FatalError> {
    // For a policy without targets, its own ID stands in. That is no route, so the caller removes the policy.
    let route = policy.targets().next().map_or_else(|| policy.id.clone(), |(route, _)| route);
    let is_managed_rule = |name: &str| {
        path_rules::is_own_name(name) || targeted.iter().any(|rule| rule.route == route && rule.name == name)
    };
    if policy.targets().all(|(target, rule)| target == route && rule.is_some_and(is_managed_rule)) {
        return Ok(route);
    }
    Err(policy.obstacle("has targets that were added by hand").hint("give those a policy of their own"))
}

/// Adds the policy that gives `targets`, which are rules of `route`, the settings in `access`.
fn add_policy(
    site: &mut Scope<'_>,
    settings: &PathSettings,
    access: &PathAccess,
    route: &ObjectId,
    targets: Vec<Value>,
) -> Result<(), FatalError> {
    let Some(file) = site.folder.get(route).map(|route| route.file.clone()) else { return Ok(()) };
    let preferred_name = format!("{}-{}{}", route.name, path_rules::name_prefix(access), access.path());
    let name = site.folder.free_name(&[SECURITY_POLICY], &preferred_name);

    let mut policy = route.sibling(SECURITY_POLICY, &name).to_object(ENVOY_GATEWAY_API);
    access.annotate(&mut policy);
    if let Some(spec) = access.password.as_ref().and_then(|path| settings.passwords.get(path)) {
        policy.set("/spec", spec.clone());
    }
    if access.no_login.is_some() {
        policy.set(&annotation(SKIP_AUTHENTICATION_ANNOTATION), "all".into());
    }
    policy.set(MERGE_TYPE, "StrategicMerge".into());
    policy.set(TARGETS, targets.into());

    if access.has_own_authorization() {
        // The new policy can only have an `authorization` here if it came with the spec of the password's existing
        // policy. The user must have added it there, and it must not be overwritten.
        if policy.has(AUTHORIZATION) {
            let message = format!("the password above {} has access rules written by hand", access.path());
            return Err(FatalError::new(format!("{message}; nothing was written"))
                .hint(format!("add the addresses to those rules, in {}", file.display())));
        }
        policy.set_or_remove(AUTHORIZATION, authorization(site, settings, access)?);
    }
    site.folder.add(&file, &comment(access), &policy)
}

/// The comment that is written above the policy of a path.
fn comment(access: &PathAccess) -> String {
    let mut settings = Vec::new();
    if let Some(path) = &access.password {
        settings.push(format!("The password on {path}."));
    }
    if let Some(path) = &access.allow_list {
        settings.push(format!("The allow list of {path}."));
    }
    let settings = settings.join(" ");

    match &access.no_login {
        Some(path) => {
            let sentences = format!("{path} needs no login. {settings}");
            format!("{} Its rules are copies of those that serve the path.", sentences.trim_end())
        }
        None => format!("{settings} Its rules are copies of those that serve the path, and ignore case."),
    }
}
