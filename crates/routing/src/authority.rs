//! Parses and normalises the host of a request.

use std::borrow::Cow;
use std::sync::LazyLock;

/// The host and port that a request is for, from its Host header, `:authority` or absolute target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority<'a> {
    /// The canonical host: lower case, without a trailing dot. IPv6 literals keep their brackets. Empty if the
    /// request has none. Borrowed if it was already canonical.
    pub host: Cow<'a, str>,
    /// The port, if the request names one. It plays no part in matching.
    pub port: Option<u16>,
}

/// Why a string is not a host with an optional port (RFC 9110 §4.2, RFC 3986 §3.2.2). The response is 400.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthorityError {
    /// A byte that is not allowed in a host. That includes `@`, because userinfo is rejected (RFC 9110 §4.2.4).
    #[error("the host contains a byte that is not allowed")]
    Byte,
    /// The port is not a number from 0 to 65535.
    #[error("the port is not a number from 0 to 65535")]
    Port,
    /// A bracketed host that is not an IPv6 address.
    #[error("the bracketed host is not an IPv6 address")]
    Literal,
}

impl<'a> Authority<'a> {
    /// Reads `host[:port]`.
    ///
    /// # Errors
    /// When the text is not of this form.
    pub fn parse(text: &'a str) -> Result<Authority<'a>, AuthorityError> {
        // The common case: the text is already a canonical host. It has no port, because `:` is not a host character.
        if !text.ends_with('.') && classes_in(text) == 0 {
            return Ok(Authority { host: Cow::Borrowed(text), port: None });
        }

        let (host, port) = split_port(text)?;
        if host.starts_with('[') {
            let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
            let valid = inner.is_some_and(|inner| inner.parse::<std::net::Ipv6Addr>().is_ok());
            if !valid {
                return Err(AuthorityError::Literal);
            }
            return Ok(Authority { host: lower_case(host), port });
        }

        let host = host.strip_suffix('.').unwrap_or(host);
        match classes_in(host) {
            0 => Ok(Authority { host: Cow::Borrowed(host), port }),
            UPPER => Ok(Authority { host: Cow::Owned(host.to_ascii_lowercase()), port }),
            _ => Err(AuthorityError::Byte),
        }
    }
}

/// Splits `host[:port]` into the host and the port. The colons inside a bracketed IPv6 address are not separators.
fn split_port(text: &str) -> Result<(&str, Option<u16>), AuthorityError> {
    let digit_count = text.bytes().rev().take_while(u8::is_ascii_digit).count();
    let (before_digits, digits) =
        text.split_at_checked(text.len() - digit_count).ok_or(AuthorityError::Byte)?;

    let Some(host) = before_digits.strip_suffix(':') else {
        // The text does not end in `:` and digits. If it still has a colon outside the brackets of an IPv6 address,
        // what follows that colon is a port that is not a number.
        return match text.rsplit_once(':') {
            Some((_, after_colon)) if !after_colon.ends_with(']') => Err(AuthorityError::Port),
            _ => Ok((text, None)),
        };
    };
    if digits.is_empty() {
        return Ok((host, None)); // RFC 3986 §3.2.3: an empty port is the default one
    }
    let port = digits.parse().map_err(|_| AuthorityError::Port)?;
    Ok((host, Some(port)))
}

fn lower_case(host: &str) -> Cow<'_, str> {
    if host.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Cow::Owned(host.to_ascii_lowercase())
    } else {
        Cow::Borrowed(host)
    }
}

/// The class of upper-case letters.
const UPPER: u8 = 1;
/// The class of bytes that are not allowed in a host.
const INVALID: u8 = 2;

/// Which classes of bytes occur in `text`, as a bit set of `UPPER` and `INVALID`. The result is 0 if every byte is
/// allowed in a host and none is upper case.
fn classes_in(text: &str) -> u8 {
    static CLASSES: LazyLock<[u8; 256]> = LazyLock::new(|| std::array::from_fn(|byte| class_of(byte as u8)));
    let classes = &*CLASSES;
    text.bytes().fold(0, |seen, byte| seen | classes.get(usize::from(byte)).unwrap_or(&INVALID))
}

