//! `custom-http-errors`, and the `error_page` of snippets.

use std::sync::Arc;

use portcullis_api::ingress::Annotation;
use portcullis_model::{ClusterKey, ErrorPage, ErrorPages, Filter, UpstreamProtocol};

use super::backends::{default_backend, first_port};
use super::headers;
use super::reader::{AnnotationReader, nginx_field};
use super::snippets::{ErrorTarget, Snippet};

/// The page of the annotations. It has none without `custom-http-errors`.
pub(super) fn read(reader: &mut AnnotationReader<'_>) -> ErrorPages {
    let page = service_page(reader);
    let disabled = page.as_ref().and_then(|_| reader.inherited(Annotation::DisableProxyInterceptErrors));
    match disabled.filter(|value| reader.flag(value) == Some(true)) {
        Some(value) if reader.validator.view.engine().is_envoy() => {
            reader.validator.partly_ignored(&value.path, "with Envoy, it turns off all error pages");
            ErrorPages { pages: Vec::new(), intercepts: false }
        }
        disabled => {
            ErrorPages { intercepts: page.is_some() && disabled.is_none(), pages: Vec::from_iter(page) }
        }
    }
}

fn service_page(reader: &mut AnnotationReader<'_>) -> Option<(Vec<u16>, ErrorPage)> {
    let value = reader.inherited(Annotation::CustomHttpErrors)?;
    let statuses = statuses(value.items())
        .or_else(|| reader.ignored(&value, "it must list statuses from 300 to 599"))?;
    let of_class =
        reader.class.default_backend.as_ref().and_then(|service| first_port(reader.validator.view, service));
    let endpoints = default_backend(reader).or(of_class).or_else(|| {
        reader.ignored(
            &value,
            "it needs the Service of default-backend, or of portcullis.dev/default-backend on the class",
        )
    })?;
    let headers = headers::fixed(&[
        ("x-format", "$http_accept"),
        ("x-original-uri", "$request_uri"),
        ("x-request-id", "$req_id"),
        ("x-forwarded-for", "$remote_addr"),
        ("x-namespace", &reader.key.namespace),
        ("x-ingress-name", &reader.key.name),
    ]);
    Some((statuses, ErrorPage::Service(ClusterKey::new(endpoints, UpstreamProtocol::Http1), headers)))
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
    for (statuses, target) in
        if location.error_pages.is_empty() { &server.error_pages } else { &location.error_pages }
    {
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
