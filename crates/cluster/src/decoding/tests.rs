use serde_json::json;

use super::*;

const TOO_DEEP: &str = "the object is nested more than 127 levels deep";

/// A list in a list, and so on.
fn nested(levels: usize) -> String {
    format!("{}{}", "[".repeat(levels), "]".repeat(levels))
}

fn error(object: &DecodedObject) -> Option<(String, &str)> {
    object.error.as_ref().map(|error| (error.path.to_string(), &*error.cause))
}

#[test]
fn an_object_may_be_nested_127_levels_deep_in_a_list_an_event_or_alone() {
    for (levels, is_decoded) in [(127, true), (128, false), (135, false), (136, false), (10_000, false)] {
        let text = format!(r#"{{"metadata": {{"name": "a"}}, "spec": {}}}"#, nested(levels - 1));
        let in_list = decode_list(format!(r#"{{"items": [{text}]}}"#).as_bytes()).unwrap().items.remove(0);
        let in_event = decode_event(format!(r#"{{"type": "ADDED", "object": {text}}}"#).as_bytes());
        for object in [in_list, in_event.unwrap().object, decode_object(text.as_bytes())] {
            let cause = error(&object).map(|(_, cause)| cause);
            assert_eq!(cause, if is_decoded { None } else { Some(TOO_DEEP) }, "{levels}");
            assert_eq!(object.value["metadata"]["name"], "a");
        }
    }
}

#[test]
fn only_the_value_that_cannot_be_decoded_is_lost() {
    for (value, cause) in [
        ("1e999", "number out of range at line 1 column 5"),
        (r#""\ud800""#, "unexpected end of hex escape at line 1 column 8"),
        (r#"{"\ud800": 1}"#, "unexpected end of hex escape at line 1 column 9"),
    ] {
        let text = format!(r#"{{"spec": {{"wasm": [1, {{"config": {value}}}], "targetRefs": ["a"]}}}}"#);
        let object = decode_object(text.as_bytes());
        assert_eq!(object.value, json!({"spec": {"wasm": [1, {"config": null}], "targetRefs": ["a"]}}));
        assert_eq!(error(&object), Some(("spec.wasm[1].config".to_owned(), cause)));
    }
}

#[test]
fn managed_fields_that_cannot_be_decoded_are_left_out_and_reject_nothing() {
    let entries = format!(r#"[{{"manager": "kubectl"}}, {{"fieldsV1": {}}}]"#, nested(130));
    let text = format!(r#"{{"metadata": {{"managedFields": {entries}, "name": "a"}}, "spec": {{}}}}"#);
    let expected = DecodedObject { value: json!({"metadata": {"name": "a"}, "spec": {}}), error: None };
    assert_eq!(decode_object(text.as_bytes()), expected);
}

#[test]
fn invalid_utf8_is_replaced() {
    let expected = DecodedObject { value: json!({"a": "\u{fffd}"}), error: None };
    assert_eq!(decode_object(b"{\"a\": \"\xff\"}"), expected);
}

#[test]
fn a_truncated_or_foreign_response_is_no_empty_list() {
    for text in ["", "{}", "<html>", r#"{"items": [{}"#, r#"{"items": [{},]}"#, r#"{"items": []} x"#] {
        assert_eq!(decode_list(text.as_bytes()).err(), Some(MalformedResponse::List), "{text}");
    }
    for text in [r#"{"items": null}"#, " {\"items\" : [ ] }\n"] {
        assert_eq!(decode_list(text.as_bytes()).unwrap().items, [], "{text}");
    }
}
