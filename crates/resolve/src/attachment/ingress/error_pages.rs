//! Error pages, which replace responses with certain statuses: the annotation `custom-http-errors`, and the directive
//! `error_page` in snippets.
//!
//! `intercepts` says whether the pages also replace error responses of the backend, and not only those of the proxy.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::{Annotation, BackendPort, IngressBackend};
use portcullis_model::{ClusterKey, ErrorPage, ErrorPages, Filter, ProxyHeaders, UpstreamProtocol};

use super::backends::{default_backend, first_port};
use super::headers;
use super::reader::{AnnotationReader, nginx_field};
use super::snippets::{ErrorTarget, Snippet};
use crate::base::engine::Capability;

/// The error pages that the annotations ask for. There are none without `custom-http-errors`.
pub(super) fn read(reader: &mut AnnotationReader<'_>) -> ErrorPages {
    let pages = custom_pages(reader).unwrap_or_default();
    if pages.is_empty() {
        return ErrorPages { pages, intercepts: false };
    }

    let Some(disable) = reader.inherited(Annotation::DisableProxyInterceptErrors) else {
        return ErrorPages { pages, intercepts: true };
    };
    if reader.flag(&disable) != Some(true) {
        return ErrorPages { pages, intercepts: true };
    }

    // Interception is off: the backend's errors pass unchanged, and only the proxy's own errors get the pages. Envoy cannot
    // make that distinction.
    if !reader.validator.view.engine().has(Capability::LocalOnlyErrorPages) {
        reader.validator.partly_ignored(&disable.path, "with Envoy, it turns off all error pages");
        return ErrorPages { pages: Vec::new(), intercepts: false };
    }
    ErrorPages { pages, intercepts: false }
}

/// The pages of `custom-http-errors`, each with its statuses. The default backend of the Ingress serves them, or else
/// that of the class.
fn custom_pages(reader: &mut AnnotationReader<'_>) -> Option<Vec<(Vec<u16>, ErrorPage)>> {
    let value = reader.inherited(Annotation::CustomHttpErrors)?;
    let statuses = statuses(value.items())
        .or_else(|| reader.ignored(&value, "it must list statuses from 300 to 599"))?;

    let class_backend =
        reader.class.default_backend.as_ref().and_then(|service| first_port(reader.validator.view, service));
    let Some(endpoints) = default_backend(reader).or(class_backend) else {
        let problem = "its pages are empty without the Service of default-backend, or of \
                       portcullis.dev/default-backend on the class";
        reader.validator.partly_ignored(&value.path, problem);
        return Some(empty_pages(statuses));
    };

    let page =
        ErrorPage::Service(ClusterKey::new(endpoints, UpstreamProtocol::Http1), page_headers(reader.key));
    Some(vec![(statuses, page)])
}

/// Empty pages, for when there is no Service to serve error pages. They still hide the backend's own error responses,
/// which may reveal its internals.
///
/// Redirects (3xx) and authentication challenges (401, 407) are left alone, because clients need their headers.
fn empty_pages(statuses: Vec<u16>) -> Vec<(Vec<u16>, ErrorPage)> {
    let hidden = statuses.into_iter().filter(|status| *status >= 400 && !matches!(status, 401 | 407));
    hidden.map(|status| (vec![status], ErrorPage::empty(status))).collect()
}

/// The headers that ingress-nginx sends with the request for an error page, except those about the backend.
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

/// The headers that tell the service for error pages which backend failed.
fn backend_headers(backend: &IngressBackend) -> ProxyHeaders {
    let IngressBackend::Service(name, port) = backend else { return ProxyHeaders::default() };
    let port = match port {
        BackendPort::Number(number) => number.to_string(),
        BackendPort::Name(name) => name.to_string(),
    };
    headers::fixed(&[("x-service-name", name), ("x-service-port", &port)])
}

/// Adds the headers that name a rule's backend to the rule's requests for error pages.
pub(super) fn add_backend_headers(filters: &mut [Filter], backend: &IngressBackend) {
    for filter in filters {
        let Filter::ErrorPages(pages) = filter else { continue };
        for (_, page) in &mut Arc::make_mut(pages).pages {
            if let ErrorPage::Service(_, headers) = page {
                headers.0.extend(backend_headers(backend).0);
            }
        }
    }
}

/// The filter for requests that go to the Service of `default-backend` because `backend` is unresolved or has no
/// endpoints. Its headers ask that Service for a 503 page. Without `X-Code`, the Service would respond with 404.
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

/// Parses statuses that can have an error page. `None` if any text is not a status from 300 to 599.
pub(super) fn statuses<'t>(texts: impl Iterator<Item = &'t str>) -> Option<Vec<u16>> {
    texts.map(|text| text.parse().ok().filter(|status| (300..600).contains(status))).collect()
}

/// The error page filter of a location (nginx's block for one path). The pages of the location's snippet come first, or
/// those of the server snippet if the location has none. The pages of the annotations, `annotation_pages`, follow.
///
/// `None` if there are no pages, or if a page names a location that does not exist.
pub(super) fn filter(
    reader: &mut AnnotationReader<'_>,
    annotation_pages: &ErrorPages,
    location: &Snippet,
    server: &Snippet,
) -> Option<Filter> {
    let mut pages = Vec::new();
    let snippet_pages =
        if location.error_pages.is_empty() { &server.error_pages } else { &location.error_pages };
    for (statuses, target) in snippet_pages {
        let block = match target {
            ErrorTarget::Redirect(redirect) => vec![redirect.clone()],
            ErrorTarget::Named(name) => {
                let Some(block) = server.named_locations.get(name) else {
                    let problem =
                        format_args!("error pages have no effect: no server-snippet has the location {name}");
                    reader.validator.partly_ignored(&nginx_field(Annotation::ConfigurationSnippet), problem);
                    return None;
                };
                block.clone()
            }
        };
        pages.push((statuses.clone(), ErrorPage::Directives(block)));
    }
    pages.extend(annotation_pages.pages.iter().cloned());
    if pages.is_empty() {
        return None;
    }

    let intercepts =
        location.intercepts_errors.or(server.intercepts_errors).unwrap_or(annotation_pages.intercepts);
    Some(Filter::ErrorPages(Arc::new(ErrorPages { pages, intercepts })))
}
