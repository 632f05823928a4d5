//! The ConfigMaps of TCP and UDP services.

use portcullis_api::ingress::qualified_object;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::source::{Source, config_data};
use super::{Conversion, ConvertOptions};

/// The Gateway with their listeners. An existing one is never changed.
pub(super) fn gateway(Source { gateway, input, .. }: &Source<'_>) -> ObjectKey {
    match input.store.get(gateway) {
        Some(_) => ObjectKey::new(Kind::Gateway, &gateway.namespace, format!("{}-l4", gateway.name)),
        None => gateway.clone(),
    }
}

/// Adds the routes, and returns their listeners.
pub(super) fn convert(
    source: &Source<'_>,
    options: &ConvertOptions,
    conversion: &mut Conversion,
) -> Result<Vec<Value>, FatalError> {
    let gateway = gateway(source);
    let mut listeners = Vec::new();
    for (map, protocol, kind) in
        [(&options.tcp_services, "TCP", Kind::TcpRoute), (&options.udp_services, "UDP", Kind::UdpRoute)]
    {
        let Some(map) = map else { continue };
        for (port, target) in config_data(source.input, map)? {
            let Some((port, ServicePort { service, number })) =
                port.parse::<u16>().ok().zip(backend(source, target))
            else {
                let reason = "it must be namespace/service:port, without PROXY; a port's name needs its Service in the input";
                conversion.skipped.insert(format!("{protocol} port {port}"), reason.to_owned());
                continue;
            };
            let name = format!("{}-{port}", protocol.to_ascii_lowercase());
            let only_owner = json!({"from": "Selector", "selector": {"matchLabels": {"kubernetes.io/metadata.name": &*service.namespace}}});
            listeners.push(json!({"name": name, "protocol": protocol, "port": port, "allowedRoutes": {"namespaces": only_owner}}));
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

fn backend(source: &Source<'_>, target: &str) -> Option<ServicePort> {
    let (name, port) = target.trim().trim_end_matches(':').split_once(':')?;
    let key = qualified_object(Kind::Service, name)?;
    let by_name = || {
        let Object::Service(service) = source.input.store.get(&key)? else { return None };
        let mut ports = service.spec.as_ref()?.ports.iter().flatten();
        ports.find(|one| one.name.as_deref() == Some(port))?.port.try_into().ok()
    };
    let number = port.parse().ok().or_else(by_name)?;
    Some(ServicePort { service: key, number })
}
