//! Who may see the admin endpoint's private pages: the dashboard, and the tap, which shows live requests.
//!
//! The admin port of a proxy pod is open to the network, for Kubernetes' probes. So by default a request for a private
//! page has to pass three checks:
//!
//! - Its peer must be on this machine.
//! - Its Host must be local too. A malicious site can point its own name at 127.0.0.1 (DNS rebinding), and a browser on
//!   this machine would then fetch our pages for that site.
//! - It must not have been forwarded. A proxy on this machine would make all of its remote clients look local.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;
use ipnet::IpNet;

use crate::{Request, Response, response};

/// Who is admitted besides loopback peers with a local Host. The default is nobody.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdminAccess {
    /// The networks from which peers are admitted too. Listing any network also relaxes the other two checks: forwarded
    /// requests are accepted, and the Host may be any IP address. The latter is safe, since DNS rebinding needs a name.
    pub networks: Vec<IpNet>,
    /// The names that are also accepted in the Host header, without a port.
    pub hosts: Vec<String>,
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenied {
    /// The peer is neither loopback nor in an allowed network.
    #[error("{0} is not a loopback address: use kubectl port-forward, or allow it with --admin-allow-from")]
    Peer(IpAddr),
    /// The Host is missing, or neither local nor allowed.
    #[error("the Host is not local: use localhost, or allow the name with --admin-allow-host")]
    Host,
    /// A proxy sent the request for a client, and only local clients are allowed.
    #[error("forwarded requests need --admin-allow-from")]
    Forwarded,
    /// A browser sent the request for a page of another origin.
    #[error("cross-origin requests are not allowed")]
    CrossOrigin,
}

impl AccessDenied {
    /// The 403 response that gives this reason.
    #[must_use]
    pub fn response(&self) -> Response {
        response(403, "text/plain; charset=utf-8", format!("{self}\n"))
    }
}

impl AdminAccess {
    /// Checks a request's peer, its Host, and whether it has `X-Forwarded-For`.
    ///
    /// # Errors
    /// If the request is neither local nor allowed.
    pub fn check(&self, request: &Request) -> Result<(), AccessDenied> {
        let peer = request.remote.ip().to_canonical();
        if !peer.is_loopback() && !self.networks.iter().any(|network| network.contains(&peer)) {
            return Err(AccessDenied::Peer(peer));
        }
        if !authority(&request.head).is_some_and(|authority| self.allows_host(authority.host())) {
            return Err(AccessDenied::Host);
        }
        if self.networks.is_empty() && request.head.headers.contains_key("x-forwarded-for") {
            return Err(AccessDenied::Forwarded);
        }
        Ok(())
    }

    fn allows_host(&self, host: &str) -> bool {
        let host = host.trim_start_matches('[').trim_end_matches([']', '.']);
        // 0.0.0.0 counts as local: an endpoint that is bound to it is shown with that address, which users then open.
        let is_allowed_address = host.parse::<IpAddr>().is_ok_and(|address| {
            address.to_canonical().is_loopback() || address.is_unspecified() || !self.networks.is_empty()
        });
        let mut names = self.hosts.iter().map(String::as_str).chain(["localhost"]);
        is_allowed_address || names.any(|name| name.eq_ignore_ascii_case(host))
    }
}

/// Refuses a request that a browser sends on behalf of a page of another origin. That page could not read the response,
/// but its requests could still use up our resources. Clients other than browsers send neither `Sec-Fetch-Site` nor
/// `Origin`, and are let through.
///
/// Source: Fetch Metadata Request Headers, `Sec-Fetch-Site`; RFC 6454 §7 for browsers without it.
///
/// # Errors
/// If the request is from another origin.
pub fn check_same_origin(request: &Request) -> Result<(), AccessDenied> {
    let head = &request.head;
    let is_same_origin = match (head.headers.get("sec-fetch-site"), head.headers.get(ORIGIN)) {
        // `none` means that the user opened the URL directly.
        (Some(site), _) => site == "same-origin" || site == "none",
        (None, Some(origin)) => origin.to_str().is_ok_and(|origin| is_own_origin(origin, head)),
        (None, None) => true,
    };
    if is_same_origin { Ok(()) } else { Err(AccessDenied::CrossOrigin) }
}

