//! The filters that change headers.

use serde::{Deserialize, Serialize};

use crate::{FormatString, HeaderName, HeaderValue, Operator, Part, Template};

/// Request headers that replace the client's, like nginx's `proxy_set_header`. An empty value removes the header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct ProxyHeaders(pub Vec<(HeaderName, Template)>);

impl ProxyHeaders {
    /// Adds a header, in place of any earlier header with that name.
    pub fn set(&mut self, name: HeaderName, value: Template) {
        self.0.retain(|(other, _)| *other != name);
        self.0.push((name, value));
    }
}

/// Header changes, applied as `set`, then `add`, then `remove`. A name appears in at most one of the lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderModifier {
    /// Replaces all headers with this name.
    pub set: Vec<(HeaderName, HeaderValue)>,
    /// Appends to the header with this name (`a,b`), or adds it.
    pub add: Vec<(HeaderName, HeaderValue)>,
    /// Removes all headers with this name.
    pub remove: Vec<HeaderName>,
}

impl HeaderModifier {
    /// Parses the command operators in a header's value, as Envoy Gateway does.
    ///
    /// `None` if the value is to be used as literal text: it has no `%`, is not a valid format string, or has an
    /// operator that is not about the request. Operators such as `%ENVIRONMENT()%` are refused because whoever writes a
    /// route could otherwise read the proxy's environment or configuration through a header.
    #[must_use]
    pub fn format(value: &HeaderValue) -> Option<FormatString> {
        let text = str::from_utf8(value.as_bytes()).ok()?;
        if !text.contains('%') {
            return None;
        }

        let format = FormatString::new(text).ok()?;
        format.parts().iter().all(is_about_request).then_some(format)
    }
}

/// Whether a part of a format string reveals only the request and its handling, and nothing of the proxy itself. That
/// includes literal text, which reveals nothing.
fn is_about_request(part: &Part) -> bool {
    // Of the operators that only Envoy implements, these are allowed.
    const ALLOWED_PREFIXES: [&str; 6] =
        ["DOWNSTREAM_", "GRPC_", "QUERY_", "REQUEST_", "RESPONSE_", "START_TIME"];
    const ALLOWED_NAMES: [&str; 10] = [
        "CONNECTION_ID",
        "DYNAMIC_METADATA",
        "PATH",
        "SPAN_ID",
        "STREAM_ID",
        "TRACE_ID",
        "UNIQUE_ID",
        "UPSTREAM_PROTOCOL",
        "UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
        "UPSTREAM_REMOTE_PORT",
    ];

    match part {
        Part::Operator { operator: Operator::EnvoyOnly(name), .. } => {
            ALLOWED_NAMES.contains(name) || ALLOWED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        }

        // Of the operators that both engines implement, only `%HOSTNAME%` describes the proxy: it names the machine.
        Part::Operator { operator, .. } => *operator != Operator::Hostname,
        Part::Literal(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operators_about_the_request_are_expanded() {
        let is_expanded =
            |text: &str| HeaderModifier::format(&HeaderValue::new(text.as_bytes()).unwrap()).is_some();
        for text in ["%REQ(a)%", "for=%DOWNSTREAM_REMOTE_ADDRESS%", "%DOWNSTREAM_PEER_SUBJECT%", "100%%"] {
            assert!(is_expanded(text), "{text}");
        }
        let others = "plain 50% caf%C3%A9 %PROTOCOL%%ENVIRONMENT(A)% %FILE_CONTENT(/a)% %SECRET(a)% %CEL(xds.node)% \
                      %COALESCE({})% %METADATA(ROUTE:a)% %FILTER_STATE(a)% %HOSTNAME%";
        for text in others.split(' ') {
            assert!(!is_expanded(text), "{text}");
        }
    }
}
