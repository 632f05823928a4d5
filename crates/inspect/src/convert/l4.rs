//! Converts ingress-nginx's ConfigMaps of TCP and UDP services to listeners, TCPRoutes and UDPRoutes.

use portcullis_api::ingress::qualified_object;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::source::{Source, config_data};
use super::{Conversion, ConvertOptions};

/// The Gateway that gets the TCP and UDP listeners. The conversion never changes an existing Gateway, so if the input
/// has the Gateway, the listeners go in a second Gateway named `<name>-l4`.
pub(super) fn gateway(Source { gateway, input, .. }: &Source<'_>) -> ObjectKey {
    match input.store.get(gateway) {
        Some(_) => ObjectKey::new(Kind::Gateway, &gateway.namespace, format!("{}-l4", gateway.name)),
        None => gateway.clone(),
    }
}

/// Adds a TCPRoute or UDPRoute for each entry of the ConfigMaps, and returns the listeners that these routes need.
pub(super) fn convert(
    source: &Source<'_>,
    options: &ConvertOptions,
    conversion: &mut Conversion,
) -> Result<Vec<Value>, FatalError> {
    let gateway = gateway(source);
    let mut listeners = Vec::new();
    for (config_map, protocol, kind) in
        [(&options.tcp_services, "TCP", Kind::TcpRoute), (&options.udp_services, "UDP", Kind::UdpRoute)]
    {
        let Some(config_map) = config_map else { continue };

        // Each entry maps a port to listen on to `namespace/service:port`.
        for (port, target) in config_data(source.input, config_map)? {
            let (Ok(port), Some(ServicePort { service, number })) =
                (port.parse::<u16>(), parse_backend(source, target))
            else {
                let reason = "it must be namespace/service:port, without PROXY; a port's name needs its Service in the input";
                conversion.skipped.insert(format!("{protocol} port {port}"), reason.to_owned());
                continue;
            };

            let name = format!("{}-{port}", protocol.to_ascii_lowercase());
            let service_namespace_only = json!({"from": "Selector", "selector": {"matchLabels": {"kubernetes.io/metadata.name": &*service.namespace}}});
            listeners.push(json!({"name": name, "protocol": protocol, "port": port, "allowedRoutes": {"namespaces": service_namespace_only}}));

            let spec = json!({
                "parentRefs": [{"name": &*gateway.name, "namespace": &*gateway.namespace, "sectionName": name}],
                "rules": [{"backendRefs": [{"name": &*service.name, "port": number}]}],
            });
            conversion.objects.add(
                &source.input.store,
                &ObjectKey::new(kind, &service.namespace, name),
                spec,
            );
        }
    }
    Ok(listeners)
}

struct ServicePort {
    service: ObjectKey,
    number: u16,
}

/// Parses the value of a ConfigMap entry, `namespace/service:port`. `None` if it has another form, or names an unknown
/// port.
fn parse_backend(source: &Source<'_>, target: &str) -> Option<ServicePort> {
    // ingress-nginx allows two more fields, as in `:PROXY:PROXY`. Empty ones are trimmed here. A field that is not
    // empty stays part of `port`, which is then neither a number nor a port's name, so the entry is rejected.
    let (name, port) = target.trim().trim_end_matches(':').split_once(':')?;
    let service = qualified_object(Kind::Service, name)?;
    let number = match port.parse() {
        Ok(number) => number,
        Err(_) => named_port(source, &service, port)?,
    };
    Some(ServicePort { service, number })
}

/// The number of the Service's port with this name, if the input has that Service.
fn named_port(source: &Source<'_>, service: &ObjectKey, name: &str) -> Option<u16> {
    let Object::Service(service) = source.input.store.get(service)? else { return None };
    let ports = service.spec.as_ref()?.ports.as_ref()?;
    let port = ports.iter().find(|port| port.name.as_deref() == Some(name))?;
    port.port.try_into().ok()
}
