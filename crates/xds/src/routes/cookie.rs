//! Cookie matches, as regular expressions over the Cookie header.
//!
//! Large virtual hosts keep their routes in a match tree (Envoy's generic matching API), which has no cookie matcher.

use envoy_types::pb::envoy::config::route::v3::CookieMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use super::expression::for_cookie_value;
use super::matching::regex_escape;

/// A regular expression for a Cookie header whose first cookie with this name has the wanted value, with or without
/// quotes. `None` if it cannot be expressed.
pub(super) fn expression(cookie: &CookieMatcher) -> Option<String> {
    let value = match cookie.string_match.as_ref()?.match_pattern.as_ref()? {
        MatchPattern::Exact(text) => for_cookie_value(&regex_escape(text))?,
        MatchPattern::SafeRegex(pattern) => for_cookie_value(&pattern.regex)?,
        _ => return None,
    };
    let name = escaped(cookie.name.as_bytes());

    // Only the first cookie with this name counts, so no earlier cookie may have the name. RE2 has no negative lookahead,
    // so the expression spells out what an earlier cookie can be: one without `=`, or one with another name.
    let other_name = other_names(&cookie.name);
    let earlier_cookies = format!("(?:(?:[^=;]*| *{other_name}=[^;]*);)*");
    Some(format!(r#"{earlier_cookies} *{name}=(?:{value}|"{value}")(?:;.*)?"#))
}

/// A regular expression for every cookie name but `name`: a shorter one, one that differs at some byte, or a longer
/// one.
fn other_names(name: &str) -> String {
    // It is built from the last byte to the first. After the whole name, any further bytes make another name.
    let mut expression = "[^=;]+".to_owned();
    for (index, byte) in name.bytes().enumerate().rev() {
        let same = escaped(&[byte]);
        // Spaces before a name are not part of it, so a different first byte is no space.
        let space = if index == 0 { " " } else { "" };
        // At this byte the other name ends, or differs, or is the same and goes on.
        expression = format!("(?:|[^{same}{space}=;][^=;]*|{same}{expression})");
    }
    expression
}

/// Each byte as a hexadecimal escape.
fn escaped(text: &[u8]) -> String {
    text.iter().map(|byte| format!(r"\x{byte:02x}")).collect()
}
