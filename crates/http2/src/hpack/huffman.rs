//! A decoder for the Huffman code of HPACK and QPACK (RFC 7541 §5.2, Appendix B).
//!
//! Codes of up to 8 bits, which cover the common characters, take one table lookup. Longer ones are found by trying
//! each length in turn: the codes of one length are a range of consecutive numbers.

use std::sync::LazyLock;

/// The code length of each byte and of EOS, in bits. The code is canonical: codes of one length are consecutive, in
/// byte order, and follow the shorter ones.
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28,
    28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6,
    6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7,
    8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7,
    15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24,
    23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23,
    23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26,
    26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20,
    21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27,
    27, 27, 26, 30,
];

/// The longest code, in bits.
const LONGEST: usize = 30;

/// The codes of one length.
#[derive(Clone, Debug, Default)]
struct Group {
    /// The lowest code of this length.
    first_code: u32,
    /// The symbols of the codes, in order. 256 is EOS, the end-of-string symbol.
    symbols: Vec<u16>,
}

/// The codes of each length, indexed by that length.
static GROUPS: LazyLock<Vec<Group>> = LazyLock::new(build_groups);

fn build_groups() -> Vec<Group> {
    let mut groups = Vec::with_capacity(LONGEST + 1);
    let mut first_code = 0;
    for length in 0..=LONGEST {
        let mut symbols = Vec::new();
        for (symbol, code_length) in (0u16..).zip(&LENGTHS) {
            if usize::from(*code_length) == length {
                symbols.push(symbol);
            }
        }

        // In a canonical code, the next length starts after this one's last code, with a zero bit appended.
        let next_first_code = (first_code + symbols.len() as u32) << 1;
        groups.push(Group { first_code, symbols });
        first_code = next_first_code;
    }
    groups
}

/// For each value of the next 8 bits: the symbol that they start with, and the length of its code. The length is 0 if
/// the code is longer than 8 bits.
const SHORT_CODES: [(u8, u8); 256] = short_codes();

/// Builds `SHORT_CODES`. The codes are visited in ascending order, so the table is filled from its start.
#[allow(clippy::indexing_slicing, reason = "const evaluation")]
const fn short_codes() -> [(u8, u8); 256] {
    let mut table = [(0, 0); 256];
    let mut next = 0;

    let mut length = 1;
    while length <= 8 {
        let mut symbol = 0;
        while symbol < 256 {
            if LENGTHS[symbol] == length {
                // The code gets one entry for each value of the bits that follow it.
                let end = next + (1 << (8 - length));
                while next < end {
                    table[next] = (symbol as u8, length);
                    next += 1;
                }
            }
            symbol += 1;
        }
        length += 1;
    }
    table
}

/// Decodes a code of more than 8 bits at the top of `bits`. Returns its symbol and length, or `None` for EOS, which a
/// string must not contain.
fn long_code(bits: u64) -> Option<(u8, u8)> {
    // Skip the lengths 0 to 8, which `SHORT_CODES` covers.
    for (group, length) in GROUPS.iter().zip(0u8..).skip(9) {
        let code = bits >> (64 - length);
        if let Some(symbol) = group.symbol(code) {
            let byte = u8::try_from(symbol).ok()?;
            return Some((byte, length));
        }
    }
    None
}

impl Group {
    /// The symbol of `code`, if that is one of this group's codes.
    fn symbol(&self, code: u64) -> Option<u16> {
        let offset = code.checked_sub(u64::from(self.first_code))?;
        self.symbols.get(usize::try_from(offset).ok()?).copied()
    }
}

/// Passes each decoded byte to `visit`. `None` if the string is malformed.
pub(super) fn decode(coded: &[u8], mut visit: impl FnMut(u8)) -> Option<()> {
    let mut input = coded.iter();
    // The upper `bit_count` bits of `bits` are input, and the others are zero.
    let mut bits = 0u64;
    let mut bit_count = 0u32;

    loop {
        // Refill whenever the next code might be longer than what is buffered.
        if (bit_count as usize) < LONGEST {
            for byte in input.by_ref().take(4) {
                bits |= u64::from(*byte) << (56 - bit_count);
                bit_count += 8;
            }
            // The end of the string. Its padding must be a prefix of EOS (all ones) and shorter than a byte.
            if bit_count < 8 && bits.leading_ones() == bit_count {
                return Some(());
            }
        }

        let (symbol, length) = match SHORT_CODES.get((bits >> 56) as usize)? {
            (_, 0) => long_code(bits)?,
            short => *short,
        };

        // A code that is longer than the remaining input means that the string is truncated or wrongly padded.
        bit_count = bit_count.checked_sub(u32::from(length))?;
        bits <<= length;
        visit(symbol);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(coded: &[u8]) -> Option<String> {
        let mut text = Vec::new();
        decode(coded, |byte| text.push(byte))?;
        String::from_utf8(text).ok()
    }

    /// RFC 7541 §C.4, §C.6.
    #[test]
    fn strings_match_the_rfc_examples() {
        let coded = [0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        assert_eq!(decoded(&coded).as_deref(), Some("www.example.com"));
        assert_eq!(decoded(&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf]).as_deref(), Some("no-cache"));
        assert_eq!(decoded(&[0x64, 0x02]).as_deref(), Some("302"));
        assert_eq!(decoded(&[]).as_deref(), Some(""));
    }

    /// RFC 7541 §5.2: padding is shorter than a byte and all ones, and EOS is never sent.
    #[test]
    fn invalid_padding_is_malformed() {
        assert_eq!(decoded(&[0x64, 0x02, 0xff]), None, "a byte of padding");
        assert_eq!(decoded(&[0x00]), None, "zeros");
        assert_eq!(decoded(&[0xff; 4]), None, "EOS");
    }

    #[test]
    fn every_byte_is_decoded_at_every_bit_offset() {
        let code = |byte: u8| {
            let length = usize::from(LENGTHS[usize::from(byte)]);
            let offset = GROUPS[length].symbols.iter().position(|symbol| *symbol == u16::from(byte)).unwrap();
            format!("{:0length$b}", GROUPS[length].first_code + offset as u32)
        };
        for (byte, before) in (0..=255).flat_map(|byte| (0..8).map(move |before| (byte, before))) {
            let text = [vec![b'0'; before], vec![byte; 3]].concat();
            let bits = text.iter().copied().map(code).collect::<String>() + "1111111";
            let octet = |bits: &[u8; 8]| bits.iter().fold(0, |octet, bit| octet << 1 | bit & 1);
            let (octets, _) = bits.as_bytes().as_chunks();
            let coded: Vec<u8> = octets.iter().map(octet).collect();
            let mut decoded = Vec::new();
            assert_eq!(decode(&coded, |byte| decoded.push(byte)), Some(()), "{text:?}");
            assert_eq!(decoded, text);
        }
    }

    /// The code is complete: every bit sequence starts with a valid code.
    #[test]
    fn the_code_is_complete() {
        let last = GROUPS.last().unwrap();
        assert_eq!(last.first_code + last.symbols.len() as u32, 1 << LONGEST);
        assert_eq!(last.symbols.last(), Some(&256));
    }
}
