//! The text of the manifests. They are written for people to read and edit, so they are templates with comments.

use std::fmt::Write;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use portcullis_resolve::NATIVE_CONTROLLER;
use portcullis_telemetry::escape;
use serde_json::Value;

use super::addresses::BackendHost;
use super::pem_files::PemIdentity;
use super::{AcmeSettings, CertificateSource, SECRET_FILE, Site};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const SECRET_NAME: &str = "app-certificate";
const ACME_CA_NAME: &str = "acme-ca";

/// The GatewayClass, the Gateway and the redirect.
pub(super) fn gateway(site: &Site) -> String {
    let Site { http_port, https_port, .. } = site;
    let host = quoted(site.host.as_str());
    let tls = match &site.certificate {
        CertificateSource::Acme(acme) => acme_options(acme),
        CertificateSource::LocalCa | CertificateSource::Files(_) => {
            format!("        certificateRefs:\n          - name: {SECRET_NAME} # in {SECRET_FILE}\n")
        }
    };
    let redirect_port = match https_port {
        443 => String::new(),
        port => format!("            port: {port} # remove this if port 443 is forwarded to it\n"),
    };
    format!(
        "\
# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: {NATIVE_CONTROLLER}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: {http_port}
      hostname: {host}
    - name: https
      protocol: HTTPS
      port: {https_port}
      hostname: {host}
      tls:
        mode: Terminate
{tls}---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: redirect-to-https
spec:
  parentRefs:
    - name: web
      sectionName: http
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
{redirect_port}            statusCode: 301
"
    )
}

fn acme_options(acme: &AcmeSettings) -> String {
    let mut text =
        "        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.\n"
            .to_owned();
    text.push_str("        options:\n");
    for (name, value) in [
        ("acmeDirectory", Some(acme.directory.as_deref().unwrap_or(LETS_ENCRYPT))),
        ("acmeEmail", acme.email.as_deref()),
        ("acmeChallenge", acme.challenge.as_deref()),
        ("acmeCABundle", acme.ca_bundle.as_ref().map(|_| ACME_CA_NAME)),
    ] {
        if let Some(value) = value {
            let _ = writeln!(text, "          portcullis.dev/{name}: {}", quoted(value));
        }
    }
    text
}

/// The application's route, Service and EndpointSlice.
pub(super) fn app(site: &Site) -> String {
    let (address_type, address) = match &site.backend.host {
        BackendHost::Ip(IpAddr::V4(ip)) => ("IPv4", ip.to_string()),
        BackendHost::Ip(IpAddr::V6(ip)) => ("IPv6", ip.to_string()),
        BackendHost::Name(name) => ("FQDN", name.clone()),
    };
    let (address, port) = (quoted(&address), site.backend.port);
    format!(
        "\
# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
spec:
  parentRefs:
    - name: web
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: app
          port: 80
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: app
  labels:
    kubernetes.io/service-name: app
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

/// The Secret that the HTTPS listener refers to.
pub(super) fn site_secret(identity: &PemIdentity) -> String {
    format!(
        "# The certificate and its private key. To renew it, replace this file with the output of\n\
         #   portcullis secret {SECRET_NAME} --cert FILE --key FILE\n{}",
        secret(SECRET_NAME, None, identity)
    )
}

/// A Secret of type `kubernetes.io/tls`.
pub(super) fn secret(name: &str, namespace: Option<&str>, identity: &PemIdentity) -> String {
    let namespace = namespace.map(|name| format!("  namespace: {}\n", quoted(name))).unwrap_or_default();
    let (chain, key) = (BASE64_STANDARD.encode(&identity.chain), BASE64_STANDARD.encode(&identity.key));
    format!(
        "\
apiVersion: v1
kind: Secret
metadata:
  name: {}
{namespace}type: kubernetes.io/tls
data:
  tls.crt: {chain}
  tls.key: {key}
",
        quoted(name)
    )
}

/// The ConfigMap with the CAs of a private ACME server.
pub(super) fn acme_ca(pem: &str) -> String {
    let indented = pem.lines().collect::<Vec<_>>().join("\n    ");
    format!(
        "\
# The CAs that verify the ACME server's own certificate.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {ACME_CA_NAME}
data:
  ca.crt: |
    {indented}
"
    )
}

/// A double-quoted scalar, so that a value such as `no` or `a #b` stays the same string.
fn quoted(text: &str) -> String {
    escape::json(&Value::from(text).to_string()).into_owned()
}
