//! Adapts an EnvoyProxy that was written for Envoy Gateway to the pods that we generate.
//!
//! Users who migrate bring patches and annotations that name Envoy Gateway's containers, ports and probe paths. Ours differ: for example, Envoy Gateway's
//! pods serve the listener port 443 on 10443, and ours on 443. This module rewrites such settings, and records a note for each. What cannot be adapted is
//! left for [`references`](super::references) to report.
//!
//! Source: `internal/infrastructure/kubernetes/proxy` and `irListenerPortName` of Envoy Gateway v1.10.

use portcullis_api::envoy_proxy::provider::Patch;
use serde_json::{Value, json};

use super::manifest::ManifestBuilder;
use super::network::PodNetwork;
use super::pod_ports::{PodPorts, entries, entries_mut, port_number, text};
use super::program::Program;
use super::{Fleet, patch};

/// What Envoy Gateway's pods add to a listener's port below [`FIRST_UNPRIVILEGED_PORT`].
const PORT_SHIFT: u16 = 10_000;
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;
/// The port of Envoy Gateway's probes.
const READINESS_PORT: u16 = 19_003;
/// The path of Envoy Gateway's probes.
const READINESS_PATH: &str = "/ready";
/// The names of Envoy Gateway's container ports. We serve both purposes on the metrics port.
const CONTAINER_PORT_NAMES: [&str; 2] = ["metrics", "readiness"];
/// The name of Envoy Gateway's proxy container.
const PROXY_CONTAINER: &str = "envoy";
/// The name of the sidecar that drains Envoy Gateway's proxies.
const SHUTDOWN_CONTAINER: &str = "shutdown-manager";

/// The annotations with which a Service sets the port and the path of an AWS load balancer's health check.
const AWS_HEALTH_CHECK_PORT: &str = "service.beta.kubernetes.io/aws-load-balancer-healthcheck-port";
const AWS_HEALTH_CHECK_PATH: &str = "service.beta.kubernetes.io/aws-load-balancer-healthcheck-path";

/// The paths under an EnvoyProxy's `spec` at which findings about the Service are reported.
pub(super) const SERVICE_PATCH: &str = "provider.kubernetes.envoyService.patch";
pub(super) const SERVICE_ANNOTATIONS: &str = "provider.kubernetes.envoyService.annotations";

/// If `port` is Envoy Gateway's shifted port for one of the listeners, returns that listener's port: 443 for 10443. `None` if a listener really has `port`.
pub(super) fn unshifted_port(fleet: &Fleet, port: u16) -> Option<u16> {
    let original = port.checked_sub(PORT_SHIFT).filter(|original| *original < FIRST_UNPRIVILEGED_PORT)?;
    (fleet.listens_on(original) && !fleet.listens_on(port)).then_some(original)
}

/// The number and protocol in Envoy Gateway's name for a Service port, such as `https-443` or `https-443-h3`.
pub(super) fn parse_port_name(name: &str) -> Option<(u16, &'static str)> {
    let (number, protocol) = match name.split('-').collect::<Vec<_>>()[..] {
        ["http" | "https" | "tls" | "tcp", number] => (number, "TCP"),
        ["udp", number] | ["https", number, "h3"] => (number, "UDP"),
        _ => return None,
    };
    Some((number.parse().ok()?, protocol))
}

/// The workload's patch, with our containers and container ports in place of Envoy Gateway's.
pub(super) fn adapt_workload_patch(
    fleet: &Fleet,
    program: &Program,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) -> Option<Patch> {
    let original = fleet.workload_patch()?;
    // An invalid patch is reported when it is applied.
    let Ok(value) = patch::parse_value(&original.value) else { return Some(original.clone()) };
    let mut value = value.into_owned();
    let path = fleet.workload_patch_path();

    if let Some(Value::Array(containers)) = value.pointer_mut("/spec/template/spec/containers") {
        if containers.iter().any(is_shutdown_manager) {
            containers.retain(|container| !is_shutdown_manager(container));
            builder.note(
                &path,
                format!("the container {SHUTDOWN_CONTAINER} is left out: the pods drain without it"),
            );
        }

        for container in containers {
            if program.container() != PROXY_CONTAINER && suits_any_proxy(container) {
                set(container, "name", program.container().into());
                let message = format!("the container {PROXY_CONTAINER} becomes {}", program.container());
                builder.note(&path, message);
            }
            if text(container, "/name") == program.container() {
                adapt_container_ports(fleet, container, network, builder);
            }
        }
    }
    Some(Patch { value, ..original.clone() })
}

