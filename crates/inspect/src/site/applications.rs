//! Sets which application serves which path of a site, and whether the application gets that path's prefix.
//!
//! A *site* is a Gateway with its routes. An application appears in it as a route rule that matches just one path prefix,
//! and has one backend.
//!
//! A path's password or allow list is enforced on generated copies of these rules. So each change to a rule runs inside
//! `keeping_paths_protected`, which brings the copies up to date afterwards.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::folder::free_name;
use super::manifest::{ENVOY_GATEWAY_API, Manifest, RULES};
use super::path_policies::keeping_paths_protected;
use super::rules::{BACKENDS, FILTERS, HeaderFilter, only_prefix};
use super::scope::Scope;
use super::settings::{Application, SitePath};
use super::{backends, headers, redirect};
use crate::init::BackendAddress;

pub(super) const ROUTE_FILTER: &str = "HTTPRouteFilter";

/// The route with a rule that matches just the prefix `path`, and that rule's index.
pub(super) fn find_rule(site: &Scope<'_>, path: &SitePath) -> Option<(Manifest, usize)> {
    site.serving_routes().into_iter().filter(Manifest::serves).find_map(|route| {
        let index =
            route.value.items(RULES).iter().position(|rule| only_prefix(rule).as_ref() == Some(path))?;
        Some((route, index))
    })
}

/// Sends a path to an application, by adding a rule or by changing the backend of the path's rule.
pub(super) fn set(
    site: &mut Scope<'_>,
    Application { path, address }: &Application,
) -> Result<(), FatalError> {
    for port in address.local_ports() {
        if site.listeners().iter().any(|listener| *listener.at("/port") == port) {
            return Err(FatalError::usage(format!(
                "the application and the gateway would both use port {port}"
            ))
            .hint("name the port that the application listens on"));
        }
    }
    keeping_paths_protected(site, |site, _| match find_rule(site, path) {
        Some((route, index)) => change_backend(site, &route, index, path, address),
        None => add_rule(site, path, address),
    })
}

/// Adds a rule for `path` to the route that serves `/`, or else to the first route with an application.
fn add_rule(site: &mut Scope<'_>, path: &SitePath, address: &BackendAddress) -> Result<(), FatalError> {
    let root_route = find_rule(site, &SitePath::ROOT).map(|(route, _)| route);
    let Some(route) = root_route.or_else(|| site.serving_routes().into_iter().find(Manifest::serves)) else {
        return Err(site.gateway().obstacle("has no route to an application").hint("add one first"));
    };

    let name = backends::free_name(site.folder, &format!("{}{path}", route.id.name));
    let backend = backends::write(site.folder, &route, &name, address)?;

    let path_match = json!({"path": {"type": "PathPrefix", "value": path.to_string()}});
    let mut rule = json!({"matches": [path_match], "backendRefs": [backend]});

    // Header filters belong to single rules, so the new rule needs its own copy of the site's response headers.
    HeaderFilter::RESPONSE.update(&mut rule, |modifier| *modifier = headers::site_modifier(site));
    site.update(&route.id, |route| route.push(RULES, rule))
}

/// Makes the rule at `index` of `route`, which is that of `path`, send its requests to `address`.
fn change_backend(
    site: &mut Scope<'_>,
    route: &Manifest,
    index: usize,
    path: &SitePath,
    address: &BackendAddress,
) -> Result<(), FatalError> {
    // The site redirects to another URL instead of serving an application. Setting an application ends that redirect.
    if route.value.items(RULES).get(index).is_some_and(redirect::is_site_redirect) {
        let name = backends::free_name(site.folder, &route.id.name);
        let backend = backends::write(site.folder, route, &name, address)?;
        return redirect::end(site, backend);
    }

    let pointer = format!("{RULES}/{index}{BACKENDS}");
    let old_backend = match route.value.items(&pointer) {
        [old_backend]
            if !old_backend.has(FILTERS)
                && !backends::addresses(site.folder, &route.id, old_backend).is_empty() =>
        {
            old_backend
        }
        _ => {
            return Err(route
                .obstacle(format!("does not send {path} to just one backend"))
                .hint("edit that file instead"));
        }
    };

    // The backend is changed in place if possible, since the user's own routes and policies may refer to its name. But
    // a path may be using another path's backend, and changing that backend would affect the other path too. A path's
    // own backend is recognized by its name, which starts with `default_name`. With no name counted as taken, `free_name`
    // only turns the route's name and the path into a valid name.
    let is_taken = |_: &str| false;
    let default_name = free_name(&format!("{}{path}", route.id.name), is_taken);
    let name = match backends::reusable_name(site, &route.id, old_backend) {
        Some(name) if path.is_root() || name.starts_with(&default_name) => name,
        _ => backends::free_name(site.folder, &default_name),
    };
    let backend = backends::write(site.folder, route, &name, address)?;
    site.update(&route.id, |route| route.set(&pointer, json!([backend])))
}

