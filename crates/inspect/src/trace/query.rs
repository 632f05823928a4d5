//! The HTTP request that `portcullis explain` is asked about, and the circumstances in which it is sent.
//!
//! A *protection* is a filter that may deny a request, such as external authorization. When it allows a request, it
//! may set headers, for example the user's name. The manifests do not show their values, so the user can state them.
//! These are the *granted* headers.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portcullis_model::{AuthProtocol, ExternalAuth, HeaderName, HeaderValue, Locality, Reason};
use portcullis_routing::{Authority, Scheme, canonical_path, is_grpc};

use super::explanation::Rejection;

/// A request as a client would send it.
#[derive(Clone, Debug)]
pub struct RequestQuery {
    pub(crate) method: String,
    pub(crate) scheme: Scheme,
    /// The host that the client connects to, and its SNI; in canonical form.
    pub(crate) server: String,
    /// The port that the client connects to.
    pub(crate) port: u16,
    /// The offset that the engine adds to every listener port.
    pub(crate) port_offset: u16,
    /// The proxy's node and zone.
    pub(crate) locality: Locality,
    /// The namespace and name of the Gateway whose address the client connects to, if that is known.
    pub(crate) gateway: Option<(String, String)>,
    /// The namespace of the pod that calls a Service through the mesh.
    pub(crate) client: Option<String>,
    /// The address that the connection comes from, or that its PROXY header names.
    pub(crate) peer: Option<IpAddr>,
    /// The path as written, without the query.
    pub(crate) path: String,
    pub(crate) query: Option<String>,
    /// The request's headers, including `host`.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    /// The headers that protections are assumed to set (`--granted`). `None` if the query does not say.
    pub(super) granted: Option<Vec<(HeaderName, HeaderValue)>>,
}

/// Why the input is not a valid request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The method is not a token.
    #[error("{0:?} is not a method")]
    Method(String),
    /// The URL's scheme is not supported.
    #[error("the scheme {0:?} is not one of http, https, tls, tcp or udp")]
    Scheme(String),
    /// The URL's host is missing or invalid.
    #[error("the URL's host: {0}")]
    Host(String),
    /// A header has no colon, or an invalid byte.
    #[error("{0:?} is not a header: write NAME: VALUE")]
    Header(String),
}

impl QueryError {
    /// Whether the error is in the method or URL, not in a header.
    pub const fn is_in_url(&self) -> bool {
        !matches!(self, Self::Header(_))
    }
}

