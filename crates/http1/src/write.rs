//! Writing heads of HTTP/1.1 by appending to a buffer.
//!
//! Framing and connection fields are written from [`Framing`] and [`ConnectionField`], and not copied from the head's own
//! fields, so that the output is framed unambiguously (RFC 9112 §6, §9). The one exception is the Content-Length of a
//! response without a body, which frames nothing: see `write_response`.

use crate::fields::{Fields, Span};
use crate::framing::Framing;
use crate::head::{RequestHead, ResponseHead, Version};
use crate::known::{Known, KnownSet};
use crate::status::reason_phrase;
use crate::target::TargetForm;

/// The value of the Connection field to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ConnectionField {
    /// No field. HTTP/1.1 connections persist by default.
    #[default]
    Absent,
    /// `keep-alive`, which an HTTP/1.0 client has asked for.
    KeepAlive,
    /// `close`
    Close,
    /// `upgrade`, with the head's [`upgrade`](RequestHead::upgrade).
    Upgrade,
}

impl ConnectionField {
    /// The value that tells a client of `version` whether the connection persists (RFC 9112 §9.3).
    #[must_use]
    pub fn persistence(version: Version, keep_alive: bool) -> Self {
        if !keep_alive {
            Self::Close
        } else if version == Version::Http10 {
            Self::KeepAlive
        } else {
            Self::Absent
        }
    }
}

/// Fields that the writer generates instead of copying them. `write_response` has one exception for Content-Length.
const GENERATED: KnownSet = KnownSet::NOT_FORWARDED.union(Known::ContentLength.set());

/// Appends a request head in origin form (or asterisk or authority form, as received).
///
/// `extra_lines` holds complete field lines, each with its CRLF, that are written last. If there is no Host, an empty one
/// is sent (RFC 9112 §3.2). TE is hop-by-hop, but if the client has sent `TE: trailers` we send it too, because we forward
/// trailers (RFC 9110 §10.1.4).
pub fn write_request(
    out: &mut Vec<u8>,
    head: &RequestHead,
    framing: Framing,
    connection: ConnectionField,
    extra_lines: &[u8],
) {
    reserve(out, &head.fields, extra_lines);

    out.extend_from_slice(head.method_name());
    out.push(b' ');
    match head.form() {
        TargetForm::Authority => out.extend_from_slice(head.authority().unwrap_or_default()),
        TargetForm::Absolute if head.is_server_wide_options() => out.push(b'*'),
        _ => out.extend_from_slice(head.path()),
    }
    if let Some(query) = head.query() {
        out.push(b'?');
        out.extend_from_slice(query);
    }
    out.extend_from_slice(b" HTTP/1.1\r\n");

    if !head.fields.has(Known::Host) {
        out.extend_from_slice(b"Host: \r\n");
    }
    write_fields(out, &head.fields, GENERATED);
    write_framing(out, framing);
    if head.has_empty_body && framing == Framing::None {
        out.extend_from_slice(b"Content-Length: 0\r\n");
    }

    let sends_te = head.connection.trailers;
    if sends_te {
        out.extend_from_slice(b"TE: trailers\r\n");
    }
    write_connection(out, connection, sends_te, head.upgrade());

    out.extend_from_slice(extra_lines);
    out.extend_from_slice(b"\r\n");
}

/// Appends a response head.
///
/// With [`Framing::None`], the head's own Content-Length is kept: in a response to HEAD and in a 304, it describes the body
/// that a plain GET would have had (RFC 9110 §8.6). It is dropped from 1xx and 204, which must not have it. `extra_lines`
/// holds complete field lines, each with its CRLF.
pub fn write_response(
    out: &mut Vec<u8>,
    head: &ResponseHead,
    framing: Framing,
    connection: ConnectionField,
    extra_lines: &[u8],
) {
    reserve(out, &head.fields, extra_lines);
    write_status_line(out, head.status(), head.reason());

    let keeps_length = framing == Framing::None && !matches!(head.status(), 100..=199 | 204);
    let skipped = if keeps_length { KnownSet::NOT_FORWARDED } else { GENERATED };
    write_fields(out, &head.fields, skipped);
    write_framing(out, framing);

    let sends_te = false; // TE is a request field
    write_connection(out, connection, sends_te, head.upgrade());
    out.extend_from_slice(extra_lines);
    out.extend_from_slice(b"\r\n");
}

