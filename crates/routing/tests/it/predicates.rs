//! Path, method, header and query matching.
//!
//! A request is written `METHOD host/path?query`. A value that starts with `~` is a regular expression. A result
//! such as `r 1.0` means route `r`, rule 1, match 0.

use crate::build::{MatchBuilder, exact, listener, matching_rule, matching_rule_with, prefix, regex, route};

fn is_match(matched: portcullis_model::Match, line: &str, fields: &[(&str, &str)]) -> bool {
    matching_rule_with(&listener(vec![route("r", &[], vec![vec![matched]])]), line, fields).is_some()
}

/// HTTPPathMatch: PathPrefix matches element by element; a trailing slash is ignored.
#[test]
fn prefixes_match_by_elements() {
    for (match_path, path, expected) in [
        ("/foo", "/foo", true),
        ("/foo", "/foo/", true),
        ("/foo", "/foo/bar", true),
        ("/foo/", "/foo", true),
        ("/foo", "/foobar", false),
        ("/foo", "/fo", false),
        ("/foo", "/Foo", false),
        ("/foo", "//foo", false),
        ("/foo/bar", "/foo//bar", false),
        ("/", "/", true),
        ("/", "//x", true),
        ("/a%2fb", "/a%2Fb/c", true),
        ("/%61", "/a", true),
        ("/a", "/%61/x", true),
        ("/a", "/a%2Fb", false),
    ] {
        assert_eq!(
            is_match(prefix(match_path), &format!("GET h{path}"), &[]),
            expected,
            "{match_path} against {path}"
        );
    }
}

#[test]
fn exact_paths_keep_their_trailing_slash() {
    for (match_path, path, expected) in [
        ("/two", "/two", true),
        ("/two", "/two/", false),
        ("/two/", "/two/", true),
        ("/two/", "/two", false),
        ("/two", "/one/../two", true),
        ("/", "/", true),
    ] {
        assert_eq!(
            is_match(exact(match_path), &format!("GET h{path}"), &[]),
            expected,
            "{match_path} against {path}"
        );
    }
}

/// Regular expressions match the whole path (our decision where the API is silent).
#[test]
fn patterns_match_the_whole_path() {
    assert!(is_match(regex("/admin"), "GET h/admin", &[]));
    assert!(!is_match(regex("/admin"), "GET h/foo/admin", &[]));
    assert!(!is_match(regex("/admin"), "GET h/admin/bar", &[]));
    assert!(is_match(regex("/admin"), "GET h/x/../%61dmin", &[]));
}

/// `OPTIONS *` matches only the root prefix.
#[test]
fn an_asterisk_matches_the_root_prefix() {
    let with_asterisk = |matched| {
        let listener = listener(vec![route("r", &[], vec![vec![matched]])]);
        let table = crate::build::table(&listener);
        let headers: &[(portcullis_model::HeaderName, portcullis_model::HeaderValue)] = &[];
        table.lookup(&portcullis_routing::Request::new("h", "*", "", "OPTIONS", headers)).is_some()
    };
    assert!(with_asterisk(prefix("/")));
    assert!(!with_asterisk(exact("/")));
    assert!(!with_asterisk(prefix("/a")));
}

#[test]
fn methods_are_compared_exactly() {
    assert!(is_match(prefix("/").method("GET"), "GET h/", &[]));
    assert!(!is_match(prefix("/").method("GET"), "get h/", &[]));
    assert!(!is_match(prefix("/").method("GET"), "HEAD h/", &[]));
}

#[test]
fn all_headers_and_parameters_must_match() {
    let wanted = || prefix("/").header("X", "1").header("y", "~[0-9]+").query("q", "1").query("r", "~a|b");
    assert!(is_match(wanted(), "GET h/?q=1&r=b", &[("x", "1"), ("Y", "22")]));
    assert!(!is_match(wanted(), "GET h/?q=1&r=b", &[("x", "1")]));
    assert!(!is_match(wanted(), "GET h/?q=1&r=b", &[("x", "1"), ("y", "22z")]));
    assert!(!is_match(wanted(), "GET h/?q=1&r=c", &[("x", "1"), ("y", "22")]));
    assert!(!is_match(wanted(), "GET h/?r=b", &[("x", "1"), ("y", "22")]));
}

/// RFC 9110 §5.3: several fields of a name are one, joined by commas.
#[test]
fn repeated_fields_are_one_value() {
    assert!(is_match(prefix("/").header("x", "1,2"), "GET h/", &[("x", "1"), ("z", "9"), ("X", "2")]));
    assert!(!is_match(prefix("/").header("x", "1"), "GET h/", &[("x", "1"), ("x", "2")]));
    assert!(is_match(prefix("/").header("x", "~1,.*"), "GET h/", &[("x", "1"), ("x", "2")]));
}

