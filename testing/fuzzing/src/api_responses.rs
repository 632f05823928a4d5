//! The API server's responses: whatever `serde_json` can parse is decoded to the same value, and an object is decoded alike
//! alone, in a list and in an event.

use portcullis_cluster::{decode_event, decode_list, decode_object};
use serde::de::IgnoredAny;
use serde_json::Value;

pub(crate) fn run(input: &[u8]) {
    let alone = decode_object(input);
    let text = String::from_utf8_lossy(input);
    if let Ok(value) = serde_json::from_str::<Value>(&text) {
        assert_eq!((&alone.value, &alone.error), (&value, &None));
    }

    let is_json = serde_json::from_str::<IgnoredAny>(&text).is_ok();
    if !is_json {
        assert!(alone.error.is_some() && decode_list(input).is_err() && decode_event(input).is_err());
        return;
    }

    let list = decode_list(format!(r#"{{"items": [{{}}, {text}, {{}}]}}"#).as_bytes()).unwrap();
    let event = decode_event(format!(r#"{{"object": {text}, "type": "ADDED"}}"#).as_bytes()).unwrap();
    assert_eq!(list.items.len(), 3);
    for carried in [&list.items[1], &event.object] {
        assert_eq!((&carried.value, carried.error.is_some()), (&alone.value, alone.error.is_some()));
    }
}
