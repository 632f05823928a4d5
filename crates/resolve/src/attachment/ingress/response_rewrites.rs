//! The annotations that rewrite `Location` and `Set-Cookie`.

use std::sync::Arc;

use portcullis_api::ingress::Annotation;
use portcullis_model::{Directive, ResponseEdit, Substitution, Template, ValuePattern};

use super::backend_tls::host_name;
use super::paths::capturing;
use super::reader::{AnnotationReader, Setting};
use super::variables::template;

pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    session_cookie: Option<&Arc<str>>,
) -> Vec<ResponseEdit> {
    let mut setting = |name| reader.inherited(name).filter(|value| !matches!(value.text, "off" | "default"));
    let location = setting(Annotation::ProxyRedirectFrom).zip(setting(Annotation::ProxyRedirectTo));
    let cookies = [setting(Annotation::ProxyCookiePath), setting(Annotation::ProxyCookieDomain)];
    let [path, domain] = cookies.map(|value| {
        let words = value.as_ref()?.text.split_whitespace().map(|word| word.trim_matches('"')).collect();
        Some((value?, words))
    });
    let location = location.map(|(from, to)| {
        let words = vec![from.text, to.text];
        (from, words)
    });
    let mut rewrite = |setting: Option<(Setting<'_>, Vec<&str>)>, edit| {
        setting.and_then(|(at, words)| replacement(reader, &at, &words, edit))
    };
    let edits = [
        rewrite(location, ResponseEdit::Location as NewEdit),
        rewrite(path, ResponseEdit::CookiePath),
        rewrite(domain, ResponseEdit::CookieDomain),
        session_cookie.and_then(|name| {
            Some(ResponseEdit::CookieAttributes(Arc::clone(name), session_attributes(reader)?))
        }),
    ];
    edits.into_iter().flatten().collect()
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
    if reader.validator.view.engine().is_envoy() && !Directive::Response(edit.clone()).is_basic_edit() {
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

fn session_attributes(reader: &mut AnnotationReader<'_>) -> Option<Arc<str>> {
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
