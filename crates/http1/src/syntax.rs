//! Character classes and small grammars of RFC 9110 §5.6 and RFC 9112.

// The character classes. Each is one bit of an entry of `CLASS`.
const TOKEN: u8 = 1;
const REG_NAME: u8 = 2;
const LOWER_CASE_TOKEN: u8 = 4;

/// Which classes each byte belongs to.
const CLASS: [u8; 256] = classes();

/// Builds `CLASS` at compile time.
const fn classes() -> [u8; 256] {
    let mut table = [0u8; 256];
    let mut b = 0usize;
    while b < 256 {
        let c = b as u8;
        let mut class = 0;
        if c.is_ascii_alphanumeric() || in_set(c, b"!#$%&'*+-.^_`|~") {
            class |= if c.is_ascii_uppercase() { TOKEN } else { TOKEN | LOWER_CASE_TOKEN };
        }
        if c.is_ascii_alphanumeric() || in_set(c, b"-._~!$&'()*+,;=%") {
            class |= REG_NAME;
        }
        #[allow(clippy::indexing_slicing, reason = "const evaluation; b < 256")]
        {
            table[b] = class;
        }
        b += 1;
    }
    table
}

/// Whether `set` contains `c`. The slice method cannot be called in a `const fn`.
const fn in_set(c: u8, mut set: &[u8]) -> bool {
    while let [first, rest @ ..] = set {
        if *first == c {
            return true;
        }
        set = rest;
    }
    false
}

fn classes_of(b: u8) -> u8 {
    #[allow(clippy::indexing_slicing, reason = "a byte cannot exceed the 256 entries")]
    CLASS[b as usize]
}

/// Whether every byte belongs to `class`. The class bits of all bytes are combined, so the loop has no branch.
fn all_in_class(bytes: &[u8], class: u8) -> bool {
    bytes.iter().fold(class, |shared, &b| shared & classes_of(b)) != 0
}

/// How many bytes at the start may belong to a `token`.
pub(crate) fn token_len(bytes: &[u8]) -> usize {
    bytes.iter().position(|&b| classes_of(b) & TOKEN == 0).unwrap_or(bytes.len())
}

/// How many bytes at the start are letters, digits or hyphens, as in nearly every field name.
///
/// For speed, only whole blocks of 16 bytes are read, each with a few vector instructions. A partial block at the end of
/// `bytes` is ignored, so the result may be up to 15 too low.
#[inline(always)]
pub(crate) fn plain_name_len(bytes: &[u8]) -> usize {
    let is_plain = |b: u8| ((b | 0x20).wrapping_sub(b'a') < 26) | (b.wrapping_sub(b'0') < 10) | (b == b'-');
    let mut len = 0;
    for block in bytes.as_chunks::<16>().0 {
        // Each byte that is not plain becomes 0xff, so the trailing zero bits measure the plain prefix.
        let mut mask = [0; 16];
        for (mask_byte, &b) in mask.iter_mut().zip(block) {
            *mask_byte = if is_plain(b) { 0 } else { u8::MAX };
        }
        let prefix_len = u128::from_le_bytes(mask).trailing_zeros() as usize / 8;

        len += prefix_len;
        if prefix_len < block.len() {
            break;
        }
    }
    len
}

/// Whether `bytes` is a `token` without upper-case letters (RFC 9113 §8.2.1).
pub(crate) fn is_lower_case_token(bytes: &[u8]) -> bool {
    !bytes.is_empty() && all_in_class(bytes, LOWER_CASE_TOKEN)
}

/// Whether `bytes` is a `token` (RFC 9110 §5.6.2).
pub(crate) fn is_token(bytes: &[u8]) -> bool {
    !bytes.is_empty() && all_in_class(bytes, TOKEN)
}

/// Whether all bytes are allowed in a path or query: visible US-ASCII except `#`. This is laxer than RFC 3986
/// (which also excludes `"<>\^{|}` and the backquote), because widely used clients send those and none of them
/// affects framing.
pub(crate) fn is_target(bytes: &[u8]) -> bool {
    !any_byte(bytes, |b| !b.is_ascii_graphic() | (b == b'#'))
}

