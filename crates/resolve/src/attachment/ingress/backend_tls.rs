//! TLS to the backends of an Ingress: the `proxy-ssl-` annotations.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ingress::Annotation;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Alpn, Certificate, Hostname, InheritedTls, TlsOptions, TlsVersion, Trust, UpstreamName, UpstreamProtocol,
    UpstreamTls,
};

use super::client_certificates::authorities;
use super::reader::{AnnotationReader, Setting, is_off};
use super::snippets::{self, Snippet};
use crate::base::origin::origin;
use crate::references::ca_bundles::entry;
use crate::references::certificates::SecretCertificate;

/// The TLS settings for the backends of the reader's Ingress. By default nginx connects without SNI or verification.
///
/// `snippet_name` is the `proxy_ssl_name` of a snippet, which applies unless the annotation has a valid name.
pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    protocol: UpstreamProtocol,
    snippet_name: Option<Hostname>,
) -> UpstreamTls {
    let annotated_name = match reader.get(Annotation::ProxySslName) {
        Some(value) => host_name(value.text).or_else(|| reader.ignored(&value, "it is not a DNS name")),
        None => None,
    };
    let name = annotated_name.or(snippet_name);

    let secret = reader.get(Annotation::ProxySslSecret);
    let mut trust = None;
    if let Some(verify) = reader.get(Annotation::ProxySslVerify)
        && !is_off(verify.text)
    {
        trust = match (&secret, &name) {
            (Some(secret), Some(_)) => authorities(reader, secret),
            _ => reader.invalid(&verify, "it needs proxy-ssl-secret and proxy-ssl-name"),
        };
    }
    let identity = secret.and_then(|secret| identity(reader, &secret));

    let mut options = TlsOptions::for_backends();
    if reader.get(Annotation::ProxySslProtocols).is_some_and(|versions| versions.text == "TLSv1.3") {
        options.min_version = TlsVersion::V1_3;
    }
    UpstreamTls {
        origin: origin(reader.key),
        // Without a name, the empty map of names per endpoint means that no SNI is sent.
        server_name: name.map_or(UpstreamName::OfEndpoints(BTreeMap::new()), UpstreamName::Given),
        names: Vec::new(),
        trust: trust.map_or(Trust::Unchecked, Trust::Given),
        options,
        inherits: InheritedTls::default(),
        alpn: (protocol == UpstreamProtocol::Http1).then(|| vec![Alpn::Http11]),
        identity,
    }
}

/// The client certificate in the Secret that `secret_name` names. `None` if the Secret has only CAs, or after reporting
/// an error.
fn identity(reader: &mut AnnotationReader<'_>, secret_name: &Setting<'_>) -> Option<Arc<Certificate>> {
    let view = reader.validator.view;
    let key = reader.object(secret_name, Kind::Secret)?;

    // A Secret without `tls.crt` only provides CAs. That is no error. A missing Secret is reported below.
    if view.secret(&key).is_some() && entry(view, &key, "tls.crt").is_err() {
        return None;
    }
    let loaded = Result::clone(&view.get(&SecretCertificate { key: key.clone() }));
    reader.valid(secret_name, loaded.map_err(|problem| format!("{key} {problem}")))
}

/// The backend TLS settings of an Ingress with `proxy-ssl-secret`. They also apply to the other Ingresses of the same
/// hosts, unless those have a `proxy-ssl-secret` of their own.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HostBackendTls {
    /// The Ingress that the settings come from.
    pub(super) owner: ObjectKey,
    /// `None` if the owner asks for verification, but an error keeps it from being enforced.
    tls: Option<UpstreamTls>,
}

impl HostBackendTls {
    /// Reads the settings of the reader's Ingress. `None` if it has no `proxy-ssl-secret`. `server` holds the settings of
    /// its `server-snippet` annotation.
    pub(super) fn read(reader: &mut AnnotationReader<'_>, server: &Snippet) -> Option<HostBackendTls> {
        reader.get(Annotation::ProxySslSecret)?;
        let snippet_name = snippets::configuration(reader, Snippet::default()).backend_name;

        // The protocol only decides `alpn`, which `apply_to` does not pass on to other Ingresses. So any protocol will do.
        let tls = read(reader, UpstreamProtocol::Http1, snippet_name.or_else(|| server.backend_name.clone()));

        let must_verify = reader.get(Annotation::ProxySslVerify).is_some_and(|value| !is_off(value.text));
        let is_enforced = !must_verify || matches!(tls.trust, Trust::Given(_));
        Some(HostBackendTls { owner: reader.key.clone(), tls: is_enforced.then_some(tls) })
    }

    /// Whether these settings ask for the backend's certificate to be verified, even if that cannot be enforced.
    pub(super) fn verifies(&self) -> bool {
        self.tls.as_ref().is_none_or(|tls| matches!(tls.trust, Trust::Given(_)))
    }

    /// Applies these settings of the host to `own`, the settings of the reader's Ingress, and returns the result.
    ///
    /// Fails if the owner asks for verification and that cannot be enforced. The error is also reported on the reader's
    /// Ingress, whose paths then respond with an error rather than use an unverified backend.
    pub(super) fn apply_to(
        &self,
        reader: &mut AnnotationReader<'_>,
        own: &UpstreamTls,
    ) -> Result<UpstreamTls, Arc<str>> {
        let Some(shared) = &self.tls else {
            // "It" in the message is the reader's Ingress.
            let problem = format!("the proxy-ssl-verify of {} covers it, and cannot be enforced", self.owner);
            reader.validator.invalid::<()>(&FieldPath::of("spec").field("rules"), &problem);
            return Err(problem.into());
        };

        let mut tls = own.clone();
        tls.trust = shared.trust.clone();
        tls.options.min_version = shared.options.min_version.max(own.options.min_version);

        // The server name is what the certificate is verified against, so with verification the owner's name must be used.
        // Without verification, the owner's name applies only if the reader's Ingress has none.
        if self.verifies() || !matches!(own.server_name, UpstreamName::Given(_)) {
            tls.server_name = shared.server_name.clone();
        }

        // Share the client certificate only within the owner's namespace. An Ingress of another namespace could use it to log
        // in to any backend that it can name.
        if self.owner.namespace == reader.key.namespace {
            tls.identity.clone_from(&shared.identity);
        }
        Ok(tls)
    }
}

/// Parses a DNS name without a wildcard.
pub(super) fn host_name(text: &str) -> Option<Hostname> {
    Hostname::new(text).filter(|name| portcullis_api::ingress::is_host(name.as_str()) && !text.contains('*'))
}
