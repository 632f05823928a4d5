//! Keeps an injected `Authorization` header out of logs, spans and responses.
//!
//! Envoy expands `%REQ()%` from the request as the backend got it. So routes that inject the header have a placeholder in
//! their metadata, and formats that read the header prefer that. No listener then depends on which routes have credentials.

use envoy_types::pb::google::protobuf::value::Kind;
use portcullis_model::{Field, Filter, FormatString, Operator, Part, Rule};
use serde_json::json;

use crate::ambiguous_paths::Metadata;

const HEADER: &str = "authorization";
const NAMESPACE: &str = "portcullis.credentials";
const PLACEHOLDER: &str = "redacted";

/// A route's metadata, with the placeholder if its rule injects the header or forwards an OIDC token in it.
pub(crate) fn with_placeholder(metadata: Option<Metadata>, rule: &Rule) -> Option<Metadata> {
    let forwards_token = |filter: &Filter| matches!(filter, Filter::Oidc(oidc) if oidc.sets_authorization());
    if !super::injected_headers(rule).contains(HEADER) && !rule.filters.iter().any(forwards_token) {
        return metadata;
    }
    let placeholder = (HEADER.to_owned(), Kind::StringValue(PLACEHOLDER.to_owned()));
    Some(metadata.unwrap_or_default().with(NAMESPACE, [placeholder]))
}

/// A format string as Envoy gets it.
pub(crate) fn redacting(format: &FormatString) -> String {
    if !format.parts().iter().any(|part| revealing(part).is_some()) {
        return format.as_str().to_owned();
    }
    let (mut result, mut rest) = (String::new(), format.as_str());
    while let Some((text, parsed)) = first_token(rest) {
        match parsed.parts().first().and_then(revealing) {
            Some((field, length)) => result.push_str(&coalesce(field, length)),
            None => result.push_str(text),
        }
        rest = rest.get(text.len()..).unwrap_or_default();
    }
    result
}

/// The format string for a span tag that is taken from this request header, if it needs one.
pub(crate) fn redacting_header(name: &str) -> Option<String> {
    (name == HEADER).then(|| coalesce(&Field { name: name.into(), otherwise: None }, None))
}

/// The shortest start of a format string that is one itself: a character, `%%` or an operator.
fn first_token(text: &str) -> Option<(&str, FormatString)> {
    let mut starts = (1..=text.len()).filter_map(|end| text.get(..end));
    starts.find_map(|start| Some((start, FormatString::new(start).ok()?)))
}

/// The argument and maximum length of an operator that reads the header.
fn revealing(part: &Part) -> Option<(&Field, Option<usize>)> {
    let Part::Operator { operator: Operator::Request(field), length } = part else { return None };
    names(field).any(|name| name == HEADER).then_some((field, *length))
}

fn names(field: &Field) -> impl Iterator<Item = &str> {
    [&*field.name].into_iter().chain(field.otherwise.as_deref())
}

/// The operator that yields the first of a field's headers, with the placeholder ahead of [`HEADER`].
fn coalesce(field: &Field, length: Option<usize>) -> String {
    let placeholder = json!({"command": "METADATA", "param": format!("ROUTE:{NAMESPACE}:{HEADER}")});
    let operators = names(field).flat_map(|name| {
        (name == HEADER)
            .then(|| placeholder.clone())
            .into_iter()
            .chain([json!({"command": "REQ", "param": name})])
    });
    let length = length.map(|length| format!(":{length}")).unwrap_or_default();
    format!("%COALESCE({}){length}%", json!({"operators": operators.collect::<Vec<_>>()}))
}