/// Whether `is_bad` is true for any byte. The bytes are checked in blocks of 16 with no early exit inside a block, so that
/// the compiler can use vector instructions.
fn any_byte(bytes: &[u8], is_bad: impl Fn(u8) -> bool) -> bool {
    let has_bad_byte = |block: &[u8]| block.iter().fold(false, |found, &b| found | is_bad(b));
    let Some(last_block) = bytes.last_chunk::<16>() else { return has_bad_byte(bytes) };

    // The last block overlaps the others, so that no bytes are left to check one by one.
    let (blocks, _) = bytes.as_chunks::<16>();
    blocks.iter().any(|block| has_bad_byte(block)) || has_bad_byte(last_block)
}

/// The number of control characters, including horizontal tab, CR and LF.
///
/// The bytes are counted in blocks, each with a `u8` counter, so that the compiler can use vector instructions.
pub(crate) fn count_controls(bytes: &[u8]) -> usize {
    let (blocks, rest) = bytes.as_chunks::<COUNT_BLOCK_LEN>();

    // Padding the rest to a whole block is cheaper than counting its bytes one by one.
    let mut last_block = [b' '; COUNT_BLOCK_LEN];
    for (to, from) in last_block.iter_mut().zip(rest) {
        *to = *from;
    }

    blocks.iter().map(count_controls_in_block).sum::<usize>() + count_controls_in_block(&last_block)
}

/// The number of bytes that `count_controls` counts at once. It is below 256, so that a block's count fits in a `u8`.
const COUNT_BLOCK_LEN: usize = 192;

#[inline]
fn count_controls_in_block(block: &[u8; COUNT_BLOCK_LEN]) -> usize {
    let mut count = 0u8;
    for &b in block {
        let is_control = (b < 0x20) | (b == 0x7f);
        count = count.wrapping_add(u8::from(is_control));
    }
    usize::from(count)
}

/// Whether `bytes` is a `reg-name` (RFC 3986 §3.2.2), which includes IPv4 addresses. Percent-encodings must be
/// complete.
pub(crate) fn is_reg_name(bytes: &[u8]) -> bool {
    all_in_class(bytes, REG_NAME) && (memchr::memchr(b'%', bytes).is_none() || has_complete_escapes(bytes))
}

/// Whether every `%` is followed by two hexadecimal digits.
fn has_complete_escapes(mut bytes: &[u8]) -> bool {
    while let Some(percent) = memchr::memchr(b'%', bytes) {
        match bytes.get(percent + 1..percent + 3) {
            Some([high, low]) if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {}
            _ => return false,
        }
        bytes = bytes.get(percent + 3..).unwrap_or_default();
    }
    true
}

/// Whether `bytes` is free of control characters (RFC 9110 §5.5). Horizontal tab and bytes from 0x80 are allowed.
pub(crate) fn is_field_content(bytes: &[u8]) -> bool {
    !any_byte(bytes, |b| ((b < 0x20) & (b != b'\t')) | (b == 0x7f))
}

/// Removes optional white space (space and horizontal tab, RFC 9110 §5.6.3) from both ends.
pub(crate) fn trim_ows(bytes: &[u8]) -> &[u8] {
    trim_ows_end(trim_ows_start(bytes))
}

/// Removes optional white space from the start.
pub(crate) fn trim_ows_start(mut bytes: &[u8]) -> &[u8] {
    while let [b' ' | b'\t', rest @ ..] = bytes {
        bytes = rest;
    }
    bytes
}

/// Removes optional white space from the end.
pub(crate) fn trim_ows_end(mut bytes: &[u8]) -> &[u8] {
    while let [rest @ .., b' ' | b'\t'] = bytes {
        bytes = rest;
    }
    bytes
}

