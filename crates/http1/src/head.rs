//! The heads of requests and responses: the start line and the header fields. All HTTP versions use this one representation,
//! so that routing and filters need not care about the version.

use std::borrow::Cow;

use crate::connection::ConnectionOptions;
use crate::fields::{Fields, Span};
use crate::framing::Framing;
use crate::known::Known;
use crate::method::Method;
use crate::target::{Scheme, Target, TargetForm};

/// The HTTP version a message came in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Version {
    /// HTTP/1.0
    Http10,
    /// HTTP/1.1
    #[default]
    Http11,
    /// HTTP/2
    Http2,
    /// HTTP/3
    Http3,
}

impl Version {
    /// The version's name, as access logs show it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Version::Http10 => "HTTP/1.0",
            Version::Http11 => "HTTP/1.1",
            Version::Http2 => "HTTP/2",
            Version::Http3 => "HTTP/3",
        }
    }
}

/// The methods common to request and response heads.
macro_rules! head {
    ($head:ident) => {
        impl $head {
            /// An empty head to be filled.
            #[must_use]
            pub fn new() -> Self {
                Self::default()
            }

            /// Clears the head and keeps its buffers.
            pub fn clear(&mut self) {
                let mut fields = std::mem::take(&mut self.fields);
                fields.clear();
                *self = Self { fields, ..Self::default() };
            }

            /// The version the message came in.
            #[must_use]
            pub fn version(&self) -> Version {
                self.version
            }

            /// Where the body ends.
            #[must_use]
            pub fn framing(&self) -> Framing {
                self.framing
            }

            /// The options in the Connection field.
            #[must_use]
            pub fn connection(&self) -> ConnectionOptions {
                self.connection
            }

            /// Removes the hop-by-hop fields: those that Connection lists, and
            /// [`KnownSet::NOT_FORWARDED`](crate::KnownSet::NOT_FORWARDED). The information that this crate's
            /// writer needs from them is kept.
            pub fn strip_hop_by_hop(&mut self) {
                crate::connection::strip(&mut self.fields, self.connection);
            }
        }
    };
}

head!(RequestHead);
head!(ResponseHead);

/// A request head.
///
/// It can only be filled by [`RequestParser`](crate::RequestParser), or by [`RequestHead::start_multiplexed`] and
/// [`RequestHead::finish_multiplexed`], which validate it. All of its text is in one buffer, which is kept when the
/// head is reused.
#[derive(Debug, Clone, Default)]
pub struct RequestHead {
    /// The fields, in which Host (if there is one) equals [`RequestHead::authority`].
    pub fields: Fields,
    pub(crate) version: Version,
    pub(crate) method: Method,
    pub(crate) method_name: Span,
    pub(crate) target: Target,
    /// Length of the host at the start of the authority.
    pub(crate) host_len: u32,
    pub(crate) port: Option<u16>,
    pub(crate) framing: Framing,
    pub(crate) connection: ConnectionOptions,
    pub(crate) upgrade: Option<Span>,
    /// Set for an HTTP/2 or 3 request that has ended with its head, although its method or Content-Length implies a body.
    /// Towards an HTTP/1 backend we then write `Content-Length: 0` (RFC 9110 §8.6), or it might respond with 411.
    pub(crate) has_empty_body: bool,
}

impl RequestHead {
    /// The method.
    #[must_use]
    pub fn method(&self) -> Method {
        self.method
    }

    /// The method as received.
    #[must_use]
    pub fn method_name(&self) -> &[u8] {
        self.method_name.slice(&self.fields.text)
    }

    /// The form of the target.
    #[must_use]
    pub fn form(&self) -> TargetForm {
        self.target.form
    }

    /// The scheme, where the request names one (absolute form, HTTP/2 and 3).
    #[must_use]
    pub fn scheme(&self) -> Option<Scheme> {
        self.target.scheme
    }

