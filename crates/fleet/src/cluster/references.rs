//! Checks that the containers, volumes and ports that a user's patches refer to really exist in the proxy pods.
//!
//! The API server accepts most such mistakes, such as a Service whose `targetPort` nobody listens on. The Gateway then silently gets no traffic. So we report
//! them. A mistake that certainly cuts off a listener is an error. If it may be intended, or depends on something that we cannot see, it is a warning.

use std::net::IpAddr;

use serde_json::Value;

use super::containers::PROBE_PATHS;
use super::envoy_gateway::{SERVICE_ANNOTATIONS, SERVICE_PATCH, parse_port_name, unshifted_port};
use super::manifest::ManifestBuilder;
use super::pod_ports::{PodPorts, entries, port_number, protocol, text};
use super::{Fleet, Transport};

/// Checks the images, volume mounts and probe ports in a pod's spec.
pub(super) fn check_pod(pod: &PodPorts<'_>, spec: &Value, builder: &mut ManifestBuilder) {
    let path = pod.fleet.workload_patch_path();
    let volumes = entries(spec, "/volumes");
    for container in entries(spec, "/containers").iter().chain(entries(spec, "/initContainers")) {
        let name = text(container, "/name");
        // A patch that names a container which does not exist adds a new one, without an image.
        if text(container, "/image").is_empty() {
            builder.error(&path, format!("the pods have no container {name}, and a new one needs an image"));
        }

        // A missing volume is only a warning. It may come from the controller's defaults, which the `check` command does not know when it runs this code.
        for volume in entries(container, "/volumeMounts").iter().map(|mount| text(mount, "/name")) {
            if volumes.iter().all(|other| text(other, "/name") != volume) {
                builder.warning(
                    &path,
                    format!("the container {name} mounts the volume {volume}, which the pods lack"),
                );
            }
        }
    }

    let Some(proxy) = pod.proxy() else { return };
    for (probe, _) in PROBE_PATHS {
        if let Some(port) = action_port(proxy, probe) {
            check_needed_port(pod, &path, &format!("the port {port} of {probe}"), port, "TCP", builder);
        }
    }

    // This is only a warning, because pods whose hook fails still serve.
    if let Some(port) = action_port(proxy, "lifecycle/preStop")
        && !pod.resolve(port).is_some_and(|number| pod.serves(number, "TCP"))
    {
        builder.warning(&path, unserved_message(&format!("the port {port} of lifecycle.preStop")));
    }
}

/// The port that a container's probe or hook connects to. `action` is the path of that probe or hook in the container.
fn action_port<'v>(container: &'v Value, action: &str) -> Option<&'v Value> {
    let handlers = ["httpGet", "tcpSocket"];
    handlers.iter().find_map(|handler| container.pointer(&format!("/{action}/{handler}/port")))
}

/// Checks a Service against its pods.
pub(super) fn check_service(pod: &PodPorts<'_>, service: &Value, builder: &mut ManifestBuilder) {
    let ports = entries(service, "/spec/ports");
    for port in ports {
        check_service_port(pod, port, ports.len(), builder);
    }

    // A sidecar may forward to a listener, which then needs no Service port of its own.
    if !pod.has_sidecars() {
        check_listeners_are_exposed(pod, ports, builder);
    }
    check_port_names_in_annotations(service, ports, builder);
}

/// Warns of each TCP port of the listeners that none of the Service's `ports` has as its number or its target.
///
/// UDP ports are not checked: users remove them on purpose where a load balancer refuses them.
fn check_listeners_are_exposed(pod: &PodPorts<'_>, ports: &[Value], builder: &mut ManifestBuilder) {
    let tcp_listeners = pod.fleet.ports.iter().filter(|port| port.transport == Transport::Tcp);
    for listener_port in tcp_listeners.map(|port| port.number) {
        let concerns_listener = |port: &Value| {
            let target = target_port(port).and_then(|target| pod.resolve(target));
            exposed_number(port) == Some(listener_port) || target == Some(listener_port)
        };
        if !ports.iter().filter(|port| protocol(port) == "TCP").any(concerns_listener) {
            builder.warning(
                SERVICE_PATCH,
                format!("the Service has no port for the listeners on port {listener_port}"),
            );
        }
    }
}

/// Warns of each port name in Envoy Gateway's style, such as `https-443`, that an annotation of the Service mentions
/// and that none of its `ports` has.
fn check_port_names_in_annotations(service: &Value, ports: &[Value], builder: &mut ManifestBuilder) {
    let annotations = service.pointer("/metadata/annotations").and_then(Value::as_object);
    for (key, value) in annotations.into_iter().flatten() {
        let words = value.as_str().unwrap_or_default().split([',', ' ', '"', ':', '=']);
        for name in words.filter(|word| parse_port_name(word).is_some()) {
            if ports.iter().all(|port| text(port, "/name") != name) {
                builder.warning(
                    SERVICE_ANNOTATIONS,
                    format!("{key} names the port {name}, which the Service lacks"),
                );
            }
        }
    }
}

