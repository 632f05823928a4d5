//! Changes of a response's headers.

use portcullis_http1::Fields;
use portcullis_model::{ResponseEdit, Template};

use crate::filter::Stop;

pub(super) fn apply(
    edit: &ResponseEdit,
    headers: &mut Fields,
    expand: &mut impl FnMut(&Template) -> Result<Vec<u8>, Stop>,
) -> Result<(), Stop> {
    let mut text = |template| expand(template).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    match edit {
        ResponseEdit::Set(name, value) | ResponseEdit::Add(name, value) => {
            let (name, value) = (name.as_str().as_bytes(), text(value)?);
            if matches!(edit, ResponseEdit::Set(..)) {
                headers.remove(name);
            }
            if !value.is_empty() {
                headers.push(name, value.trim().as_bytes());
            }
        }
        ResponseEdit::Location(from, to) => {
            let (from, to) = (text(from)?, text(to)?);
            let replace = |url: &str| Some(format!("{to}{}", url.strip_prefix(&from)?));
            change(headers, "location", replace);
            change(headers, "refresh", |value| with_attribute(value, "url", replace));
        }
        ResponseEdit::CookiePath(from, to) => {
            let (from, to) = (text(from)?, text(to)?);
            let replace = |path: &str| Some(format!("{to}{}", path.strip_prefix(&from)?));
            change(headers, "set-cookie", |cookie| with_attribute(cookie, "path", replace));
        }
        ResponseEdit::CookieDomain(from, to) => {
            let (from, to) = (text(from)?, text(to)?);
            let is_same = |domain: &str| {
                domain.trim_start_matches('.').eq_ignore_ascii_case(from.trim_start_matches('.'))
            };
            let replace = |domain: &str| is_same(domain).then(|| to.clone());
            change(headers, "set-cookie", |cookie| with_attribute(cookie, "domain", replace));
        }
        ResponseEdit::CookieAttributes(name, attributes) => change(headers, "set-cookie", |cookie| {
            cookie.strip_prefix(&**name)?.starts_with('=').then(|| format!("{cookie}{attributes}"))
        }),
    }
    Ok(())
}

/// Replaces the values of a header for which `replace` has a result.
fn change(headers: &mut Fields, name: &str, replace: impl Fn(&str) -> Option<String>) {
    let replaced = |value: &[u8]| {
        str::from_utf8(value).ok().and_then(&replace).map_or_else(|| value.to_vec(), Vec::from)
    };
    let values: Vec<Vec<u8>> = headers.get_all(name.as_bytes()).map(replaced).collect();
    headers.remove(name.as_bytes());
    for value in values {
        headers.push(name.as_bytes(), &value);
    }
}

/// A value of the form `first; name=value; …`, with one attribute replaced.
fn with_attribute(text: &str, name: &str, replace: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut parts: Vec<String> = text.split(';').map(str::to_owned).collect();
    parts.iter_mut().skip(1).find_map(|part| {
        let (key, value) = part.split_once('=').filter(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        *part = format!("{key}={}", replace(value.trim())?);
        Some(())
    })?;
    Some(parts.join(";"))
}
