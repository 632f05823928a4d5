//! nginx directives that run for each request. ingress-nginx lets an Ingress carry raw nginx configuration in *snippet*
//! annotations. This module represents the directives of snippets that cannot be reduced to static settings: those of
//! nginx's rewrite module (`if`, `set`, `rewrite`, `return`), and changes to the response.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName, ProxyHeaders, Substitution, Template};

/// The nginx directives of a rule. If they change the path, the request is matched against the rules again, unless a
/// `location` directive changed it with the flag `break`.
///
/// Source: the documentation of `ngx_http_rewrite_module`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Directives {
    /// The directives of the host, as in nginx's `server` block. They run first. They do not run a second time when a
    /// rewritten request is matched again.
    pub server: Vec<Directive>,
    /// The directives of the path, as in nginx's `location` block.
    pub location: Vec<Directive>,
    /// The strings to replace in the response's body.
    pub body: Option<BodyRewrite>,
}

/// Replaces strings in a response's body while it streams. A compressed body is left alone.
///
/// Source: the documentation of `ngx_http_sub_module`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BodyRewrite {
    /// Each string to find, with its replacement. The string is never empty, and ASCII case is ignored.
    pub replacements: Vec<(Arc<str>, Template)>,
    /// Whether only the first occurrence of each string is replaced.
    pub once: bool,
    /// The media types of the bodies to rewrite. `*` stands for all.
    pub media_types: Vec<Arc<str>>,
}

/// One directive.
///
/// Regular expressions have the type [`Substitution`] because it can capture groups, which become the variables `$1` to
/// `$9`. Its replacement text is not used.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Directive {
    /// Runs a block if a value passes a test.
    If {
        /// What is tested.
        value: Template,
        /// The test.
        test: ValueTest,
        /// Whether the block runs if the test fails instead.
        invert: bool,
        /// The directives.
        block: Vec<Directive>,
    },
    /// Sets a variable.
    Set(Arc<str>, Template),
    /// Replaces a header of the request. An empty value removes it.
    RequestHeader(HeaderName, Template),
    /// Replaces a path that matches.
    Rewrite {
        /// What the normalized path must match.
        pattern: Substitution,
        /// The new path, or a URL. The request's query is appended, unless the target ends in `?`.
        target: Template,
        /// What happens after the rewrite.
        flag: RewriteFlag,
    },
    /// Responds with a status. The text is the Location of a redirect, and otherwise the body.
    Return(u16, Template),
    /// Changes the response. The change applies whenever the directive's block is entered, even if an earlier directive of
    /// the block, such as a `Return`, stops the block.
    Response(ResponseEdit),
    /// Sets a variable from the client's record in a MaxMind database, before any other directive runs. It is never
    /// inside an `If`.
    GeoIp(GeoIpVariable),
}

/// The variable of a [`Directive::GeoIp`]. It is empty if the client has no record, or the record lacks the field.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GeoIpVariable {
    /// The variable's name.
    pub name: Arc<str>,
    /// The path of the database on the proxy's file system.
    pub database: Arc<str>,
    /// The keys and array indexes that lead to the field, separated by dots.
    pub field: Arc<str>,
}

/// The condition of [`Directive::If`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ValueTest {
    /// The value is neither empty nor `0`.
    IsTrue,
    /// The value equals this text.
    Equals(Template),
    /// The value contains a match of this regular expression.
    Matches(Substitution),
}

/// What happens after a [`Directive::Rewrite`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RewriteFlag {
    /// The next directive runs.
    Continue,
    /// The request is matched against the rules again.
    Last,
    /// The rule's action is taken.
    Break,
    /// The client is redirected with this status.
    Redirect(u16),
}

/// A change of a response's headers.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ResponseEdit {
    /// Replaces a header. An empty value removes it.
    Set(HeaderName, Template),
    /// Adds a header, unless the value is empty.
    Add(HeaderName, Template),
    /// Rewrites the URL in `Location` and `Refresh`.
    Location(ValuePattern, Template),
    /// Rewrites `Path` in `Set-Cookie`.
    CookiePath(ValuePattern, Template),
    /// Rewrites `Domain` in `Set-Cookie`. A [`ValuePattern::Text`] has to be the whole domain.
    CookieDomain(ValuePattern, Template),
    /// Appends attributes, each after a semicolon, to the cookie with this name.
    CookieAttributes(Arc<str>, Arc<str>),
}

