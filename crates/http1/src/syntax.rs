//! Character classes and small grammars of RFC 9110 §5.6 and RFC 9112.

const TOKEN: u8 = 1;
const REG_NAME: u8 = 2;
const LOWER_CASE_TOKEN: u8 = 4;

/// Which classes each byte belongs to.
const CLASS: [u8; 256] = classes();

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

fn all_in_class(bytes: &[u8], class: u8) -> bool {
    bytes.iter().fold(class, |shared, &b| shared & classes_of(b)) != 0
}

/// How many bytes at the start may belong to a `token`.
pub(crate) fn token_len(bytes: &[u8]) -> usize {
    bytes.iter().position(|&b| classes_of(b) & TOKEN == 0).unwrap_or(bytes.len())
}

/// How many bytes at the start are letters, digits or hyphens, as in nearly every field name. Only whole blocks of 16
/// bytes are read, each with a few vector instructions, so the result may be up to 15 too low.
#[inline(always)]
pub(crate) fn plain_name_len(bytes: &[u8]) -> usize {
    let is_plain = |b: u8| ((b | 0x20).wrapping_sub(b'a') < 26) | (b.wrapping_sub(b'0') < 10) | (b == b'-');
    let mut len = 0;
    for block in bytes.as_chunks::<16>().0 {
        let mut others = [0; 16];
        for (other, &b) in others.iter_mut().zip(block) {
            *other = if is_plain(b) { 0 } else { u8::MAX };
        }
        let plain = u128::from_le_bytes(others).trailing_zeros() as usize / 8;
        len += plain;
        if plain < block.len() {
            break;
        }
    }
    len
}

/// RFC 9113 §8.2.1: a `token` without upper-case letters.
pub(crate) fn is_lower_case_token(bytes: &[u8]) -> bool {
    !bytes.is_empty() && all_in_class(bytes, LOWER_CASE_TOKEN)
}

/// RFC 9110 §5.6.2: `token`.
pub(crate) fn is_token(bytes: &[u8]) -> bool {
    !bytes.is_empty() && all_in_class(bytes, TOKEN)
}

/// Whether all bytes are allowed in a path or query: visible US-ASCII except `#`. This is laxer than RFC 3986
/// (which also excludes `"<>\^{|}` and the backquote), because widely used clients send those and none of them
/// affects framing.
pub(crate) fn is_target(bytes: &[u8]) -> bool {
    !any(bytes, |b| !b.is_ascii_graphic() | (b == b'#'))
}

/// Whether `bad` is true for any byte. There is no early exit within a block, so that it vectorises.
fn any(bytes: &[u8], bad: impl Fn(u8) -> bool) -> bool {
    let found = |block: &[u8]| block.iter().fold(false, |found, &b| found | bad(b));
    match bytes.last_chunk::<16>() {
        // The last block overlaps the others, so that no bytes are left to check one by one.
        Some(last) => bytes.as_chunks::<16>().0.iter().any(|block| found(block)) || found(last),
        None => found(bytes),
    }
}

/// The number of control characters, including horizontal tab, CR and LF.
///
/// Each block is counted in a `u8`, so that it vectorises.
pub(crate) fn count_controls(bytes: &[u8]) -> usize {
    const BLOCK: usize = 192;
    let control = |b: u8| u8::from((b < 0x20) | (b == 0x7f));
    let count = |block: &[u8]| block.iter().fold(0u8, |count, &b| count.wrapping_add(control(b)));
    let (blocks, rest) = bytes.as_chunks::<BLOCK>();
    // Padded, which is cheaper than counting its last bytes one by one.
    let mut last = [b' '; BLOCK];
    last.iter_mut().zip(rest).for_each(|(to, from)| *to = *from);
    blocks.iter().map(|block| usize::from(count(block))).sum::<usize>() + usize::from(count(&last))
}

/// RFC 3986 §3.2.2: `reg-name`, including IPv4 addresses. Percent-encodings must be complete.
pub(crate) fn is_reg_name(bytes: &[u8]) -> bool {
    all_in_class(bytes, REG_NAME) && (memchr::memchr(b'%', bytes).is_none() || has_complete_escapes(bytes))
}

fn has_complete_escapes(mut bytes: &[u8]) -> bool {
    while let Some(at) = memchr::memchr(b'%', bytes) {
        match bytes.get(at + 1..at + 3) {
            Some([high, low]) if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {}
            _ => return false,
        }
        bytes = bytes.get(at + 3..).unwrap_or_default();
    }
    true
}

/// RFC 9110 §5.5: field content without control characters; horizontal tab and bytes from 0x80 are allowed.
pub(crate) fn is_field_content(bytes: &[u8]) -> bool {
    !any(bytes, |b| ((b < 0x20) & (b != b'\t')) | (b == 0x7f))
}

/// RFC 9110 §5.6.3: without optional white space (space, horizontal tab) at both ends.
pub(crate) fn trim_ows(bytes: &[u8]) -> &[u8] {
    trim_ows_end(trim_ows_start(bytes))
}

/// Without optional white space at the start.
pub(crate) fn trim_ows_start(mut bytes: &[u8]) -> &[u8] {
    while let [b' ' | b'\t', rest @ ..] = bytes {
        bytes = rest;
    }
    bytes
}

/// Without optional white space at the end.
pub(crate) fn trim_ows_end(mut bytes: &[u8]) -> &[u8] {
    while let [rest @ .., b' ' | b'\t'] = bytes {
        bytes = rest;
    }
    bytes
}

/// `1*DIGIT` that fits in a `u64`: no sign, no white space, nothing else.
pub(crate) fn parse_decimal(bytes: &[u8]) -> Option<u64> {
    if bytes.is_empty() {
        return None;
    }
    bytes.iter().try_fold(0u64, |value, &b| {
        let digit = b.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        value.checked_mul(10)?.checked_add(u64::from(digit))
    })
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
