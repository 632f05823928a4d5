//! Expands the variables of a [`Template`], which is text with nginx-style variables such as `$host`.
//!
//! Most variables read the request's head. Others are set by *directives*, such as the `set` and `rewrite` of an
//! Ingress's nginx snippet. Those values are the *state*, and are kept in the request's dynamic metadata.

use std::io::Write;
use std::net::IpAddr;

use portcullis_http1::{RequestHead, percent_encode};
use portcullis_model::{FormatString, Reason, Substitution, Template, TemplatePart};
use serde_json::Value;

use crate::DynamicMetadata;
use crate::filter::Stop;
use crate::host::Host;
use crate::limits::MAX_VARIABLE_BYTES;
use crate::request_values::cookies;

/// The namespace of the dynamic metadata that holds what directives have set.
const METADATA_NAMESPACE: &str = "portcullis.variables";
/// The entry that keeps the target as the client sent it. It is set when the target is first changed.
const ORIGINAL_TARGET: &str = "request_uri";
const TOO_LARGE: Stop = Stop::Error { status: 431, reason: Reason::HeadTooLarge };

/// What variables read besides the request's head.
pub(crate) struct Variables {
    client: IpAddr,
    /// Where the values that directives set are kept. `None` if these variables are stateless.
    metadata: Option<DynamicMetadata>,
}

impl Variables {
    pub(crate) fn new(host: &mut impl Host) -> Variables {
        Variables { metadata: Some(host.metadata()), ..Variables::stateless(host.client_address().ip()) }
    }

    /// Variables for templates that [need no state](Self::need_state). This allocates nothing.
    pub(crate) fn stateless(client: IpAddr) -> Variables {
        Variables { client: client.to_canonical(), metadata: None }
    }

    /// Whether a template reads anything that directives keep in the request's dynamic metadata.
    pub(crate) fn need_state(template: &Template) -> bool {
        use TemplatePart::{EscapedTarget, Target, Variable};
        template.0.iter().any(|part| matches!(part, Target | EscapedTarget | Variable(_)))
    }

    /// Sets a variable. Fails the request if the value is too long, or if these variables are stateless.
    pub(crate) fn set(&self, name: &str, value: &[u8]) -> Result<(), Stop> {
        if value.len() > MAX_VARIABLE_BYTES {
            return Err(TOO_LARGE);
        }
        let metadata = self.metadata.as_ref().ok_or(TOO_LARGE)?;
        metadata.set(METADATA_NAMESPACE, name, String::from_utf8_lossy(value).into());
        Ok(())
    }

    /// Whether a text contains a match of the pattern. A match sets `$1` to `$9` to its groups. Those for which the
    /// pattern has no group are set to the empty string.
    pub(crate) fn capture(&self, pattern: &Substitution, text: &[u8]) -> Result<bool, Stop> {
        let Some(groups) = pattern.groups(text) else { return Ok(false) };
        let values = groups.into_iter().chain(std::iter::repeat(&[][..]));
        for (name, value) in Substitution::GROUP_NAMES.into_iter().zip(values) {
            self.set(name, value)?;
        }
        Ok(true)
    }

    /// The value of a variable, with control characters removed. The value may end up in a header, and we cannot rely
    /// on it being clean, because a policy's script can write to the same metadata.
    fn get(&self, name: &str) -> Option<Vec<u8>> {
        let read =
            |value: &Value| Some(value.as_str()?.bytes().filter(|byte| !byte.is_ascii_control()).collect());
        self.metadata.as_ref()?.read_entry(METADATA_NAMESPACE, name, read)?
    }

    /// Saves the request's target (its path and query) before it is changed, so that `$request_uri` keeps its value.
    pub(crate) fn keep_target(&self, request: &RequestHead) -> Result<(), Stop> {
        self.set(ORIGINAL_TARGET, &self.target(request))
    }

    pub(crate) fn is_target_changed(&self) -> bool {
        self.get(ORIGINAL_TARGET).is_some()
    }

    /// The path and query as the client sent them.
    fn target(&self, request: &RequestHead) -> Vec<u8> {
        self.get(ORIGINAL_TARGET).unwrap_or_else(|| request.path_and_query().to_vec())
    }

    pub(crate) fn expand(&self, template: &Template, request: &RequestHead) -> Result<Vec<u8>, Stop> {
        let mut text = Vec::new();
        self.append(&mut text, template, request)?;
        Ok(text)
    }

    /// Appends a template's text. The request fails if `out` grows beyond [`FormatString::MAX_EXPANSION_BYTES`].
    pub(crate) fn append(
        &self,
        out: &mut Vec<u8>,
        template: &Template,
        request: &RequestHead,
    ) -> Result<(), Stop> {
        let query = || request.query().unwrap_or_default();
        for part in &template.0 {
            match part {
                TemplatePart::Text(text) => out.extend_from_slice(text.as_bytes()),
                TemplatePart::Header(name) => append_header(out, request, name.as_str()),
                TemplatePart::Authority => out.extend_from_slice(request.authority().unwrap_or_default()),
                TemplatePart::Host => out.extend(host(request).iter().map(u8::to_ascii_lowercase)),
                TemplatePart::Method => out.extend_from_slice(request.method_name()),
                TemplatePart::Target => out.extend(self.target(request)),
                TemplatePart::EscapedTarget => append_escaped(out, &self.target(request)),
                TemplatePart::ClientIp => append_ip(out, self.client),
                TemplatePart::Path => out.extend(normalized_path(request.path())),
                TemplatePart::Query => out.extend_from_slice(query()),
                TemplatePart::QuerySeparator if query().is_empty() => {}
                TemplatePart::QuerySeparator => out.push(b'?'),
                TemplatePart::Parameter(name) => {
                    out.extend_from_slice(first_value(parameters(query()), name));
                }
                TemplatePart::Cookie(name) => out.extend_from_slice(first_value(cookies(request), name)),
                TemplatePart::Variable(name) => out.extend(self.get(name).unwrap_or_default()),
            }
            if out.len() > FormatString::MAX_EXPANSION_BYTES {
                return Err(TOO_LARGE);
            }
        }
        Ok(())
    }
}