impl RequestQuery {
    /// Parses a URL (`http://` by default) and headers in curl's form, `Name: value`. A Host header replaces the
    /// URL's host in the request, but not the SNI.
    pub fn new(method: &str, url: &str, headers: &[String]) -> Result<RequestQuery, QueryError> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            _ => return Err(QueryError::Scheme(scheme.to_owned())),
        };
        if HeaderName::new(method).is_none() {
            return Err(QueryError::Method(method.to_owned())); // methods and header names are both HTTP tokens
        }

        let rest = rest.split('#').next().unwrap_or_default(); // clients do not send the fragment
        let authority_end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (authority, target) = rest.split_at(authority_end);
        if authority.contains('@') {
            let message = "user information is not allowed; use -H 'Authorization: …'";
            return Err(QueryError::Host(message.to_owned()));
        }
        let server = Authority::parse(authority).map_err(|error| QueryError::Host(error.to_string()))?;
        if server.host.is_empty() {
            // The message completes "the URL's host: ...".
            return Err(QueryError::Host("it is missing".to_owned()));
        }

        let (path, query) = match target.split_once('?') {
            Some((path, query)) => (path, Some(query.to_owned())),
            None => (target, None),
        };
        Ok(RequestQuery {
            method: method.to_owned(),
            scheme,
            port: server.port.unwrap_or(scheme.default_port()),
            port_offset: 0,
            locality: Locality::default(),
            gateway: None,
            client: None,
            peer: None,
            path: if path.is_empty() { "/".to_owned() } else { path.to_owned() },
            query,
            headers: with_host(parse_headers(headers)?, authority),
            granted: None,
            server: server.host.into_owned(),
        })
    }

    /// Sets the offset that the engine adds to every listener port.
    #[must_use]
    pub fn with_port_offset(self, port_offset: u16) -> RequestQuery {
        RequestQuery { port_offset, ..self }
    }

    /// Sets the proxy's node and zone.
    #[must_use]
    pub fn at(self, locality: Locality) -> RequestQuery {
        RequestQuery { locality, ..self }
    }

    /// Sets the Gateway whose address the client connects to. That matters if several serve the host and port.
    #[must_use]
    pub fn through(self, namespace: &str, name: &str) -> RequestQuery {
        RequestQuery { gateway: Some((namespace.to_owned(), name.to_owned())), ..self }
    }

    /// Makes this a call through the mesh, from a pod in `namespace`.
    pub(crate) fn with_client(self, namespace: String) -> RequestQuery {
        RequestQuery { client: Some(namespace), ..self }
    }

    /// Sets the headers that the protections of the listener and of the rule are assumed to set. An empty list means
    /// that the user has not said, so it stays unknown what the rule's protections set.
    pub fn granted(self, headers: &[String]) -> Result<RequestQuery, QueryError> {
        if headers.is_empty() {
            return Ok(RequestQuery { granted: None, ..self });
        }
        self.granted_exactly(headers)
    }

    /// Like [`granted`](Self::granted), but an empty list means that protections set nothing.
    pub(crate) fn granted_exactly(self, headers: &[String]) -> Result<RequestQuery, QueryError> {
        Ok(RequestQuery { granted: Some(parse_headers(headers)?), ..self })
    }

    /// The request as it is after the listener's external authorization `filters` have allowed it.
    ///
    /// The client's own values are removed from the headers that an authorization service controls. A granted header is
    /// then added if some filter would copy it from the service's response. The Host header never changes.
    #[must_use]
    pub(super) fn after_listener_auth(&self, filters: &[ExternalAuth]) -> RequestQuery {
        let granted = self.granted.as_deref().unwrap_or_default();
        // An HTTP service can set only the headers that its filter lists, and a gRPC service can set any.
        let is_listed =
            |name: &HeaderName| filters.iter().any(|filter| filter.listed_response_headers().contains(name));
        let has_grpc = filters.iter().any(|filter| filter.protocol == AuthProtocol::Grpc);
        let removes_granted = has_grpc || filters.iter().any(ExternalAuth::removes_returned_headers);

        let mut headers = Vec::new();
        for (name, value) in &self.headers {
            let is_granted = granted.iter().any(|(granted_name, _)| granted_name == name);
            let is_removed = is_listed(name) || (removes_granted && is_granted);
            if name.as_str() == "host" || !is_removed {
                headers.push((name.clone(), value.clone()));
            }
        }

        for (name, value) in granted {
            let is_copied = has_grpc || is_listed(name);
            if name.as_str() != "host" && is_copied {
                headers.push((name.clone(), value.clone()));
            }
        }
        RequestQuery { headers, ..self.clone() }
    }

    /// The listener port that the client reaches, after removing the offset. `None` if the port is below the offset.
    pub fn listener_port(&self) -> Option<u16> {
        self.port.checked_sub(self.port_offset)
    }

    /// The raw query, empty if there is none.
    pub(crate) fn query(&self) -> &str {
        self.query.as_deref().unwrap_or_default()
    }

    /// The canonical path. A request target cannot contain spaces or control characters (RFC 9112 §3.2).
    pub(super) fn canonical_path(&self) -> Result<Cow<'_, str>, Rejection> {
        let bad_request = |message: String| Rejection::with(400, Reason::BadRequest, message);
        let mut target = self.path.chars().chain(self.query().chars());
        match target.find(|character| character.is_ascii() && !character.is_ascii_graphic()) {
            Some(invalid) => {
                Err(bad_request(format!("a request target cannot contain {invalid:?}; percent-encode it")))
            }
            None => canonical_path(&self.path).map_err(|error| bad_request(error.to_string())),
        }
    }

    /// The request's host, in canonical form.
    pub(super) fn host(&self) -> Result<Cow<'_, str>, Rejection> {
        let bad_request = |message: String| Rejection::with(400, Reason::BadRequest, message);
        let mut hosts = self.headers.iter().filter(|(name, _)| name.as_str() == "host");
        let (Some((_, host)), None) = (hosts.next(), hosts.next()) else {
            return Err(bad_request("the request has more than one Host".to_owned()));
        };
        let host = std::str::from_utf8(host.as_bytes())
            .map_err(|_| bad_request("the Host is not UTF-8".to_owned()))?;
        Ok(Authority::parse(host).map_err(|error| bad_request(error.to_string()))?.host)
    }

    /// The Host header as sent, with port and case.
    pub(super) fn authority(&self) -> &str {
        self.header("host").and_then(|host| std::str::from_utf8(host).ok()).unwrap_or(&self.server)
    }

    /// The SNI. An IP address is never sent as one (RFC 6066 §3).
    pub(super) fn server_name(&self) -> Option<&str> {
        self.server_address().is_none().then_some(self.server.as_str())
    }

    /// The URL's host, if it is an IP address.
    pub(super) fn server_address(&self) -> Option<IpAddr> {
        let bare = self.server.trim_start_matches('[').trim_end_matches(']');
        let v4 = bare.parse::<Ipv4Addr>().ok().map(IpAddr::V4);
        v4.or_else(|| bare.parse::<Ipv6Addr>().ok().map(IpAddr::V6))
    }

    pub(super) fn is_grpc(&self) -> bool {
        self.header("content-type").is_some_and(is_grpc)
    }

    /// The first value of a header, whose name is in lower case.
    pub(super) fn header(&self, name: &str) -> Option<&[u8]> {
        self.header_values(name).next()
    }

    pub(super) fn header_values<'q>(&'q self, name: &str) -> impl Iterator<Item = &'q [u8]> {
        self.headers
            .iter()
            .filter(move |(other, _)| other.as_str() == name)
            .map(|(_, value)| value.as_bytes())
    }
}