#[test]
fn the_first_of_repeated_parameters_counts() {
    assert!(is_match(prefix("/").query("q", "1"), "GET h/?q=1&q=2", &[]));
    assert!(!is_match(prefix("/").query("q", "2"), "GET h/?q=1&q=2", &[]));
}

/// HTTPURLRewriteFilter, ReplacePrefixMatch: the prefix is replaced without its trailing slash. Exact paths and
/// regular expressions have no prefix.
#[test]
fn a_prefix_match_reports_its_length() {
    let matched_prefix_len = |matched, path: &str| {
        let listener = listener(vec![route("r", &[], vec![vec![matched]])]);
        let table = crate::build::table(&listener);
        crate::build::with_request(&format!("GET h{path}"), &[], |request| {
            table.lookup(request).map(|found| found.prefix_len())
        })
    };
    assert_eq!(matched_prefix_len(prefix("/app/x/"), "/app/x/y"), Some(Some(6)));
    assert_eq!(matched_prefix_len(prefix("/"), "/app"), Some(Some(0)));
    assert_eq!(matched_prefix_len(exact("/app"), "/app"), Some(None));
    assert_eq!(matched_prefix_len(regex("/app.*"), "/app/x"), Some(None));
}

/// When the longest prefix's other predicates fail, shorter ones are tried, and so are patterns and exact paths
/// before them.
#[test]
fn failed_predicates_fall_back_to_less_specific_paths() {
    let rules = vec![
        vec![exact("/a/b").method("PUT")],
        vec![regex("/a/.*").header("x", "1")],
        vec![prefix("/a/b").method("POST")],
        vec![prefix("/a").query("q", "1")],
        vec![prefix("/")],
    ];
    let listener = listener(vec![route("r", &[], rules)]);
    assert_eq!(matching_rule(&listener, "PUT h/a/b").as_deref(), Some("r 0.0"));
    assert_eq!(matching_rule_with(&listener, "POST h/a/b", &[("x", "1")]).as_deref(), Some("r 1.0"));
    assert_eq!(matching_rule(&listener, "POST h/a/b").as_deref(), Some("r 2.0"));
    assert_eq!(matching_rule(&listener, "GET h/a/b?q=1").as_deref(), Some("r 3.0"));
    assert_eq!(matching_rule(&listener, "GET h/a/b").as_deref(), Some("r 4.0"));
}

/// A preflight request is routed like the request that it announces. The announced method is matched, and announced
/// headers match any value, since theirs is unknown.
#[test]
fn announced_headers_match_any_value() {
    let none: &[(portcullis_model::HeaderName, portcullis_model::HeaderValue)] = &[];
    let is_match = |matched, method, headers: &[u8]| {
        let listener = listener(vec![route("r", &[], vec![vec![matched]])]);
        let preflight = portcullis_routing::Preflight { method, headers };
        let request = portcullis_routing::Request::new("h", "/", "", "OPTIONS", none).announced(preflight);
        crate::build::table(&listener).lookup(&request).is_some()
    };
    assert!(is_match(prefix("/").method("PUT"), "PUT", b""));
    assert!(!is_match(prefix("/").method("OPTIONS"), "PUT", b""));
    let wanted = || prefix("/").header("x-a", "1").header("x-b", "~2+");
    assert!(is_match(wanted(), "GET", b"x-b, X-A"));
    assert!(!is_match(wanted(), "GET", b"x-a"));
    assert!(!is_match(wanted(), "GET", b"x-a,x-bb"));
}

/// Fetch standard, "CORS-preflight request".
#[test]
fn a_preflight_is_options_with_origin_and_a_requested_method() {
    let preflight = |method: &str, fields: &[(&str, &str)]| {
        let fields: Vec<_> = fields
            .iter()
            .map(|(name, value)| {
                let value = portcullis_model::HeaderValue::new(value.as_bytes()).unwrap();
                (portcullis_model::HeaderName::new(name).unwrap(), value)
            })
            .collect();
        portcullis_routing::Preflight::of(method, &fields[..]).map(|preflight| preflight.method.to_owned())
    };
    let requested = ("access-control-request-method", "PUT");
    assert_eq!(preflight("OPTIONS", &[("origin", "https://a"), requested]).as_deref(), Some("PUT"));
    assert_eq!(preflight("OPTIONS", &[requested]), None);
    assert_eq!(preflight("OPTIONS", &[("origin", "https://a")]), None);
    assert_eq!(preflight("GET", &[("origin", "https://a"), requested]), None);
}
