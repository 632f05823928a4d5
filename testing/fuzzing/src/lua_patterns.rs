//! Lua patterns: matching ends within its steps, and a match and its captures lie within the subject. The first line of
//! the input is the pattern, and the rest is the subject.

use portcullis_lua::pattern::{Capture, find};

pub(crate) fn run(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == b'\n');
    let (pattern, subject) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let Ok(Some(found)) = find(subject, pattern, 0, &mut 100_000) else { return };
    assert!(subject.get(found.range.clone()).is_some(), "{:?}", found.range);
    for capture in found.captures {
        let range = match capture {
            Capture::Text(range) => range,
            Capture::Position(at) => at..at,
        };
        assert!([found.range.start, range.start, range.end, found.range.end].is_sorted(), "{range:?}");
    }
}
