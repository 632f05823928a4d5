//! Maintains the annotation `portcullis.dev/require` on the routes of a site (a Gateway with its routes and policies).
//!
//! Passwords, logins and allow lists, which are called *protections*, are in policy objects. If a policy were deleted
//! or became invalid, its routes would be served without them. The annotation prevents that. It lists the categories of
//! protection that a route, or a named rule of it, must have, and the gateway blocks a rule that lacks one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::gateway::{REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION};
use portcullis_controller_core::FatalError;
use portcullis_model::{Action, ListenerGuards, Model, ProtectionCategory, Requirement, Requirements, Rule};
use serde_json::Value;

use super::fields::{Fields, annotation};
use super::folder::free_name;
use super::manifest::{Manifest, ObjectId, RULES};
use super::path_settings;
use super::scope::Scope;
use crate::offline::Offline;

/// The prefix of the name that a rule gets only so that the annotation can refer to it.
const NAME_PREFIX: &str = "with-login";

/// Updates the annotation for each of `categories`, so that it is required of exactly those rules that have it now.
/// What the annotation says about other categories stays.
pub(super) fn update(
    site: &mut Scope<'_>,
    categories: &BTreeSet<ProtectionCategory>,
) -> Result<(), FatalError> {
    if categories.is_empty() {
        return Ok(());
    }

    let mut routes = site.serving_routes();
    routes.retain(|route| !site.is_shared(route));
    for route in &routes {
        update_rule_names(site, route)?;
    }

    let offline = resolve_without_requirements(site);
    let field = annotation(REQUIRE_ANNOTATION);
    for route in routes {
        // An invalid annotation blocks the route. It is left alone, since only its author knows what was meant.
        let Ok(old) = route.value.text(&field).map(str::parse::<Requirements>).transpose() else { continue };
        let old = old.unwrap_or_default();

        let mut new = old.clone();
        let rules = forwarding_rules(&offline.resolver.resolved().model, &route.id);
        for category in categories {
            set_requirement(&mut new, *category, &rules);
        }

        if new.is_empty() {
            site.update(&route.id, |route| route.unset(&field))?;
        } else if new != old {
            site.update(&route.id, |route| route.set(&field, new.to_string().into()))?;
        }
    }
    Ok(())
}

/// Names or unnames the rules of a route, depending on whether the route has a `--no-login` path.
///
/// With such a path, the login cannot be required of the whole route. The annotation must then list the rules that have
/// the login, and for that these rules need names. Without such a path, the generated names are removed again.
fn update_rule_names(site: &mut Scope<'_>, route: &Manifest) -> Result<(), FatalError> {
    let has_open_path = path_settings::policies(site)
        .iter()
        .any(|(access, policy)| access.no_login.is_some() && policy.has_target(&route.id));

    let mut rules = route.value.items(RULES).to_vec();
    let mut names: Vec<String> =
        rules.iter().filter_map(|rule| rule.text("/name")).map(str::to_owned).collect();
    for rule in &mut rules {
        if has_open_path && !rule.has("/name") && rule.has("/backendRefs") {
            let name = free_name(NAME_PREFIX, |name| names.iter().any(|taken| taken == name));
            rule.set("/name", name.as_str().into());
            names.push(name);
        } else if !has_open_path && has_disposable_name(site, route, rule) {
            rule.unset("/name");
        }
    }

    if rules == route.value.items(RULES) {
        return Ok(());
    }
    site.update(&route.id, |route| route.set(RULES, rules.into()))
}

/// Whether a rule has its name only for the annotation's sake, and no policy targets it by that name.
pub(super) fn has_disposable_name(site: &Scope<'_>, route: &Manifest, rule: &Value) -> bool {
    let Some(name) = rule.text("/name") else { return false };
    let is_targeted = site.folder.manifests().any(|policy| policy.has_exact_target(&route.id, Some(name)));
    name.starts_with(NAME_PREFIX) && !is_targeted
}

/// Resolves the folder without any `portcullis.dev/require` annotations.
///
/// An outdated annotation would block a rule, and a blocked rule no longer shows which protections it has.
fn resolve_without_requirements(site: &Scope<'_>) -> Offline {
    let mut loaded = site.folder.load();
    for object in &mut loaded.objects {
        let Some(annotations) = &mut object.metadata_mut().annotations else { continue };
        annotations.remove(REQUIRE_ANNOTATION);
        annotations.remove(REQUIRE_EXCEPT_ANNOTATION);
    }
    Offline::from_files(loaded)
}

/// The resolved rules of the route `id` that forward requests, on all its listeners. Rules that currently fail, for
/// example for a missing backend, are included, because they will forward requests once that is fixed.
fn forwarding_rules<'m>(model: &'m Model, id: &ObjectId) -> Vec<&'m Arc<Rule>> {
    let routes = model.ports.values().flat_map(|port| &port.listeners).flat_map(|listener| &listener.routes);
    let matching_routes = routes.filter(|route| {
        *route.origin.kind == id.kind
            && *route.origin.namespace == id.namespace
            && *route.origin.name == id.name
    });
    matching_routes
        .flat_map(|route| &route.rules)
        .filter(|rule| matches!(rule.action, Action::Forward(_) | Action::Fail(_)))
        .collect()
}

/// Replaces what `requirements` say about `category`, so that it is required of exactly those `rules` that have it.
///
/// If all rules have it, it is required of the whole route. Otherwise it is required of each such rule that has a name.
/// A rule without a name cannot be listed, so nothing is then required of it.
fn set_requirement(requirements: &mut Requirements, category: ProtectionCategory, rules: &[&Arc<Rule>]) {
    let Some(requirement) = Requirement::of(category) else { return };

    // A rule is resolved once for each listener. Its name counts as protected only if it is protected on all of them. All
    // unnamed rules share the key `None`.
    let mut is_protected_by_name: BTreeMap<Option<&str>, bool> = BTreeMap::new();
    for rule in rules {
        // A rule without backends is broken here, and has no filters. Its policies say what it will get once it is fixed.
        let categories = if rule.backends().is_empty() {
            rule.configured_categories()
        } else {
            rule.guaranteed_categories(&ListenerGuards::default())
        };
        let is_protected = is_protected_by_name.entry(rule.id.name.as_deref()).or_insert(true);
        *is_protected &= categories.contains(&category);
    }

    requirements.remove(&requirement);
    if !rules.is_empty() && is_protected_by_name.values().all(|is_protected| *is_protected) {
        let whole_route = None;
        requirements.insert(whole_route, requirement);
        return;
    }
    for (name, is_protected) in is_protected_by_name {
        if name.is_some() && is_protected {
            requirements.insert(name, requirement.clone());
        }
    }
}
