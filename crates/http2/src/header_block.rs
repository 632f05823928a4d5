//! A decoded header block, and the rules by which its message is malformed (RFC 9113 §8.1.1, §8.2, §8.3).

use std::ops::Range;

use portcullis_http1::{
    Fields, HeadError, HeadLimits, NameClass, PseudoFields, RequestHead, ResponseHead, Version,
    check_multiplexed_value,
};

use crate::hpack::FIELD_OVERHEAD;
use crate::pool;

/// The buffers of a larger header list, in bytes, are not reused.
const MAX_POOLED_BYTES: usize = 16 << 10;

/// The pseudo-headers of a request to send.
#[derive(Clone, Copy, Debug)]
pub struct RequestLine<'a> {
    /// `:method`
    pub method: &'a [u8],
    /// `:scheme` is `https`, and not `http`.
    pub is_secure: bool,
    /// `:authority`
    pub authority: &'a [u8],
    /// `:path`, with the query.
    pub path: &'a [u8],
    /// `:protocol`, of an extended CONNECT (RFC 8441 §4).
    pub protocol: Option<&'a [u8]>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Pseudo {
    Method,
    Scheme,
    Authority,
    Path,
    Protocol,
    Status,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum NameKind {
    Regular(NameClass),
    Pseudo(Pseudo),
    Invalid,
}

impl NameKind {
    pub(crate) fn of(name: &[u8]) -> NameKind {
        NameKind::Pseudo(match name {
            b":method" => Pseudo::Method,
            b":scheme" => Pseudo::Scheme,
            b":authority" => Pseudo::Authority,
            b":path" => Pseudo::Path,
            b":protocol" => Pseudo::Protocol,
            b":status" => Pseudo::Status,
            _ => return NameClass::of_multiplexed(name).map_or(NameKind::Invalid, NameKind::Regular),
        })
    }
}

/// What validation has found out about a field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldInfo {
    pub(crate) name_len: usize,
    pub(crate) name: NameKind,
    value: Result<(), HeadError>,
}

impl FieldInfo {
    pub(crate) fn new(name_len: usize, name: NameKind, value: &[u8]) -> FieldInfo {
        FieldInfo { name_len, name, value: check_multiplexed_value(value) }
    }

    /// The size of the field in a table or a header list, in bytes. `line` is `name: value\r\n`.
    pub(crate) fn size(line: &[u8]) -> usize {
        line.len() + FIELD_OVERHEAD - ": \r\n".len()
    }
}

/// The pseudo-headers and fields of a request, a response or trailers. Names and values are valid, except that a
/// request's value may begin or end with white space.
#[derive(Debug)]
pub struct HeaderBlock {
    fields: Fields,
    /// The values of the pseudo-headers.
    text: Vec<u8>,
    /// By [`Pseudo`]. None may be empty, so an empty range means that it is absent.
    pseudo: [Range<u32>; 6],
    size: usize,
    /// Beyond this size nothing more is stored.
    max_size: usize,
    has_invalid_field: bool,
    has_padded_value: bool,
}

impl HeaderBlock {
    pub(crate) fn new(max_size: usize) -> HeaderBlock {
        let (fields, text) = pool::take_header_block();
        let (pseudo, max_size) = (Default::default(), max_size.min(u32::MAX as usize));
        HeaderBlock {
            fields,
            text,
            pseudo,
            size: 0,
            max_size,
            has_invalid_field: false,
            has_padded_value: false,
        }
    }