fn parse_headers(headers: &[String]) -> Result<Vec<(HeaderName, HeaderValue)>, QueryError> {
    let mut parsed = Vec::new();
    for line in headers {
        let invalid = || QueryError::Header(line.clone());
        let (name, value) = line.split_once(':').ok_or_else(invalid)?;
        let name = HeaderName::new(name).ok_or_else(invalid)?;
        let value = HeaderValue::new(value.as_bytes()).ok_or_else(invalid)?;
        parsed.push((name, value));
    }
    Ok(parsed)
}

/// Adds a Host header with the URL's authority, unless `headers` have one.
fn with_host(mut headers: Vec<(HeaderName, HeaderValue)>, authority: &str) -> Vec<(HeaderName, HeaderValue)> {
    let has_host = headers.iter().any(|(name, _)| name.as_str() == "host");
    if !has_host
        && let Some(name) = HeaderName::new("host")
        && let Some(value) = HeaderValue::new(authority.as_bytes())
    {
        headers.push((name, value));
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_url(url: &str) -> RequestQuery {
        RequestQuery::new("GET", url, &[]).unwrap()
    }

    #[test]
    fn a_url_is_parsed() {
        let query = parse_url("https://A.example:8443/x/y?q=1#f");
        assert_eq!((query.scheme, query.server.as_str(), query.port), (Scheme::Https, "a.example", 8443));
        assert_eq!((query.path.as_str(), query.query()), ("/x/y", "q=1"));
        assert_eq!(query.host().unwrap(), "a.example");
        let bare = parse_url("a.example?q");
        assert_eq!((bare.scheme, bare.port, bare.path.as_str(), bare.query()), (Scheme::Http, 80, "/", "q"));
        assert_eq!(parse_url("https://a.example").port, 443);
    }

    /// Like the proxy, it rejects what clients must encode and accepts what many leave unencoded.
    #[test]
    fn a_target_has_no_spaces_or_malformed_escapes() {
        assert_eq!(parse_url("a.example/\"x\"?|").canonical_path().unwrap(), "/\"x\"");
        assert_eq!(parse_url("a.example/%C3%BC").canonical_path().unwrap(), "/%C3%BC");
        assert_eq!(parse_url("a.example/ü").canonical_path().unwrap(), "/%C3%BC");
        for url in ["a.example/a\tb", "a.example/?a b", "a.example/%zz"] {
            assert!(parse_url(url).canonical_path().is_err(), "{url}");
        }
    }

    /// As with curl, the Host header applies to the request and the URL's host to the handshake.
    #[test]
    fn a_host_header_replaces_the_host_and_not_the_server_name() {
        let query =
            RequestQuery::new("GET", "https://a.example/", &["Host: b.example:1".to_owned()]).unwrap();
        assert_eq!(query.server_name(), Some("a.example"));
        assert_eq!(query.host().unwrap(), "b.example");
    }

    #[test]
    fn an_ip_address_is_not_an_sni() {
        assert_eq!(parse_url("https://127.0.0.1/").server_name(), None);
        assert_eq!(parse_url("https://[::1]:8443/").server_address(), Some(IpAddr::V6(Ipv6Addr::LOCALHOST)));
    }

    #[test]
    fn invalid_requests_are_rejected() {
        let rejection =
            |method, url, header: &str| RequestQuery::new(method, url, &[header.to_owned()]).unwrap_err();
        assert_eq!(rejection("G T", "a/", "x: y"), QueryError::Method("G T".into()));
        assert_eq!(rejection("GET", "ftp://a/", "x: y"), QueryError::Scheme("ftp".into()));
        assert!(matches!(rejection("GET", "http:///x", "x: y"), QueryError::Host(_)));
        let userinfo = rejection("GET", "u:p@a/x", "x: y").to_string();
        assert_eq!(userinfo, "the URL's host: user information is not allowed; use -H 'Authorization: …'");
        assert_eq!(rejection("GET", "a/", "x"), QueryError::Header("x".into()));
    }
}
