//! A decoded header block, and the rules by which its message is malformed (RFC 9113 §8.1.1, §8.2, §8.3).

use std::ops::Range;

use portcullis_http1::{
    Fields, HeadError, HeadLimits, NameClass, PseudoFields, RequestHead, ResponseHead, Version,
    check_multiplexed_value,
};

use crate::hpack::FIELD_OVERHEAD;
use crate::pool;

/// The buffers of a dropped block go back to a pool for reuse, unless its header list was larger than this, in bytes.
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

/// A pseudo-header (RFC 9113 §8.3). Its number is an index into `HeaderBlock::pseudo`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pseudo {
    Method,
    Scheme,
    Authority,
    Path,
    Protocol,
    Status,
}

/// What kind of field a name denotes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NameKind {
    Regular(NameClass),
    Pseudo(Pseudo),
    Invalid,
}

impl NameKind {
    pub(crate) fn from_name(name: &[u8]) -> NameKind {
        match name {
            b":method" => NameKind::Pseudo(Pseudo::Method),
            b":scheme" => NameKind::Pseudo(Pseudo::Scheme),
            b":authority" => NameKind::Pseudo(Pseudo::Authority),
            b":path" => NameKind::Pseudo(Pseudo::Path),
            b":protocol" => NameKind::Pseudo(Pseudo::Protocol),
            b":status" => NameKind::Pseudo(Pseudo::Status),
            _ => NameClass::of_multiplexed(name).map_or(NameKind::Invalid, NameKind::Regular),
        }
    }
}

/// The result of validating a field. The HPACK tables keep it, so that an indexed field is not validated again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldInfo {
    pub(crate) name_len: usize,
    pub(crate) name: NameKind,
    /// The result of validating the value.
    value: Result<(), HeadError>,
}

impl FieldInfo {
    pub(crate) fn new(name_len: usize, name: NameKind, value: &[u8]) -> FieldInfo {
        FieldInfo { name_len, name, value: check_multiplexed_value(value) }
    }

    /// The size that HPACK gives a field in a table or a header list, in bytes: its name, its value and a fixed overhead
    /// (RFC 7541 §4.1). `line` is `name: value\r\n`, whose separators do not count.
    pub(crate) fn size(line: &[u8]) -> usize {
        line.len() + FIELD_OVERHEAD - ": \r\n".len()
    }
}

/// The pseudo-headers and fields of a request, a response or trailers.
///
/// Decoding only records an invalid field, and the codec then treats the message as malformed. So in a block that it hands
/// to the application, names and values are valid. The exceptions are requests that `into_request` rejects: those with a
/// value that begins or ends with white space, and those that are too large.
#[derive(Debug)]
pub struct HeaderBlock {
    fields: Fields,
    /// The values of the pseudo-headers.
    text: Vec<u8>,
    /// Where each pseudo-header's value is in `text`, indexed by [`Pseudo`]. No value may be empty, so an empty range
    /// means that the pseudo-header is absent.
    pseudo: [Range<u32>; 6],
    /// The size of the header list so far, in bytes (RFC 9113 §6.5.2).
    size: usize,
    /// Beyond this size nothing more is stored.
    max_size: usize,
    has_invalid_field: bool,
    /// A value begins or ends with white space.
    has_untrimmed_value: bool,
}

impl HeaderBlock {
    pub(crate) fn new(max_size: usize) -> HeaderBlock {
        let (fields, text) = pool::take_header_block();
        HeaderBlock {
            fields,
            text,
            pseudo: Default::default(),
            size: 0,
            max_size: max_size.min(u32::MAX as usize), // the ranges are 32-bit
            has_invalid_field: false,
            has_untrimmed_value: false,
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
            Err(HeadError::FieldValueSpace) => self.has_untrimmed_value = true,
            Err(_) => self.has_invalid_field = true,
        }

        match info.name {
            NameKind::Regular(class) => self.fields.push_line(line, info.name_len, class),
            NameKind::Pseudo(pseudo) => {
                // The value is between ": " and CRLF.
                let value = line.get(info.name_len + 2..line.len().saturating_sub(2));
                self.push_pseudo(pseudo, value.unwrap_or_default());
            }
            NameKind::Invalid => self.has_invalid_field = true,
        }
    }

    fn push_pseudo(&mut self, pseudo: Pseudo, value: &[u8]) {
        // A pseudo-header must have a value, come before all regular fields, and appear only once (RFC 9113 §8.3).
        self.has_invalid_field |= value.is_empty() || !self.fields.is_empty() || self.get(pseudo).is_some();
        if let Some(range) = self.pseudo.get_mut(pseudo as usize) {
            let start = self.text.len() as u32;
            self.text.extend_from_slice(value);
            *range = start..self.text.len() as u32;
        }
    }

    /// Removes the white space around values, as an HTTP/1 parser would. Such white space must not be forwarded
    /// (RFC 9113 §8.2.1).
    pub(crate) fn trim_values(&mut self) {
        if std::mem::take(&mut self.has_untrimmed_value) {
            let untrimmed = std::mem::take(&mut self.fields);
            for (name, value, _) in untrimmed.iter() {
                self.fields.push(name, value.trim_ascii());
            }
        }
    }