/// Whether this entry of a patch modifies Envoy Gateway's sidecar, which our pods lack. If the entry has its own image and command, it defines a complete
/// container, and is kept like any other sidecar.
fn is_shutdown_manager(container: &Value) -> bool {
    let is_complete = container.get("image").is_some() && container.get("command").is_some();
    text(container, "/name") == SHUTDOWN_CONTAINER && !is_complete
}

/// Whether this entry of a patch modifies the container `envoy` in a way that also suits our own proxy, such as its resources. That is not so if it sets the
/// image, the command or the arguments, or replaces or deletes the container (`$patch`).
fn suits_any_proxy(container: &Value) -> bool {
    let is_envoy_specific =
        ["image", "command", "args", "$patch"].iter().any(|field| container.get(field).is_some());
    text(container, "/name") == PROXY_CONTAINER && !is_envoy_specific
}

/// Replaces the container ports that Envoy Gateway would have shifted with the listeners' own.
fn adapt_container_ports(
    fleet: &Fleet,
    container: &mut Value,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) {
    for port in entries_mut(container, "/ports") {
        let Some(shifted) = port.get("containerPort").and_then(port_number) else { continue };
        let Some(original) = unshifted_port(fleet, shifted) else { continue };

        set(port, "containerPort", original.into());
        // On the host network, `hostPort` must equal `containerPort`.
        if network == PodNetwork::Host && port.get("hostPort").is_some() {
            set(port, "hostPort", original.into());
        }
        builder.note(&fleet.workload_patch_path(), format!("containerPort {shifted} becomes {original}"));
    }
}

/// If a patch points a probe at Envoy Gateway's readiness endpoint, points it at our endpoint instead.
pub(super) fn adapt_probes(fleet: &Fleet, container: &mut Value, builder: &mut ManifestBuilder) {
    for (probe, path) in super::containers::PROBE_PATHS {
        let Some(request) = container.get_mut(probe).and_then(|probe| probe.get_mut("httpGet")) else {
            continue;
        };

        let port = request.get("port").unwrap_or(&Value::Null);
        let is_health_port = match port_number(port) {
            Some(number) => number == fleet.metrics_port() || is_readiness_port(fleet, number),
            None => port.as_str().is_some_and(|name| CONTAINER_PORT_NAMES.contains(&name)),
        };

        // The patch was merged over our probe. If it sets only the path or only the port, the other still has our value. "Their" means
        // Envoy Gateway's.
        let has_their_path = text(request, "/path") == READINESS_PATH;
        let has_only_their_port = text(request, "/path") == path && *port != json!(fleet.metrics_port());
        if is_health_port && (has_their_path || has_only_their_port) {
            set(request, "port", fleet.metrics_port().into());
            set(request, "path", path.into());
            let message = format!("{probe} requests {path} on port {}", fleet.metrics_port());
            builder.note(&fleet.workload_patch_path(), message);
        }
    }
}

/// Whether a port is that of Envoy Gateway's probes, and no listener has it.
fn is_readiness_port(fleet: &Fleet, port: u16) -> bool {
    port == READINESS_PORT && !fleet.listens_on(port)
}

