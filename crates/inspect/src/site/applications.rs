//! Which application serves which path.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::folder::Folder;
use super::manifest::{Manifest, ObjectId, RULES};
use super::passwords::keeping_paths_protected;
use super::rules::{BACKENDS, only_prefix};
use super::scope::Scope;
use super::settings::{Application, SitePath};
use crate::init::{BackendAddress, manifests};

const BACKEND_KINDS: [&str; 3] = ["Service", "EndpointSlice", "Backend"];

/// The route with a rule for just this prefix, and that rule's index.
pub(super) fn find_rule(site: &Scope<'_>, path: &SitePath) -> Option<(Manifest, usize)> {
    site.serving_routes().into_iter().filter(Manifest::forwards).find_map(|route| {
        let index = route.value.items(RULES).iter().position(|it| only_prefix(it).as_ref() == Some(path))?;
        Some((route, index))
    })
}

pub(super) fn set(
    site: &mut Scope<'_>,
    Application { path, address }: &Application,
) -> Result<(), FatalError> {
    let port = address.local_port();
    if let Some(port) = port.filter(|port| site.listeners().iter().any(|it| *it.at("/port") == *port)) {
        return Err(FatalError::usage(format!("the application and the gateway would both use port {port}")));
    }
    keeping_paths_protected(site, |site, _| match find_rule(site, path) {
        Some((route, index)) => move_rule(site, &route, index, path, address),
        None => add_rule(site, path, address),
    })
}

fn add_rule(site: &mut Scope<'_>, path: &SitePath, address: &BackendAddress) -> Result<(), FatalError> {
    let main = find_rule(site, &SitePath::ROOT).map(|(route, _)| route);
    let Some(route) = main.or_else(|| site.serving_routes().into_iter().find(Manifest::forwards)) else {
        return Err(site.gateway().obstacle("has no route to an application").hint("add one first"));
    };
    let backend = add_backend(site.folder, &route, path, address)?;
    let matched = json!({"path": {"type": "PathPrefix", "value": path.to_string()}});
    site.update(&route.id, |route| route.push(RULES, json!({"matches": [matched], "backendRefs": [backend]})))
}

fn move_rule(
    site: &mut Scope<'_>,
    route: &Manifest,
    index: usize,
    path: &SitePath,
    address: &BackendAddress,
) -> Result<(), FatalError> {
    let pointer = format!("{RULES}/{index}{BACKENDS}");
    let old = match route.value.items(&pointer) {
        [old] if !old.has("/filters") => addresses(site.folder, &route.id, old),
        _ => Vec::new(),
    };
    let [old] = old.as_slice() else {
        return Err(route
            .obstacle(format!("does not send {path} to just one address"))
            .hint("edit that file instead"));
    };
    if old.parse().as_ref() == Ok(address) {
        return Ok(());
    }
    let backend = add_backend(site.folder, route, path, address)?;
    site.update(&route.id, |route| route.set(&pointer, json!([backend])))
}

/// Adds the objects for an address to the route's file, and returns the reference to them.
fn add_backend(
    folder: &mut Folder,
    route: &Manifest,
    path: &SitePath,
    address: &BackendAddress,
) -> Result<Value, FatalError> {
    let name = folder.free_name(&BACKEND_KINDS, &format!("{}{path}", route.id.name));
    let mut text = manifests::backend(&name, address);
    if let Some(namespace) = route.value.text("/metadata/namespace") {
        let field = format!("\nmetadata:\n  namespace: {}\n", manifests::quoted_if_needed(namespace));
        text = text.replace("\nmetadata:\n", &field);
    }
    folder.append(&route.file, &text)?;
    Ok(if address.is_socket() {
        json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": name})
    } else {
        json!({"name": name, "port": 80})
    })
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

/// The EndpointSlices of a Service.
pub(super) fn slices<'f>(folder: &'f Folder, service: &ObjectId) -> impl Iterator<Item = &'f Manifest> {
    folder.of_kind("EndpointSlice").filter(move |slice| {
        let name = slice.value.text("/metadata/labels/kubernetes.io~1service-name");
        name.is_some_and(|name| slice.id.sibling("Service", name) == *service)
    })
}

/// The addresses behind a route's `backendRef`, as `--to` takes them.
pub(super) fn addresses(folder: &Folder, route: &ObjectId, reference: &Value) -> Vec<String> {
    let with_port = |host: &str, port: &Value| {
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    };
    let backend = route.resolve(reference, "Service");
    let mut addresses = Vec::new();
    for slice in slices(folder, &backend) {
        let hosts = slice.value.items("/endpoints").iter().filter_map(|it| it.text("/addresses/0"));
        addresses.extend(hosts.map(|host| with_port(host, slice.value.at("/ports/0/port"))));
    }
    for endpoint in folder.get(&backend).map_or(&[][..], |it| it.value.items("/spec/endpoints")) {
        addresses.extend(endpoint.text("/unix/path").map(|path| format!("unix:{path}")));
        addresses.extend(endpoint.text("/ip/address").map(|ip| with_port(ip, endpoint.at("/ip/port"))));
        addresses.extend(endpoint.text("/fqdn/hostname").map(|it| with_port(it, endpoint.at("/fqdn/port"))));
    }
    addresses
}
