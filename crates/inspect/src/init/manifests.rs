//! The text of a new site's manifests. They are written for people to read and edit, so they are templates with comments.
//!
//! The first site of a folder has fixed names for its objects, such as `web` and `app`. The objects of each later site
//! are named after that site, plus a suffix. `placement.name(fixed_name, suffix)` returns whichever applies.

use std::fmt::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use portcullis_api::http_route::ERROR_PAGES_ANNOTATION;
use portcullis_resolve::NATIVE_CONTROLLER;
use portcullis_telemetry::escape;
use serde_json::Value;

use super::backend_manifests::backend;
use super::pem_files::PemIdentity;
use super::placement::Placement;
use super::{AcmeSettings, CertificateSource, SECRET_FILE, Site};

pub(crate) const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// The start of a site's `gateway.yaml`. A folder that `init` wrote is recognized by this text or by `CLASS_HEADER`.
/// Folders from releases up to 0.2 have no `CLASS_HEADER`.
pub(crate) const HEADER: &str = "# Where clients connect.";
/// The start of `class.yaml`. It identifies a folder that `init` wrote even after the first site has been removed.
pub(super) const CLASS_HEADER: &str = "# What all sites of this folder share.";
pub(crate) const CLASS_COMMENT: &str = "# What all sites of this folder share. Without it, none is served.";
pub(crate) const TRAFFIC_COMMENT: &str = "How the site's requests are handled. A Gateway takes one BackendTrafficPolicy, so add further settings here.";
pub(crate) const APP_COMMENT: &str =
    "Sends HTTPS requests to the application. Add rules to send some paths elsewhere.";
/// The names of the first site's routes.
pub(crate) const FIRST_APP_NAME: &str = "app";
pub(crate) const FIRST_REDIRECT_NAME: &str = "redirect-to-https";
pub(crate) const ACME_COMMENT: &str =
    "        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.\n";
pub(crate) const ACME_CA_COMMENT: &str = "The CAs that verify the ACME server's own certificate.";
/// How long an application may take to begin its response: nginx's `proxy_read_timeout`.
const RESPONSE_TIMEOUT: &str = "60s";
const CLASS_NAME: &str = "portcullis";
/// The suffixes that the objects of a site other than the first may add to the site's name.
pub(super) const SUFFIXES: [&str; 4] = [REDIRECT_SUFFIX, CERTIFICATE_SUFFIX, ACME_CA_SUFFIX, TRAFFIC_SUFFIX];
const TRAFFIC_SUFFIX: &str = "-traffic";
const REDIRECT_SUFFIX: &str = "-redirect";
const CERTIFICATE_SUFFIX: &str = "-certificate";
const ACME_CA_SUFFIX: &str = "-acme-ca";

fn secret_name(placement: &Placement) -> String {
    placement.name("app-certificate", CERTIFICATE_SUFFIX)
}

/// The text of `class.yaml`. All sites need the GatewayClass, so it has a file of its own that stays when a site is
/// removed.
pub(crate) fn class() -> String {
    format!(
        "\
{CLASS_COMMENT}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {CLASS_NAME}
spec:
  controllerName: {NATIVE_CONTROLLER}
"
    )
}

/// The text of `gateway.yaml`: the Gateway, the route that redirects to HTTPS, and the policy with the timeout.
pub(super) fn gateway(site: &Site, placement: &Placement) -> String {
    let gateway = quoted_if_needed(&placement.name("web", ""));
    let redirect = placement.name(FIRST_REDIRECT_NAME, REDIRECT_SUFFIX);
    let class = quoted_if_needed(placement.class.as_deref().unwrap_or(CLASS_NAME));
    let listeners = listeners(site, placement);
    let parents = parents(site, placement, "http");
    let traffic = traffic_policy(&placement.name("web-traffic", TRAFFIC_SUFFIX), &gateway);
    let redirect_port = match site.https_port {
        443 => String::new(),
        port => format!("            port: {port} # remove this if port 443 is forwarded to it\n"),
    };
    format!(
        "\
{HEADER} `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: {gateway}
spec:
  gatewayClassName: {class}
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
{listeners}---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {redirect}
spec:
  parentRefs:
{parents}  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
{redirect_port}            statusCode: 301
---
{traffic}"
    )
}

/// The BackendTrafficPolicy that limits how long the application may take to respond.
///
/// A timeout for the whole request would cut off long downloads and streams. The per-attempt timeout does not, because
/// it ends when the response headers arrive. That timeout can only be set inside `retry`, so the other fields of `retry`
/// are written too, with the values that a rule without retry settings has.
fn traffic_policy(name: &str, gateway: &str) -> String {
    format!(
        "\
# {TRAFFIC_COMMENT}
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: {name}
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: {gateway}
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: {RESPONSE_TIMEOUT} # until the response begins, so streams are not cut
"
    )
}

/// The suffix for the names of the listeners of the host with this index: `http` and `https` for the first host, then
/// `http-2` and `https-2`, and so on.
fn listener_suffix(index: usize) -> String {
    if index == 0 { String::new() } else { format!("-{}", index + 1) }
}

