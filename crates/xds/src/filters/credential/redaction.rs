//! Keeps an injected `Authorization` header out of logs, spans and responses, and credentials in a query out of logs and spans.
//!
//! Envoy expands `%REQ()%` from the request as the backend got it. So routes that inject the header have a placeholder in
//! their metadata, and formats that read the header prefer that. No listener then depends on which routes have credentials.

use envoy_types::pb::google::protobuf::value::Kind;
use portcullis_model::{Field, FormatString, Operator, Part, Rule};
use serde_json::{Value, json};

use crate::ambiguous_paths::Metadata;
use crate::filters::secret_parameters;

/// The one header that is hidden.
pub(crate) const HEADER: &str = "authorization";
const NAMESPACE: &str = "portcullis.credentials";
/// What formats show in its place.
pub(crate) const PLACEHOLDER: &str = "redacted";

/// A route's metadata, with the placeholder if its rule injects the header or forwards an OIDC token in it.
pub(crate) fn with_placeholder(metadata: Option<Metadata>, rule: &Rule) -> Option<Metadata> {
    if !rule.secret_headers().any(|name| name == HEADER) {
        return metadata;
    }
    let placeholder = (HEADER.to_owned(), Kind::StringValue(PLACEHOLDER.to_owned()));
    Some(metadata.unwrap_or_default().with(NAMESPACE, [placeholder]))
}

/// A format string of a header or a body as Envoy gets it.
///
/// Envoy does not limit an expansion, and one header change may repeat the result of another. So the operators that read
/// headers get equal parts of [`FormatString::MAX_EXPANSION_BYTES`] as their maximum length.
pub(crate) fn redacting(format: &FormatString) -> String {
    let share =
        FormatString::MAX_EXPANSION_BYTES / format.parts().iter().filter_map(header_operator).count().max(1);
    format.replace_operators(|part| {
        let (command, field, length) = header_operator(part)?;
        let length = length.map_or(share, |length| length.min(share));
        Some(match revealing(part, &[HEADER]) {
            Some(_) => coalesce(field, Some(length), &[HEADER]),
            None => format!("%{command}({}):{length}%", names(field).collect::<Vec<_>>().join("?")),
        })
    })
}

/// The name, argument and maximum length of an operator that reads a header.
fn header_operator(part: &Part) -> Option<(&'static str, &Field, Option<usize>)> {
    match part {
        Part::Operator { operator: Operator::Request(field), length } => Some(("REQ", field, *length)),
        Part::Operator { operator: Operator::Response(field), length } => Some(("RESP", field, *length)),
        Part::Operator { .. } | Part::Literal(_) => None,
    }
}

/// A format string of an access log or a span as Envoy gets it. It also hides the credentials in a query.
pub(crate) fn redacting_log(format: &FormatString) -> String {
    let hidden = &[HEADER, ":path", "x-envoy-original-path"];
    format.replace_operators(|part| {
        revealing(part, hidden).map(|(field, length)| coalesce(field, length, hidden))
    })
}

/// The format string for a span tag that is taken from this request header, if it needs one.
pub(crate) fn redacting_header(name: &str) -> Option<String> {
    (name == HEADER).then(|| coalesce(&Field { name: name.into(), otherwise: None }, None, &[HEADER]))
}

/// The argument and maximum length of an operator that reads a hidden header.
fn revealing<'p>(part: &'p Part, hidden: &[&str]) -> Option<(&'p Field, Option<usize>)> {
    let Part::Operator { operator: Operator::Request(field), length } = part else { return None };
    names(field).any(|name| hidden.contains(&name)).then_some((field, *length))
}

fn names(field: &Field) -> impl Iterator<Item = &str> {
    [&*field.name].into_iter().chain(field.otherwise.as_deref())
}

/// The operator that yields the first of a field's headers, with a substitute ahead of each hidden one.
fn coalesce(field: &Field, length: Option<usize>, hidden: &[&str]) -> String {
    let operators = names(field).flat_map(|name| {
        let substitutes = if hidden.contains(&name) { substitutes(name) } else { Vec::new() };
        substitutes.into_iter().chain([json!({"command": "REQ", "param": name})])
    });
    let length = length.map(|length| format!(":{length}")).unwrap_or_default();
    format!("%COALESCE({}){length}%", json!({"operators": operators.collect::<Vec<_>>()}))
}

/// The operators that yield what to show in place of a header. They yield nothing if the header has no credential.
fn substitutes(name: &str) -> Vec<Value> {
    let metadata = |source: String| json!({"command": "METADATA", "param": source});
    let dynamic = |key: &str| metadata(format!("DYNAMIC:{}:{key}", secret_parameters::NAME));
    match name {
        HEADER => vec![metadata(format!("ROUTE:{NAMESPACE}:{HEADER}")), dynamic(HEADER)],
        _ => vec![dynamic(secret_parameters::PATH_KEY)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headers_in_a_message_share_the_limit_of_an_expansion() {
        let for_envoy = |text| redacting(&FormatString::new(text).unwrap());
        assert_eq!(for_envoy("%REQ(cookie)% %PROTOCOL% 100%%"), "%REQ(cookie):131072% %PROTOCOL% 100%%");
        assert_eq!(
            for_envoy("%REQ(a?:path)%%RESP(b)%%REQ(c):9%%REQ(d):99999%"),
            "%REQ(a?:path):32768%%RESP(b):32768%%REQ(c):9%%REQ(d):32768%"
        );
    }
}
