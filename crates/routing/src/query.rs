//! Splits, decodes and matches query parameters.

use smallvec::SmallVec;

use portcullis_model::ValueMatch;

/// The parameters of a query, in order, not yet decoded.
#[derive(Debug)]
pub(crate) struct Parameters<'q>(SmallVec<(&'q str, &'q str), 8>);

impl<'q> Parameters<'q> {
    /// Splits at `&` and at the first `=` of each part; a part without `=` has the empty value.
    pub(crate) fn parse(query: &'q str) -> Parameters<'q> {
        let parts = query.split('&');
        Parameters(parts.map(|part| part.split_once('=').unwrap_or((part, ""))).collect())
    }

    /// Whether the first parameter with this name matches `value` (HTTPQueryParamMatch: "If multiple entries
    /// specify equivalent … query param names, only the first … MUST be considered").
    pub(crate) fn has_match(&self, name: &str, value: &ValueMatch) -> bool {
        let Some(raw) = self.first(name) else { return false };
        match value {
            ValueMatch::Exact(text) => decoded(raw).eq(text.bytes()),
            ValueMatch::Regex(pattern) if raw.contains('%') => {
                pattern.matches(&decoded(raw).collect::<SmallVec<u8, 128>>())
            }
            ValueMatch::Regex(pattern) => pattern.matches(raw.as_bytes()),
        }
    }

    /// The decoded value of the first parameter with this name.
    pub(crate) fn decoded_first(&self, name: &str) -> Option<Vec<u8>> {
        self.first(name).map(|raw| decoded(raw).collect())
    }

    /// The raw value of the first parameter whose name is `name`, as written or once decoded.
    fn first(&self, name: &str) -> Option<&'q str> {
        let has_name = |raw: &str| raw == name || (raw.contains('%') && decoded(raw).eq(name.bytes()));
        self.0.iter().find(|(raw, _)| has_name(raw)).map(|(_, value)| *value)
    }
}

/// The value of the first parameter with this name in a raw query, decoded.
#[must_use]
pub fn query_parameter(query: &str, name: &str) -> Option<Vec<u8>> {
    Parameters::parse(query).decoded_first(name)
}

/// Percent-decodes a query parameter's name or value (RFC 3986 §2.1). `+` stays a `+`: forms encode spaces that
/// way, but the Gateway API does not say that queries are forms. A malformed escape is left unchanged.
pub fn decoded(raw: &str) -> impl Iterator<Item = u8> {
    let mut rest = raw.as_bytes();
    std::iter::from_fn(move || {
        let (first, tail) = rest.split_first()?;
        if let (b'%', [high, low, after_escape @ ..]) = (first, tail)
            && let Some(byte) = hex_byte(*high, *low)
        {
            rest = after_escape;
            return Some(byte);
        }
        rest = tail;
        Some(*first)
    })
}

/// The byte that two hexadecimal digits stand for.
#[inline]
fn hex_byte(high: u8, low: u8) -> Option<u8> {
    let high = char::from(high).to_digit(16)?;
    let low = char::from(low).to_digit(16)?;
    u8::try_from(high * 16 + low).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use portcullis_model::Pattern;

    fn has_match(query: &str, name: &str, value: &str) -> bool {
        Parameters::parse(query).has_match(name, &ValueMatch::Exact(value.into()))
    }

    /// HTTPQueryParamMatch: the first of repeated parameters counts.
    #[test]
    fn the_first_of_repeated_parameters_is_used() {
        assert!(has_match("a=1&a=2", "a", "1"));
        assert!(!has_match("a=1&a=2", "a", "2"));
        assert!(has_match("b=2&%61=1", "a", "1"));
        assert!(has_match("%62=2&a=1", "a", "1"));
    }

    #[test]
    fn names_and_values_are_decoded_once_and_compared_exactly() {
        assert!(has_match("a=%31", "a", "1"));
        assert!(has_match("a=%2531", "a", "%31"));
        assert!(has_match("a=%c3%A4", "a", "ä"));
        assert!(has_match("a=x+y", "a", "x+y"));
        assert!(has_match("a=100%", "a", "100%"));
        assert!(has_match("a=%zz", "a", "%zz"));
        assert!(has_match("a==b", "a", "=b"));
        assert!(has_match("&&a&", "a", ""));
        assert!(!has_match("A=1", "a", "1"));
        assert!(!has_match("", "a", ""));
        assert_eq!(Parameters::parse("a=%31&a=2").decoded_first("a").as_deref(), Some(&b"1"[..]));
    }

    #[test]
    fn patterns_see_the_decoded_value() {
        let value = ValueMatch::Regex(Pattern::new("[0-9]+").unwrap());
        assert!(Parameters::parse("a=%31%32").has_match("a", &value));
        assert!(Parameters::parse("a=12").has_match("a", &value));
        assert!(!Parameters::parse("a=12x").has_match("a", &value));
    }
}
