//! The responses that an Ingress gives itself: redirects, and nginx's `return`.

use portcullis_api::ingress::Annotation;
use portcullis_model::{
    Action, CustomResponse, Directive, HeaderMutations, HeaderName, ResponseBody, Substitution, Template,
    TemplatePart,
};

use super::headers::read_template;
use super::reader::{AnnotationReader, Setting};
use super::snippets::Snippet;
use super::variables;
use crate::base::engine::Capability;

/// The redirect that the annotations ask for, if any.
pub(super) fn redirect(reader: &mut AnnotationReader<'_>) -> Option<Action> {
    let (url, code, default) = match reader.get(Annotation::TemporalRedirect) {
        Some(url) => (url, reader.get(Annotation::TemporalRedirectCode), 302),
        None => {
            (reader.get(Annotation::PermanentRedirect)?, reader.get(Annotation::PermanentRedirectCode), 301)
        }
    };
    let status = code.and_then(|code| redirect_status(reader, &code)).unwrap_or(default);
    redirect_to(reader, &url, status, url.text)
}

/// What `app-root` makes of the path `/`. It protects nothing, so a value that cannot be used is a warning.
pub(super) fn app_root(reader: &mut AnnotationReader<'_>) -> Option<Snippet> {
    let value = reader.get(Annotation::AppRoot)?;
    if !value.text.starts_with('/') {
        return reader.ignored(&value, "it must start with /");
    }
    // No expression has matched by then, so the groups are empty.
    let mut url = format!("$scheme://$http_host{}", value.text);
    for group in Substitution::GROUP_NAMES {
        url = url.replace(&format!("${group}"), "");
    }
    let url = match variables::of_ingress(reader, &url) {
        Ok(url) => url,
        Err(error) => return reader.ignored(&value, error),
    };
    if let Some(action) = fixed_response(302, &url) {
        return Some(Snippet { action: Some(action), ..Snippet::default() });
    }
    if url.0.iter().any(|part| matches!(part, TemplatePart::Variable(_))) {
        return reader.ignored(&value, "one of its variables is supported only in a snippet");
    }
    if !reader.validator.view.engine().has(Capability::AllNginxVariables) {
        return reader.ignored(&value, "only the native engine supports one of its variables");
    }
    Some(Snippet { directives: vec![Directive::Return(302, url)], ..Snippet::default() })
}

pub(super) fn redirect_status(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<u16> {
    let status = value.text.parse().ok().filter(|status| Directive::REDIRECT_STATUSES.contains(status));
    status.or_else(|| reader.ignored(value, "it is not the status of a redirect"))
}

pub(super) fn redirect_to(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    status: u16,
    url: &str,
) -> Option<Action> {
    fixed_response(status, &read_template(reader, at, url)?)
        .or_else(|| reader.invalid(at, "one of its variables is supported only in a snippet"))
}

/// `text` is the Location of a redirect, and otherwise the body. `None` if it has a variable without a command operator.
pub(super) fn fixed_response(status: u16, text: &Template) -> Option<Action> {
    let mut response = CustomResponse {
        status: Some(status),
        content_type: None,
        headers: HeaderMutations::default(),
        body: None,
    };
    match text.to_text() {
        _ if text.0.is_empty() => {}
        _ if Directive::REDIRECT_STATUSES.contains(&status) => {
            response.headers.set.push((HeaderName::new("location")?, text.to_format()?));
        }
        Some(text) => response.body = Some(ResponseBody::Binary(text.into())),
        None => response.body = Some(ResponseBody::Text(text.to_format()?)),
    }
    Some(Action::Respond(Box::new(response)))
}

/// Whether nginx takes a target for a URL to redirect to.
pub(super) fn is_url(text: &str) -> bool {
    ["http://", "https://", "$scheme"].iter().any(|start| text.starts_with(start))
}
