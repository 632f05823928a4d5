//! `ssl-passthrough`: the proxy does not terminate TLS for a host, but passes its connections, still encrypted, to the
//! backend of the path `/`.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::Annotation;
use portcullis_model::{HostPattern, L4Route, UpstreamProtocol};

use super::backends::BackendResolver;
use super::class::SSL_PASSTHROUGH;
use super::hosts::Host;
use super::reader::{AnnotationReader, CAUSES, nginx_field, parse_flag};
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::age::age;
use crate::base::causes::INGRESS_SETTING_UNKNOWN;
use crate::base::finding::Finding;
use crate::base::origin::origin;

/// The hostnames of the listeners that accept the reader's Ingress, except those that pass TLS through.
pub(super) fn terminating_hostnames(reader: &AnnotationReader<'_>) -> Vec<HostPattern> {
    listener_hostnames(reader, |listener| !listener.is_passthrough())
}

/// The hostnames of the listeners that accept the reader's Ingress and pass TLS through.
pub(super) fn passthrough_hostnames(reader: &AnnotationReader<'_>) -> Vec<HostPattern> {
    listener_hostnames(reader, DeclaredListener::is_passthrough)
}

fn listener_hostnames(
    reader: &AnnotationReader<'_>,
    is_wanted: impl Fn(&DeclaredListener) -> bool,
) -> Vec<HostPattern> {
    let view = reader.validator.view;
    let attachment = ingress_attachment(view, reader.key);
    let attached_names = attachment.and_then(|attachment| attachment.listeners.ok()).unwrap_or_default();
    let declared = view.get(&DeclaredListeners { owner: reader.class.gateway.clone() });
    let accepting = declared
        .iter()
        .filter(|listener| is_wanted(listener) && attached_names.contains(&listener.name.shared()));
    accepting.map(|listener| listener.hostname.clone()).collect()
}

/// Whether the Ingress asks for passthrough, and its class allows that. Every value except a boolean false asks for it.
///
/// If so, this also reports an error for each host that is a wildcard, or that no passthrough listener accepts.
pub(super) fn is_on(reader: &mut AnnotationReader<'_>) -> bool {
    let Some(value) = reader.get(Annotation::SslPassthrough) else { return false };
    if parse_flag(value.text) == Some(false) {
        return false;
    }
    if !reader.class.allows_passthrough {
        let reason = format_args!(
            "it has no effect, as in ingress-nginx without --enable-ssl-passthrough: the IngressClass has \
             {SSL_PASSTHROUGH}: \"false\", so TLS is terminated"
        );
        reader.validator.report(&INGRESS_SETTING_UNKNOWN, &value.path, reason);
        return false;
    }

    let listeners = passthrough_hostnames(reader);
    for host in reader.ingress.hosts().iter().map(|name| HostPattern::parse(name)) {
        let is_served = matches!(host, HostPattern::Exact(_))
            && listeners.iter().any(|listener| listener.intersects(&host));
        if !is_served {
            let problem = format_args!(
                "{host} needs an exact name, and a TLS listener in Passthrough mode whose kinds list Ingress"
            );
            reader.invalid::<()>(&value, problem);
        }
    }
    true
}

/// Warns if the reader's Ingress has access control, and another Ingress passes one of its hosts through. TLS connections
/// then bypass that access control.
pub(super) fn report_bypass(
    reader: &mut AnnotationReader<'_>,
    hosts: &[Host],
    is_protected: impl Fn() -> bool,
) {
    for host in hosts.iter().filter(|host| host.shared.protections.is_passthrough && is_protected()) {
        let message = format!(
            "its access control applies only to plaintext HTTP, because another Ingress has ssl-passthrough for {}",
            host.name
        );
        let finding = Finding::new(CAUSES.ignored, FieldPath::of("spec").field("rules"), message);
        let hint = "have the backend enforce it, or replace ssl-passthrough with backend-protocol: HTTPS";
        reader.validator.add([Finding { hint: Some(hint.into()), ..finding }]);
    }
}

/// The route that passes the connections for `hostnames` to the backend of the path `/`. `None` if there are no hostnames,
/// or the Ingress has an error.
///
/// `is_protected` is whether the Ingress has access control. That is an error, because the proxy cannot check requests that
/// it does not decrypt.
pub(super) fn route(
    reader: &mut AnnotationReader<'_>,
    backends: &BackendResolver<'_>,
    hostnames: Vec<HostPattern>,
    is_protected: bool,
) -> Option<Arc<L4Route>> {
    let ingress = reader.ingress;
    let path = nginx_field(Annotation::SslPassthrough);
    let paths = ingress.rules.iter().flat_map(|rule| &rule.paths);
    let mut root_backends = paths.filter(|path| &*path.path == "/").map(|path| &path.backend);
    let backend = match root_backends.next() {
        Some(first) if root_backends.all(|other| other == first) => first,
        _ => return reader.validator.invalid(&path, "its hosts need the path /, all with the same backend"),
    };

    if is_protected {
        return reader
            .validator
            .invalid(&path, "access control cannot be applied to connections, and the Ingress has its own or that of the class's ConfigMap");
    }
    if hostnames.is_empty() || reader.validator.has_errors() {
        return None;
    }

    Some(Arc::new(L4Route {
        origin: origin(reader.key),
        age: age(&ingress.metadata),
        hostnames,
        backends: vec![backends.resolve_plain(backend, UpstreamProtocol::Tls)],
        authorization: None,
        effective_policy: None,
        security_policy: None,
    }))
}
