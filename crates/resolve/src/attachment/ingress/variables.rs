//! Parses strings with nginx's variables, such as `$host`, into templates. Only a fixed list of variables is supported,
//! besides those that snippets define.

use std::sync::Arc;

use portcullis_model::{Directive, HeaderName, Substitution, Template, TemplatePart};

use super::reader::{AnnotationReader, Setting};
use super::{bindings, geo_ip, maps};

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

/// The state of parsing an Ingress's strings: where the parser is, and what the strings parsed so far have used.
#[derive(Default)]
pub(super) struct VariableUses {
    /// Whether a server snippet is being read.
    pub(super) is_in_server: bool,
    /// Whether the key of a `limit_req_zone` is being read.
    pub(super) is_in_limit_key: bool,
    /// The variables that are always empty, because a snippet declares them but nothing sets them.
    pub(super) empty: Vec<Arc<str>>,
    /// Whether a string has a [placeholder](bindings): a variable whose value is filled in when each rule is built.
    pub(super) has_placeholders: bool,
    /// The [maps] (nginx `map` blocks) that are being translated, the outermost first. One map may use another.
    pub(super) open_maps: Vec<Arc<str>>,
    /// The maps that were used, with the directives that evaluate them, until those are added to a block. Each map comes
    /// after the maps that it uses.
    pub(super) maps: Vec<(Arc<str>, Vec<Directive>)>,
}

/// Parses a string from `setting`, with all the variables that the Ingress can use. It also records in the reader which
/// GeoIP and `map` variables the string uses, so that directives to set them can be generated.
///
/// `None` after reporting an error, which makes the Ingress's paths respond with 500.
pub(super) fn read(reader: &mut AnnotationReader<'_>, setting: &Setting<'_>, text: &str) -> Option<Template> {
    let parsed = parse_for_ingress(reader, text);
    let template = reader.valid(setting, parsed)?;
    reader.uses.has_placeholders |= template.0.iter().any(|part| bindings::placeholder_name(part).is_some());
    geo_ip::note_variables(reader, setting, &template)?;
    maps::note_variables(reader, setting, &template)?;
    Some(template)
}

/// Parses a string with all the variables that the Ingress can use. Unlike `read`, it neither reports errors nor records
/// the variables. So nothing will set a GeoIP or `map` variable in the result.
pub(super) fn parse_for_ingress(
    reader: &AnnotationReader<'_>,
    text: &str,
) -> Result<Template, TemplateError> {
    parse(text, |name| ingress_variable(reader, name))
}

/// The template part for a variable that the Ingress or its class defines. `None` if `name` is not such a variable.
fn ingress_variable(reader: &AnnotationReader<'_>, name: &str) -> Option<TemplatePart> {
    let is_mapped = reader.class.http_snippet.map(name).is_some();
    if is_mapped || reader.variables.iter().any(|declared| **declared == *name) {
        return Some(TemplatePart::Variable(name.into()));
    }
    // The key of a rate limit only has to tell clients apart, so the address as text is as good as its binary form.
    if reader.uses.is_in_limit_key && name == "binary_remote_addr" {
        return Some(TemplatePart::ClientIp);
    }
    if let Some(part) = bindings::part(reader, name) {
        return Some(part);
    }

    let is_always_empty = reader.uses.empty.iter().any(|declared| **declared == *name);
    is_always_empty.then(|| TemplatePart::Text(Arc::default()))
}

/// Parses a string that may have the variables of the request, and those in `declared_variables`.
pub(super) fn template(text: &str, declared_variables: &[Arc<str>]) -> Result<Template, TemplateError> {
    parse(text, |name| {
        let variable = declared_variables.iter().find(|variable| variable.as_ref() == name)?;
        Some(TemplatePart::Variable(Arc::clone(variable)))
    })
}

/// Parses a string. A variable that is not one of the request's is looked up with `other_variable`, by its name in lower
/// case.
fn parse(
    text: &str,
    other_variable: impl Fn(&str) -> Option<TemplatePart>,
) -> Result<Template, TemplateError> {
    if text.contains(|c: char| c.is_ascii_control() && c != '\t') {
        return Err(TemplateError::ControlCharacter);
    }
    if text.matches('$').count() > MAX_VARIABLES {
        return Err(TemplateError::TooManyVariables);
    }

    let mut pieces = text.split('$');
    let mut parts = vec![TemplatePart::Text(pieces.next().unwrap_or_default().into())];
    for (name, rest) in pieces.map(split_variable) {
        let lower_case = name.to_ascii_lowercase();
        let part = request_variable(&lower_case).or_else(|| other_variable(&lower_case));
        parts.push(part.ok_or_else(|| TemplateError::Unknown(name.to_owned()))?);
        parts.push(TemplatePart::Text(rest.into()));
    }
    parts.retain(|part| !matches!(part, TemplatePart::Text(text) if text.is_empty()));
    Ok(Template(parts))
}