    /// The request's host and port, from the target or else from Host. `None` for an HTTP/1.0 request without Host
    /// and for an empty Host. Such requests match only listeners without a hostname.
    #[must_use]
    pub fn authority(&self) -> Option<&[u8]> {
        let authority = self.target.authority.slice(&self.fields.text);
        if authority.is_empty() { None } else { Some(authority) }
    }

    /// The host of [`RequestHead::authority`] as written, IPv6 addresses in brackets.
    #[must_use]
    pub fn host(&self) -> Option<&[u8]> {
        let host = self.authority()?.get(..self.host_len as usize)?;
        if host.is_empty() { None } else { Some(host) }
    }

    /// The port that the authority names.
    #[must_use]
    pub fn port(&self) -> Option<u16> {
        self.port
    }

    /// The path: begins with `/`, or is `*` in asterisk form, or empty in authority form. In the path and the
    /// query, non-ASCII bytes are percent-encoded.
    #[must_use]
    pub fn path(&self) -> &[u8] {
        match self.target.form {
            TargetForm::Authority => b"",
            _ if self.target.path.is_empty() => b"/",
            _ => self.target.path.slice(&self.fields.text),
        }
    }

    /// The query without its `?`.
    #[must_use]
    pub fn query(&self) -> Option<&[u8]> {
        self.target.query.map(|query| query.slice(&self.fields.text))
    }

    /// The path with the query, as in `:path`.
    #[must_use]
    pub fn path_and_query(&self) -> Cow<'_, [u8]> {
        match self.query() {
            Some(query) => [self.path(), b"?", query].concat().into(),
            None => self.path().into(),
        }
    }

    /// Whether this is an OPTIONS request with an absolute target that has neither path nor query. Such a request is
    /// forwarded as `OPTIONS *` (RFC 9112 §3.2.4).
    pub(crate) fn is_server_wide_options(&self) -> bool {
        self.method == Method::Options
            && self.target.form == TargetForm::Absolute
            && self.target.path.is_empty()
            && self.target.query.is_none()
    }

    /// Whether the client wants to keep the connection open after this exchange (RFC 9112 §9.3).
    #[must_use]
    pub fn keep_alive(&self) -> bool {
        self.connection.keep_alive(self.version)
    }

    /// The protocols that an HTTP/1.1 client offers to upgrade to (RFC 9110 §7.8). They survive the stripping of
    /// hop-by-hop fields. An offer of `h2c` is ignored, because the requests inside such a tunnel would bypass the proxy's
    /// routing and access rules.
    #[must_use]
    pub fn upgrade(&self) -> Option<&[u8]> {
        self.upgrade.map(|protocols| protocols.slice(&self.fields.text))
    }

    /// Removes protocols from the [`upgrade`](RequestHead::upgrade) offer of an HTTP/1.1 request. With none left, it is
    /// a plain request.
    pub fn remove_upgrades(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        let Some(offered) = self.upgrade() else { return };
        if self.version != Version::Http11 {
            return;
        }

        let kept: Vec<&[u8]> =
            crate::syntax::list(offered).filter(|protocol| !is_removed(protocol)).collect();
        let new_offer = kept.join(&b", "[..]);
        self.upgrade = if new_offer.is_empty() { None } else { Some(self.fields.append(&new_offer)) };
    }

    /// Whether the client waits for 100 (Continue) before it sends the body (RFC 9110 §10.1.1); never for
    /// HTTP/1.0 and for requests without a body, where the expectation is to be ignored.
    #[must_use]
    pub fn expects_continue(&self) -> bool {
        self.version > Version::Http10
            && self.framing != Framing::None
            && self
                .fields
                .known_values(Known::Expect)
                .any(|value| value.eq_ignore_ascii_case(b"100-continue"))
    }

    /// Declares that the body has this many bytes, after it was buffered or replaced.
    pub fn set_body_length(&mut self, bytes: u64) {
        self.framing = Framing::Length(bytes);
        self.fields.set(b"content-length", bytes.to_string().as_bytes());
    }

    /// Declares that the body has an unknown length, and may have trailers.
    pub fn set_chunked_body(&mut self) {
        self.framing = Framing::Chunked;
        self.fields.remove_known(Known::ContentLength);
    }

    /// Turns the request into one that has no body and asks for no upgrade.
    pub fn remove_body(&mut self) {
        self.framing = Framing::None;
        self.upgrade = None;
        self.has_empty_body = false;
        self.fields.remove_known(Known::ContentLength);
        self.fields.remove_known(Known::Expect);
    }

    /// Declares that the client accepts trailers, as if the request had `TE: trailers`.
    pub fn accept_trailers(&mut self) {
        self.connection.trailers = true;
    }

    /// Appends a field of a known name with the request's authority as its value, if it has one.
    pub fn push_authority_as(&mut self, known: Known) {
        if !self.target.authority.is_empty() {
            self.fields.push_span(known, self.target.authority);
        }
    }

    /// Replaces the method.
    pub fn set_method(&mut self, name: &[u8]) {
        self.method = Method::from_bytes(name);
        self.method_name = self.fields.append(name);
    }

    /// Replaces the path. It must begin with `/` and hold no `?`, `#`, space or control character.
    pub fn set_path(&mut self, path: &[u8]) {
        self.target.path = self.fields.append(path);
        if self.target.form == TargetForm::Asterisk {
            self.target.form = TargetForm::Origin;
        }
    }

    /// Replaces the query, which is given without its `?`.
    pub fn set_query(&mut self, query: Option<&[u8]>) {
        self.target.query = query.map(|query| self.fields.append(query));
    }

    /// Replaces the authority, and Host with it.
    ///
    /// # Errors
    /// The errors of [`Authority::parse`](crate::Authority::parse). The head is then unchanged.
    pub fn set_authority(&mut self, authority: &[u8]) -> Result<(), crate::HeadError> {
        let parsed = crate::Authority::parse(authority)?;
        self.host_len = u32::try_from(parsed.host.len()).unwrap_or(u32::MAX);
        self.port = parsed.port;
        self.target.authority = self.fields.append(authority);
        self.fields.set_host(self.target.authority);
        Ok(())
    }
}

