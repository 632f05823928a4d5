//! Applies the changes that ingress-nginx directives make to a response's headers: setting and adding headers, and rewriting
//! redirects and cookies.

use portcullis_http1::{Fields, RequestHead};
use portcullis_model::{FormatString, Reason, ResponseEdit, Template, ValuePattern};

use crate::filter::Stop;
use crate::variables::Variables;

/// Applies edits to one response. All of them together may add at most [`FormatString::MAX_EXPANSION_BYTES`].
pub(super) struct ResponseEditor<'r> {
    variables: &'r Variables,
    request: &'r RequestHead,
    bytes_left: usize,
}

impl<'r> ResponseEditor<'r> {
    pub(super) fn new(variables: &'r Variables, request: &'r RequestHead) -> Self {
        ResponseEditor { variables, request, bytes_left: FormatString::MAX_EXPANSION_BYTES }
    }

    pub(super) fn apply(&mut self, edit: &ResponseEdit, headers: &mut Fields) -> Result<(), Stop> {
        match edit {
            ResponseEdit::Set(name, value) | ResponseEdit::Add(name, value) => {
                let name = name.as_str().as_bytes();
                let value = self.expand(value)?;
                if matches!(edit, ResponseEdit::Set(..)) {
                    headers.remove(name);
                }
                if !value.is_empty() {
                    headers.push(name, value.trim().as_bytes());
                }
                Ok(())
            }
            ResponseEdit::Location(from, to) => {
                replace_values(headers, "location", |url| self.replace(url, from, to))?;
                replace_values(headers, "refresh", |value| {
                    with_replaced_attribute(value, "url", |url| self.replace(url, from, to))
                })
            }
            ResponseEdit::CookiePath(from, to) => replace_values(headers, "set-cookie", |cookie| {
                with_replaced_attribute(cookie, "path", |path| self.replace(path, from, to))
            }),
            ResponseEdit::CookieDomain(from, to) => replace_values(headers, "set-cookie", |cookie| {
                with_replaced_attribute(cookie, "domain", |domain| self.replace_domain(domain, from, to))
            }),
            ResponseEdit::CookieAttributes(name, attributes) => {
                replace_values(headers, "set-cookie", |cookie| {
                    let is_named = cookie.strip_prefix(&**name).is_some_and(|rest| rest.starts_with('='));
                    Ok(is_named.then(|| format!("{cookie}{attributes}")))
                })
            }
        }
    }

    /// Expands a template, and counts the result against the limit.
    fn expand(&mut self, template: &Template) -> Result<String, Stop> {
        let text = self.variables.expand(template, self.request)?;
        let left = self.bytes_left.checked_sub(text.len());
        self.bytes_left = left.ok_or(Stop::Error { status: 500, reason: Reason::HeadTooLarge })?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// The new value, if `value` matches `from`. If `from` is a plain text, it must be a prefix of the value, and only that prefix
    /// is replaced. If it is a regular expression, the whole value is replaced.
    fn replace(&mut self, value: &str, from: &ValuePattern, to: &Template) -> Result<Option<String>, Stop> {
        let kept = match from {
            ValuePattern::Text(start) => value.strip_prefix(&self.expand(start)?),
            ValuePattern::Matching(pattern) if self.variables.capture(pattern, value.as_bytes())? => Some(""),
            ValuePattern::Matching(_) => None,
        };
        let Some(kept) = kept else { return Ok(None) };
        Ok(Some(self.expand(to)? + kept))
    }

    /// A cookie's new domain, if `domain` matches `from`. If `from` is a plain text, it must equal the whole domain, ignoring case
    /// and leading dots.
    fn replace_domain(
        &mut self,
        domain: &str,
        from: &ValuePattern,
        to: &Template,
    ) -> Result<Option<String>, Stop> {
        let domain = domain.trim_start_matches('.');
        let ValuePattern::Text(name) = from else { return self.replace(domain, from, to) };
        let is_same = domain.eq_ignore_ascii_case(self.expand(name)?.trim_start_matches('.'));
        if is_same { Ok(Some(self.expand(to)?)) } else { Ok(None) }
    }
}

/// Replaces the values of a header for which `replace` has a result.
fn replace_values(
    headers: &mut Fields,
    name: &str,
    mut replace: impl FnMut(&str) -> Result<Option<String>, Stop>,
) -> Result<(), Stop> {
    let mut values: Vec<Vec<u8>> = Vec::new();
    for value in headers.get_all(name.as_bytes()) {
        let replacement = match str::from_utf8(value) {
            Ok(text) => replace(text)?,
            Err(_) => None,
        };
        values.push(replacement.map_or_else(|| value.to_vec(), Vec::from));
    }

    headers.remove(name.as_bytes());
    for value in values {
        headers.push(name.as_bytes(), &value);
    }
    Ok(())
}

/// Takes a value of the form `first; name=value; …`, and replaces the first attribute `name` for which `replace` has a
/// result. `None` if there is none.
fn with_replaced_attribute(
    text: &str,
    name: &str,
    mut replace: impl FnMut(&str) -> Result<Option<String>, Stop>,
) -> Result<Option<String>, Stop> {
    let mut parts: Vec<String> = text.split(';').map(str::to_owned).collect();
    for part in parts.iter_mut().skip(1) {
        let Some((key, value)) = part.split_once('=') else { continue };
        if key.trim().eq_ignore_ascii_case(name)
            && let Some(value) = replace(value.trim())?
        {
            *part = format!("{key}={value}");
            return Ok(Some(parts.join(";")));
        }
    }
    Ok(None)
}
