//! The responses that an Ingress gives itself: redirects, and nginx's `return`.

use portcullis_model::{Action, CustomResponse, FormatString, HeaderMutations, HeaderName, ResponseBody};

use super::headers::read_template;
use super::reader::{AnnotationReader, Setting};

pub(super) const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];

/// The redirect that the annotations ask for, if any.
pub(super) fn redirect(reader: &mut AnnotationReader<'_>) -> Option<Action> {
    let (url, code, default) = match reader.get("temporal-redirect") {
        Some(url) => (url, reader.get("temporal-redirect-code"), 302),
        None => (reader.get("permanent-redirect")?, reader.get("permanent-redirect-code"), 301),
    };
    let status = code.and_then(|code| redirect_status(reader, &code)).unwrap_or(default);
    respond(reader, &url, status, Some(url.text))
}

pub(super) fn redirect_status(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<u16> {
    let status = value.text.parse().ok().filter(|status| REDIRECT_STATUSES.contains(status));
    status.or_else(|| reader.ignored(value, "it is not the status of a redirect"))
}

/// `text` is the Location of a redirect, and otherwise the body.
pub(super) fn respond(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    status: u16,
    text: Option<&str>,
) -> Option<Action> {
    let mut response = CustomResponse {
        status: Some(status),
        content_type: None,
        headers: HeaderMutations::default(),
        body: None,
    };
    match text {
        Some(url) if REDIRECT_STATUSES.contains(&status) => {
            response.headers.set.push((HeaderName::new("location")?, format(reader, at, url)?));
        }
        Some(text) if text.contains('$') => {
            response.body = Some(ResponseBody::Text(format(reader, at, text)?));
        }
        text => response.body = text.map(|text| ResponseBody::Binary(text.into())),
    }
    Some(Action::Respond(Box::new(response)))
}

fn format(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, text: &str) -> Option<FormatString> {
    read_template(reader, at, text)?
        .to_format()
        .or_else(|| reader.invalid(at, "one of its variables is not supported in a response"))
}

/// Whether nginx takes a target for a URL to redirect to.
pub(super) fn is_url(text: &str) -> bool {
    ["http://", "https://", "$scheme"].iter().any(|start| text.starts_with(start))
}
