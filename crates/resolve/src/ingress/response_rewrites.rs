//! The annotations that rewrite `Location` and `Set-Cookie`.

use std::sync::Arc;

use portcullis_model::{ResponseEdit, Template};

use super::backend_tls::host_name;
use super::reader::{AnnotationReader, Setting};
use super::variables::template;

pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    session_cookie: Option<&Arc<str>>,
) -> Vec<ResponseEdit> {
    let mut setting = |name| reader.inherited(name).filter(|value| !matches!(value.text, "off" | "default"));
    let location = setting("proxy-redirect-from").zip(setting("proxy-redirect-to"));
    let cookies = [setting("proxy-cookie-path"), setting("proxy-cookie-domain")];
    let [path, domain] = cookies.map(|value| {
        let words: Vec<&str> =
            value.as_ref()?.text.split_whitespace().map(|word| word.trim_matches('"')).collect();
        pair(reader, &value?, &words)
    });
    let location = location.and_then(|(from, to)| pair(reader, &from, &[from.text, to.text]));
    let edits = [
        location.map(|(from, to)| ResponseEdit::Location(from, to)),
        path.map(|(from, to)| ResponseEdit::CookiePath(from, to)),
        domain.map(|(from, to)| ResponseEdit::CookieDomain(from, to)),
        session_cookie.and_then(|name| {
            Some(ResponseEdit::CookieAttributes(Arc::clone(name), session_attributes(reader)?))
        }),
    ];
    edits.into_iter().flatten().collect()
}

fn pair(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, words: &[&str]) -> Option<(Template, Template)> {
    let both = match words {
        [from, to] if !from.starts_with('~') => template(from, &[]).ok().zip(template(to, &[]).ok()),
        _ => None,
    };
    both.or_else(|| {
        reader.ignored(at, "it needs two texts, without a regular expression or unknown variables")
    })
}

fn session_attributes(reader: &mut AnnotationReader<'_>) -> Option<Arc<str>> {
    let domain = reader.get("session-cookie-domain").and_then(|value| {
        match host_name(value.text.trim_start_matches('.')) {
            Some(name) => Some(format!("; Domain={}", name.as_str())),
            None => reader.ignored(&value, "it is not a DNS name"),
        }
    });
    let same_site = reader.get("session-cookie-samesite").and_then(|value| {
        let mode = ["None", "Lax", "Strict"].into_iter().find(|mode| mode.eq_ignore_ascii_case(value.text));
        mode.map(|mode| format!("; SameSite={mode}"))
            .or_else(|| reader.ignored(&value, "it must be None, Lax or Strict"))
    });
    let secure = reader.is_on("session-cookie-secure", false).then(|| "; Secure".to_owned());
    let attributes: String = [domain, same_site, secure].into_iter().flatten().collect();
    (!attributes.is_empty()).then(|| attributes.into())
}
