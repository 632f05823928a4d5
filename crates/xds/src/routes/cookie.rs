//! Cookie matches, as regular expressions over the Cookie header. Match trees do not support Envoy's own matcher.

use envoy_types::pb::envoy::config::route::v3::CookieMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use super::expression::for_cookie_value;
use super::matching::regex_escape;

/// Matches a Cookie header whose first cookie with this name has the wanted value, with or without quotes. `None` if it
/// cannot be expressed.
pub(super) fn expression(cookie: &CookieMatcher) -> Option<String> {
    let value = match cookie.string_match.as_ref()?.match_pattern.as_ref()? {
        MatchPattern::Exact(text) => for_cookie_value(&regex_escape(text))?,
        MatchPattern::SafeRegex(pattern) => for_cookie_value(&pattern.regex)?,
        _ => return None,
    };
    let (earlier_name, name) = (other_names(&cookie.name), escaped(cookie.name.as_bytes()));
    // RE2 has no lookahead, so the earlier cookies are spelled out: those without `=`, and those with another name.
    Some(format!(r#"(?:(?:[^=;]*| *{earlier_name}=[^;]*);)* *{name}=(?:{value}|"{value}")(?:;.*)?"#))
}

/// Matches every other name: shorter, different at some byte, or longer. Spaces before a name are not part of it.
fn other_names(name: &str) -> String {
    name.bytes().enumerate().rev().fold("[^=;]+".to_owned(), |rest, (at, byte)| {
        let (same, space) = (escaped(&[byte]), if at == 0 { " " } else { "" });
        format!("(?:|[^{same}{space}=;][^=;]*|{same}{rest})")
    })
}

fn escaped(text: &[u8]) -> String {
    text.iter().map(|byte| format!(r"\x{byte:02x}")).collect()
}
