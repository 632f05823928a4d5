//! Precedence: HTTPRouteRule.matches.
//!
//! A request is written `METHOD host/path?query`. A result such as `r 1.0` means route `r`, rule 1, match 0.

use portcullis_model::Age;

use crate::build::{
    MatchBuilder, aged_route, exact, listener, matching_rule, matching_rule_with, prefix, regex, route,
};

/// Every rule in the list matches the request, and the last must win.
fn assert_last_wins(rules: Vec<portcullis_model::Match>, line: &str, fields: &[(&str, &str)]) {
    let last = rules.len() - 1;
    let listener = listener(vec![route("r", &[], rules.into_iter().map(|one| vec![one]).collect())]);
    assert_eq!(matching_rule_with(&listener, line, fields), Some(format!("r {last}.0")));
}

#[test]
fn exact_then_pattern_then_prefix() {
    assert_last_wins(vec![prefix("/a/b"), regex("/a/.*"), exact("/a/b")], "GET h/a/b", &[]);
    assert_last_wins(vec![prefix("/user/12"), prefix("/"), regex("/user/[0-9]+")], "GET h/user/12", &[]);
}

#[test]
fn the_longer_pattern_is_first() {
    assert_last_wins(vec![regex("/.*"), regex("/user/[0-9]+")], "GET h/user/12", &[]);
}

/// By characters, a trailing slash not counted.
#[test]
fn the_longer_prefix_is_first() {
    assert_last_wins(vec![prefix("/"), prefix("/a"), prefix("/a/b")], "GET h/a/b/c", &[]);
    // `/a/` and `/a` are the same prefix: the earlier rule wins
    let listener = listener(vec![route("r", &[], vec![vec![prefix("/a")], vec![prefix("/a/")]])]);
    assert_eq!(matching_rule(&listener, "GET h/a/").as_deref(), Some("r 0.0"));
}

#[test]
fn method_then_headers_then_query() {
    let headers = [("x", "1"), ("y", "1")];
    assert_last_wins(
        vec![prefix("/").header("x", "1").header("y", "1"), prefix("/").method("GET")],
        "GET h/",
        &headers,
    );
    assert_last_wins(
        vec![prefix("/").header("x", "1"), prefix("/").header("x", "1").header("y", "1")],
        "GET h/",
        &headers,
    );
    assert_last_wins(
        vec![prefix("/").query("q", "1").query("r", "1"), prefix("/").header("x", "1")],
        "GET h/?q=1&r=1",
        &headers,
    );
    assert_last_wins(
        vec![prefix("/").query("q", "1"), prefix("/").query("q", "1").query("r", "1")],
        "GET h/?q=1&r=1",
        &[],
    );
}

#[test]
fn cookies_count_after_headers_and_before_query_parameters() {
    let headers = [("x", "1"), ("cookie", "c=1; d=1")];
    let (one, two) = (prefix("/").cookie("c", "1"), prefix("/").cookie("c", "1").cookie("d", "~[0-9]"));
    assert_last_wins(vec![two.clone(), prefix("/").header("x", "1")], "GET h/", &headers);
    assert_last_wins(vec![one.clone(), two], "GET h/", &headers);
    assert_last_wins(vec![prefix("/").query("q", "1").query("r", "1"), one], "GET h/?q=1&r=1", &headers);
}

/// A more specific path wins over any number of predicates.
#[test]
fn path_before_predicates() {
    assert_last_wins(
        vec![prefix("/a").method("GET").header("x", "1"), prefix("/a/b")],
        "GET h/a/b",
        &[("x", "1")],
    );
}

#[test]
fn age_then_name_then_rule_then_match() {
    let one = |name: &str, age| aged_route(name, age, &[], vec![vec![prefix("/")]]);
    let (older, newer) = (Age::created_at(1), Age::created_at(2));
    let matching_rule = |routes| matching_rule(&listener(routes), "GET h/");
    assert_eq!(matching_rule(vec![one("a/a", newer), one("z/z", older)]).as_deref(), Some("z 0.0"));
    assert_eq!(matching_rule(vec![one("a/a", Age::UNKNOWN), one("z/z", newer)]).as_deref(), Some("z 0.0"));
    assert_eq!(matching_rule(vec![one("b/a", older), one("a/b", older)]).as_deref(), Some("b 0.0"));
    assert_eq!(matching_rule(vec![one("a/b", older), one("a/a", older)]).as_deref(), Some("a 0.0"));
    assert_eq!(matching_rule(vec![one("a/x", older), one("a-b/y", older)]).as_deref(), Some("y 0.0"));
    let rules = vec![vec![exact("/x")], vec![exact("/x"), prefix("/"), prefix("/")], vec![prefix("/")]];
    assert_eq!(matching_rule(vec![route("r", &[], rules)]).as_deref(), Some("r 1.1"));
}