/// Checks that one of a Service's `port_count` ports has a name if it needs one, and that the pods serve its target.
fn check_service_port(pod: &PodPorts<'_>, port: &Value, port_count: usize, builder: &mut ManifestBuilder) {
    let (Some(number), Some(target)) = (exposed_number(port), target_port(port)) else { return };
    if port_count > 1 && text(port, "/name").is_empty() {
        let reason =
            if pod.fleet.listens_on(number) { "the Service has several" } else { "no listener has it" };
        return builder.error(SERVICE_PATCH, format!("the port {number} needs a name, because {reason}"));
    }

    let subject = format!("the targetPort {target} of port {number}");
    let is_listener_port = pod
        .fleet
        .ports
        .iter()
        .any(|listener| listener.number == number && listener.protocol() == protocol(port));
    if is_listener_port {
        check_needed_port(pod, SERVICE_PATCH, &subject, target, protocol(port), builder);
    } else if !pod.resolve(target).is_some_and(|target| pod.serves(target, protocol(port))) {
        // No listener has this port, so this is only a warning. An EnvoyProxy can apply to a whole class, and have ports that only some of its Gateways use.
        builder.warning(SERVICE_PATCH, unserved_message(&subject));
    }
}

/// Checks a port of the pods that a listener's traffic depends on. `subject` describes the port in the message.
///
/// If the pods do not serve the port, that is normally an error. With a sidecar it is only a warning, because the sidecar may listen on the port without declaring
/// it.
///
/// Envoy Gateway's pods serve a port such as 443 on 10443. Such a port is an error even with a sidecar, because it is most likely left over from a migration.
fn check_needed_port(
    pod: &PodPorts<'_>,
    path: &str,
    subject: &str,
    port: &Value,
    port_protocol: &str,
    builder: &mut ManifestBuilder,
) {
    match pod.resolve(port) {
        Some(number) if pod.serves(number, port_protocol) => {}
        Some(number) if pod.has_sidecars() && unshifted_port(pod.fleet, number).is_none() => {
            builder.warning(path, unserved_message(subject));
        }
        _ => builder.error(path, unserved_message(subject)),
    }
}

/// The message for a port that the pods do not serve.
fn unserved_message(subject: &str) -> String {
    format!("{subject} is neither a listener's port nor in the ports of a container")
}

/// Warns if a Gateway has an address in its spec, but its NodePort Service would not serve the listeners' ports at that address.
///
/// With Envoy Gateway this works, because it makes a Gateway's addresses the Service's `externalIPs`. We do not, because anyone who can write a Gateway could
/// then intercept the cluster's traffic to any address (CVE-2020-8554). So the Gateway's status would list the address, but only random node ports would be open
/// there.
///
/// This is not an error, because an external load balancer may look up those node ports.
pub(super) fn check_node_addresses(
    pod: &PodPorts<'_>,
    spec: &Value,
    service: &Value,
    builder: &mut ManifestBuilder,
) {
    // In each of these cases, clients can know in advance on which port of a node to connect.
    let has_known_ports = spec.get("hostNetwork") == Some(&Value::Bool(true))
        || pod.declared().any(|port| port.get("hostPort").is_some())
        || entries(service, "/spec/ports").iter().any(|port| port.get("nodePort").is_some());
    if text(service, "/spec/type") != "NodePort" || has_known_ports {
        return;
    }

    for address in addresses_without_external_ip(pod.fleet, service) {
        let message = format!(
            "the Gateway's address {address} would have only random node ports; patch it into the Service's \
             spec.externalIPs, or set nodePort"
        );
        builder.warning("provider.kubernetes.envoyService.type", message);
    }
}

/// The Gateway's addresses that are not among the Service's `externalIPs`.
fn addresses_without_external_ip(fleet: &Fleet, service: &Value) -> Vec<IpAddr> {
    let listed = entries(service, "/spec/externalIPs");
    let external: Vec<IpAddr> = listed.iter().filter_map(|ip| ip.as_str()?.parse().ok()).collect();
    fleet.addresses.iter().copied().filter(|address| !external.contains(address)).collect()
}

/// The number that a Service port exposes.
fn exposed_number(port: &Value) -> Option<u16> {
    port_number(port.get("port")?)
}

/// The `targetPort` of a Service port. Kubernetes defaults one that is absent or 0 to the port's own number.
fn target_port(port: &Value) -> Option<&Value> {
    port.get("targetPort").filter(|target| port_number(target) != Some(0)).or_else(|| port.get("port"))
}