/// The first variable of a string that is a time or a duration.
pub(super) fn time_variable(text: &str) -> Option<&str> {
    const TIMES: [&str; 5] = ["msec", "request_time", "time_iso8601", "time_local", "upstream_response_time"];
    text.split('$').skip(1).map(|rest| split_variable(rest).0).find(|name| TIMES.contains(name))
}

/// Replaces named groups in a `rewrite-target` by their numbers. With the path `/a/(?<rest>.*)`, `/$rest` becomes `/$1`.
pub(super) fn with_numbered_groups(path: &str, target: &str) -> String {
    let names = group_names(path);
    let mut pieces = target.split('$');
    let mut numbered = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = split_variable(piece);
        let group_index = names.iter().position(|group_name| *group_name == Some(name));
        numbered.push('$');
        match group_index.and_then(|index| Substitution::GROUP_NAMES.get(index)) {
            Some(number) => numbered.extend([*number, rest]),
            None => numbered.push_str(piece),
        }
    }
    numbered
}

/// The name of each capturing group of an expression, in order. A group without a name has `None`.
fn group_names(expression: &str) -> Vec<Option<&str>> {
    let mut names = Vec::new();
    let mut characters = expression.chars();
    while let Some(next) = characters.next() {
        let rest = characters.as_str();
        match next {
            // Skip an escaped character, and the content of a class.
            '\\' => _ = characters.next(),
            '[' => _ = characters.find(|c| *c == ']'),
            '(' if !rest.starts_with('?') => names.push(None),
            '(' => {
                if let Some(named) = rest.strip_prefix("?<").or_else(|| rest.strip_prefix("?P<")) {
                    names.push(named.split('>').next());
                }
            }
            _ => {}
        }
    }
    names
}

/// Splits what follows a `$` into the variable's name and the rest. The name may be in braces. The name of a capture group
/// is a single digit, so `$12` is `$1` followed by `2`.
pub(super) fn split_variable(text: &str) -> (&str, &str) {
    if let Some(braced) = text.strip_prefix('{')
        && let Some(parts) = braced.split_once('}')
    {
        return parts;
    }

    let name_end = if text.starts_with(|c: char| c.is_ascii_digit()) {
        1
    } else {
        text.find(|c| !is_name_character(c)).unwrap_or(text.len())
    };
    text.split_at_checked(name_end).unwrap_or((text, ""))
}

/// What one of nginx's variables about the request stands for. `None` if `name` is not a supported one.
fn request_variable(name: &str) -> Option<TemplatePart> {
    let header = |name: &str| HeaderName::new(name).map(TemplatePart::Header);
    match name {
        "host" => Some(TemplatePart::Host),
        "http_host" | "best_http_host" => Some(TemplatePart::Authority),
        "request_method" => Some(TemplatePart::Method),
        "request_uri" => Some(TemplatePart::Target),
        "escaped_request_uri" => Some(TemplatePart::EscapedTarget),
        "remote_addr" => Some(TemplatePart::ClientIp),
        // The proxy sets these three headers before it expands a template, so they stand in for the variables.
        "scheme" | "pass_access_scheme" => header("x-forwarded-proto"),
        "req_id" | "request_id" => header("x-request-id"),
        "proxy_add_x_forwarded_for" => header("x-forwarded-for"),
        "uri" | "document_uri" => Some(TemplatePart::Path),
        "args" | "query_string" => Some(TemplatePart::Query),
        "is_args" => Some(TemplatePart::QuerySeparator),
        _ if geo_ip::is_variable(name) => Some(TemplatePart::Variable(name.into())),
        _ if !name.chars().all(is_name_character) => None,
        _ => match name.split_once('_')? {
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
    fn a_named_group_gets_its_number() {
        for (path, target, expected) in [
            ("/a(/|$)(?<rest>.*)", "/$rest", "/$2"),
            (r"/(?:a)\([(](?P<id>\d+)", "/${id}x/$host", "/$1x/$host"),
            ("/(.*)", "/$1$rest", "/$1$rest"),
        ] {
            assert_eq!(with_numbered_groups(path, target), expected, "{path}");
        }
    }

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
