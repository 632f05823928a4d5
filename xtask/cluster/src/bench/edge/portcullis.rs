//! Portcullis has a ListenerSet for each host, and its default settings. A change replaces the file of one HTTPRoute.

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};
use xtask::process::Failure;

use super::site::{EVENT_SERVICE, EdgeSite, Host, SERVICES, replace};
use crate::bench::harness::{Core, Harness, ServerSlot, local, write};
use crate::bench::server::Server;

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const GATEWAY: &str = "edge";

pub(super) fn start(harness: &Harness, site: &EdgeSite) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    let folder = slot.folder.join("manifests");
    fs::create_dir(&folder).map_err(Failure::file(&folder))?;
    write(folder.join("gateway.yaml"), gateway(&site.changing, slot.port))?;
    write(folder.join("backends.yaml"), SERVICES.map(|service| backend(site, service)).collect::<String>())?;
    for host in &site.hosts {
        write(folder.join(format!("{}.yaml", host.name)), tenant(host, slot.port))?;
    }
    write_changing_route(&slot, 0)?;

    let admin = harness.port()?;
    let mut command = Core::Both.command(&harness.portcullis);
    command.arg("run").arg(folder).args(["--bind=127.0.0.1", "--drain-timeout=1s"]).stdout(Stdio::null());
    command.args([format!("--workers={}", site.workers), format!("--admin={}", local(admin))]);
    Server::start(harness.log_command(&mut command), slot, Some(admin))
}

pub(super) fn write_changing_route(slot: &ServerSlot, version: u32) -> Result<(), Failure> {
    let header = json!({"name": "x-version", "value": version.to_string()});
    let filter = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [header]}});
    let rule = json!({"filters": [filter], "backendRefs": [backend_ref(EVENT_SERVICE)]});
    let spec = json!({"parentRefs": [{"name": GATEWAY}], "rules": [rule]});
    replace(slot, "manifests/changing.yaml", document(GATEWAY_API, "HTTPRoute", "changing", &spec))
}

fn gateway(host: &Host, port: u16) -> String {
    let class = json!({"controllerName": "portcullis.dev/gateway-controller"});
    let spec = json!({
        "gatewayClassName": GATEWAY,
        "allowedListeners": {"namespaces": {"from": "Same"}},
        "listeners": [listener(host, port)],
    });
    host.certificate.secret(&host.name)
        + &document(GATEWAY_API, "GatewayClass", GATEWAY, &class)
        + &document(GATEWAY_API, "Gateway", GATEWAY, &spec)
}

fn tenant(host: &Host, port: u16) -> String {
    let set = json!({"parentRef": {"name": GATEWAY}, "listeners": [listener(host, port)]});
    let mut text =
        host.certificate.secret(&host.name) + &document(GATEWAY_API, "ListenerSet", &host.name, &set);
    for (index, route) in host.routes.iter().enumerate() {
        let rule = json!({"matches": [{"path": {"value": route.prefix}}], "backendRefs": [backend_ref(route.service)]});
        let spec = json!({"parentRefs": [{"kind": "ListenerSet", "name": host.name}], "rules": [rule]});
        text += &document(GATEWAY_API, "HTTPRoute", &format!("{}-{index}", host.name), &spec);
    }
    text
}

fn listener(host: &Host, port: u16) -> Value {
    let tls = json!({"certificateRefs": [{"name": host.name}]});
    json!({"name": "https", "protocol": "HTTPS", "port": port, "hostname": host.name, "tls": tls})
}

fn backend(site: &EdgeSite, service: u8) -> String {
    let endpoints = site
        .endpoints(service)
        .map(|address| json!({"ip": {"address": address.ip(), "port": address.port()}}));
    let spec = json!({"endpoints": endpoints.collect::<Vec<_>>()});
    document("gateway.envoyproxy.io/v1alpha1", "Backend", &format!("service-{service}"), &spec)
}

fn backend_ref(service: u8) -> Value {
    json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": format!("service-{service}")})
}

fn document(api_version: &str, kind: &str, name: &str, spec: &Value) -> String {
    format!("---\napiVersion: {api_version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n")
}