/// Removes the application of `path`. Fails for `/`, which every site needs.
///
/// Also fails if the path's route has no other rule. This module only adds rules to existing routes, so the user must
/// have written that route.
pub(super) fn unset(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    if path.is_root() {
        let hint = format!("move it with --to, or remove the site: {}", site.command("remove", ""));
        return Err(FatalError::usage("a site needs an application for /").hint(hint));
    }

    let Some((route, _)) = find_rule(site, path) else {
        site.note_absent(&format!("application at {path}"));
        return Ok(());
    };
    if route.value.items(RULES).iter().all(|rule| only_prefix(rule).as_ref() == Some(path)) {
        return Err(route
            .obstacle(format!("was written by hand for {path}"))
            .hint("remove it from that file"));
    }

    keeping_paths_protected(site, |site, _| {
        site.update(&route.id, |route| route.retain(RULES, |rule| only_prefix(rule).as_ref() != Some(path)))
    })
}

/// The `spec` of the HTTPRouteFilter that removes the prefix `path`.
///
/// It uses a regular expression, because `ReplacePrefixMatch` works only in a rule that matches by prefix. The copies of
/// the rule that a password needs match by regular expression.
fn strip_filter_spec(path: &SitePath) -> Value {
    let pattern = format!("(?i)^{}(/|$)", regex_syntax::escape(&path.to_string()));
    let replacement = json!({"pattern": pattern, "substitution": "/"});
    json!({"urlRewrite": {"path": {"type": "ReplaceRegexMatch", "replaceRegexMatch": replacement}}})
}

/// The filter with which the rule of `path` removes that prefix. `None` if the rule keeps it.
pub(super) fn strip_filter(site: &Scope<'_>, path: &SitePath) -> Option<Value> {
    let (route, index) = find_rule(site, path)?;
    let strips_prefix = |filter: &&Value| {
        let object = site.folder.get(&route.id.resolve(filter.at("/extensionRef"), ""));
        object.is_some_and(|object| *object.value.at("/spec") == strip_filter_spec(path))
    };
    route.value.items(&format!("{RULES}/{index}{FILTERS}")).iter().find(strips_prefix).cloned()
}

/// Makes the application of `path` get its requests without that prefix.
pub(super) fn strip_prefix(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let rule = if path.is_root() { None } else { find_rule(site, path) };
    let Some((route, index)) = rule else {
        return Err(FatalError::usage(format!("{} has no --path {path}", site.host))
            .hint("name both, as in: --path /api=4000 --strip-prefix /api"));
    };
    if strip_filter(site, path).is_some() {
        return Ok(());
    }

    let name = site.folder.free_name(&[ROUTE_FILTER], &format!("{}-strip{path}", route.id.name));
    let mut object = route.id.sibling(ROUTE_FILTER, &name).to_object(ENVOY_GATEWAY_API);
    object.set("/spec", strip_filter_spec(path));
    site.folder.add(&route.file, &format!("Removes {path} from the start of the path."), &object)?;

    let reference = json!({"group": "gateway.envoyproxy.io", "kind": ROUTE_FILTER, "name": name});
    let filter = json!({"type": "ExtensionRef", "extensionRef": reference});
    keeping_paths_protected(site, |site, _| {
        site.update(&route.id, |route| route.push(&format!("{RULES}/{index}{FILTERS}"), filter))
    })
}

/// Makes the application of `path` get the whole path again.
pub(super) fn keep_prefix(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let (Some((route, index)), Some(filter)) = (find_rule(site, path), strip_filter(site, path)) else {
        site.note_absent(&format!("--strip-prefix {path}"));
        return Ok(());
    };

    let filters = format!("{RULES}/{index}{FILTERS}");
    keeping_paths_protected(site, |site, _| {
        site.update(&route.id, |route| route.remove_items(&filters, |other| *other == filter))
    })
}