    fn get(&self, pseudo: Pseudo) -> Option<&[u8]> {
        pseudo_value(&self.text, &self.pseudo, pseudo)
    }

    fn has_valid_fields(&self) -> bool {
        !self.has_invalid_field && !self.fields.has_connection_specific()
    }

    /// Whether the block is a well-formed request.
    ///
    /// A block that is too large was not stored whole, so it cannot be checked. It counts as a request here, so that
    /// `into_request` rejects it and the client gets a response with an error status.
    pub(crate) fn is_request(&self) -> bool {
        let has = |pseudo| self.get(pseudo).is_some();
        let has_target = match self.get(Pseudo::Method) {
            None => false,
            // A plain CONNECT has only an authority (RFC 9113 §8.5).
            Some(b"CONNECT") if !has(Pseudo::Protocol) => {
                has(Pseudo::Authority) && !has(Pseudo::Scheme) && !has(Pseudo::Path)
            }
            // An extended CONNECT (RFC 8441 §4), which is the only request that may have `:protocol`.
            Some(b"CONNECT") => has(Pseudo::Scheme) && has(Pseudo::Path),
            Some(_) => !has(Pseudo::Protocol) && has(Pseudo::Scheme) && has(Pseudo::Path),
        };

        self.is_too_large() || (has_target && !has(Pseudo::Status) && self.has_valid_fields())
    }

    /// Whether the block is a well-formed response. HTTP/2 has no status 101 (RFC 9113 §8.6).
    pub(crate) fn is_response(&self) -> bool {
        // `:status` must be the only pseudo-header. `text` holds the values of all pseudo-headers, so it must hold just the
        // three digits of the status. (`status` returns 0 if `:status` is missing or invalid.)
        let has_only_status = self.text.len() == 3;
        !self.is_too_large()
            && has_only_status
            && !matches!(self.status(), 0 | 101)
            && self.has_valid_fields()
    }

    /// Whether the block is a well-formed trailer section, which has no pseudo-headers (RFC 9113 §8.1).
    pub(crate) fn is_trailers(&self) -> bool {
        !self.is_too_large() && self.text.is_empty() && self.has_valid_fields()
    }

    /// A response's status, from 100 to 999. Returns 0 if `:status` is missing or invalid.
    #[must_use]
    pub fn status(&self) -> u16 {
        let Some(&[hundreds @ b'1'..=b'9', tens @ b'0'..=b'9', ones @ b'0'..=b'9']) =
            self.get(Pseudo::Status)
        else {
            return 0;
        };
        u16::from(hundreds - b'0') * 100 + u16::from(tens - b'0') * 10 + u16::from(ones - b'0')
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

    /// The fields, for changing or taking them.
    pub fn fields_mut(&mut self) -> &mut Fields {
        &mut self.fields
    }

    /// Moves a request into `head`, with the validation that all HTTP versions share.
    ///
    /// # Errors
    /// If the request is invalid or too large. It should get a response with the error's status.
    pub fn into_request(
        mut self,
        head: &mut RequestHead,
        limits: HeadLimits,
        has_no_body: bool,
    ) -> Result<(), HeadError> {
        if self.is_too_large() {
            return Err(HeadError::BlockTooLarge);
        }
        // An HTTP/1 backend would trim the white space around the value. It would then see a different value from the one
        // that the proxy's routing and policies were applied to.
        if self.has_untrimmed_value {
            return Err(HeadError::FieldValueSpace);
        }

        let get = |pseudo| pseudo_value(&self.text, &self.pseudo, pseudo);
        let pseudo = PseudoFields {
            method: get(Pseudo::Method).unwrap_or_default(),
            scheme: get(Pseudo::Scheme),
            authority: get(Pseudo::Authority),
            // Drop the fragment (`#...`), which is meant for the client alone (RFC 9110 §7.1).
            path: get(Pseudo::Path).and_then(|path| path.split(|byte| *byte == b'#').next()),
        };
        head.start_with_fields(Version::Http2, pseudo, get(Pseudo::Protocol), &mut self.fields)?;
        head.finish_with_checked_fields(limits, has_no_body)
    }

    /// Moves a response into `head`. The caller must still determine how its body is framed.
    pub fn into_response(mut self, head: &mut ResponseHead) {
        head.start(Version::Http2, self.status());
        std::mem::swap(&mut head.fields, &mut self.fields);
    }
}

/// The value of a pseudo-header, if the block has it. This is a free function because a method would borrow the whole
/// block, and `into_request` must change the block's fields while it holds these values.
fn pseudo_value<'t>(text: &'t [u8], ranges: &[Range<u32>], pseudo: Pseudo) -> Option<&'t [u8]> {
    let range = ranges.get(pseudo as usize)?;
    if range.is_empty() {
        return None;
    }
    text.get(range.start as usize..range.end as usize)
}

impl Drop for HeaderBlock {
    fn drop(&mut self) {
        if self.size <= MAX_POOLED_BYTES {
            pool::give_back_header_block(std::mem::take(&mut self.fields), std::mem::take(&mut self.text));
        }
    }
}
