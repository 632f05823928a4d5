//! `uri-host [ ":" port ]`, as in Host, absolute targets and `:authority` (RFC 9110 §4.2, §7.2).

use std::net::Ipv6Addr;

use crate::error::HeadError;
use crate::syntax;

/// A validated authority without userinfo.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Authority<'a> {
    /// The host as written: a registered name, an IPv4 address, or an IPv6 address in brackets. May be empty.
    pub host: &'a [u8],
    /// The port, if present.
    pub port: Option<u16>,
}

impl<'a> Authority<'a> {
    /// Reads an authority.
    ///
    /// # Errors
    /// [`HeadError::Userinfo`] if it has userinfo (RFC 9110 §4.2.4 requires recipients to treat that as an error),
    /// and [`HeadError::Host`] for anything else that is not `uri-host [ ":" port ]`. Zone identifiers and
    /// IPvFuture literals are rejected, because they mean nothing outside the sender.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, HeadError> {
        // `port` keeps its leading colon.
        let (host, port) = match bytes {
            [b'[', ..] => split_ipv6_literal(bytes)?,
            _ => memchr::memchr(b':', bytes)
                .and_then(|colon| bytes.split_at_checked(colon))
                .unwrap_or((bytes, b"")),
        };
        let port = match port {
            [] | [b':'] => Ok(None),
            [b':', digits @ ..] => parse_port(digits).map(Some),
            _ => Err(HeadError::Host),
        };

        // An `@`, which marks userinfo, is never valid here. So the search for it is only needed to choose between the two
        // errors.
        match port {
            // A host in brackets was validated by `split_ipv6_literal`.
            Ok(port) if host.first() == Some(&b'[') || syntax::is_reg_name(host) => Ok(Self { host, port }),
            _ if memchr::memchr(b'@', bytes).is_some() => Err(HeadError::Userinfo),
            _ => Err(HeadError::Host),
        }
    }
}

/// Splits an authority that starts with `[` into the IPv6 address, with its brackets, and the rest. Fails if the address is
/// not valid.
fn split_ipv6_literal(bytes: &[u8]) -> Result<(&[u8], &[u8]), HeadError> {
    let closing_bracket = memchr::memchr(b']', bytes).ok_or(HeadError::Host)?;
    let address = bytes.get(1..closing_bracket).unwrap_or_default();
    let text = std::str::from_utf8(address).map_err(|_| HeadError::Host)?;
    text.parse::<Ipv6Addr>().map_err(|_| HeadError::Host)?;
    bytes.split_at_checked(closing_bracket + 1).ok_or(HeadError::Host)
}

fn parse_port(digits: &[u8]) -> Result<u16, HeadError> {
    let port = syntax::parse_decimal(digits).ok_or(HeadError::Host)?;
    u16::try_from(port).map_err(|_| HeadError::Host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_host_and_port() {
        for (text, host, port) in [
            ("a.example", "a.example", None),
            ("a.example:80", "a.example", Some(80)),
            ("a.example:", "a.example", None),
            ("192.0.2.1:8080", "192.0.2.1", Some(8080)),
            ("[2001:db8::1]", "[2001:db8::1]", None),
            ("[::1]:65535", "[::1]", Some(65535)),
            ("", "", None),
        ] {
            assert_eq!(
                Authority::parse(text.as_bytes()),
                Ok(Authority { host: host.as_bytes(), port }),
                "{text}"
            );
        }
    }

    #[test]
    fn rejects_invalid_authorities() {
        for text in [
            "a b",
            "a/b",
            "a:b",
            "a:65536",
            "a:-1",
            "a:+1",
            "a:1:2",
            "::1",
            "[::1",
            "[::1]x",
            "[::1%25eth0]",
            "[v1.a]",
            "[]",
            "a\\b",
            "a,b c",
            "a?b",
            "a#b",
            "a\u{e4}",
            "a%zz",
            "[127.0.0.1]",
        ] {
            assert_eq!(Authority::parse(text.as_bytes()), Err(HeadError::Host), "{text}");
        }
        for text in ["u@a", "u:p@a", "u:p@a:80", "@a"] {
            assert_eq!(Authority::parse(text.as_bytes()), Err(HeadError::Userinfo), "{text}");
        }
    }
}
