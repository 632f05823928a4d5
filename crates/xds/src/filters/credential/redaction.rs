//! Keeps an injected `Authorization` header out of logs, spans and responses, and credentials in a query out of logs
//! and spans.
//!
//! Envoy expands `%REQ()%` from the request as the backend got it, so a format that reads `Authorization` would show the
//! injected credential. Therefore a route that injects the header has a placeholder in its metadata. Each format that
//! reads the header is rewritten to show the placeholder if there is one, and the header otherwise. In this way the log
//! formats, which belong to listeners, do not depend on which routes have credentials.
//!
//! A path with a credential in its query is hidden likewise, by a substitute in the dynamic metadata.

use envoy_types::pb::google::protobuf::value::Kind;
use portcullis_model::{Field, FormatString, Operator, Part, Rule};
use serde_json::{Value, json};

use crate::ambiguous_paths::Metadata;
use crate::filters::secret_parameters;

/// The one header that is hidden.
pub(crate) const HEADER: &str = "authorization";
/// The namespace of the placeholder in a route's metadata.
const NAMESPACE: &str = "portcullis.credentials";
/// What formats show in place of the hidden header.
pub(crate) const PLACEHOLDER: &str = "redacted";

/// An operator of a format string that reads a request or response header.
struct HeaderOperator<'p> {
    /// `REQ` or `RESP`.
    command: &'static str,
    /// The header, and the one to read if that is absent.
    field: &'p Field,
    max_length: Option<usize>,
}

impl<'p> HeaderOperator<'p> {
    /// `None` for literal text and for other operators.
    fn from_part(part: &'p Part) -> Option<HeaderOperator<'p>> {
        let Part::Operator { operator, length } = part else { return None };
        let (command, field) = match operator {
            Operator::Request(field) => ("REQ", field),
            Operator::Response(field) => ("RESP", field),
            _ => return None,
        };
        Some(HeaderOperator { command, field, max_length: *length })
    }

    /// Whether this operator may read one of the `hidden` request headers.
    fn reveals(&self, hidden: &[&str]) -> bool {
        self.command == "REQ" && header_names(self.field).any(|name| hidden.contains(&name))
    }
}

/// A route's metadata, with the placeholder if its rule injects the header or forwards an OIDC token in it.
pub(crate) fn with_placeholder(metadata: Option<Metadata>, rule: &Rule) -> Option<Metadata> {
    if !rule.secret_headers().any(|name| name == HEADER) {
        return metadata;
    }
    let placeholder = (HEADER.to_owned(), Kind::StringValue(PLACEHOLDER.to_owned()));
    Some(metadata.unwrap_or_default().with(NAMESPACE, [placeholder]))
}

/// Rewrites the format string of a header or a body for Envoy, so that it hides the injected header and has a bounded
/// size.
///
/// Envoy does not limit the size of an expansion, and one header change may repeat the result of another, so values could
/// grow very large. So [`FormatString::MAX_EXPANSION_BYTES`] is divided equally among the operators that read headers,
/// and each gets its share as its maximum length.
pub(crate) fn redacting(format: &FormatString) -> String {
    let operator_count = format.parts().iter().filter_map(HeaderOperator::from_part).count();
    let share = FormatString::MAX_EXPANSION_BYTES / operator_count.max(1);

    format.replace_operators(|part| {
        let operator = HeaderOperator::from_part(part)?;
        let length = operator.max_length.map_or(share, |length| length.min(share));
        if operator.reveals(&[HEADER]) {
            return Some(coalesce_operator(operator.field, Some(length), &[HEADER]));
        }
        let names = header_names(operator.field).collect::<Vec<_>>().join("?");
        Some(format!("%{}({names}):{length}%", operator.command))
    })
}

/// Rewrites the format string of an access log or a span for Envoy, so that it hides the injected header and the
/// credentials in a query.
pub(crate) fn redacting_log(format: &FormatString) -> String {
    // The two path headers may hold a credential in their query.
    let hidden = &[HEADER, ":path", "x-envoy-original-path"];
    format.replace_operators(|part| {
        let operator = HeaderOperator::from_part(part)?;
        operator.reveals(hidden).then(|| coalesce_operator(operator.field, operator.max_length, hidden))
    })
}

/// The format string for a span tag that is taken from this request header. `None` if the header can be read directly.
pub(crate) fn redacting_header(name: &str) -> Option<String> {
    if name != HEADER {
        return None;
    }
    Some(coalesce_operator(&Field { name: name.into(), otherwise: None }, None, &[HEADER]))
}

/// The one or two headers that an operator reads, in the order in which it tries them.
fn header_names(field: &Field) -> impl Iterator<Item = &str> {
    [&*field.name].into_iter().chain(field.otherwise.as_deref())
}

/// The `%COALESCE%` operator that yields the first of a field's request headers that is present. Before a hidden header,
/// it tries the metadata that may hold a redacted substitute for that header.
fn coalesce_operator(field: &Field, max_length: Option<usize>, hidden: &[&str]) -> String {
    let mut operators = Vec::new();
    for name in header_names(field) {
        if hidden.contains(&name) {
            operators.extend(substitutes(name));
        }
        operators.push(json!({"command": "REQ", "param": name}));
    }

    let length_suffix = max_length.map_or_default(|length| format!(":{length}"));
    format!("%COALESCE({}){length_suffix}%", json!({"operators": operators}))
}

/// The operators that yield what to show in place of a hidden header. They yield nothing if there is nothing to hide in
/// this request, and the header itself is then shown.
fn substitutes(name: &str) -> Vec<Value> {
    let metadata = |source: String| json!({"command": "METADATA", "param": source});
    let dynamic_metadata = |key: &str| metadata(format!("DYNAMIC:{}:{key}", secret_parameters::NAME));
    match name {
        // The route's placeholder comes first, and then a substitute that was stored for this one request.
        HEADER => vec![metadata(format!("ROUTE:{NAMESPACE}:{HEADER}")), dynamic_metadata(HEADER)],
        // The other hidden headers hold the path.
        _ => vec![dynamic_metadata(secret_parameters::PATH_KEY)],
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
