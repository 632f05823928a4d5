//! Formats the IDs that the proxy generates for the `x-request-id` header, without allocating.

use std::fmt;

/// A request ID formatted as a random UUID (RFC 9562 §5.4), which other software expects in `x-request-id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestId([u8; 36]);

impl RequestId {
    /// Formats 128 random bits.
    #[inline]
    #[must_use]
    pub fn new(high: u64, low: u64) -> RequestId {
        // Six bits are fixed: version 4 and the variant `10`.
        // The version is the 13th hexadecimal digit of `high`, and the variant is the top two bits of `low`.
        let high = (high & !0xf000) | 0x4000;
        let low = (low & !(3 << 62)) | (2 << 62);

        // `a` to `d` hold eight digits each. A UUID has groups of 8, 4, 4, 4 and 12 digits, with hyphens between them.
        let [a, b, c, d] = [high >> 32, high, low >> 32, low].map(|bits| hex_digits(bits as u32));
        let mut text = [b'-'; 36];
        text[..8].copy_from_slice(&a);
        text[9..13].copy_from_slice(&b[..4]);
        text[14..18].copy_from_slice(&b[4..]);
        text[19..23].copy_from_slice(&c[..4]);
        text[24..28].copy_from_slice(&c[4..]);
        text[28..].copy_from_slice(&d);
        RequestId(text)
    }

    /// The text form.
    #[inline]
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Formats `bits` as eight lower-case hexadecimal digits. All eight are computed at once, each in one byte of a `u64`.
fn hex_digits(bits: u32) -> [u8; 8] {
    /// A 1 in each byte. Multiplying by it repeats a value in all eight bytes.
    const ONES: u64 = 0x0101_0101_0101_0101;

    // Spread the bits apart in three halving steps, until each nibble has a byte of its own.
    let mut nibbles = u64::from(bits);
    for (shift, mask) in [(16, 0x0000_ffff_0000_ffff), (8, 0x00ff_00ff_00ff_00ff), (4, 0x0f * ONES)] {
        nibbles = (nibbles | nibbles << shift) & mask;
    }

    // Adding 6 carries into bit 4 exactly for the nibbles from 10 to 15, which leaves a 1 in the byte of each letter.
    let is_letter = ((nibbles + 6 * ONES) >> 4) & ONES;

    // Adding `'0'` makes each nibble an ASCII digit. Letters need this further offset, so that 10 becomes `a`.
    let letter_offset = u64::from(b'a' - b'0' - 10);
    (nibbles + u64::from(b'0') * ONES + is_letter * letter_offset).to_be_bytes()
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::str::from_utf8(&self.0).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_uuids_of_version_4() {
        assert_eq!(RequestId::new(0, 0).to_string(), "00000000-0000-4000-8000-000000000000");
        let id = RequestId::new(0x0123_4567_89ab_cdef, 0xfedc_ba98_7654_3210);
        assert_eq!(id.to_string(), "01234567-89ab-4def-bedc-ba9876543210");
    }
}