/// Percent-encodes all but the unreserved characters.
fn append_escaped(out: &mut Vec<u8>, text: &[u8]) {
    percent_encode(out, text, |byte| !byte.is_ascii_alphanumeric() && !b"-._~".contains(&byte));
}

fn append_ip(out: &mut Vec<u8>, ip: IpAddr) {
    out.extend_from_slice(ip_text(ip, &mut [0; MAX_IP_BYTES]));
}

/// The length of the longest IP address as text: an IPv6 address that ends in IPv4 notation.
pub(crate) const MAX_IP_BYTES: usize = 45;

/// Writes an address into `text`, and returns the part of `text` that was written.
///
/// IPv4 is formatted by hand: every request of an Ingress needs this, and `Display` takes five times as long.
pub(crate) fn ip_text(ip: IpAddr, text: &mut [u8; MAX_IP_BYTES]) -> &[u8] {
    let IpAddr::V4(ip) = ip else {
        let mut rest = &mut text[..];
        let _ = write!(rest, "{ip}");
        let length = MAX_IP_BYTES - rest.len();
        return text.get(..length).unwrap_or_default();
    };

    let mut length = 0;
    for octet in ip.octets() {
        // The three digits and a dot, as one little-endian word. Shifting it right drops the leading zeros.
        let digits =
            u32::from_le_bytes([b'0' + octet / 100, b'0' + octet / 10 % 10, b'0' + octet % 10, b'.']);
        let leading_zeros = usize::from(octet < 100) + usize::from(octet < 10);
        if let Some(room) = text.get_mut(length..length + 4) {
            room.copy_from_slice(&(digits >> (8 * leading_zeros)).to_le_bytes());
        }
        length += 4 - leading_zeros;
    }
    text.get(..length - 1).unwrap_or_default() // without the last dot
}

/// Appends all values of a header as one list.
fn append_header(out: &mut Vec<u8>, request: &RequestHead, name: &str) {
    for (index, value) in request.fields.get_all(name.as_bytes()).enumerate() {
        if index > 0 {
            out.extend_from_slice(if name == "cookie" { b"; " } else { b", " });
        }
        out.extend_from_slice(value);
    }
}

/// The names and values of a query, still encoded. A part without `=` is skipped.
fn parameters(query: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    query.split(|byte| *byte == b'&').filter_map(|pair| {
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        Some((parts.next()?, parts.next()?))
    })
}

/// The value of the first pair with this name, in any letter case. It is empty if there is none.
fn first_value<'r>(mut pairs: impl Iterator<Item = (&'r [u8], &'r [u8])>, name: &str) -> &'r [u8] {
    pairs.find(|(other, _)| other.eq_ignore_ascii_case(name.as_bytes())).map_or(&[], |(_, value)| value)
}

/// The request's authority, without its port and without a final dot.
pub(crate) fn host(request: &RequestHead) -> &[u8] {
    let host = request.host().unwrap_or_default();
    host.strip_suffix(b".").unwrap_or(host)
}

/// A path without empty segments and dot segments, and with only the escapes that it needs. See [`TemplatePart::Path`].
pub(crate) fn normalized_path(path: &[u8]) -> Vec<u8> {
    let decoded: Vec<u8> = percent_encoding::percent_decode(path).collect();

    let mut segments = Vec::new();
    let mut ends_with_slash = true;
    for segment in decoded.split(|byte| *byte == b'/') {
        ends_with_slash = matches!(segment, b"" | b"." | b"..");
        match segment {
            b"" | b"." => {}
            b".." => {
                segments.pop();
            }
            _ => segments.push(segment),
        }
    }

    let mut normalized = Vec::with_capacity(path.len());
    for segment in segments {
        normalized.push(b'/');
        percent_encode(&mut normalized, segment, |byte| !byte.is_ascii_graphic() || b"%?#".contains(&byte));
    }
    if ends_with_slash {
        normalized.push(b'/');
    }
    normalized
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_address_is_written_as_the_standard_library_writes_it() {
        let all = (0..=255).map(|octet| [octet, 0, 255 - octet, 10].into());
        for ip in all.chain([std::net::IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1])]) {
            let mut text = b"for ".to_vec();
            super::append_ip(&mut text, ip);
            assert_eq!(text, format!("for {ip}").as_bytes());
        }
    }

    #[test]
    fn a_path_is_normalized_as_by_nginx_and_stays_printable() {
        for (path, expected) in [
            ("/", "/"),
            ("//a%2Fb/", "/a/b/"),
            ("/x%2F..%2F..%2Fadmin", "/admin"),
            ("/a/b%2F..", "/a/"),
            ("/%40%0D%0A%3F%252F", "/@%0D%0A%3F%252F"),
        ] {
            assert_eq!(super::normalized_path(path.as_bytes()), expected.as_bytes(), "{path}");
        }
    }
}
