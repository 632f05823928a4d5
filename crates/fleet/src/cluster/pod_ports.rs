//! `PodPorts`: looks up the ports that the proxy pods serve, after the user's patch has been applied.
//!
//! A patch can add sidecars and rename ports. This is used to check that the probes and the Service still point at ports that exist.

use serde_json::Value;

use super::Fleet;

/// The containers of a pod that keep running, with the `Fleet` that knows the listeners' ports. Ordinary init containers are left out.
pub(super) struct PodPorts<'a> {
    pub(super) fleet: &'a Fleet,
    /// The name of the proxy's container.
    proxy_name: &'static str,
    containers: Vec<&'a Value>,
}

impl<'a> PodPorts<'a> {
    /// Collects the containers in a pod's `spec`. `proxy_name` is the name of the proxy's container.
    pub(super) fn new(fleet: &'a Fleet, proxy_name: &'static str, spec: &'a Value) -> Self {
        // An init container that is always restarted is a sidecar: it keeps running beside the other containers.
        let init_containers = entries(spec, "/initContainers").iter();
        let sidecars = init_containers.filter(|container| text(container, "/restartPolicy") == "Always");
        let containers = entries(spec, "/containers").iter().chain(sidecars).collect();
        Self { fleet, proxy_name, containers }
    }

    /// The proxy's container, unless a patch has removed it.
    pub(super) fn proxy(&self) -> Option<&'a Value> {
        self.containers.iter().copied().find(|container| text(container, "/name") == self.proxy_name)
    }

    /// Whether the pod has containers other than the proxy's. They may listen on ports that they do not declare.
    pub(super) fn has_sidecars(&self) -> bool {
        self.containers.iter().any(|container| text(container, "/name") != self.proxy_name)
    }

    /// The ports that the containers declare.
    pub(super) fn declared(&self) -> impl Iterator<Item = &'a Value> {
        self.containers.iter().flat_map(|container| entries(container, "/ports"))
    }

    /// The number of the container port with this name.
    pub(super) fn named(&self, name: &str) -> Option<u16> {
        let port = self.declared().find(|port| text(port, "/name") == name)?;
        port_number(port.get("containerPort")?)
    }

    /// The number that a `targetPort`, or the `port` of a probe, stands for. `None` if `target` is neither a port
    /// number nor the name of a container port.
    pub(super) fn resolve(&self, target: &Value) -> Option<u16> {
        match target.as_str() {
            Some(name) => self.named(name),
            None => port_number(target),
        }
    }

    /// Whether the proxy listens on this port, or a container declares it.
    pub(super) fn serves(&self, number: u16, port_protocol: &str) -> bool {
        let is_listener =
            self.fleet.ports.iter().any(|port| port.number == number && port.protocol() == port_protocol);
        let is_metrics = number == self.fleet.metrics_port() && port_protocol == "TCP";
        let is_declared = self.declared().any(|port| {
            port.get("containerPort").and_then(port_number) == Some(number) && protocol(port) == port_protocol
        });
        is_listener || is_metrics || is_declared
    }
}

/// The protocol of a Service's or a container's port.
pub(super) fn protocol(port: &Value) -> &str {
    port.get("protocol").and_then(Value::as_str).unwrap_or("TCP")
}

/// `value` as a port number. `None` if it is no integer in the range of ports.
pub(super) fn port_number(value: &Value) -> Option<u16> {
    u16::try_from(value.as_u64()?).ok()
}

/// The string at a JSON pointer. Empty if there is none.
pub(super) fn text<'v>(object: &'v Value, pointer: &str) -> &'v str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The list at a JSON pointer. Empty if there is none.
pub(super) fn entries<'v>(object: &'v Value, pointer: &str) -> &'v [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The list at a JSON pointer, for editing. Empty if there is none.
pub(super) fn entries_mut<'v>(object: &'v mut Value, pointer: &str) -> &'v mut [Value] {
    object.pointer_mut(pointer).and_then(Value::as_array_mut).map_or_default(Vec::as_mut_slice)
}
