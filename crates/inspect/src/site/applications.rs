//! Which application serves which path.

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

/// The route with a rule for just this prefix, and that rule's index.
pub(super) fn find_rule(site: &Scope<'_>, path: &SitePath) -> Option<(Manifest, usize)> {
    site.serving_routes().into_iter().filter(Manifest::serves).find_map(|route| {
        let index = route.value.items(RULES).iter().position(|it| only_prefix(it).as_ref() == Some(path))?;
        Some((route, index))
    })
}

pub(super) fn set(
    site: &mut Scope<'_>,
    Application { path, address }: &Application,
) -> Result<(), FatalError> {
    if let Some(port) =
        address.local_ports().find(|port| site.listeners().iter().any(|it| *it.at("/port") == *port))
    {
        return Err(FatalError::usage(format!("the application and the gateway would both use port {port}"))
            .hint("name the port that the application listens on"));
    }
    keeping_paths_protected(site, |site, _| match find_rule(site, path) {
        Some((route, index)) => move_rule(site, &route, index, path, address),
        None => add_rule(site, path, address),
    })
}

fn add_rule(site: &mut Scope<'_>, path: &SitePath, address: &BackendAddress) -> Result<(), FatalError> {
    let main = find_rule(site, &SitePath::ROOT).map(|(route, _)| route);
    let Some(route) = main.or_else(|| site.serving_routes().into_iter().find(Manifest::serves)) else {
        return Err(site.gateway().obstacle("has no route to an application").hint("add one first"));
    };
    let name = backends::free_name(site.folder, &format!("{}{path}", route.id.name));
    let backend = backends::write(site.folder, &route, &name, address)?;
    let matched = json!({"path": {"type": "PathPrefix", "value": path.to_string()}});
    let mut rule = json!({"matches": [matched], "backendRefs": [backend]});
    HeaderFilter::RESPONSE.update(&mut rule, |modifier| *modifier = headers::site_modifier(site));
    site.update(&route.id, |route| route.push(RULES, rule))
}

fn move_rule(
    site: &mut Scope<'_>,
    route: &Manifest,
    index: usize,
    path: &SitePath,
    address: &BackendAddress,
) -> Result<(), FatalError> {
    if route.value.items(RULES).get(index).is_some_and(redirect::is_site_redirect) {
        let name = backends::free_name(site.folder, &route.id.name);
        let backend = backends::write(site.folder, route, &name, address)?;
        return redirect::end(site, backend);
    }

    let pointer = format!("{RULES}/{index}{BACKENDS}");
    let old = match route.value.items(&pointer) {
        [old] if !old.has(FILTERS) && !backends::addresses(site.folder, &route.id, old).is_empty() => old,
        _ => {
            return Err(route
                .obstacle(format!("does not send {path} to just one backend"))
                .hint("edit that file instead"));
        }
    };

    // The user's own routes and policies refer to the name. But a path must not take along a backend that it only borrows.
    let usual = free_name(&format!("{}{path}", route.id.name), |_| false);
    let kept = backends::reusable_name(site, &route.id, old)
        .filter(|name| path.is_root() || name.starts_with(&usual));
    let name = kept.unwrap_or_else(|| backends::free_name(site.folder, &usual));
    let backend = backends::write(site.folder, route, &name, address)?;
    site.update(&route.id, |route| route.set(&pointer, json!([backend])))
}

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

/// The `spec` of the filter that removes a prefix. Unlike `ReplacePrefixMatch`, it works in the rules of a password too.
fn stripping(path: &SitePath) -> Value {
    let pattern = format!("(?i)^{}(/|$)", regex_syntax::escape(&path.to_string()));
    let replacement = json!({"pattern": pattern, "substitution": "/"});
    json!({"urlRewrite": {"path": {"type": "ReplaceRegexMatch", "replaceRegexMatch": replacement}}})
}

/// The filter with which a path's rule removes the prefix.
pub(super) fn strip_filter(site: &Scope<'_>, path: &SitePath) -> Option<Value> {
    let (route, index) = find_rule(site, path)?;
    let strips = |filter: &&Value| {
        let object = site.folder.get(&route.id.resolve(filter.at("/extensionRef"), ""));
        object.is_some_and(|object| *object.value.at("/spec") == stripping(path))
    };
    route.value.items(&format!("{RULES}/{index}{FILTERS}")).iter().find(strips).cloned()
}

pub(super) fn strip_prefix(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let Some((route, index)) = find_rule(site, path).filter(|_| !path.is_root()) else {
        return Err(FatalError::usage(format!("{} has no --path {path}", site.host))
            .hint("name both, as in: --path /api=4000 --strip-prefix /api"));
    };
    if strip_filter(site, path).is_some() {
        return Ok(());
    }

    let name = site.folder.free_name(&[ROUTE_FILTER], &format!("{}-strip{path}", route.id.name));
    let mut object = route.id.sibling(ROUTE_FILTER, &name).to_object(ENVOY_GATEWAY_API);
    object.set("/spec", stripping(path));
    site.folder.add(&route.file, &format!("Removes {path} from the start of the path."), &object)?;

    let reference = json!({"group": "gateway.envoyproxy.io", "kind": ROUTE_FILTER, "name": name});
    let filter = json!({"type": "ExtensionRef", "extensionRef": reference});
    keeping_paths_protected(site, |site, _| {
        site.update(&route.id, |route| route.push(&format!("{RULES}/{index}{FILTERS}"), filter))
    })
}

pub(super) fn keep_prefix(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let Some(((route, index), filter)) = find_rule(site, path).zip(strip_filter(site, path)) else {
        site.note_absent(&format!("--strip-prefix {path}"));
        return Ok(());
    };
    let filters = format!("{RULES}/{index}{FILTERS}");
    keeping_paths_protected(site, |site, _| {
        site.update(&route.id, |route| route.remove_items(&filters, |it| *it == filter))
    })
}
