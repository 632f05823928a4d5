//! The objects behind a reference to an application or an authorization service.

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

pub(super) fn free_name(folder: &Folder, wanted: &str) -> String {
    folder.free_name(&[SERVICE, SLICE, BACKEND], wanted)
}

/// The name in a reference, if its objects can be changed in place: they have the usual form, and no other site uses them.
pub(super) fn reusable_name(site: &Scope<'_>, owner: &ObjectId, reference: &Value) -> Option<String> {
    let id = owner.resolve(reference, SERVICE);
    let service = owner.sibling(SERVICE, &id.name);
    let backend = owner.sibling(BACKEND, &id.name);

    let is_alone = id == backend || (id == service && site.folder.get(&backend).is_none());
    let has_usual_port = site.folder.get(&service).is_none_or(|service| {
        matches!(service.value.items("/spec/ports"), [port] if port.text("/name") == Some("http") && *port.at("/port") == 80)
    });
    let mut of_others =
        site.folder.manifests().filter(|object| site.is_shared(object)).flat_map(referents_of);
    let is_shared = of_others.any(|referent| referent == service || referent == backend);
    (is_alone && has_usual_port && !is_shared).then_some(id.name)
}

/// Makes the objects with this name stand for an address, and returns the reference to them. New ones join the owner's file.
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
        let new = Manifest::new(&owner.file, parse(&text).map(|node| node.to_json()).unwrap_or_default());
        match folder.get(&new.id) {
            None => folder.append(&owner.file, &text)?,
            Some(old) if old.id.kind == SLICE && service_of(old).as_ref() != Some(&service) => {
                return Err(old.obstacle("belongs to another Service").hint("rename it"));
            }
            Some(_) => folder.update(&new.id, |old| copy_address(&new, old))?,
        }
        written.push(new.id);
    }

    if written.contains(&service) {
        let ids = slices(folder, &service).map(|slice| slice.id.clone());
        for outdated in ids.filter(|id| !written.contains(id)).collect::<Vec<_>>() {
            folder.remove(&outdated)?;
        }
    }
    Ok(if address.needs_backend_object() {
        json!({"group": "gateway.envoyproxy.io", "kind": BACKEND, "name": name})
    } else {
        json!({"name": name, "port": 80})
    })
}

/// Copies the fields that depend on the address. The others may have the user's edits.
fn copy_address(new: &Manifest, old: &mut Value) {
    let fields: &[&str] = match new.id.kind.as_str() {
        SERVICE => &[APP_PROTOCOL],
        SLICE => &["/addressType", "/endpoints", "/ports"],
        BACKEND => &["/spec/type", "/spec/kubernetesService", "/spec/endpoints", "/spec/tls"],
        _ => &["/data"],
    };
    for field in fields {
        old.assign(field, new.value.at(field).clone());
    }

    // An acknowledgement that the user has written stays, whatever the address.
    let acknowledgement = annotation(acknowledgements::ANNOTATION);
    if old.text(&acknowledgement).is_none_or(|text| text == INSECURE_ACKNOWLEDGEMENT) {
        old.assign(&acknowledgement, new.value.at(&acknowledgement).clone());
    }
}

fn service_of(slice: &Manifest) -> Option<ObjectId> {
    slice
        .value
        .text("/metadata/labels/kubernetes.io~1service-name")
        .map(|name| slice.id.sibling(SERVICE, name))
}

/// The EndpointSlices of a Service.
pub(super) fn slices<'f>(folder: &'f Folder, service: &ObjectId) -> impl Iterator<Item = &'f Manifest> {
    folder.manifests_of_kind(SLICE).filter(move |slice| service_of(slice).as_ref() == Some(service))
}

/// How the certificate is verified, in words, if a reference names a Backend with TLS.
pub(super) fn verification(folder: &Folder, owner: &ObjectId, reference: &Value) -> Option<String> {
    let tls = folder.get(&owner.resolve(reference, SERVICE))?.value.pointer("/spec/tls")?;
    if *tls.at("/insecureSkipVerify") == true {
        return Some("not verified".to_owned());
    }
    let cas = if tls.has("/caCertificateRefs") { "its own CAs" } else { "the system's CAs" };
    Some(format!("verified as {} by {cas}", tls.text("/sni").unwrap_or("the site")))
}

/// The addresses behind a reference, as `--to` takes them.
pub(super) fn addresses(folder: &Folder, owner: &ObjectId, reference: &Value) -> Vec<String> {
    let id = owner.resolve(reference, SERVICE);
    let backend = folder.get(&id).map_or(&Value::Null, |it| &it.value);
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
    let service =
        backend.text("/spec/kubernetesService/name").map_or(id.clone(), |name| id.sibling(SERVICE, name));
    for slice in slices(folder, &service) {
        let hosts = slice.value.items("/endpoints").iter().filter_map(|it| it.text("/addresses/0"));
        addresses.extend(hosts.map(|host| with_port(host, slice.value.at("/ports/0/port"))));
    }
    for endpoint in backend.items("/spec/endpoints") {
        addresses.extend(endpoint.text("/unix/path").map(|path| format!("unix:{path}")));
        addresses.extend(endpoint.text("/ip/address").map(|ip| with_port(ip, endpoint.at("/ip/port"))));
        addresses.extend(endpoint.text("/fqdn/hostname").map(|it| with_port(it, endpoint.at("/fqdn/port"))));
    }
    addresses
}
