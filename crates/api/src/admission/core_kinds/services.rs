//! Admission of Services: the checks that stand in for the API server's validation.

use k8s_openapi::{
    api::core::v1::{Service, ServicePort},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{ValidationContext, missing, reject};
use crate::{field_path::FieldPath, patterns::DNS_LABEL};

/// Applies defaults (type ClusterIP, protocol TCP, `targetPort` equal to `port`) and validates the ports.
pub(super) fn default_and_validate(service: &mut Service, ctx: &mut ValidationContext) {
    let spec = service.spec.get_or_insert_default();
    let service_type = spec.type_.get_or_insert_with(|| "ClusterIP".to_owned()).as_str();
    let path = FieldPath::of("spec");
    if !matches!(service_type, "ClusterIP" | "NodePort" | "LoadBalancer" | "ExternalName") {
        let message =
            format!("must be ClusterIP, NodePort, LoadBalancer or ExternalName, not {service_type:?}");
        reject(path.field("type"), message, ctx);
    }

    // ExternalName Services and headless ones (`clusterIP: None`) may have no ports.
    let needs_ports = service_type != "ExternalName" && spec.cluster_ip.as_deref() != Some("None");
    let ports = spec.ports.get_or_insert_default();
    if ports.is_empty() && needs_ports {
        missing(path.field("ports"), ctx);
    }

    for port in ports.iter_mut() {
        port.protocol.get_or_insert_with(|| "TCP".to_owned());
        port.target_port.get_or_insert(IntOrString::Int(port.port));
    }
    validate_ports(ports, &path.field("ports"), ctx);
}

fn validate_ports(ports: &[ServicePort], path: &FieldPath, ctx: &mut ValidationContext) {
    for (index, port) in ports.iter().enumerate() {
        let path = path.index(index);
        if !(1..=65_535).contains(&port.port) {
            let message = format!("must be from 1 to 65535, not {}", port.port);
            reject(path.field("port"), message, ctx);
        }
        match port.protocol.as_deref() {
            Some("TCP" | "UDP" | "SCTP") | None => {}
            Some(other) => {
                let message = format!("must be TCP, UDP or SCTP, not {other:?}");
                reject(path.field("protocol"), message, ctx);
            }
        }

        match port.name.as_deref().unwrap_or_default() {
            "" if ports.len() > 1 => missing(path.field("name"), ctx),
            "" => {}
            name if name.len() > 63 || !DNS_LABEL.matches(name) => {
                let message = format!("{name:?} must be lower case letters, digits and -");
                reject(path.field("name"), message, ctx);
            }
            _ => {}
        }

        let earlier = ports.iter().take(index);
        for other in earlier {
            let has_name = port.name.as_deref().is_some_and(|name| !name.is_empty());
            if has_name && port.name == other.name {
                reject(path.field("name"), "names of ports must be unique", ctx);
            }
            if port.port == other.port && port.protocol == other.protocol {
                reject(path.field("port"), "ports must be unique per protocol", ctx);
            }
        }
    }
}
