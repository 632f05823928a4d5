//! Builds the Location for Gateway API's RequestRedirect filter.

use std::sync::Arc;

use portcullis_model::{Hostname, PathRewrite, Redirect, RedirectPortTooHigh};
use portcullis_routing::Scheme;

use super::rewrite::rewritten;

/// A redirect with its scheme and port resolved for one listener.
#[derive(Debug)]
pub struct CompiledRedirect {
    /// The response's status.
    pub status: u16,
    scheme: Arc<str>,
    hostname: Option<Hostname>,
    /// `None` if it is omitted from Location.
    port: Option<u16>,
    path: Option<PathRewrite>,
}

impl CompiledRedirect {
    /// Compiles a redirect for a listener whose configured port is `port`. The listener really serves on that port plus
    /// `offset`.
    ///
    /// # Errors
    /// When the resulting port exceeds 65535.
    pub fn compile(
        redirect: &Redirect,
        scheme: Scheme,
        port: u16,
        offset: u16,
    ) -> Result<CompiledRedirect, RedirectPortTooHigh> {
        let target = redirect.target(scheme.as_str(), port, offset)?;
        Ok(CompiledRedirect {
            status: redirect.status,
            scheme: target.scheme,
            hostname: redirect.hostname.clone(),
            port: target.port,
            path: redirect.path.clone(),
        })
    }

    /// The Location for a request with this host and canonical path. `prefix_len` is the length of the path prefix that
    /// the rule matched.
    ///
    /// `None` if neither the request nor the redirect has a host. In `http:///path`, a browser would take the path for
    /// the host.
    #[must_use]
    pub fn location(
        &self,
        host: &str,
        path: &str,
        query: Option<&[u8]>,
        prefix_len: Option<usize>,
    ) -> Option<Vec<u8>> {
        let host = self.hostname.as_ref().map_or(host, Hostname::as_str);
        if host.is_empty() {
            return None;
        }

        let path = match &self.path {
            // As with ingress-nginx's redirect to HTTPS, the final slash stays if a query follows it.
            Some(PathRewrite::WithoutFinalSlash) if query.is_some() => path.into(),
            Some(change) => rewritten(change, path, prefix_len),
            None => path.into(),
        };
        // The target of `OPTIONS *` is the URI without a path (RFC 9112 §3.2.4).
        let path = if path == "*" { "".into() } else { path };

        let port = self.port.map_or_default(|port| format!(":{port}"));
        let mut location = format!("{}://{host}{port}{path}", self.scheme).into_bytes();
        if let Some(query) = query {
            location.push(b'?');
            location.extend_from_slice(query);
        }
        Some(location)
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::ReplacementPath;

    use super::*;

    fn redirect() -> Redirect {
        Redirect { scheme: None, hostname: None, port: None, path: None, status: 302 }
    }

    fn location(redirect: &Redirect, scheme: Scheme, port: u16, offset: u16) -> String {
        let compiled = CompiledRedirect::compile(redirect, scheme, port, offset).unwrap();
        String::from_utf8(compiled.location("a.test", "/p/q", Some(b"x=1"), Some(2)).unwrap()).unwrap()
    }

    /// HTTPRequestRedirectFilter.port field documentation.
    #[test]
    fn the_port_defaults_to_that_of_the_scheme_or_the_listener() {
        let explicit = Redirect { port: Some(8443), scheme: Some("https".into()), ..redirect() };
        assert_eq!(location(&explicit, Scheme::Http, 80, 0), "https://a.test:8443/p/q?x=1");
        let by_scheme = Redirect { scheme: Some("https".into()), ..redirect() };
        assert_eq!(location(&by_scheme, Scheme::Http, 8080, 0), "https://a.test/p/q?x=1");
        assert_eq!(location(&redirect(), Scheme::Http, 8080, 0), "http://a.test:8080/p/q?x=1");
        assert_eq!(location(&redirect(), Scheme::Http, 80, 0), "http://a.test/p/q?x=1");
        assert_eq!(location(&redirect(), Scheme::Https, 443, 0), "https://a.test/p/q?x=1");
        let default_port = Redirect { port: Some(443), scheme: Some("https".into()), ..redirect() };
        assert_eq!(location(&default_port, Scheme::Http, 80, 0), "https://a.test/p/q?x=1");
    }

    #[test]
    fn the_port_offset_applies_only_to_redirects_to_the_gateway_itself() {
        assert_eq!(location(&redirect(), Scheme::Http, 80, 8000), "http://a.test:8080/p/q?x=1");
        let to_https = Redirect { scheme: Some("https".into()), ..redirect() };
        assert_eq!(location(&to_https, Scheme::Http, 80, 8000), "https://a.test:8443/p/q?x=1");
        let other_host =
            Redirect { hostname: Hostname::new("b.test"), scheme: Some("https".into()), ..redirect() };
        assert_eq!(location(&other_host, Scheme::Http, 80, 8000), "https://b.test/p/q?x=1");
    }

    #[test]
    fn a_port_plus_offset_above_65535_is_an_error() {
        let explicit = Redirect { port: Some(60_000), ..redirect() };
        let other_host = Redirect { hostname: Hostname::new("b.test"), ..explicit.clone() };
        let compiled = |redirect, offset| CompiledRedirect::compile(redirect, Scheme::Http, 80, offset).err();
        assert_eq!(compiled(&explicit, 5_535), None);
        assert_eq!(compiled(&explicit, 5_536), Some(RedirectPortTooHigh { port: 60_000, offset: 5_536 }));
        assert_eq!(compiled(&other_host, 5_536), None);
    }

    #[test]
    fn an_asterisk_is_omitted_from_the_location() {
        let location = |redirect: &Redirect| {
            let compiled = CompiledRedirect::compile(redirect, Scheme::Http, 80, 0).unwrap();
            String::from_utf8(compiled.location("a.test", "*", None, Some(0)).unwrap()).unwrap()
        };
        let prefix = PathRewrite::Prefix(ReplacementPath::new("/x").unwrap());
        assert_eq!(location(&redirect()), "http://a.test");
        assert_eq!(location(&Redirect { path: Some(prefix), ..redirect() }), "http://a.test");
        let full = PathRewrite::Full(ReplacementPath::new("/x").unwrap());
        assert_eq!(location(&Redirect { path: Some(full), ..redirect() }), "http://a.test/x");
    }

    #[test]
    fn a_path_change_keeps_the_query() {
        let change =
            Redirect { path: Some(PathRewrite::Prefix(ReplacementPath::new("/").unwrap())), ..redirect() };
        assert_eq!(location(&change, Scheme::Http, 80, 0), "http://a.test/q?x=1");
    }
}