/// The Gateway's `listeners`: one for HTTP and one for HTTPS for each host.
fn listeners(site: &Site, placement: &Placement) -> String {
    let Site { http_port, https_port, .. } = site;
    let tls = match &site.certificate {
        CertificateSource::Acme(acme) => acme_options(acme, placement),
        CertificateSource::LocalCa | CertificateSource::Files(_) => {
            format!(
                "        certificateRefs:\n          - name: {} # in {SECRET_FILE}\n",
                secret_name(placement)
            )
        }
    };

    let mut text = String::new();
    for (index, host) in site.hosts().enumerate() {
        let suffix = listener_suffix(index);
        let host = quoted(host.as_str());
        let _ = write!(
            text,
            "    - name: http{suffix}
      protocol: HTTP
      port: {http_port}
      hostname: {host}
    - name: https{suffix}
      protocol: HTTPS
      port: {https_port}
      hostname: {host}
      tls:
        mode: Terminate
{tls}"
        );
    }
    text
}

/// The `parentRefs` for the listeners of one scheme.
fn parents(site: &Site, placement: &Placement, scheme: &str) -> String {
    let gateway = quoted_if_needed(&placement.name("web", ""));
    let mut text = String::new();
    for suffix in (0..site.hosts().count()).map(listener_suffix) {
        let _ = writeln!(text, "    - name: {gateway}\n      sectionName: {scheme}{suffix}");
    }
    text
}

/// The `options` in the `tls` of a listener that obtains its certificate by ACME.
fn acme_options(acme: &AcmeSettings, placement: &Placement) -> String {
    let mut text = ACME_COMMENT.to_owned();
    text.push_str("        options:\n");

    let bundle = placement.name("acme-ca", ACME_CA_SUFFIX);
    for (name, value) in [
        ("acmeDirectory", Some(acme.directory.as_deref().unwrap_or(LETS_ENCRYPT))),
        ("acmeEmail", acme.email.as_deref()),
        ("acmeChallenge", acme.challenge.as_deref()),
        ("acmeCABundle", acme.ca_bundle.is_some().then_some(bundle.as_str())),
    ] {
        if let Some(value) = value {
            let _ = writeln!(text, "          portcullis.dev/{name}: {}", quoted(value));
        }
    }
    text
}

/// The text of `app.yaml`: the application's route and its backend.
pub(super) fn app(site: &Site, placement: &Placement) -> String {
    let backend = backend(&placement.name(FIRST_APP_NAME, ""), &site.backend).join("---\n");
    let name = quoted_if_needed(&placement.name(FIRST_APP_NAME, ""));
    let parents = parents(site, placement, "https");
    let reference = if site.backend.needs_backend_object() {
        "group: gateway.envoyproxy.io\n          kind: Backend"
    } else {
        "port: 80"
    };
    format!(
        "\
# {APP_COMMENT}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {name}
  annotations:
    {ERROR_PAGES_ANNOTATION}: \"true\" # browsers get a short page for the gateway's own 429, 502, 503 and 504
spec:
  parentRefs:
{parents}  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: {name}
          {reference}
---
{backend}"
    )
}

/// The Secret that the HTTPS listener refers to.
pub(super) fn site_secret(identity: &PemIdentity, placement: &Placement) -> String {
    certificate_secret(&secret_name(placement), None, identity)
}

/// The text of a file with a TLS Secret, under a comment that says how to renew the certificate.
pub(crate) fn certificate_secret(name: &str, namespace: Option<&str>, identity: &PemIdentity) -> String {
    format!(
        "# The certificate and its private key. To renew it, replace this file with the output of\n\
         #   portcullis secret {name} --cert FILE --key FILE\n{}",
        secret(name, namespace, identity)
    )
}

/// A Secret of type `kubernetes.io/tls`.
pub(super) fn secret(name: &str, namespace: Option<&str>, identity: &PemIdentity) -> String {
    let data = [("tls.crt", identity.chain.as_str()), ("tls.key", identity.key.as_str())];
    typed_secret(name, namespace, "kubernetes.io/tls", data.into_iter())
}

/// A Secret with these keys and values. Pass the values as plain text: this function encodes them in base64.
pub(crate) fn typed_secret<'d>(
    name: &str,
    namespace: Option<&str>,
    secret_type: &str,
    data: impl Iterator<Item = (&'d str, &'d str)>,
) -> String {
    let namespace = namespace.map_or_default(|name| format!("  namespace: {}\n", quoted(name)));
    let mut text = format!(
        "apiVersion: v1\nkind: Secret\nmetadata:\n  name: {}\n{namespace}type: {secret_type}\ndata:\n",
        quoted(name)
    );
    for (key, value) in data {
        let _ = writeln!(
            text,
            "  {}: {}",
            quoted_if_needed(key),
            quoted_if_needed(&BASE64_STANDARD.encode(value))
        );
    }
    text
}

/// The ConfigMap with the CAs of a private ACME server.
pub(super) fn acme_ca(pem: &str, placement: &Placement) -> String {
    ca_bundle(&placement.name("acme-ca", ACME_CA_SUFFIX), ACME_CA_COMMENT, pem)
}

/// A ConfigMap with CA certificates.
pub(crate) fn ca_bundle(name: &str, comment: &str, pem: &str) -> String {
    let indented = pem.lines().collect::<Vec<_>>().join("\n    ");
    format!(
        "\
# {comment}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {name}
data:
  ca.crt: |
    {indented}
"
    )
}

/// A double-quoted YAML scalar, so that a value such as `no` or `a #b` stays the same string. It is written as a JSON
/// string, which is valid YAML.
pub(super) fn quoted(text: &str) -> String {
    escape::json(&Value::from(text).to_string()).into_owned()
}

/// A scalar that is left plain, unless YAML could read it as something other than this string.
pub(crate) fn quoted_if_needed(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_plain = text.starts_with(|char: char| char.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._+/=".contains(&byte))
        && !KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { quoted(text) }
}
