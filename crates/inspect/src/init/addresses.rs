//! The two ends of a site: the name that clients use, and the address of the application.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use portcullis_api::hostname::PreciseHostname;

/// Top-level domains for which no public CA issues (RFC 6761, RFC 6762, RFC 8375, and ICANN's `internal`).
const PRIVATE_DOMAINS: [&str; 7] = ["localhost", "test", "example", "invalid", "local", "arpa", "internal"];

/// One exact DNS name, in lower case and without a trailing dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteHost(String);

impl SiteHost {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether a public CA could issue a certificate for it.
    pub(super) fn is_public(&self) -> bool {
        self.0.rsplit_once('.').is_some_and(|(_, last)| !PRIVATE_DOMAINS.contains(&last))
    }

    /// Whether browsers and curl resolve it to loopback by themselves (RFC 6761 §6.3).
    pub(super) fn is_localhost(&self) -> bool {
        self.0.rsplit('.').next() == Some("localhost")
    }
}

impl FromStr for SiteHost {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() {
            return Err(
                "a listener needs a DNS name, not an IP address; app.localhost works on this machine",
            );
        }
        if !text.is_ascii() {
            return Err("write an internationalized name in its ASCII form (xn--)");
        }
        dns_name(text)
            .map(Self)
            .ok_or("expected one DNS name such as app.example.com, without a scheme, port or wildcard")
    }
}

impl fmt::Display for SiteHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The name in canonical form, if it is valid. A numeric last label is a mistyped address (RFC 3696 §2).
fn dns_name(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_numeric = name.rsplit('.').next()?.bytes().all(|byte| byte.is_ascii_digit());
    let labels_fit = name.split('.').all(|label| label.len() <= 63);
    (PreciseHostname::new(name.as_str()).is_ok() && labels_fit && !is_numeric).then_some(name)
}

/// Where an application serves plaintext HTTP: `PORT`, `HOST:PORT`, `http://HOST[:PORT]` or `unix:PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendAddress {
    pub(super) host: BackendHost,
    /// 0 for a Unix socket.
    pub(super) port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BackendHost {
    Ip(IpAddr),
    Name(String),
    /// The absolute path of a socket.
    Unix(String),
}

impl BackendAddress {
    pub(crate) fn is_socket(&self) -> bool {
        matches!(self.host, BackendHost::Unix(_))
    }

    /// Its port, if it is known to be on this machine.
    pub(crate) fn local_port(&self) -> Option<u16> {
        let is_local = match &self.host {
            BackendHost::Ip(ip) => ip.is_loopback(),
            BackendHost::Name(name) => name == "localhost",
            BackendHost::Unix(_) => false,
        };
        is_local.then_some(self.port)
    }
}

impl FromStr for BackendAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected HOST:PORT such as localhost:3000, or a port, without a path";
        if text.starts_with("https://") {
            return Err(
                "expected a plaintext HTTP address; for TLS to it, add a BackendTLSPolicy afterwards",
            );
        }
        if let Some(path) = text.strip_prefix("unix:").filter(|rest| rest.parse::<u16>().is_err()) {
            let path = path.strip_prefix("//").filter(|rest| rest.starts_with('/')).unwrap_or(path);
            let socket = Self { host: BackendHost::Unix(path.to_owned()), port: 0 };
            return path
                .starts_with('/')
                .then_some(socket)
                .ok_or("expected an absolute path, as in unix:/run/app.sock");
        }
        let url = text.strip_prefix("http://").map(|rest| rest.strip_suffix('/').unwrap_or(rest));
        let authority = url.unwrap_or(text);
        let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some(parts) => parts,
            None if url.is_some() => (authority, "80"),
            None => ("", authority),
        };
        let port = port.parse().ok().filter(|port| *port > 0).ok_or(EXPECTED)?;
        Ok(Self { host: BackendHost::parse(host).ok_or(EXPECTED)?, port })
    }
}

impl BackendHost {
    fn parse(text: &str) -> Option<Self> {
        let ip = match text.strip_prefix('[') {
            Some(rest) => Some(IpAddr::V6(rest.strip_suffix(']')?.parse().ok()?)),
            None => text.parse().ok().map(IpAddr::V4),
        };
        match ip {
            // Servers print `0.0.0.0:3000` as their address, which means every address of this machine.
            Some(ip) => Some(Self::Ip(portcullis_controller_core::reachable(ip))),
            None if text.is_empty() => Some(Self::Name("localhost".to_owned())),
            None => dns_name(text).map(Self::Name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_one_dns_name() {
        assert_eq!("App.Example.com.".parse(), Ok(SiteHost("app.example.com".to_owned())));
        let long_label = format!("{}.com", "a".repeat(64));
        for wrong in
            ["", "*.a.com", "a.com:443", "https://a.com", "10.0.0.1", "::1", "a b", "é.fr", &long_label]
        {
            assert!(wrong.parse::<SiteHost>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_backend_is_accepted_as_servers_print_it() {
        let name = |name: &str| BackendHost::Name(name.to_owned());
        let ip = |ip: &str| BackendHost::Ip(ip.parse().unwrap());
        for (text, host, port) in [
            ("localhost:3000", name("localhost"), 3000),
            ("3000", name("localhost"), 3000),
            (":3000", name("localhost"), 3000),
            ("http://localhost:5173/", name("localhost"), 5173),
            ("http://App.internal", name("app.internal"), 80),
            ("0.0.0.0:8000", ip("127.0.0.1"), 8000),
            ("unix:/run/a.sock", BackendHost::Unix("/run/a.sock".to_owned()), 0),
            ("[::1]:1", ip("::1"), 1),
            ("http://[::1]", ip("::1"), 80),
        ] {
            assert_eq!(text.parse(), Ok(BackendAddress { host, port }), "{text}");
        }
        for wrong in [
            "",
            "localhost",
            "a:0",
            "a:65536",
            "https://a:1",
            "a:1/b",
            "::1",
            "1.2.3.456:1",
            "u@a:1",
            "unix:a.sock",
        ] {
            assert!(wrong.parse::<BackendAddress>().is_err(), "{wrong}");
        }
    }
}
