//! Tests of compiling and evaluating conditions.

use std::time::Duration;

use proptest::prelude::*;

use super::*;

/// A GET of `/shop/1` with `x-team: a`, which got 404 after 1.5 seconds.
fn request(attribute: &Attribute) -> Option<AttributeValue> {
    let text = |text: &str| Some(AttributeValue::Text(text.to_owned()));
    match attribute {
        Attribute::RequestHeader(name) if &**name == ":method" => text("GET"),
        Attribute::RequestHeader(name) if &**name == "x-team" => text("a"),
        Attribute::UrlPath => text("/shop/1"),
        Attribute::ResponseCode => Some(AttributeValue::Number(404)),
        Attribute::Duration => Some(AttributeValue::Duration(Duration::from_millis(1500))),
        _ => None,
    }
}

#[test]
fn a_condition_holds_only_if_it_evaluates_to_true() {
    for (source, expected) in [
        ("response.code >= 400 && response.code / 100 != 5", true),
        ("response.code == 404u", true),
        ("response.code in [200, 204]", false),
        ("request.method == 'GET' ? size(request.url_path) == 7 : false", true),
        ("'x-team' in request.headers && request.headers['X-Team'] == 'a'", true),
        ("'x-team' in response.headers", false),
        ("!('other' in request.headers) && !has(request.referer) && has(request.method)", true),
        ("request.url_path.startsWith('/shop') && request.url_path.matches('[0-9]$')", true),
        ("matches(request.url_path, '^shop')", false),
        ("request.duration > duration('1s') && request.duration <= duration('1.5s')", true),
        ("request.duration > duration('1m30s')", false),
        ("request.headers.other != 'a'", false),
        ("request.headers.other == 'a' || response.code == 404", true),
        ("response.code", false),
        ("response.code / 0 == 1", false),
        ("9223372036854775807 + response.code > 0", false),
        ("[true][response.code] || [true][-1]", false),
    ] {
        assert_eq!(Condition::new(source).unwrap().holds(request), expected, "{source}");
    }
}

#[test]
fn unsupported_expressions_are_rejected_with_the_cause() {
    for (source, expected) in [
        ("connection.mtls", "the attribute connection.mtls is not supported"),
        ("size(request.headers) > 1", "request.headers can only be used with a literal header name"),
        ("request.id in request.headers", "request.headers can only be used with a literal header name"),
        ("[1].all(x, x > 0)", "this use of all() is not supported"),
        ("request.path.matches(request.id)", "this use of matches() is not supported"),
        ("request.path.matches('(')", "the pattern \"(\" is invalid or too large"),
        ("request.duration > duration('soon')", "the duration \"soon\" is invalid"),
        ("{'a': true}.a", "maps and messages are not supported"),
    ] {
        assert_eq!(Condition::new(source).unwrap_err().to_string(), expected);
    }
    assert!(matches!(Condition::new("response.code >="), Err(ConditionError::Syntax(_))));
    assert_eq!(Condition::new(&" ".repeat(MAX_BYTES + 1)).unwrap_err(), ConditionError::TooLong);
}

#[test]
fn no_expression_overflows_the_stack() {
    let nested = [("(", ")"), ("[", "]"), ("int(", ")"), ("{1:", "}"), ("!(", ")"), ("1?1:", ""), ("(", "")];
    for (before, after) in nested.into_iter().chain([("", "+1"), ("", ".a"), ("", "[0]"), ("", ".size()")]) {
        let most = (MAX_BYTES - 3) / (before.len() + after.len());
        let repeated = |count| Condition::new(&format!("{}(1){}", before.repeat(count), after.repeat(count)));
        assert_ne!(repeated(most).unwrap_err(), ConditionError::ParserFailed, "{before} {after}");
        assert!((1..=MAX_DEPTH).flat_map(repeated).all(|condition| !condition.holds(request)));
    }
    assert!(Condition::new(&format!("{}true", "false||".repeat(250))).unwrap().holds(request));
}

const TOKENS: &str = r"( ) [ ] { } . , : ? ! - + % == < && || in 1 0x 1u 1e999 9223372036854775808 'é' '\u12' b'\xff'
    ' ` \ é null true a has size int uint duration matches contains response.code request.headers request.method";

proptest! {
    #[test]
    fn no_expression_panics(
        tokens in prop::collection::vec(prop::sample::select(TOKENS.split_whitespace().collect::<Vec<_>>()), 0..9),
    ) {
        let result = Condition::new(&tokens.join(" ")).map(|condition| condition.holds(request));
        prop_assert_ne!(result, Err(ConditionError::ParserFailed));
    }
}
