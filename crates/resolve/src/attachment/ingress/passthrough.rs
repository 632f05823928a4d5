//! `ssl-passthrough`: the connections of a host go to the backend of its root path.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::Annotation;
use portcullis_model::{HostPattern, L4Route, UpstreamProtocol};

use super::backends::BackendResolver;
use super::class::SSL_PASSTHROUGH;
use super::hosts::Host;
use super::reader::{AnnotationReader, CAUSES, nginx_field, parse_flag};
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::age::age;
use crate::base::causes::INGRESS_SETTING_UNKNOWN;
use crate::base::finding::Finding;
use crate::base::origin::origin;

/// The hostnames of the listeners that accept an Ingress, of those that pass TLS through or of the others.
pub(super) fn listener_hostnames(reader: &AnnotationReader<'_>, is_passthrough: bool) -> Vec<HostPattern> {
    let view = reader.validator.view;
    let names =
        ingress_attachment(view, reader.key).and_then(|found| found.listeners.ok()).unwrap_or_default();
    let declared = view.get(&DeclaredListeners { owner: reader.class.gateway.clone() });
    let accepting = declared
        .iter()
        .filter(|one| one.is_passthrough() == is_passthrough && names.contains(&one.name.shared()));
    accepting.map(|listener| listener.hostname.clone()).collect()
}

/// Whether an Ingress asks for it. It is an error if a host has no listener for that.
pub(super) fn is_on(reader: &mut AnnotationReader<'_>) -> bool {
    let Some(value) =
        reader.get(Annotation::SslPassthrough).filter(|value| parse_flag(value.text) != Some(false))
    else {
        return false;
    };
    if !reader.class.allows_passthrough {
        let reason = format_args!(
            "it has no effect, as in ingress-nginx without --enable-ssl-passthrough: the IngressClass has \
             {SSL_PASSTHROUGH}: \"false\", so TLS is terminated"
        );
        reader.validator.report(&INGRESS_SETTING_UNKNOWN, &value.path, reason);
        return false;
    }
    let listeners = listener_hostnames(reader, true);
    for host in reader.ingress.hosts().iter().map(|name| HostPattern::parse(name)) {
        if !matches!(host, HostPattern::Exact(_))
            || !listeners.iter().any(|listener| listener.intersects(&host))
        {
            let problem = format_args!(
                "{host} needs an exact name, and a TLS listener in Passthrough mode whose kinds list Ingress"
            );
            reader.invalid::<()>(&value, problem);
        }
    }
    true
}

/// Warns if another Ingress passes one of its hosts through, and so around its access control.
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

/// The route for these hosts. `is_protected`: the Ingress has a check that needs to see requests.
pub(super) fn route(
    reader: &mut AnnotationReader<'_>,
    backends: &BackendResolver<'_>,
    hostnames: Vec<HostPattern>,
    is_protected: bool,
) -> Option<Arc<L4Route>> {
    let ingress = reader.ingress;
    let path = nginx_field(Annotation::SslPassthrough);
    let paths = ingress.rules.iter().flat_map(|rule| &rule.paths);
    let mut roots = paths.filter(|path| &*path.path == "/").map(|path| &path.backend);
    let backend = roots.next().filter(|first| roots.all(|other| other == *first));
    let backend = backend.or_else(|| {
        reader.validator.invalid(&path, "its hosts need the path /, all with the same backend")
    })?;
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