/// Adapts the target ports and the annotations of the patched Service.
pub(super) fn adapt_service(pod: &PodPorts<'_>, service: &mut Value, builder: &mut ManifestBuilder) {
    for port in entries_mut(service, "/spec/ports") {
        let Some(target) = port.get_mut("targetPort") else { continue };
        if let Some(ours) = pod_port(pod, target) {
            builder.note(SERVICE_PATCH, format!("targetPort {target} becomes {ours}"));
            *target = ours.into();
        }
    }

    let ports = entries(service, "/spec/ports").to_vec();
    let Some(Value::Object(annotations)) = service.pointer_mut("/metadata/annotations") else { return };
    let original = annotations.clone();
    for (key, value) in annotations.iter_mut() {
        if let Some(renamed) = value.as_str().and_then(|list| with_our_port_names(key, list, &ports)) {
            *value = renamed.into();
        }
    }
    adapt_aws_health_check(pod, annotations);

    for (key, value) in annotations.iter().filter(|(key, value)| original.get(*key) != Some(value)) {
        builder.note(SERVICE_ANNOTATIONS, format!("{key} becomes {value}"));
    }
}

/// Our port for a `targetPort` whose number or name only Envoy Gateway's pods have. `None` if it needs no change.
fn pod_port(pod: &PodPorts<'_>, target: &Value) -> Option<u16> {
    let Some(name) = target.as_str() else {
        // A sidecar may really listen on this port without declaring it. Changing the port would then make traffic bypass that sidecar.
        if pod.has_sidecars() {
            return None;
        }
        return unshifted_port(pod.fleet, port_number(target)?);
    };

    if pod.named(name).is_some() {
        return None;
    }
    if CONTAINER_PORT_NAMES.contains(&name) {
        return Some(pod.fleet.metrics_port());
    }
    let (number, _) = parse_port_name(name)?;
    pod.fleet.listens_on(number).then_some(number)
}

/// Rewrites an annotation that lists Service ports by name, such as AWS's `ssl-ports`, to use our port names. Such annotations are recognised by the ending
/// of their key. `None` if it needs no change.
fn with_our_port_names(key: &str, list: &str, ports: &[Value]) -> Option<String> {
    if !key.ends_with("port") && !key.ends_with("ports") {
        return None;
    }
    let names: Vec<&str> = list.split(',').map(str::trim).collect();
    let renamed: Vec<&str> =
        names.iter().map(|name| service_port_name(name, ports).unwrap_or(name)).collect();
    (renamed != names).then(|| renamed.join(","))
}

/// Our name for the Service port that Envoy Gateway would call `name`. `None` if there is no such port, or a patch has
/// given a port that very name.
fn service_port_name<'a>(name: &str, ports: &'a [Value]) -> Option<&'a str> {
    if ports.iter().any(|port| text(port, "/name") == name) {
        return None;
    }
    let (number, protocol) = parse_port_name(name)?;
    let has_number_and_protocol = |port: &&Value| {
        port.get("port").and_then(port_number) == Some(number) && super::pod_ports::protocol(port) == protocol
    };
    ports.iter().find(has_number_and_protocol)?.get("name")?.as_str()
}

/// Points the health check of an AWS load balancer at our port and path. If that load balancer sends traffic directly to pods (IP targets), the number in its
/// annotation is a port of the pods, and so may be one of Envoy Gateway's.
fn adapt_aws_health_check(pod: &PodPorts<'_>, annotations: &mut serde_json::Map<String, Value>) {
    // A sidecar may really listen on the annotation's port without declaring it, so the annotation is left alone.
    if pod.has_sidecars() {
        return;
    }
    let port = annotations.get(AWS_HEALTH_CHECK_PORT).and_then(|port| port.as_str()?.parse::<u16>().ok());
    let Some(port) = port else { return };

    let metrics_port = pod.fleet.metrics_port();
    if let Some(original) = unshifted_port(pod.fleet, port) {
        annotations.insert(AWS_HEALTH_CHECK_PORT.to_owned(), original.to_string().into());
    } else if port == metrics_port || is_readiness_port(pod.fleet, port) {
        annotations.insert(AWS_HEALTH_CHECK_PORT.to_owned(), metrics_port.to_string().into());
        if let Some(path) = annotations.get_mut(AWS_HEALTH_CHECK_PATH)
            && *path == READINESS_PATH
        {
            *path = super::containers::READINESS_PATH.into();
        }
    }
}

/// Sets a field of a JSON object. Does nothing if `object` is not an object.
fn set(object: &mut Value, field: &str, value: Value) {
    if let Value::Object(fields) = object {
        fields.insert(field.to_owned(), value);
    }
}
