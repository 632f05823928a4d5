//! Text with values of the request in it, like a string with nginx's variables.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{FormatString, HeaderName};

/// Text that is expanded for each request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Template(pub Vec<TemplatePart>);

/// A part of a [`Template`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TemplatePart {
    /// This text, which has no control characters unless it is a body.
    Text(Arc<str>),
    /// A request header. Empty if it is absent.
    Header(HeaderName),
    /// The host and port, as the client sent them.
    Authority,
    /// The host in lower case, without the port.
    Host,
    /// The method.
    Method,
    /// The path and query, before any directive has changed them.
    Target,
    /// The same, percent-encoded as the value of a query parameter.
    EscapedTarget,
    /// The client's IP address.
    ClientIp,
    /// The path as nginx reads it: decoded, without repeated slashes and dot segments. Only `%`, `?`, `#` and bytes that are
    /// not printable ASCII are encoded.
    Path,
    /// The query.
    Query,
    /// `?` if there is a query.
    QuerySeparator,
    /// A query parameter, as it was sent. The case of its name does not count.
    Parameter(Arc<str>),
    /// A cookie. The case of its name does not count.
    Cookie(Arc<str>),
    /// What a directive has set, or a group of a regular expression.
    Variable(Arc<str>),
}

impl Template {
    /// Its text, if it has no variables.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        self.0.iter().all(|part| matches!(part, TemplatePart::Text(_))).then(|| self.to_string())
    }

    /// Whether its variables are only headers, the request line and the client's address, which both engines can expand.
    #[must_use]
    pub fn is_basic(&self) -> bool {
        use TemplatePart::{Authority, ClientIp, EscapedTarget, Header, Host, Method, Target, Text};
        self.0.iter().all(|part| {
            matches!(
                part,
                Text(_) | Header(_) | Authority | Host | Method | Target | EscapedTarget | ClientIp
            )
        })
    }

    /// The same with command operators, where the host keeps its port. `None` if a part has no operator.
    #[must_use]
    pub fn to_format(&self) -> Option<FormatString> {
        let operator = |part: &TemplatePart| {
            Some(match part {
                TemplatePart::Text(text) => text.replace('%', "%%"),
                TemplatePart::Header(name) => format!("%REQ({})%", name.as_str()),
                TemplatePart::Authority | TemplatePart::Host => "%REQ(:authority)%".to_owned(),
                TemplatePart::Method => "%REQ(:method)%".to_owned(),
                TemplatePart::Target => "%REQ(:path)%".to_owned(),
                TemplatePart::ClientIp => "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%".to_owned(),
                TemplatePart::EscapedTarget
                | TemplatePart::Path
                | TemplatePart::Query
                | TemplatePart::QuerySeparator
                | TemplatePart::Parameter(_)
                | TemplatePart::Cookie(_)
                | TemplatePart::Variable(_) => return None,
            })
        };
        FormatString::new(&self.0.iter().map(operator).collect::<Option<String>>()?).ok()
    }
}

impl fmt::Display for Template {
    /// With nginx's names for the variables.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            TemplatePart::Text(text) => f.write_str(text),
            TemplatePart::Header(name) => write!(f, "$http_{}", name.as_str().replace('-', "_")),
            TemplatePart::Authority => f.write_str("$http_host"),
            TemplatePart::Host => f.write_str("$host"),
            TemplatePart::Method => f.write_str("$request_method"),
            TemplatePart::Target => f.write_str("$request_uri"),
            TemplatePart::EscapedTarget => f.write_str("$escaped_request_uri"),
            TemplatePart::ClientIp => f.write_str("$remote_addr"),
            TemplatePart::Path => f.write_str("$uri"),
            TemplatePart::Query => f.write_str("$args"),
            TemplatePart::QuerySeparator => f.write_str("$is_args"),
            TemplatePart::Parameter(name) => write!(f, "$arg_{name}"),
            TemplatePart::Cookie(name) => write!(f, "$cookie_{name}"),
            TemplatePart::Variable(name) => write!(f, "${name}"),
        })
    }
}