/// Appends a 100 (Continue) response (RFC 9110 §15.2.1).
pub fn write_continue(out: &mut Vec<u8>) {
    out.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
}

/// Reserves space for the whole head, so that most heads allocate at most once. The 128 extra bytes are for the lines
/// that the writer generates.
fn reserve(out: &mut Vec<u8>, fields: &Fields, extra_lines: &[u8]) {
    out.reserve(fields.text.len() + extra_lines.len() + 128);
}

/// Appends a status line; an empty `reason` means the standard one.
fn write_status_line(out: &mut Vec<u8>, status: u16, reason: &[u8]) {
    let digit = |n: u16| b'0' + (n % 10) as u8;
    out.extend_from_slice(b"HTTP/1.1 ");
    out.extend_from_slice(&[digit(status / 100), digit(status / 10), digit(status), b' ']);
    let reason = if reason.is_empty() { reason_phrase(status).as_bytes() } else { reason };
    out.extend_from_slice(reason);
    out.extend_from_slice(b"\r\n");
}

/// Appends all field lines except `skipped`. Lines that are adjacent in the text are copied together.
fn write_fields(out: &mut Vec<u8>, fields: &Fields, skipped: KnownSet) {
    // `run` covers the adjacent lines that are still to be copied.
    let mut run = Span::default();
    for entry in &fields.entries {
        if entry.known.is_some_and(|known| skipped.contains(known)) {
            continue;
        }
        if entry.name.start != run.end {
            out.extend_from_slice(run.slice(&fields.text));
            run.start = entry.name.start;
        }
        run.end = entry.line_end;
    }
    out.extend_from_slice(run.slice(&fields.text));
}

/// Appends the Content-Length or Transfer-Encoding line, if the framing needs one.
fn write_framing(out: &mut Vec<u8>, framing: Framing) {
    match framing {
        Framing::Length(length) => {
            out.extend_from_slice(b"Content-Length: ");
            write_decimal(out, length);
            out.extend_from_slice(b"\r\n");
        }
        Framing::Chunked => out.extend_from_slice(b"Transfer-Encoding: chunked\r\n"),
        Framing::None | Framing::UntilClose | Framing::Tunnel => {}
    }
}

/// Appends `number` in decimal, without the cost of the formatting machinery.
fn write_decimal(out: &mut Vec<u8>, number: u64) {
    const DIGITS: usize = 20; // enough for any `u64`

    // The buffer is filled from its end, lowest digit first.
    let mut digits = [b'0'; DIGITS];
    let mut start = DIGITS;
    let mut rest = number;
    for place in digits.iter_mut().rev() {
        *place = b'0' + (rest % 10) as u8;
        rest /= 10;
        start -= 1;
        if rest == 0 {
            break;
        }
    }
    out.extend_from_slice(digits.get(start..).unwrap_or_default());
}

/// Appends the Connection line, and for an upgrade the Upgrade line. With `sends_te`, Connection also lists TE, because
/// it must list each hop-by-hop field (RFC 9110 §7.6.1).
fn write_connection(out: &mut Vec<u8>, field: ConnectionField, sends_te: bool, upgrade: Option<&[u8]>) {
    let line: &[u8] = match (field, sends_te) {
        (ConnectionField::Absent, false) => b"",
        (ConnectionField::Absent, true) => b"Connection: TE\r\n",
        (ConnectionField::KeepAlive, false) => b"Connection: keep-alive\r\n",
        (ConnectionField::KeepAlive, true) => b"Connection: keep-alive, TE\r\n",
        (ConnectionField::Close, false) => b"Connection: close\r\n",
        (ConnectionField::Close, true) => b"Connection: close, TE\r\n",
        (ConnectionField::Upgrade, false) => b"Connection: upgrade\r\n",
        (ConnectionField::Upgrade, true) => b"Connection: upgrade, TE\r\n",
    };
    out.extend_from_slice(line);

    if let (ConnectionField::Upgrade, Some(protocols)) = (field, upgrade) {
        out.extend_from_slice(b"Upgrade: ");
        out.extend_from_slice(protocols);
        out.extend_from_slice(b"\r\n");
    }
}
