//! Keeps an injected `Authorization` header out of logs, spans and responses, and credentials in a query out of logs.
//!
//! Envoy expands `%REQ()%` from the request as the backend got it. So routes that inject the header have a placeholder in
//! their metadata, and formats that read the header prefer that. No listener then depends on which routes have credentials.

use envoy_types::pb::google::protobuf::value::Kind;
use portcullis_model::{Field, Filter, FormatString, Operator, Part, Rule};
use serde_json::{Value, json};

use crate::ambiguous_paths::Metadata;
use crate::filters::secret_parameters;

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
    with_substitutes(format, &[HEADER])
}

/// A format string of an access log as Envoy gets it. It also hides the credentials in a query.
pub(crate) fn redacting_log(format: &FormatString) -> String {
    with_substitutes(format, &[HEADER, ":path", "x-envoy-original-path"])
}

fn with_substitutes(format: &FormatString, hidden: &[&str]) -> String {
    if !format.parts().iter().any(|part| revealing(part, hidden).is_some()) {
        return format.as_str().to_owned();
    }
    let (mut result, mut rest) = (String::new(), format.as_str());
    while let Some((text, parsed)) = first_token(rest) {
        match parsed.parts().first().and_then(|part| revealing(part, hidden)) {
            Some((field, length)) => result.push_str(&coalesce(field, length, hidden)),
            None => result.push_str(text),
        }
        rest = rest.get(text.len()..).unwrap_or_default();
    }
    result
}

/// The format string for a span tag that is taken from this request header, if it needs one.
pub(crate) fn redacting_header(name: &str) -> Option<String> {
    (name == HEADER).then(|| coalesce(&Field { name: name.into(), otherwise: None }, None, &[HEADER]))
}

/// The shortest start of a format string that is one itself: a character, `%%` or an operator.
fn first_token(text: &str) -> Option<(&str, FormatString)> {
    let mut starts = (1..=text.len()).filter_map(|end| text.get(..end));
    starts.find_map(|start| Some((start, FormatString::new(start).ok()?)))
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
        let substitute = hidden.contains(&name).then(|| substitute(name));
        substitute.into_iter().chain([json!({"command": "REQ", "param": name})])
    });
    let length = length.map(|length| format!(":{length}")).unwrap_or_default();
    format!("%COALESCE({}){length}%", json!({"operators": operators.collect::<Vec<_>>()}))
}

/// The operator that yields what to show in place of a header. It yields nothing if the header has no credential.
fn substitute(name: &str) -> Value {
    let source = match name {
        HEADER => format!("ROUTE:{NAMESPACE}:{HEADER}"),
        _ => format!("DYNAMIC:{}:{}", secret_parameters::NAME, secret_parameters::PATH_KEY),
    };
    json!({"command": "METADATA", "param": source})
}