/// The class of a byte: 0 for a reg-name character (RFC 3986 §3.2.2) that is already canonical.
fn class_of(byte: u8) -> u8 {
    match byte {
        b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' | b'%' => 0,
        b'!' | b'$' | b'&' | b'\'' | b'(' | b')' | b'*' | b'+' | b',' | b';' | b'=' => 0,
        b'A'..=b'Z' => UPPER,
        _ => INVALID,
    }
}

/// Whether a canonical host is an IP address. No listener or route hostname matches one, because hostnames are DNS
/// names (Gateway API, `Hostname`: "IPs are not allowed").
pub(crate) fn is_ip_literal(host: &str) -> bool {
    host.ends_with(']') || host.parse::<std::net::Ipv4Addr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<(String, Option<u16>), AuthorityError> {
        Authority::parse(text).map(|found| (found.host.into_owned(), found.port))
    }

    /// Host matching ignores case, port and a trailing dot.
    #[test]
    fn ignores_case_port_and_trailing_dot() {
        assert_eq!(parse("A.Example.COM.:8082"), Ok(("a.example.com".into(), Some(8082))));
        assert_eq!(parse("a.com:"), Ok(("a.com".into(), None)));
        assert_eq!(parse("1.2.3.4:80"), Ok(("1.2.3.4".into(), Some(80))));
        assert_eq!(parse("[2001:DB8::1]:80"), Ok(("[2001:db8::1]".into(), Some(80))));
        assert_eq!(parse("[::1]"), Ok(("[::1]".into(), None)));
        assert_eq!(parse(""), Ok((String::new(), None)));
        assert_eq!(parse("host9"), Ok(("host9".into(), None)));
        assert_eq!(parse("AB"), Ok(("ab".into(), None)));
    }

    #[test]
    fn a_canonical_host_is_borrowed() {
        assert!(matches!(Authority::parse("a.b:80").unwrap().host, Cow::Borrowed("a.b")));
    }

    /// RFC 3986 §3.2.2: `reg-name` is unreserved characters, escapes and these sub-delims.
    #[test]
    fn accepts_every_reg_name_character() {
        let host = "az09-._~%41!$&'()*+,;=";
        assert_eq!(parse(host), Ok((host.into(), None)));
    }

    #[test]
    fn rejects_invalid_hosts() {
        assert_eq!(parse("a b"), Err(AuthorityError::Byte));
        assert_eq!(parse("user@a.com"), Err(AuthorityError::Byte));
        assert_eq!(parse("a/b"), Err(AuthorityError::Byte));
        assert_eq!(parse("a//b"), Err(AuthorityError::Byte));
        assert_eq!(parse("A/b"), Err(AuthorityError::Byte));
        assert_eq!(parse("ä.com"), Err(AuthorityError::Byte));
        assert_eq!(parse("a:65536"), Err(AuthorityError::Port));
        assert_eq!(parse("a:b"), Err(AuthorityError::Port));
        assert_eq!(parse("a:+8"), Err(AuthorityError::Port));
        assert_eq!(parse("::1"), Err(AuthorityError::Byte));
        assert_eq!(parse("[::1"), Err(AuthorityError::Literal));
        assert_eq!(parse("[::1]x"), Err(AuthorityError::Port));
        assert_eq!(parse("[::z]"), Err(AuthorityError::Literal));
    }

    #[test]
    fn only_addresses_are_ip_literals() {
        assert!(is_ip_literal("127.0.0.1"));
        assert!(is_ip_literal("[::1]"));
        assert!(!is_ip_literal("1.2.3"));
        assert!(!is_ip_literal("a.b1"));
        assert!(!is_ip_literal(""));
    }
}
