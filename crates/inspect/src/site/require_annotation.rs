//! Makes a site's routes require its passwords and its allow list, so that they are blocked if a policy goes missing.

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

/// What the name of a rule begins with if the rule is named only for the annotation's sake.
const NAME_PREFIX: &str = "with-login";

/// Requires these categories of exactly the rules that have them. What else the annotations say stays.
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

    let offline = without_requirements(site);
    let field = annotation(REQUIRE_ANNOTATION);
    for route in routes {
        // A mistake blocks the route, and only its author knows what was meant.
        let Ok(old) = route.value.text(&field).map(str::parse::<Requirements>).transpose() else { continue };
        let old = old.unwrap_or_default();
        let mut new = old.clone();
        let rules = forwarding_rules(&offline.resolver.resolved().model, &route.id);
        for category in categories {
            require(&mut new, *category, &rules);
        }
        if new.is_empty() {
            site.update(&route.id, |route| route.unset(&field))?;
        } else if new != old {
            site.update(&route.id, |route| route.set(&field, new.to_string().into()))?;
        }
    }
    Ok(())
}

/// The annotation can require a login of only some rules if those rules have names. So a route with a path that needs no
/// login gets a name for each rule, and loses those names with its last such path.
fn update_rule_names(site: &mut Scope<'_>, route: &Manifest) -> Result<(), FatalError> {
    let has_open_path = path_settings::policies(site).iter().any(|(access, policy)| {
        access.no_login.is_some() && policy.targets().any(|(target, _)| target == route.id)
    });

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
    let targets_rule =
        |policy: &Manifest| policy.targets().any(|target| target == (route.id.clone(), Some(name)));
    name.starts_with(NAME_PREFIX) && !site.folder.manifests().any(targets_rule)
}

/// An outdated requirement would block a rule, and so hide the protections that it has.
fn without_requirements(site: &Scope<'_>) -> Offline {
    let mut loaded = site.folder.load();
    for annotations in
        loaded.objects.iter_mut().filter_map(|object| object.metadata_mut().annotations.as_mut())
    {
        annotations.remove(REQUIRE_ANNOTATION);
        annotations.remove(REQUIRE_EXCEPT_ANNOTATION);
    }
    Offline::of_files(loaded)
}

/// Those of a route on all its listeners, with the ones that fail until something is mended.
fn forwarding_rules<'m>(model: &'m Model, id: &ObjectId) -> Vec<&'m Arc<Rule>> {
    let routes = model.ports.values().flat_map(|port| &port.listeners).flat_map(|listener| &listener.routes);
    let own = routes.filter(|route| {
        *route.origin.kind == id.kind
            && *route.origin.namespace == id.namespace
            && *route.origin.name == id.name
    });
    own.flat_map(|route| &route.rules)
        .filter(|rule| matches!(rule.action, Action::Forward(_) | Action::Fail(_)))
        .collect()
}

fn require(requirements: &mut Requirements, category: ProtectionCategory, rules: &[&Arc<Rule>]) {
    let Some(requirement) = Requirement::of(category) else { return };
    let mut is_protected: BTreeMap<Option<&str>, bool> = BTreeMap::new();
    for rule in rules {
        let categories = if rule.backends().is_empty() {
            rule.configured_categories()
        } else {
            rule.guaranteed_categories(&ListenerGuards::default())
        };
        *is_protected.entry(rule.id.name.as_deref()).or_insert(true) &= categories.contains(&category);
    }

    requirements.remove(&requirement);
    if !rules.is_empty() && is_protected.values().all(|is_protected| *is_protected) {
        return requirements.insert(None, requirement);
    }
    for (name, _) in is_protected.into_iter().filter(|(name, is_protected)| name.is_some() && *is_protected) {
        requirements.insert(name, requirement.clone());
    }
}
