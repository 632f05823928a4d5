//! Text with nginx's variables in it, such as `https://$host$request_uri`, as the annotations of an Ingress have it.
//! The text is parsed into a `Template`, which an engine expands for each request.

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
    /// Literal text. It has no control characters, unless the template is for a body.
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
    /// The same path and query as `Target`, percent-encoded as the value of a query parameter.
    EscapedTarget,
    /// The client's IP address.
    ClientIp,
    /// The path as nginx reads it: decoded, without repeated slashes and dot segments. Only `%`, `?`, `#` and bytes that
    /// are not printable ASCII are encoded.
    Path,
    /// The query.
    Query,
    /// `?` if there is a query, and otherwise nothing.
    QuerySeparator,
    /// A query parameter, as it was sent. Its name matches in any letter case.
    Parameter(Arc<str>),
    /// A cookie. Its name matches in any letter case.
    Cookie(Arc<str>),
    /// A variable that a directive of an nginx snippet has set, or a capture group of a regular expression.
    Variable(Arc<str>),
}

impl Template {
    /// The template's text. `None` if it has variables.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        let is_literal = self.0.iter().all(|part| matches!(part, TemplatePart::Text(_)));
        is_literal.then(|| self.to_string())
    }

    /// Whether both engines can expand the template. They can if its variables are only headers, the host, the method, the
    /// whole target and the client's address.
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

    /// The template as a format string with Envoy's command operators. `None` if a variable has no operator. That includes
    /// `EscapedTarget`, so not every basic template has a format string.
    ///
    /// `Host` becomes the authority, and so keeps its port.
    #[must_use]
    pub fn to_format(&self) -> Option<FormatString> {
        let text: String = self.0.iter().map(TemplatePart::to_format_text).collect::<Option<_>>()?;
        FormatString::new(&text).ok()
    }
}

impl TemplatePart {
    /// The part as it is written in a format string. `None` if there is no operator for it.
    fn to_format_text(&self) -> Option<String> {
        Some(match self {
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
    }
}

impl fmt::Display for Template {
    /// Writes the template with nginx's names for the variables.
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
