//! Integers and strings (RFC 7541 §5.1, §5.2).
//!
//! An integer starts in the low bits of a byte whose high bits are flags. Those low bits are called its *prefix*. A
//! value that does not fit in the prefix continues in the following bytes, 7 bits in each.

use super::huffman;

/// The largest shift of a 7-bit continuation group that keeps an integer below 2⁶³.
const MAX_SHIFT: u32 = 56;

/// An integer or string is truncated or invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodingError;

/// A cursor over an encoded header block or field section.
pub struct Reader<'s> {
    rest: &'s [u8],
}

impl<'s> Reader<'s> {
    /// Starts at the first byte.
    #[must_use]
    pub fn new(section: &'s [u8]) -> Reader<'s> {
        Reader { rest: section }
    }

    /// Whether all bytes have been read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Peeks at the next byte; 0 at the end.
    #[must_use]
    pub fn first(&self) -> u8 {
        self.rest.first().copied().unwrap_or_default()
    }

    fn byte(&mut self) -> Result<u8, DecodingError> {
        let (first, rest) = self.rest.split_first().ok_or(DecodingError)?;
        self.rest = rest;
        Ok(*first)
    }

    /// Reads an integer whose prefix has `prefix_bits` bits. Returns its first byte, whose other bits are flags, and its
    /// value.
    ///
    /// # Errors
    /// If it is truncated, or above 2⁶³.
    #[inline]
    pub fn integer(&mut self, prefix_bits: u8) -> Result<(u8, u64), DecodingError> {
        let first = self.byte()?;
        let mask = u8::MAX >> (8 - prefix_bits);
        let mut value = u64::from(first & mask);
        let fits_in_prefix = first & mask < mask;
        if fits_in_prefix {
            return Ok((first, value));
        }

        // The rest follows in groups of 7 bits, lowest first. The high bit says that another group follows.
        for shift in (0..=MAX_SHIFT).step_by(7) {
            let next = self.byte()?;
            value += u64::from(next & 0x7f) << shift;
            if next & 0x80 == 0 {
                return Ok((first, value));
            }
        }
        Err(DecodingError)
    }

    /// Reads a string and appends it, decoded. The prefix of its length has `prefix_bits` bits, and the bit above says that
    /// the string is Huffman-coded.
    ///
    /// # Errors
    /// If it is truncated, or its Huffman code is invalid.
    pub fn string(&mut self, prefix_bits: u8, into: &mut Vec<u8>) -> Result<(), DecodingError> {
        let (first, length) = self.integer(prefix_bits)?;
        let length = usize::try_from(length).map_err(|_| DecodingError)?;
        let bytes = self.rest.split_off(..length).ok_or(DecodingError)?;

        let is_huffman_coded = first & (1 << prefix_bits) != 0;
        if is_huffman_coded {
            return huffman::decode(bytes, |byte| into.push(byte)).ok_or(DecodingError);
        }
        into.extend_from_slice(bytes);
        Ok(())
    }
}

/// Writes an integer whose prefix has `prefix_bits` bits. `flags` holds the other bits of the first byte.
#[inline]
pub fn write_integer(into: &mut Vec<u8>, flags: u8, prefix_bits: u8, value: usize) {
    let mask = usize::from(u8::MAX >> (8 - prefix_bits));
    let low_byte = |value: usize| u8::try_from(value & 0xff).unwrap_or_default();
    if value < mask {
        into.push(flags | low_byte(value));
        return;
    }

    // A full prefix says that the rest follows in groups of 7 bits, lowest first.
    into.push(flags | low_byte(mask));
    let mut rest = value - mask;
    while rest >= 0x80 {
        into.push(low_byte(rest & 0x7f) | 0x80);
        rest >>= 7;
    }
    into.push(low_byte(rest));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// RFC 7541 §C.1, the examples.
    #[test]
    fn integers_match_the_rfc_examples() {
        for (bits, bytes, value) in
            [(5, &[0x0a][..], 10), (5, &[0x1f, 0x9a, 0x0a], 1337), (8, &[0x2a], 42), (5, &[0x1f, 0x00], 31)]
        {
            let mut written = Vec::new();
            write_integer(&mut written, 0, bits, value);
            assert_eq!(written, bytes);
            assert_eq!(Reader::new(bytes).integer(bits), Ok((bytes[0], value as u64)));
        }
        assert_eq!(Reader::new(&[0xff; 12]).integer(8), Err(DecodingError), "an unterminated integer");
    }

    proptest! {
        #[test]
        fn integers_are_read_as_written(bits in 1u8..=8, value in 0..1usize << 62) {
            let mut written = Vec::new();
            write_integer(&mut written, 0, bits, value);
            let mut reader = Reader::new(&written);
            prop_assert_eq!(reader.integer(bits).map(|(_, value)| value), Ok(value as u64));
            prop_assert!(reader.is_empty());
        }
    }
}
