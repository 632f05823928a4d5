//! The responses that an Ingress gives without asking a backend: redirects, and nginx's `return`.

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

/// The redirect that the annotations ask for, if any. `temporal-redirect` takes precedence over `permanent-redirect`.
pub(super) fn redirect(reader: &mut AnnotationReader<'_>) -> Option<Action> {
    if let Some(url) = reader.get(Annotation::TemporalRedirect) {
        let status = annotated_status(reader, Annotation::TemporalRedirectCode).unwrap_or(302);
        return redirect_to(reader, &url, status, url.text);
    }

    let url = reader.get(Annotation::PermanentRedirect)?;
    let status = annotated_status(reader, Annotation::PermanentRedirectCode).unwrap_or(301);
    redirect_to(reader, &url, status, url.text)
}

fn annotated_status(reader: &mut AnnotationReader<'_>, annotation: Annotation) -> Option<u16> {
    let value = reader.get(annotation)?;
    redirect_status(reader, &value)
}

/// The snippet for the path `/` that redirects to `app-root`. The annotation protects nothing, so a value that cannot be
/// used is only a warning.
pub(super) fn app_root(reader: &mut AnnotationReader<'_>) -> Option<Snippet> {
    let value = reader.get(Annotation::AppRoot)?;
    if !value.text.starts_with('/') {
        return reader.ignored(&value, "it must start with /");
    }

    // No regular expression has matched when this redirect is made, so the groups `$1` to `$9` are empty.
    let mut url = format!("$scheme://$http_host{}", value.text);
    for group in Substitution::GROUP_NAMES {
        url = url.replace(&format!("${group}"), "");
    }
    let url = match variables::parse_for_ingress(reader, &url) {
        Ok(url) => url,
        Err(error) => return reader.ignored(&value, error),
    };

    if let Some(action) = fixed_response(302, &url) {
        return Some(Snippet { action: Some(action), ..Snippet::default() });
    }

    // The URL has a variable that a fixed response cannot have, so it needs a `return` directive. Even that cannot
    // provide a `Variable` part, which gets its value from the other directives of a snippet.
    if url.0.iter().any(|part| matches!(part, TemplatePart::Variable(_))) {
        return reader.ignored(&value, "one of its variables is supported only in a snippet");
    }
    if !reader.validator.view.engine().has(Capability::AllNginxVariables) {
        return reader.ignored(&value, "only the native engine supports one of its variables");
    }
    Some(Snippet { directives: vec![Directive::Return(302, url)], ..Snippet::default() })
}

/// Parses the status of a redirect. `None` after warning of any other value.
pub(super) fn redirect_status(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<u16> {
    let status = value.text.parse().ok().filter(|status| Directive::REDIRECT_STATUSES.contains(status));
    status.or_else(|| reader.ignored(value, "it is not the status of a redirect"))
}

/// The response that redirects to `url`, which may have variables. `None` after reporting an error in `setting`.
pub(super) fn redirect_to(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    status: u16,
    url: &str,
) -> Option<Action> {
    let url = read_template(reader, setting, url)?;
    fixed_response(status, &url)
        .or_else(|| reader.invalid(setting, "one of its variables is supported only in a snippet"))
}

/// A response that the rule can give as its action, without running a `return` directive. `text` is the `Location` of a
/// redirect, and otherwise the body.
///
/// `None` if `text` has a variable that cannot be written as one of Envoy's command operators (such as `%REQ(:path)%`).
/// Those operators are the only variables that an action can hold.
pub(super) fn fixed_response(status: u16, text: &Template) -> Option<Action> {
    let mut response = CustomResponse {
        status: Some(status),
        content_type: None,
        headers: HeaderMutations::default(),
        body: None,
    };
    if text.0.is_empty() {
        return Some(Action::Respond(Box::new(response)));
    }

    if Directive::REDIRECT_STATUSES.contains(&status) {
        response.headers.set.push((HeaderName::new("location")?, text.to_format()?));
    } else if let Some(literal) = text.to_text() {
        response.body = Some(ResponseBody::Binary(literal.into()));
    } else {
        response.body = Some(ResponseBody::Text(text.to_format()?));
    }
    Some(Action::Respond(Box::new(response)))
}

/// Whether nginx treats the target of a `rewrite` or `return` as a URL to redirect to, and not as a path.
pub(super) fn is_url(text: &str) -> bool {
    ["http://", "https://", "$scheme"].iter().any(|start| text.starts_with(start))
}