/// Parses `1*DIGIT`. Returns `None` for anything else, such as a sign or white space, and if it overflows a `u64`.
pub(crate) fn parse_decimal(bytes: &[u8]) -> Option<u64> {
    if bytes.is_empty() {
        return None;
    }

    let mut value = 0u64;
    for &b in bytes {
        let digit = b.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        value = value.checked_mul(10)?.checked_add(u64::from(digit))?;
    }
    Some(value)
}

/// The non-empty elements of a comma-separated list, trimmed (RFC 9110 §5.6.1); commas within quoted strings are
/// not special here, which suits lists of tokens.
pub(crate) fn list(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|&b| b == b',').map(trim_ows).filter(|element| !element.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_those_of_rfc_9110_5_6_2() {
        for b in 0..=255u8 {
            let expected = b.is_ascii_graphic() && !b"\"(),/:;<=>?@[\\]{}".contains(&b);
            assert_eq!(is_token(&[b]), expected, "byte {b:#x}");
            assert_eq!(is_lower_case_token(&[b'a', b]), expected && !b.is_ascii_uppercase(), "byte {b:#x}");
        }
        assert!(!is_token(b""));
    }

    #[test]
    fn a_token_ends_at_the_first_other_byte_at_any_offset() {
        for len in 0..12 {
            for rest in [&b""[..], b":", b": value", b" a:b"] {
                assert_eq!(token_len(&[&b"x".repeat(len), rest].concat()), len);
            }
        }
    }

    #[test]
    fn a_plain_name_ends_at_the_first_other_byte_at_any_offset() {
        for (at, b) in (0..32).flat_map(|at| (0..=255u8).map(move |b| (at, b))) {
            let mut bytes = [b'x'; 40];
            bytes[at] = b;
            let expected = if b.is_ascii_alphanumeric() || b == b'-' { 32 } else { at };
            assert_eq!(plain_name_len(&bytes), expected, "byte {b:#x} at {at}");
        }
    }

    #[test]
    fn a_control_character_is_found_at_any_offset() {
        for (len, at) in (1..50).flat_map(|len| (0..len).map(move |at| (len, at))) {
            let mut bytes = vec![b'x'; len];
            assert!(is_field_content(&bytes));
            bytes[at] = b'\r';
            assert!(!is_field_content(&bytes), "at {at} of {len}");
        }
    }

    #[test]
    fn field_content_excludes_controls_only() {
        for b in 0..=255u8 {
            assert_eq!(is_field_content(&[b]), b == b'\t' || (b >= 0x20 && b != 0x7f), "byte {b:#x}");
        }
        assert!(is_field_content(b""));
    }

    #[test]
    fn controls_are_counted_in_any_amount() {
        let mut bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(count_controls(&bytes), 33);
        bytes = vec![0x7f; 10_001];
        assert_eq!(count_controls(&bytes), 10_001);
        assert_eq!(count_controls(b"a\tb\r\n"), 3);
    }

    #[test]
    fn decimals_are_digits_only_and_bounded() {
        assert_eq!(parse_decimal(b"0"), Some(0));
        assert_eq!(parse_decimal(b"0042"), Some(42));
        assert_eq!(parse_decimal(b"18446744073709551615"), Some(u64::MAX));
        for bad in
            [&b""[..], b"18446744073709551616", b"+1", b"-1", b" 1", b"1 ", b"0x1", b"1,1", b"1_0", b"\xb2"]
        {
            assert_eq!(parse_decimal(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn reg_names_have_whole_escapes() {
        assert!(is_reg_name(b"a-b.example"));
        assert!(is_reg_name(b"%41b"));
        for bad in [&b"a%"[..], b"a%4", b"a%4g", b"a b", b"a/b", b"a@b", b"a:b", b"a\xe4"] {
            assert!(!is_reg_name(bad), "{bad:?}");
        }
    }

    #[test]
    fn lists_skip_empty_elements() {
        assert_eq!(list(b" a ,, b\t,c ").collect::<Vec<_>>(), [&b"a"[..], b"b", b"c"]);
        assert_eq!(list(b"").count(), 0);
    }
}
