//! Responses, each with the same security headers.

use askama::Template;
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;

pub(crate) type Response = http::Response<Vec<u8>>;

pub(crate) const CSS: &str = "text/css; charset=utf-8";
pub(crate) const JAVASCRIPT: &str = "text/javascript; charset=utf-8";
pub(crate) const SVG: &str = "image/svg+xml";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";

/// The Content-Security-Policy, which allows nothing inline and nothing from elsewhere. Trusted Types also keep the
/// script from parsing a string as HTML.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// A response with this body, and with the security headers. All other responses are built by this function.
pub(crate) fn text(status: StatusCode, content_type: &'static str, body: impl Into<Vec<u8>>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, SECURITY_POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        (CACHE_CONTROL, "no-store"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

pub(crate) fn html(status: StatusCode, page: &impl Template) -> Response {
    page.render().map_or_else(|error| internal_error(&error), |body| text(status, HTML, body))
}

pub(crate) fn json(value: &impl Serialize) -> Response {
    serde_json::to_vec(value)
        .map_or_else(|error| internal_error(&error), |body| text(StatusCode::OK, "application/json", body))
}

pub(crate) fn redirect(location: &'static str) -> Response {
    let mut response = text(StatusCode::FOUND, TEXT, format!("{location}\n"));
    response.headers_mut().insert(LOCATION, HeaderValue::from_static(location));
    response
}

fn internal_error(error: &impl std::error::Error) -> Response {
    text(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("cannot render the response: {error}\n"))
}
