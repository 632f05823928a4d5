//! The annotations that rewrite `Location` and `Set-Cookie`.

use std::sync::Arc;

use portcullis_api::ingress::Annotation;
use portcullis_model::{Directive, ResponseEdit, Substitution, Template, ValuePattern};

use super::backend_tls::host_name;
use super::paths::capturing;
use super::reader::{AnnotationReader, Setting};
use super::variables::template;
use crate::base::engine::Capability;

pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    session_cookie: Option<&Arc<str>>,
) -> Vec<ResponseEdit> {
    let mut edits = Vec::new();
    let from = setting(reader, Annotation::ProxyRedirectFrom);
    let to = setting(reader, Annotation::ProxyRedirectTo);
    if let Some((from, to)) = from.zip(to) {
        edits.extend(replacement(reader, &from, &[from.text, to.text], ResponseEdit::Location));
    }
    edits.extend(cookie_edit(reader, Annotation::ProxyCookiePath, ResponseEdit::CookiePath));
    edits.extend(cookie_edit(reader, Annotation::ProxyCookieDomain, ResponseEdit::CookieDomain));
    if let Some(name) = session_cookie
        && let Some(attributes) = session_attributes(reader)
    {
        edits.push(ResponseEdit::CookieAttributes(Arc::clone(name), attributes));
    }
    edits
}

/// A setting, unless it asks for no rewrite.
fn setting<'a>(reader: &mut AnnotationReader<'a>, annotation: Annotation) -> Option<Setting<'a>> {
    reader.inherited(annotation).filter(|value| !matches!(value.text, "off" | "default"))
}

/// The edit of a setting that has both the text and its replacement.
fn cookie_edit(
    reader: &mut AnnotationReader<'_>,
    annotation: Annotation,
    edit: NewEdit,
) -> Option<ResponseEdit> {
    let value = setting(reader, annotation)?;
    let words: Vec<&str> = value.text.split_whitespace().map(|word| word.trim_matches('"')).collect();
    replacement(reader, &value, &words, edit)
}

type NewEdit = fn(ValuePattern, Template) -> ResponseEdit;

fn replacement(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    words: &[&str],
    edit: NewEdit,
) -> Option<ResponseEdit> {
    let both = match *words {
        [from, to] => arguments(from, to),
        _ => None,
    };
    let (from, to) = both.or_else(|| {
        reader.ignored(
            at,
            "it needs a text or a regular expression, and a replacement without unknown variables",
        )
    })?;
    let edit = edit(from, to);
    if !reader.validator.view.engine().has(Capability::AllNginxVariables)
        && !Directive::Response(edit.clone()).is_basic_edit()
    {
        return reader.ignored(at, "only the native engine supports its regular expression or its variables");
    }
    Some(edit)
}

fn arguments(from: &str, to: &str) -> Option<(ValuePattern, Template)> {
    let Some(expression) = from.strip_prefix('~') else {
        return Some((ValuePattern::Text(template(from, &[]).ok()?), template(to, &[]).ok()?));
    };
    let pattern = capturing(expression.trim_start_matches('*'), expression.starts_with('*')).ok()?;
    let groups = Substitution::GROUP_NAMES.map(Arc::from);
    Some((ValuePattern::Matching(pattern), template(to, &groups).ok()?))
}

/// The attributes of the session cookie that its filter does not write, each after a semicolon.
pub(super) fn session_attributes(reader: &mut AnnotationReader<'_>) -> Option<Arc<str>> {
    let domain = reader.get(Annotation::SessionCookieDomain).and_then(|value| {
        match host_name(value.text.trim_start_matches('.')) {
            Some(name) => Some(format!("; Domain={}", name.as_str())),
            None => reader.ignored(&value, "it is not a DNS name"),
        }
    });
    let same_site = reader.get(Annotation::SessionCookieSamesite).and_then(|value| {
        let mode = ["None", "Lax", "Strict"].into_iter().find(|mode| mode.eq_ignore_ascii_case(value.text));
        mode.map(|mode| format!("; SameSite={mode}"))
            .or_else(|| reader.ignored(&value, "it must be None, Lax or Strict"))
    });
    let secure = reader.is_on(Annotation::SessionCookieSecure, false).then(|| "; Secure".to_owned());
    let attributes: String = [domain, same_site, secure].into_iter().flatten().collect();
    (!attributes.is_empty()).then(|| attributes.into())
}
