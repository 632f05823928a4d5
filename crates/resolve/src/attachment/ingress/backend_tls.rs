//! The `proxy-ssl-` annotations.

use std::collections::BTreeMap;

use portcullis_api::Kind;
use portcullis_api::ingress::Annotation;
use portcullis_model::{
    Alpn, Hostname, InheritedTls, TlsOptions, TlsVersion, Trust, UpstreamName, UpstreamProtocol, UpstreamTls,
};

use super::client_certificates::authorities;
use super::reader::{AnnotationReader, is_off};
use crate::base::origin::origin;
use crate::references::ca_bundles::entry;
use crate::references::certificates::SecretCertificate;

/// By default nginx connects without SNI or verification. `snippet_name` is the `proxy_ssl_name` of a snippet.
pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    protocol: UpstreamProtocol,
    snippet_name: Option<Hostname>,
) -> UpstreamTls {
    let name = reader
        .get(Annotation::ProxySslName)
        .and_then(|value| host_name(value.text).or_else(|| reader.ignored(&value, "it is not a DNS name")));
    let (name, secret, view) =
        (name.or(snippet_name), reader.get(Annotation::ProxySslSecret), reader.validator.view);
    let trust = reader.get(Annotation::ProxySslVerify).filter(|value| !is_off(value.text)).and_then(
        |verify| match (&secret, &name) {
            (Some(secret), Some(_)) => authorities(reader, secret),
            _ => reader.invalid(&verify, "it needs proxy-ssl-secret and proxy-ssl-name"),
        },
    );
    let identity = secret.and_then(|named| {
        let key = reader.object(&named, Kind::Secret)?;
        let has_only_cas = view.secret(&key).is_some() && entry(view, &key, "tls.crt").is_err();
        let loaded =
            (!has_only_cas).then(|| Result::clone(&view.get(&SecretCertificate { key: key.clone() })))?;
        reader.valid(&named, loaded.map_err(|problem| format!("{key} {problem}")))
    });
    let mut options = TlsOptions::for_backends();
    if reader.get(Annotation::ProxySslProtocols).is_some_and(|versions| versions.text == "TLSv1.3") {
        options.min_version = TlsVersion::V1_3;
    }
    UpstreamTls {
        origin: origin(reader.key),
        server_name: name.map_or(UpstreamName::OfEndpoints(BTreeMap::new()), UpstreamName::Given),
        names: Vec::new(),
        trust: trust.map_or(Trust::Unchecked, Trust::Given),
        options,
        inherits: InheritedTls::default(),
        alpn: (protocol == UpstreamProtocol::Http1).then(|| vec![Alpn::Http11]),
        identity,
    }
}

pub(super) fn host_name(text: &str) -> Option<Hostname> {
    Hostname::new(text).filter(|name| portcullis_api::ingress::is_host(name.as_str()) && !text.contains('*'))
}
