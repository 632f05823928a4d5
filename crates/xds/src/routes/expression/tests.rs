//! A rewritten expression matches `:path` exactly when the original matches its part.

use portcullis_model::{Pattern, QueryMatch, ValueMatch};
use portcullis_routing::decoded;
use proptest::prelude::*;

use super::*;
use crate::routes::query;

const PATTERNS: [&str; 19] = [
    "/a(/|$)(.*)",
    "(^/a|/b)*c?",
    "/a$b*",
    "/a($|1)($|2)",
    "/a.*",
    "/[a-z?]+",
    "/(a|b)/.*",
    ".*/c",
    "^/a$|^/b?$",
    r"/\d{2,3}",
    r"/a\b.*",
    "(?i)/AB",
    "/a[^b]c",
    "/[%-z]+",
    "",
    "/a?",
    r"/\?x",
    "(?:/[ab]{1,2}){2}",
    "/a|/b",
];

fn is_full_match(expression: &str, text: &str) -> bool {
    regex::bytes::Regex::new(&format!("(?-u)^(?:{expression})$")).unwrap().is_match(text.as_bytes())
}

/// Whether the first parameter with this name matches, as the native proxy compares it.
fn native_matches(name: &str, value: &ValueMatch, query: &str) -> bool {
    let mut parameters = query.split('&').map(|part| part.split_once('=').unwrap_or((part, "")));
    let first = parameters.find(|(raw, _)| decoded(raw).eq(name.bytes()));
    first.is_some_and(|(_, raw)| value.matches(&decoded(raw).collect::<Vec<_>>()))
}

proptest! {
    #[test]
    fn paths_match_regardless_of_the_query(
        pattern in prop::sample::select(&PATTERNS[..]), path in "/[ab]|/[abcAB12/%]{0,5}", query in "(\\?[abc/?=]{0,4})?",
    ) {
        let whole = format!(r"{}(?:\?.*)?", for_whole_path(pattern).unwrap());
        let expected = Pattern::new(pattern).unwrap().matches(path.as_bytes());
        prop_assert_eq!(is_full_match(&whole, &format!("{path}{query}")), expected, "{} {}", pattern, whole);
    }

    /// Includes percent signs that start no escape.
    #[test]
    fn literals_match_however_they_are_encoded(
        name in "[aé%&=]{1,3}", text in "[a1é%&= ]{0,3}", query in "([aé1&=]|%61|%C3|%a9|%25|%26|%3d|%|%6){0,12}",
    ) {
        let value = ValueMatch::Exact(text.as_str().into());
        let expected = QueryMatch { name: name.as_str().into(), value: value.clone() };
        let expression = query::expression(&expected).unwrap();
        let path = format!("/x?{query}");
        prop_assert_eq!(is_full_match(&expression, &path), native_matches(&name, &value, &query), "{} {}", path, expression);
    }

    #[test]
    fn patterns_match_decoded_values(
        pattern in prop::sample::select(&["[0-9]+|a.*", "[^a]*", "a|b", ".", "", "x?[&=]"][..]),
        query in "([ab12&=]|%61|%31|%26|%3D|%25){0,8}",
    ) {
        let value = ValueMatch::Regex(Pattern::new(pattern).unwrap());
        let expected = QueryMatch { name: "a".into(), value: value.clone() };
        let expression = query::expression(&expected).unwrap();
        prop_assert_eq!(is_full_match(&expression, &format!("/?{query}")), native_matches("a", &value, &query), "{}", query);
    }
}

/// These are an anchor in the middle of a path, and word boundaries in a value that may be encoded.
#[test]
fn inexpressible_patterns_are_not_rewritten() {
    assert_eq!(for_path("/(a$)*b"), None);
    assert_eq!(for_query_value(r"a\b.*"), None);
}
