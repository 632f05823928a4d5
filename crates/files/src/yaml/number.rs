//! Parses the numbers in unquoted YAML scalars exactly as kubectl does. Its YAML library, go-yaml, leaves that to Go's
//! `strconv`.

/// A number as JSON will carry it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Number {
    Signed(i64),
    Unsigned(u64),
    Float(f64),
}

/// Parses an integer in any base that Go knows (`0x`, `0o`, `0b`, or a leading `0` for octal), or a decimal float.
/// Underscores are ignored. `None` if the text is not a number.
pub(crate) fn parse(text: &str) -> Option<Number> {
    if text.starts_with('.') {
        // For a text that starts with a dot, go-yaml does not remove underscores, so `._5` is not a number.
        return float(text);
    }
    let without_underscores = text.replace('_', "");
    integer(&without_underscores).or_else(|| float(&without_underscores))
}

/// Parses an integer as an `i64`, or else as a `u64`.
fn integer(text: &str) -> Option<Number> {
    let (sign, digits) = match text.as_bytes().first()? {
        b'-' => ("-", text.get(1..)?),
        b'+' => ("", text.get(1..)?),
        _ => ("", text),
    };
    let (digits, radix) = split_radix(digits);
    if !digits.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return None; // a second sign, or nothing
    }

    if let Ok(value) = i64::from_str_radix(&format!("{sign}{digits}"), radix) {
        return Some(Number::Signed(value));
    }

    // The text is not an `i64`, perhaps because it is too large. go-yaml then tries `ParseUint`, which accepts no sign,
    // not even `+`.
    if !text.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    u64::from_str_radix(digits, radix).ok().map(Number::Unsigned)
}

/// The digits without their prefix, and the radix that the prefix stands for.
fn split_radix(digits: &str) -> (&str, u32) {
    let prefixed = |radix| (digits.get(2..).unwrap_or_default(), radix);
    match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => prefixed(16),
        [b'0', b'o' | b'O', ..] => prefixed(8),
        [b'0', b'b' | b'B', ..] => prefixed(2),
        [b'0', _, ..] => (digits.get(1..).unwrap_or_default(), 8),
        _ => (digits, 10),
    }
}

/// Parses a finite float that matches `^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$`.
fn float(text: &str) -> Option<Number> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let starts_with_digit =
        unsigned.strip_prefix('.').unwrap_or(unsigned).starts_with(|c: char| c.is_ascii_digit());
    // Rust's parser accepts this pattern, and also words such as `inf` and `nan`. Requiring a digit first excludes those.
    if !starts_with_digit {
        return None;
    }
    let value: f64 = text.parse().ok()?;
    value.is_finite().then_some(Number::Float(value))
}