/// Whether an `Origin` has the request's authority. Its scheme is not compared.
fn is_own_origin(origin: &str, head: &Parts) -> bool {
    let Some((_, origin_authority)) = origin.split_once("://") else { return false };
    authority(head).is_some_and(|requested| requested == *origin_authority)
}

/// The target's authority, or else the Host header (RFC 9112 §3.2.2). `None` if it is malformed or has a user name.
fn authority(head: &Parts) -> Option<Authority> {
    let from_header = || Authority::try_from(head.headers.get(HOST)?.as_bytes()).ok();
    head.uri.authority().cloned().or_else(from_header).filter(|authority| !authority.as_str().contains('@'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(peer: &str, headers: &[(&str, &str)]) -> Request {
        let builder =
            headers.iter().fold(http::Request::get("/tap"), |to, (name, value)| to.header(*name, *value));
        let (head, ()) = builder.body(()).unwrap().into_parts();
        let remote = (peer.parse::<IpAddr>().unwrap(), 40000).into();
        Request { head, body: Vec::new(), body_bytes: 0, trailers: http::HeaderMap::new(), remote }
    }

    #[test]
    fn peer_and_host_must_each_be_local_or_allowed() {
        let closed = AdminAccess::default();
        let open =
            AdminAccess { networks: vec!["10.0.0.0/8".parse().unwrap()], hosts: vec!["ui.test".into()] };
        let (host, peer) =
            (Err(AccessDenied::Host), |peer: &str| Err(AccessDenied::Peer(peer.parse().unwrap())));
        for (from, name, by_default, when_opened) in [
            ("127.0.0.1", "127.0.0.1:9975", Ok(()), Ok(())),
            ("::1", "[::1]:9975", Ok(()), Ok(())),
            ("::ffff:127.0.0.1", "LocalHost.:8080", Ok(()), Ok(())),
            ("127.0.0.1", "0.0.0.0:9975", Ok(()), Ok(())),
            ("127.0.0.1", "rebound.test:9975", host, host),
            ("127.0.0.1", "localhost.rebound.test", host, host),
            ("127.0.0.1", "127.0.0.1.rebound.test", host, host),
            ("127.0.0.1", "rebound.test@localhost", host, host),
            ("127.0.0.1", "", host, host),
            ("127.0.0.1", "UI.test:9975", host, Ok(())),
            ("127.0.0.1", "10.0.0.5:9975", host, Ok(())),
            ("10.1.2.3", "localhost", peer("10.1.2.3"), Ok(())),
            ("::ffff:10.1.2.3", "10.0.0.5:9975", peer("10.1.2.3"), Ok(())),
            ("10.1.2.3", "rebound.test", peer("10.1.2.3"), host),
            ("192.0.2.1", "ui.test", peer("192.0.2.1"), peer("192.0.2.1")),
        ] {
            let request = request(from, &[("host", name)]);
            assert_eq!(
                (closed.check(&request), open.check(&request)),
                (by_default, when_opened),
                "{from} {name}"
            );
        }
        assert_eq!(closed.check(&request("127.0.0.1", &[])), host);
    }

    #[test]
    fn only_requests_of_the_same_origin_or_of_no_page_pass() {
        for (header, passes) in [
            (("accept", "*/*"), true),
            (("sec-fetch-site", "same-origin"), true),
            (("sec-fetch-site", "none"), true),
            (("sec-fetch-site", "same-site"), false),
            (("sec-fetch-site", "cross-site"), false),
            (("origin", "http://localhost:9975"), true),
            (("origin", "http://localhost:3000"), false),
            (("origin", "null"), false),
        ] {
            let request = request("127.0.0.1", &[("host", "localhost:9975"), header]);
            assert_eq!(check_same_origin(&request).is_ok(), passes, "{header:?}");
        }
    }
}