/// What a [`ResponseEdit`] replaces in a value.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ValuePattern {
    /// This text at the start of the value.
    Text(Template),
    /// The whole value, if it contains a match. The replacement may refer to the match's groups.
    Matching(Substitution),
}

/// Replaces responses by status.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ErrorPages {
    /// Each page with the statuses that it replaces. The first page that lists the status applies.
    pub pages: Vec<(Vec<u16>, ErrorPage)>,
    /// Whether a backend's responses are replaced too, and not only the proxy's.
    pub intercepts: bool,
}

/// What replaces a response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ErrorPage {
    /// A service's response to `GET /` with these headers and `X-Code`. If the service does not respond, the original
    /// response stays.
    Service(ClusterKey, ProxyHeaders),
    /// What these directives return.
    Directives(Vec<Directive>),
}

impl Directive {
    /// The statuses for which the text of a [`Directive::Return`] is a URL.
    pub const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];

    /// Whether the directive only changes the response, without a regular expression and with
    /// [basic](Template::is_basic) templates. Both engines can run such a directive. All others need the native proxy.
    #[must_use]
    pub fn is_basic_edit(&self) -> bool {
        use ResponseEdit::{Add, CookieAttributes, CookieDomain, CookiePath, Location, Set};
        match self {
            Directive::Response(Set(_, value) | Add(_, value)) => value.is_basic(),
            Directive::Response(Location(from, to) | CookiePath(from, to) | CookieDomain(from, to)) => {
                let ValuePattern::Text(prefix) = from else { return false };
                prefix.is_basic() && to.is_basic()
            }
            Directive::Response(CookieAttributes(..)) => true,
            Directive::If { .. }
            | Directive::Set(..)
            | Directive::RequestHeader(..)
            | Directive::Rewrite { .. }
            | Directive::Return(..)
            | Directive::GeoIp(_) => false,
        }
    }

    /// Whether the directive may act as access control: it may stop or divert a request, or replace one of its headers.
    fn may_protect(&self) -> bool {
        match self {
            Directive::If { block, .. } => block.iter().any(Directive::may_protect),
            Directive::RequestHeader(..) | Directive::Rewrite { .. } | Directive::Return(..) => true,
            Directive::Set(..) | Directive::Response(_) | Directive::GeoIp(_) => false,
        }
    }
}

impl Directives {
    /// Whether the directives may act as access control. They may if they can stop a request, send it to another path,
    /// or overwrite a header that the client sent.
    #[must_use]
    pub fn may_protect(&self) -> bool {
        self.server.iter().chain(&self.location).any(Directive::may_protect)
    }
}

impl ErrorPage {
    /// A page that has this status and no body.
    #[must_use]
    pub fn empty(status: u16) -> ErrorPage {
        ErrorPage::Directives(vec![Directive::Return(status, Template::default())])
    }
}

impl ErrorPages {
    /// The headers that are kept from the replaced response, because a client needs them to try again.
    pub const KEPT_HEADERS: [&str; 4] =
        ["www-authenticate", "retry-after", "set-cookie", "strict-transport-security"];
    /// The largest page that a service may send, in bytes. In place of a larger page, the client gets an empty body.
    pub const MAX_PAGE_BYTES: usize = 256 << 10;
    /// How long a service may take before the original response is sent.
    pub const TIMEOUT: Duration = Duration::from_secs(5);

    /// The page for a status.
    #[must_use]
    pub fn page(&self, status: u16) -> Option<&ErrorPage> {
        self.pages.iter().find(|(statuses, _)| statuses.contains(&status)).map(|(_, page)| page)
    }

    /// The clusters of the services that supply pages.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        self.pages.iter().filter_map(|(_, page)| match page {
            ErrorPage::Service(cluster, _) => Some(cluster),
            ErrorPage::Directives(_) => None,
        })
    }
}
