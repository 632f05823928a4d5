//! Reads and writes the objects that a backend reference points to: a Service with its EndpointSlices, a Backend, or
//! both.
//!
//! `portcullis site` uses them for the address of an application or of an authorization service. A *site* is one Gateway
//! with its routes and policies.

use portcullis_controller_core::{FatalError, acknowledgements};
use serde_json::{Value, json};

use super::fields::{Fields, annotation};
use super::folder::{Folder, in_namespace_of};
use super::manifest::{Manifest, ObjectId};
use super::removal::referents_of;
use super::scope::Scope;
use super::yaml_edit::parse;
use crate::init::BackendAddress;
use crate::init::backend_manifests::{self, H2C, INSECURE_ACKNOWLEDGEMENT};

const SERVICE: &str = "Service";
const SLICE: &str = "EndpointSlice";
const BACKEND: &str = "Backend";
const APP_PROTOCOL: &str = "/spec/ports/0/appProtocol";

/// A name like `preferred` that is free for all kinds of objects that an application may need.
pub(super) fn free_name(folder: &Folder, preferred: &str) -> String {
    folder.free_name(&[SERVICE, SLICE, BACKEND], preferred)
}

/// The name in the backend `reference` of the route or policy `owner`, if the objects with that name can be changed in
/// place.
///
/// They can if they have the form that `portcullis site` writes, and no other site uses them.
pub(super) fn reusable_name(site: &Scope<'_>, owner: &ObjectId, reference: &Value) -> Option<String> {
    let id = owner.resolve(reference, SERVICE);
    let service = owner.sibling(SERVICE, &id.name);
    let backend = owner.sibling(BACKEND, &id.name);

    // The new address may need a Backend with this name. If the reference is to a Service, and an unrelated Backend
    // already has the name, that Backend would be overwritten.
    let overwrites_no_other_backend = id == backend || (id == service && site.folder.get(&backend).is_none());
    let has_generated_port = site.folder.get(&service).is_none_or(has_only_generated_port);

    let shared_objects = site.folder.manifests().filter(|object| site.is_shared(object));
    let is_shared =
        shared_objects.flat_map(referents_of).any(|referent| referent == service || referent == backend);

    if overwrites_no_other_backend && has_generated_port && !is_shared { Some(id.name) } else { None }
}

/// Whether a Service has just the one port that a generated Service has: 80, named `http`.
fn has_only_generated_port(service: &Manifest) -> bool {
    let [port] = service.value.items("/spec/ports") else { return false };
    port.text("/name") == Some("http") && *port.at("/port") == 80
}

/// Creates or updates the objects with this name so that they lead to `address`, and returns the reference to them.
///
/// New objects go in the file of `owner`, the route or policy that will have the reference.
pub(super) fn write(
    folder: &mut Folder,
    owner: &Manifest,
    name: &str,
    address: &BackendAddress,
) -> Result<Value, FatalError> {
    let service = owner.id.sibling(SERVICE, name);
    let mut written = Vec::new();
    for text in backend_manifests::backend(name, address) {
        let text = in_namespace_of(&owner.id, &text);
        let new = Manifest::new(&owner.file, parse(&text).map_or_default(|node| node.to_json()));
        match folder.get(&new.id) {
            None => folder.append(&owner.file, &text)?,
            Some(old) if old.id.kind == SLICE && service_of(old).as_ref() != Some(&service) => {
                return Err(old.obstacle("belongs to another Service").hint("rename it"));
            }
            Some(_) => folder.update(&new.id, |old| copy_address(&new, old))?,
        }
        written.push(new.id);
    }

    // The old address may have had more endpoints, each with a slice.
    if written.contains(&service) {
        let ids = slices(folder, &service).map(|slice| slice.id.clone());
        let outdated: Vec<ObjectId> = ids.filter(|id| !written.contains(id)).collect();
        for id in outdated {
            folder.remove(&id)?;
        }
    }

    if address.needs_backend_object() {
        Ok(json!({"group": "gateway.envoyproxy.io", "kind": BACKEND, "name": name}))
    } else {
        Ok(json!({"name": name, "port": 80}))
    }
}

