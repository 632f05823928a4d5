//! `custom-http-errors`, and the `error_page` of snippets.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::{Annotation, BackendPort, IngressBackend};
use portcullis_model::{ClusterKey, ErrorPage, ErrorPages, Filter, ProxyHeaders, UpstreamProtocol};

use super::backends::{default_backend, first_port};
use super::headers;
use super::reader::{AnnotationReader, nginx_field};
use super::snippets::{ErrorTarget, Snippet};
use crate::base::engine::Capability;

/// The pages of the annotations. There are none without `custom-http-errors`.
pub(super) fn read(reader: &mut AnnotationReader<'_>) -> ErrorPages {
    let pages = custom_pages(reader).unwrap_or_default();
    if pages.is_empty() {
        return ErrorPages { pages, intercepts: false };
    }
    let disabled = reader.inherited(Annotation::DisableProxyInterceptErrors);
    match disabled.filter(|value| reader.flag(value) == Some(true)) {
        Some(value) if !reader.validator.view.engine().has(Capability::LocalOnlyErrorPages) => {
            reader.validator.partly_ignored(&value.path, "with Envoy, it turns off all error pages");
            ErrorPages { pages: Vec::new(), intercepts: false }
        }
        disabled => ErrorPages { pages, intercepts: disabled.is_none() },
    }
}

fn custom_pages(reader: &mut AnnotationReader<'_>) -> Option<Vec<(Vec<u16>, ErrorPage)>> {
    let value = reader.inherited(Annotation::CustomHttpErrors)?;
    let statuses = statuses(value.items())
        .or_else(|| reader.ignored(&value, "it must list statuses from 300 to 599"))?;
    let of_class =
        reader.class.default_backend.as_ref().and_then(|service| first_port(reader.validator.view, service));
    let Some(endpoints) = default_backend(reader).or(of_class) else {
        let problem = "its pages are empty without the Service of default-backend, or of \
                       portcullis.dev/default-backend on the class";
        reader.validator.partly_ignored(&value.path, problem);
        return Some(empty_pages(statuses));
    };
    let page =
        ErrorPage::Service(ClusterKey::new(endpoints, UpstreamProtocol::Http1), page_headers(reader.key));
    Some(vec![(statuses, page)])
}

/// Pages that hide those of the backend, which may show its internals. Redirects and challenges need their headers, and stay.
fn empty_pages(statuses: Vec<u16>) -> Vec<(Vec<u16>, ErrorPage)> {
    let is_hidden = |status: &u16| *status >= 400 && !matches!(status, 401 | 407);
    statuses.into_iter().filter(is_hidden).map(|status| (vec![status], ErrorPage::empty(status))).collect()
}

fn page_headers(ingress: &ObjectKey) -> ProxyHeaders {
    headers::fixed(&[
        ("x-format", "$http_accept"),
        ("x-original-uri", "$request_uri"),
        ("x-request-id", "$req_id"),
        ("x-forwarded-for", "$remote_addr"),
        ("x-namespace", &ingress.namespace),
        ("x-ingress-name", &ingress.name),
    ])
}

fn backend_headers(backend: &IngressBackend) -> ProxyHeaders {
    let IngressBackend::Service(name, port) = backend else { return ProxyHeaders::default() };
    let port = match port {
        BackendPort::Number(number) => number.to_string(),
        BackendPort::Name(name) => name.to_string(),
    };
    headers::fixed(&[("x-service-name", name), ("x-service-port", &port)])
}

/// Has a rule's requests for error pages name its backend.
pub(super) fn name_backend(filters: &mut [Filter], backend: &IngressBackend) {
    for filter in filters {
        let Filter::ErrorPages(pages) = filter else { continue };
        for (_, page) in &mut Arc::make_mut(pages).pages {
            if let ErrorPage::Service(_, headers) = page {
                headers.0.extend(backend_headers(backend).0);
            }
        }
    }
}

/// Tells `default-backend` that it stands in for a backend without endpoints. Without `X-Code` it would respond 404.
pub(super) fn outage_headers(ingress: &ObjectKey, backend: &IngressBackend) -> Filter {
    let mut headers = headers::fixed(&[
        ("x-code", "503"),
        ("x-format", "$http_accept"),
        ("x-namespace", &ingress.namespace),
        ("x-ingress-name", &ingress.name),
    ]);
    headers.0.extend(backend_headers(backend).0);
    Filter::ProxyHeaders(Arc::new(headers))
}

pub(super) fn statuses<'t>(texts: impl Iterator<Item = &'t str>) -> Option<Vec<u16>> {
    texts.map(|text| text.parse().ok().filter(|status| (300..600).contains(status))).collect()
}

/// The filter of a location: the pages of its snippet, or else of the server's, and then `own`.
pub(super) fn filter(
    reader: &mut AnnotationReader<'_>,
    own: &ErrorPages,
    location: &Snippet,
    server: &Snippet,
) -> Option<Filter> {
    let mut pages = Vec::new();
    let of_snippet =
        if location.error_pages.is_empty() { &server.error_pages } else { &location.error_pages };
    for (statuses, target) in of_snippet {
        let block = match target {
            ErrorTarget::Redirect(redirect) => vec![redirect.clone()],
            ErrorTarget::Named(name) => server.named_locations.get(name).cloned().or_else(|| {
                let problem =
                    format_args!("error pages have no effect: no server-snippet has the location {name}");
                reader.validator.partly_ignored(&nginx_field(Annotation::ConfigurationSnippet), problem);
                None
            })?,
        };
        pages.push((statuses.clone(), ErrorPage::Directives(block)));
    }
    pages.extend(own.pages.iter().cloned());
    let intercepts = location.intercepts_errors.or(server.intercepts_errors).unwrap_or(own.intercepts);
    (!pages.is_empty()).then(|| Filter::ErrorPages(Arc::new(ErrorPages { pages, intercepts })))
}
