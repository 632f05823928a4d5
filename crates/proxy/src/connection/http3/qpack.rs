//! QPACK without a dynamic table (RFC 9204), in both directions.
//!
//! A *section* is the encoded block of headers or trailers in a HEADERS frame. The existing QPACK crates are not used,
//! because they only expose a processed result, in which repeated pseudo-headers are merged and can no longer be rejected.

pub(super) mod instructions;
mod table;

pub(super) use instructions::DecoderStream;
pub(super) use table::write_field;

use portcullis_http2::hpack::{DecodingError, Reader};

/// Why a section cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Error {
    /// The section is malformed, or refers to a dynamic table.
    Malformed,
    /// The section's fields exceed the limit, counted as in RFC 9114 §4.2.2.
    TooLarge,
}

impl From<DecodingError> for Error {
    fn from(_: DecodingError) -> Error {
        Error::Malformed
    }
}

/// The overhead counted per field, in bytes (RFC 9114 §4.2.2).
pub(super) const OVERHEAD: usize = 32;

/// A section that was decoded: its fields, in order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Section {
    /// All names and values, one after another.
    text: Vec<u8>,
    /// For each field, the offsets in `text` at which its name and its value end.
    ends: Vec<(usize, usize)>,
}

impl Section {
    /// Decodes a section whose fields may have `limit` bytes in all, counting `OVERHEAD` for each field.
    pub(super) fn decode(section: &[u8], limit: usize) -> Result<Section, Error> {
        // The prefix must not require any entries of a dynamic table (RFC 9204 §4.5.1).
        // The argument of `integer` and `string` is the number of bits that the integer or length has in its first byte.
        let mut reader = Reader::new(section);
        let (_, required_inserts) = reader.integer(8)?;
        let (_, _base) = reader.integer(7)?;
        if required_inserts != 0 {
            return Err(Error::Malformed);
        }

        let mut decoded = Section::default();
        while !reader.is_empty() {
            decoded.read_field(&mut reader)?;
            if decoded.text.len() + decoded.ends.len() * OVERHEAD > limit {
                return Err(Error::TooLarge);
            }
        }
        Ok(decoded)
    }

    /// Reads one field line (RFC 9204 §4.5).
    fn read_field(&mut self, reader: &mut Reader<'_>) -> Result<(), Error> {
        match reader.first() {
            // Indexed field line, in the static table.
            first if first & 0b1100_0000 == 0b1100_0000 => {
                let (_, index) = reader.integer(6)?;
                let (name, value) = table::field(index).ok_or(Error::Malformed)?;
                self.text.extend_from_slice(name);
                let name_end = self.text.len();
                self.text.extend_from_slice(value);
                self.ends.push((name_end, self.text.len()));
                return Ok(());
            }
            // Literal value with a name from the static table.
            first if first & 0b1101_0000 == 0b0101_0000 => {
                let (_, index) = reader.integer(4)?;
                let (name, _) = table::field(index).ok_or(Error::Malformed)?;
                self.text.extend_from_slice(name);
            }
            // Literal name and value.
            first if first & 0b1110_0000 == 0b0010_0000 => reader.string(3, &mut self.text)?,
            _ => return Err(Error::Malformed),
        }

        let name_end = self.text.len();
        reader.string(7, &mut self.text)?;
        self.ends.push((name_end, self.text.len()));
        Ok(())
    }

    /// How many fields there are.
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Names and values.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        // Each field starts where the previous one ends.
        let mut next_start = 0;
        self.ends.iter().map(move |&(name_end, value_end)| {
            let start = std::mem::replace(&mut next_start, value_end);
            let name = self.text.get(start..name_end).unwrap_or_default();
            let value = self.text.get(name_end..value_end).unwrap_or_default();
            (name, value)
        })
    }
}

/// The beginning of a section that refers to no dynamic table (RFC 9204 §4.5.1).
pub(super) const PREFIX: [u8; 2] = [0, 0];

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decoded(section: &[u8]) -> Result<Vec<(String, String)>, Error> {
        let section = Section::decode(section, 4096)?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(section.iter().map(|(name, value)| (text(name), text(value))).collect())
    }

    fn fields(fields: &[(&str, &str)]) -> Vec<(String, String)> {
        fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn field_lines_of_every_form_are_read() {
        // RFC 9204 §B.1
        assert_eq!(decoded(b"\x00\x00\x51\x0b/index.html"), Ok(fields(&[(":path", "/index.html")])));
        assert_eq!(
            decoded(&[0, 0, 0xd1, 0xff, 0x23]),
            Ok(fields(&[(":method", "GET"), ("x-frame-options", "sameorigin")]))
        );
        assert_eq!(decoded(b"\x00\x00\x56\x86\xa8\xeb\x10\x64\x9c\xbf"), Ok(fields(&[("date", "no-cache")])));
        assert_eq!(decoded(b"\x00\x00\x23abc\x01x"), Ok(fields(&[("abc", "x")])));
        assert_eq!(decoded(b"\x00\x00"), Ok(Vec::new()));
    }

    #[test]
    fn dynamic_table_references_and_truncation_are_malformed() {
        for section in [
            &b"\x01\x00"[..],
            b"\x00\x00\x80",
            b"\x00\x00\x10",
            b"\x00\x00\x00\x00",
            b"\x00\x00\x41\x00",
            b"\x00\x00\xff\x24",
            b"\x00\x00\x23ab",
            b"\x00\x00\x51\x05/",
            b"\x00",
            b"",
        ] {
            assert_eq!(decoded(section), Err(Error::Malformed), "{section:?}");
        }
    }

    #[test]
    fn a_section_over_the_limit_is_too_large() {
        let section = [&PREFIX[..], &[0xd1].repeat(200)].concat();
        assert_eq!(Section::decode(&section, 4096), Err(Error::TooLarge));
    }

    proptest! {
        #[test]
        fn encoded_fields_round_trip(
            given in prop::collection::vec(("[a-z:-]{1,20}|vary|:status|etag", "[ -~]{0,40}|origin|200|304"), 0..8)
        ) {
            let mut section = PREFIX.to_vec();
            for (name, value) in &given {
                write_field(&mut section, name.as_bytes(), value.as_bytes());
            }
            prop_assert_eq!(decoded(&section), Ok(given));
        }

        #[test]
        fn any_bytes_are_read_without_a_panic(bytes: Vec<u8>) {
            let _ = decoded(&[&PREFIX[..], &bytes].concat());
        }
    }
}