/// Copies the fields that depend on the address from `new` to `old`. The other fields are left alone, since the user may
/// have edited them.
fn copy_address(new: &Manifest, old: &mut Value) {
    let fields: &[&str] = match new.id.kind.as_str() {
        SERVICE => &[APP_PROTOCOL],
        SLICE => &["/addressType", "/endpoints", "/ports"],
        BACKEND => &["/spec/type", "/spec/kubernetesService", "/spec/endpoints", "/spec/tls"],
        // The ConfigMap with the CAs of an HTTPS backend.
        _ => &["/data"],
    };
    for field in fields {
        old.set_or_remove(field, new.value.at(field).clone());
    }

    // This annotation silences a warning. The one that `--backend-insecure` generates is added or removed with that
    // option, but one that the user wrote is kept.
    let acknowledgement = annotation(acknowledgements::ANNOTATION);
    if old.text(&acknowledgement).is_none_or(|text| text == INSECURE_ACKNOWLEDGEMENT) {
        old.set_or_remove(&acknowledgement, new.value.at(&acknowledgement).clone());
    }
}

/// The Service that an EndpointSlice belongs to.
fn service_of(slice: &Manifest) -> Option<ObjectId> {
    let name = slice.value.text("/metadata/labels/kubernetes.io~1service-name")?;
    Some(slice.id.sibling(SERVICE, name))
}

/// The EndpointSlices of a Service.
pub(super) fn slices<'f>(folder: &'f Folder, service: &ObjectId) -> impl Iterator<Item = &'f Manifest> {
    folder.manifests_of_kind(SLICE).filter(move |slice| service_of(slice).as_ref() == Some(service))
}

/// Says in words how a backend's certificate is verified. `None` unless `reference` names a Backend with TLS.
pub(super) fn verification(folder: &Folder, owner: &ObjectId, reference: &Value) -> Option<String> {
    let tls = folder.get(&owner.resolve(reference, SERVICE))?.value.pointer("/spec/tls")?;
    if *tls.at("/insecureSkipVerify") == true {
        return Some("not verified".to_owned());
    }
    let cas = if tls.has("/caCertificateRefs") { "its own CAs" } else { "the system's CAs" };
    Some(format!("verified as {} by {cas}", tls.text("/sni").unwrap_or("the site")))
}

/// The addresses that the backend `reference` of `owner` leads to, written as the option `--to` takes them.
pub(super) fn addresses(folder: &Folder, owner: &ObjectId, reference: &Value) -> Vec<String> {
    let id = owner.resolve(reference, SERVICE);
    let backend = folder.get(&id).map_or(&Value::Null, |object| &object.value);
    let scheme = if backend.has("/spec/tls") {
        "https://"
    } else if backend.text(APP_PROTOCOL) == Some(H2C) {
        "h2c://"
    } else {
        ""
    };
    let with_port = |host: &str, port: &Value| {
        if host.contains(':') { format!("{scheme}[{host}]:{port}") } else { format!("{scheme}{host}:{port}") }
    };

    let mut addresses = Vec::new();
    // A Backend that only adds TLS has its endpoints in a Service.
    let service = match backend.text("/spec/kubernetesService/name") {
        Some(name) => id.sibling(SERVICE, name),
        None => id.clone(),
    };
    for slice in slices(folder, &service) {
        let hosts =
            slice.value.items("/endpoints").iter().filter_map(|endpoint| endpoint.text("/addresses/0"));
        addresses.extend(hosts.map(|host| with_port(host, slice.value.at("/ports/0/port"))));
    }

    for endpoint in backend.items("/spec/endpoints") {
        if let Some(path) = endpoint.text("/unix/path") {
            addresses.push(format!("unix:{path}"));
        }
        if let Some(ip) = endpoint.text("/ip/address") {
            addresses.push(with_port(ip, endpoint.at("/ip/port")));
        }
        if let Some(hostname) = endpoint.text("/fqdn/hostname") {
            addresses.push(with_port(hostname, endpoint.at("/fqdn/port")));
        }
    }
    addresses
}