    /// The size of the header list, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    fn is_too_large(&self) -> bool {
        self.size > self.max_size
    }

    /// Adds a field. `line` is `name: value\r\n`.
    #[inline]
    pub(crate) fn push(&mut self, line: &[u8], info: FieldInfo) {
        self.size = self.size.saturating_add(FieldInfo::size(line));
        if self.is_too_large() {
            return;
        }
        match info.value {
            Ok(()) => {}
            Err(HeadError::FieldValueSpace) => self.has_padded_value = true,
            Err(_) => self.has_invalid_field = true,
        }
        match info.name {
            NameKind::Regular(class) => self.fields.push_line(line, info.name_len, class),
            NameKind::Pseudo(pseudo) => {
                let value = line.get(info.name_len + 2..line.len().saturating_sub(2));
                self.push_pseudo(pseudo, value.unwrap_or_default());
            }
            NameKind::Invalid => self.has_invalid_field = true,
        }
    }

    fn push_pseudo(&mut self, pseudo: Pseudo, value: &[u8]) {
        self.has_invalid_field |= value.is_empty() || !self.fields.is_empty() || self.get(pseudo).is_some();
        if let Some(range) = self.pseudo.get_mut(pseudo as usize) {
            let start = self.text.len() as u32;
            self.text.extend_from_slice(value);
            *range = start..self.text.len() as u32;
        }
    }

    /// Removes the white space around values, as an HTTP/1 parser would. It may not be forwarded (RFC 9113 §8.2.1).
    pub(crate) fn trim_values(&mut self) {
        if std::mem::take(&mut self.has_padded_value) {
            let padded = std::mem::take(&mut self.fields);
            padded.iter().for_each(|(name, value, _)| self.fields.push(name, value.trim_ascii()));
        }
    }

    fn get(&self, pseudo: Pseudo) -> Option<&[u8]> {
        value(&self.text, &self.pseudo, pseudo)
    }

    fn has_valid_fields(&self) -> bool {
        !self.has_invalid_field && !self.fields.has_connection_specific()
    }

    /// Whether it is a well-formed request, or one that is too large to tell.
    pub(crate) fn is_request(&self) -> bool {
        let has = |pseudo| self.get(pseudo).is_some();
        let has_target = match (self.get(Pseudo::Method), has(Pseudo::Protocol)) {
            (Some(b"CONNECT"), false) => has(Pseudo::Authority) && !has(Pseudo::Scheme) && !has(Pseudo::Path),
            (Some(b"CONNECT"), true) | (Some(_), false) => has(Pseudo::Scheme) && has(Pseudo::Path),
            _ => false,
        };
        self.is_too_large() || (has_target && !has(Pseudo::Status) && self.has_valid_fields())
    }

    /// HTTP/2 has no 101 (RFC 9113 §8.6).
    pub(crate) fn is_response(&self) -> bool {
        let has_only_status = self.text.len() == 3;
        !self.is_too_large()
            && has_only_status
            && !matches!(self.status(), 0 | 101)
            && self.has_valid_fields()
    }

    pub(crate) fn is_trailers(&self) -> bool {
        !self.is_too_large() && self.text.is_empty() && self.has_valid_fields()
    }

    /// A response's status, from 100 to 999. Anything else has 0.
    #[must_use]
    pub fn status(&self) -> u16 {
        match self.get(Pseudo::Status) {
            Some(digits @ [b'1'..=b'9', b'0'..=b'9', b'0'..=b'9']) => {
                digits.iter().fold(0, |status, digit| status * 10 + u16::from(digit - b'0'))
            }
            _ => 0,
        }
    }

    /// The `:protocol` of an extended CONNECT (RFC 8441 §4).
    #[must_use]
    pub fn protocol(&self) -> Option<&[u8]> {
        self.get(Pseudo::Protocol)
    }

    /// The fields, without the pseudo-headers.
    #[must_use]
    pub fn fields(&self) -> &Fields {
        &self.fields
    }

    /// The same, to change or to take them.
    pub fn fields_mut(&mut self) -> &mut Fields {
        &mut self.fields
    }

    /// Moves a request into `head`, with the validation that all HTTP versions share. `ended`: no body follows.
    ///
    /// # Errors
    /// If the request is invalid or too large. It should get a response with the error's status.
    pub fn into_request(
        mut self,
        head: &mut RequestHead,
        limits: HeadLimits,
        ended: bool,
    ) -> Result<(), HeadError> {
        if self.is_too_large() {
            return Err(HeadError::BlockTooLarge);
        }
        // An HTTP/1 backend would trim the value, and so see another than the one that rules matched.
        if self.has_padded_value {
            return Err(HeadError::FieldValueSpace);
        }
        let get = |pseudo| value(&self.text, &self.pseudo, pseudo);
        let pseudo = PseudoFields {
            method: get(Pseudo::Method).unwrap_or_default(),
            scheme: get(Pseudo::Scheme),
            authority: get(Pseudo::Authority),
            // A fragment is for the client alone (RFC 9110 §7.1).
            path: get(Pseudo::Path).and_then(|path| path.split(|byte| *byte == b'#').next()),
        };
        head.start_with_fields(Version::Http2, pseudo, get(Pseudo::Protocol), &mut self.fields)?;
        head.finish_with_checked_fields(limits, ended)
    }

    /// Moves a response into `head`, whose framing is still to be determined.
    pub fn into_response(mut self, head: &mut ResponseHead) {
        head.start(Version::Http2, self.status());
        std::mem::swap(&mut head.fields, &mut self.fields);
    }
}

fn value<'t>(text: &'t [u8], ranges: &[Range<u32>], pseudo: Pseudo) -> Option<&'t [u8]> {
    let range = ranges.get(pseudo as usize).filter(|range| !range.is_empty())?;
    text.get(range.start as usize..range.end as usize)
}

impl Drop for HeaderBlock {
    fn drop(&mut self) {
        if self.size <= MAX_POOLED_BYTES {
            pool::give_back_header_block(std::mem::take(&mut self.fields), std::mem::take(&mut self.text));
        }
    }
}