/// A response head.
#[derive(Debug, Clone, Default)]
pub struct ResponseHead {
    /// The fields.
    pub fields: Fields,
    pub(crate) version: Version,
    pub(crate) status: u16,
    pub(crate) reason: Span,
    pub(crate) framing: Framing,
    pub(crate) connection: ConnectionOptions,
    pub(crate) upgrade: Option<Span>,
    /// This head, or an interim one before it, was malformed, and was accepted because it has only one interpretation.
    /// The connection must not be reused.
    pub(crate) was_repaired: bool,
}

impl ResponseHead {
    /// Starts a response that was not parsed from HTTP/1: a local reply, or one received over HTTP/2 or 3.
    pub fn start(&mut self, version: Version, status: u16) {
        self.clear();
        self.version = version;
        self.status = status;
    }

    /// The status, 100 to 999.
    #[must_use]
    pub fn status(&self) -> u16 {
        self.status
    }

    /// Replaces the status; the reason phrase becomes the standard one.
    pub fn set_status(&mut self, status: u16) {
        self.status = status;
        self.reason = Span::default();
    }

    /// The reason phrase as received; may be empty.
    #[must_use]
    pub fn reason(&self) -> &[u8] {
        self.reason.slice(&self.fields.text)
    }

    /// Whether another response to the same request follows: any 1xx but 101 (RFC 9110 §15.2).
    #[must_use]
    pub fn is_interim(&self) -> bool {
        matches!(self.status, 100 | 102..=199)
    }

    /// Whether the connection can serve another request once the body has been read (RFC 9112 §9.3).
    #[must_use]
    pub fn keep_alive(&self) -> bool {
        let ends_before_close = !matches!(self.framing, Framing::UntilClose | Framing::Tunnel);
        ends_before_close && !self.was_repaired && self.connection.keep_alive(self.version)
    }

    /// The protocol that a 101 switches to.
    #[must_use]
    pub fn upgrade(&self) -> Option<&[u8]> {
        self.upgrade.map(|protocol| protocol.slice(&self.fields.text))
    }
}
