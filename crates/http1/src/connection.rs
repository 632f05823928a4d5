//! The Connection field: persistence, upgrades, and what must not be forwarded (RFC 9110 §7.6.1, §7.8).

use crate::fields::{Fields, Span};
use crate::head::Version;
use crate::known::{Known, KnownSet};
use crate::syntax;

/// Fields that a sender cannot have us remove by listing them in Connection. They frame, route or describe the message, and
/// RFC 9110 §7.6.1 forbids listing a field that is meant for every recipient. Listing one of them has no effect.
const NOT_REMOVABLE: KnownSet = KnownSet::of(&[Known::Host, Known::ContentLength, Known::ContentType]);

/// The options in a head's Connection field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConnectionOptions {
    /// The field lists `close`.
    pub close: bool,
    /// The field lists `keep-alive`.
    pub keep_alive: bool,
    /// The field lists `upgrade`.
    pub upgrade: bool,
    /// The sender accepts trailers: TE lists `trailers` (RFC 9110 §10.1.4).
    pub trailers: bool,
    /// The field lists the names of other fields, which are then hop-by-hop too.
    pub(crate) lists_other_fields: bool,
}

impl ConnectionOptions {
    pub(crate) fn from_fields(fields: &Fields) -> Self {
        let mut options = Self::default();
        for value in fields.known_values(Known::Connection) {
            if value == b"keep-alive" {
                options.keep_alive = true; // by far the most common value, so it gets a shortcut past the list parser
            } else {
                for token in syntax::list(value) {
                    options.add(token);
                }
            }
        }

        options.trailers = fields.has(Known::Te)
            && fields.known_values(Known::Te).flat_map(syntax::list).any(accepts_trailers);
        options
    }

    fn add(&mut self, token: &[u8]) {
        if token.eq_ignore_ascii_case(b"close") {
            self.close = true;
        } else if token.eq_ignore_ascii_case(b"keep-alive") {
            self.keep_alive = true;
        } else if token.eq_ignore_ascii_case(b"upgrade") {
            self.upgrade = true;
        } else {
            self.lists_other_fields = true;
        }
    }

    /// Whether the connection persists after a message of this version with these options (RFC 9112 §9.3).
    #[must_use]
    pub fn keep_alive(self, version: Version) -> bool {
        match version {
            Version::Http10 => self.keep_alive && !self.close,
            _ => !self.close,
        }
    }
}

/// Whether an element of the TE field is `trailers`. That element never has a `;q=` weight (RFC 9110 §10.1.4), so a plain
/// comparison is enough.
fn accepts_trailers(coding: &[u8]) -> bool {
    coding.eq_ignore_ascii_case(b"trailers")
}

/// The value of the Upgrade field, if we honour it. All of this must hold:
///
/// - The version is HTTP/1.1, and Connection lists `upgrade`.
/// - There is exactly one Upgrade line.
/// - That line offers at least one protocol, and no protocol that carries HTTP.
pub(crate) fn upgrade(fields: &Fields, options: ConnectionOptions, version: Version) -> Option<Span> {
    if version != Version::Http11 || !options.upgrade || !fields.has(Known::Upgrade) {
        return None;
    }

    let mut lines = fields.entries.iter().filter(|entry| entry.known == Some(Known::Upgrade));
    let line = lines.next()?;
    if lines.next().is_some() {
        return None;
    }

    let value = line.value.slice(&fields.text);
    let offers_protocol = syntax::list(value).next().is_some();
    if !offers_protocol || syntax::list(value).any(carries_http) {
        return None;
    }
    Some(line.value)
}

/// Whether a tunnel with this protocol would carry further HTTP requests, as with `h2c`, `HTTP/2.0` and `TLS/1.2` (RFC 2817).
/// The proxy does not look into a tunnel, so those requests would bypass all of its routing and access rules.
fn carries_http(protocol: &[u8]) -> bool {
    let protocol = protocol.to_ascii_lowercase();
    [&b"h2"[..], b"http/", b"tls/"].iter().any(|prefix| protocol.starts_with(prefix))
}

/// Removes the fields that Connection lists, and those that are always hop-by-hop.
pub(crate) fn strip(fields: &mut Fields, options: ConnectionOptions) {
    if options.lists_other_fields {
        remove_listed_fields(fields);
    }
    if fields.known.intersects(KnownSet::NOT_FORWARDED) {
        fields
            .entries
            .retain(|entry| entry.known.is_none_or(|known| !KnownSet::NOT_FORWARDED.contains(known)));
        fields.known = fields.known.without(KnownSet::NOT_FORWARDED);
    }
}

/// Removes the fields that Connection lists. It skips those in `NOT_REMOVABLE`, and those that `strip` removes anyway.
fn remove_listed_fields(fields: &mut Fields) {
    let connection_lines = fields.entries.iter().filter(|entry| entry.known == Some(Known::Connection));
    let lists: Vec<Span> = connection_lines.map(|entry| entry.value).collect();

    // The text is moved out, so that names can be read from it while the entries change.
    let text = std::mem::take(&mut fields.text);
    for name in lists.iter().flat_map(|list| syntax::list(list.slice(&text))) {
        match Known::from_name(name) {
            Some(known) if NOT_REMOVABLE.union(KnownSet::NOT_FORWARDED).contains(known) => {}
            Some(known) => {
                fields.remove_known(known);
            }
            None => {
                fields.entries.retain(|entry| {
                    entry.known.is_some() || !entry.name.slice(&text).eq_ignore_ascii_case(name)
                });
            }
        }
    }
    fields.text = text;
}
