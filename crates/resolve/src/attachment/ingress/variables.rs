//! Strings with nginx's variables, of which a closed list is known.

use std::sync::Arc;

use portcullis_model::{HeaderName, Template, TemplatePart};

use super::geo_ip;

/// The most variables in one string.
const MAX_VARIABLES: usize = 32;

/// Why a string cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TemplateError {
    #[error("the variable ${0} is not supported")]
    Unknown(String),
    #[error("it has control characters")]
    ControlCharacter,
    #[error("it has more than {MAX_VARIABLES} variables")]
    TooManyVariables,
}

/// `declared` are the variables that snippets set.
pub(super) fn template(text: &str, declared: &[Arc<str>]) -> Result<Template, TemplateError> {
    if text.contains(|c: char| c.is_ascii_control() && c != '\t') {
        return Err(TemplateError::ControlCharacter);
    }
    if text.matches('$').count() > MAX_VARIABLES {
        return Err(TemplateError::TooManyVariables);
    }
    let literal = |text: &str| (!text.is_empty()).then(|| TemplatePart::Text(text.into()));
    let mut pieces = text.split('$');
    let mut parts = Vec::from_iter(pieces.next().and_then(literal));
    for (name, rest) in pieces.map(split_variable) {
        let own = || {
            declared.iter().find(|own| own.eq_ignore_ascii_case(name)).cloned().map(TemplatePart::Variable)
        };
        let part = variable(&name.to_ascii_lowercase()).or_else(own);
        parts.push(part.ok_or_else(|| TemplateError::Unknown(name.to_owned()))?);
        parts.extend(literal(rest));
    }
    Ok(Template(parts))
}

/// The name at the start of what follows a `$`, and the rest. That of a group is one digit.
pub(super) fn split_variable(text: &str) -> (&str, &str) {
    let end = if text.starts_with(|c: char| c.is_ascii_digit()) {
        Some(1)
    } else {
        text.find(|c| !is_name_character(c))
    };
    let braced = text.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    braced.or_else(|| text.split_at_checked(end?)).unwrap_or((text, ""))
}

fn variable(name: &str) -> Option<TemplatePart> {
    let header = |name: &str| HeaderName::new(name).map(TemplatePart::Header);
    match name {
        "host" => Some(TemplatePart::Host),
        "http_host" | "best_http_host" => Some(TemplatePart::Authority),
        "request_method" => Some(TemplatePart::Method),
        "request_uri" => Some(TemplatePart::Target),
        "escaped_request_uri" => Some(TemplatePart::EscapedTarget),
        "remote_addr" => Some(TemplatePart::ClientIp),
        // The proxy has set these three.
        "scheme" | "pass_access_scheme" => header("x-forwarded-proto"),
        "req_id" | "request_id" => header("x-request-id"),
        "proxy_add_x_forwarded_for" => header("x-forwarded-for"),
        "uri" | "document_uri" => Some(TemplatePart::Path),
        "args" | "query_string" => Some(TemplatePart::Query),
        "is_args" => Some(TemplatePart::QuerySeparator),
        _ if geo_ip::is_variable(name) => Some(TemplatePart::Variable(name.into())),
        _ => match name.split_once('_').filter(|_| name.chars().all(is_name_character))? {
            ("http", name) => header(&name.replace('_', "-")),
            ("arg", name) => Some(TemplatePart::Parameter(name.into())),
            ("cookie", name) => Some(TemplatePart::Cookie(name.into())),
            _ => None,
        },
    }
}

pub(super) fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_variables_become_operators() {
        let unknown = |name: &str| Err(TemplateError::Unknown(name.to_owned()));
        for (text, expected) in [
            ("https://${host}x$REQUEST_URI", Ok("https://%REQ(:authority)%x%REQ(:path)%")),
            ("$http_x_user-é", Ok("%REQ(x-user)%-é")),
            ("%ENVIRONMENT(KEY)%", Ok("%%ENVIRONMENT(KEY)%%")),
            ("${http_a%b}", unknown("http_a%b")),
            ("$hostname", unknown("hostname")),
            ("5$", unknown("")),
            ("a\r\nb: c", Err(TemplateError::ControlCharacter)),
            (&"$host".repeat(33), Err(TemplateError::TooManyVariables)),
        ] {
            let format = template(text, &[]).map(|found| found.to_format().unwrap().as_str().to_owned());
            assert_eq!(format, expected.map(str::to_owned), "{text}");
        }
    }
}
