//! Generates the YAML that tells the gateway where an application listens.
//!
//! Routes refer to Services even outside Kubernetes, so an address becomes a Service with EndpointSlices. What a Service
//! cannot express, a Unix socket or TLS, needs Envoy Gateway's Backend object.

use std::net::IpAddr;

use portcullis_controller_core::acknowledgements;

use super::addresses::{BackendAddress, BackendHost, BackendProtocol, BackendTls, SiteHost};
use super::manifests::{ca_bundle, quoted, quoted_if_needed};

/// The `appProtocol` of a Service port that speaks HTTP/2 without TLS.
pub(crate) const H2C: &str = "kubernetes.io/h2c";

/// The objects for the application `name` at `address`, as one YAML document each.
///
/// Unix sockets need only a Backend. Other addresses get a Service with an EndpointSlice for each endpoint, and a
/// Backend too if they use TLS. If there are several objects of one kind, the later ones are named `name.SUFFIX`. That
/// cannot collide with another application, since the names of applications have no dot.
pub(crate) fn backend(name: &str, address: &BackendAddress) -> Vec<String> {
    let mut documents = vec![service(name, &address.protocol)];
    let mut sockets = Vec::new();
    for (index, (host, port)) in address.endpoints.iter().enumerate() {
        let (address_type, host) = match host {
            BackendHost::Ip(IpAddr::V4(ip)) => ("IPv4", ip.to_string()),
            BackendHost::Ip(IpAddr::V6(ip)) => ("IPv6", ip.to_string()),
            BackendHost::Name(host) => ("FQDN", host.clone()),
            BackendHost::Unix(path) => {
                sockets.push(format!("    - unix:\n        path: {}\n", quoted(path)));
                continue;
            }
        };

        // Each endpoint gets a slice, because the endpoints of one slice would have to share their port.
        let slice_name = if index == 0 { name.to_owned() } else { format!("{name}.{}", index + 1) };
        documents.push(endpoint_slice(&slice_name, name, address_type, &host, *port));
    }

    // The endpoints are either all sockets or none. For sockets, the Service in `documents` is not written.
    if address.is_socket() {
        let comment = "Where the application listens. The user who runs the gateway must be able to write to the socket.";
        return vec![backend_object(name, comment, &format!("  endpoints:\n{}", sockets.concat()))];
    }
    if let BackendProtocol::Https(tls) = &address.protocol {
        documents.extend(tls_objects(name, tls, address.shared_dns_name()));
    }
    documents
}

/// The value of the annotation `portcullis.dev/acknowledge` on a Backend whose certificate the user has chosen not to
/// verify. It silences the warning about that choice.
pub(crate) const INSECURE_ACKNOWLEDGEMENT: &str = "PC0519: chosen with --backend-insecure";

/// The objects that add TLS to the Service `name`: a ConfigMap with the CAs to trust, if `tls` has any, and a Backend.
///
/// `shared_dns_name` is the DNS name that all endpoints share. It is the server name (SNI) unless `tls` gives one.
fn tls_objects(name: &str, tls: &BackendTls, shared_dns_name: Option<&str>) -> Vec<String> {
    let mut documents = Vec::new();
    let verification = if tls.skips_verification {
        "insecureSkipVerify: true".to_owned()
    } else if let Some(pem) = &tls.cas {
        documents.push(ca_bundle(
            &format!("{name}.ca"),
            "The CAs that verify the application's certificate.",
            pem,
        ));
        format!("caCertificateRefs: [{{group: \"\", kind: ConfigMap, name: {name}.ca}}]")
    } else {
        "wellKnownCACertificates: System".to_owned()
    };
    let server_name = tls.server_name.as_ref().map(SiteHost::as_str).or(shared_dns_name);
    let sni = server_name.map_or_default(|name| format!("    sni: {}\n", quoted(name)));

    let service = quoted_if_needed(name);
    let spec = format!(
        "  type: KubernetesService
  kubernetesService: {{name: {service}, port: 80}}
  tls:
    {verification}
{sni}"
    );
    let mut backend =
        backend_object(name, "Adds TLS to the Service. Routes must refer to this instead.", &spec);
    if tls.skips_verification {
        let annotation = format!("{}: {}", acknowledgements::ANNOTATION, quoted(INSECURE_ACKNOWLEDGEMENT));

        // `spec:` directly follows the metadata, so this appends the annotation to the metadata.
        backend = backend.replacen("\nspec:\n", &format!("\n  annotations:\n    {annotation}\nspec:\n"), 1);
    }
    documents.push(backend);
    documents
}

/// A Backend with `comment` above it. The lines of `spec` must already be indented.
fn backend_object(name: &str, comment: &str, spec: &str) -> String {
    let name = quoted_if_needed(name);
    format!(
        "\
# {comment}
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: {name}
spec:
{spec}"
    )
}

fn service(name: &str, protocol: &BackendProtocol) -> String {
    let name = quoted_if_needed(name);
    let app_protocol =
        if *protocol == BackendProtocol::H2c { format!("      appProtocol: {H2C}\n") } else { String::new() };
    format!(
        "\
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: {name}
spec:
  ports:
    - name: http
      port: 80
{app_protocol}"
    )
}

fn endpoint_slice(name: &str, service: &str, address_type: &str, address: &str, port: u16) -> String {
    let name = quoted_if_needed(name);
    let service = quoted_if_needed(service);
    let address = quoted(address);
    format!(
        "\
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: {name}
  labels:
    kubernetes.io/service-name: {service}
addressType: {address_type}
endpoints:
  - addresses:
      - {address}
ports:
  - name: http
    port: {port}
"
    )
}
