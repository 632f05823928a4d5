//! Names and paths with wildcards.

use std::path::Path;

/// A file or directory. `*` stands for any part of a name, and `**` for any number of directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PathPattern(String);

impl PathPattern {
    /// `None` unless the text is a path below the directory that it starts at.
    pub(super) fn new(text: &str) -> Option<PathPattern> {
        let text = text.trim_start_matches("./").trim_end_matches('/');
        if text.split('/').any(|name| ["", ".", ".."].contains(&name)) {
            return None;
        }
        Some(PathPattern(text.to_owned()))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the pattern matches the file, or a directory above it.
    pub(super) fn covers(&self, file: &Path) -> bool {
        let pattern: Vec<&str> = self.0.split('/').chain(["**"]).collect();
        let names: Vec<_> = file.iter().map(|name| name.to_string_lossy()).collect();
        matches(&pattern, &names, |part| *part == "**", |part, name| matches_name(part, name))
    }
}

/// Whether a name matches a pattern in which `*` stands for any text.
pub(in crate::diff) fn matches_name(pattern: &str, name: &str) -> bool {
    matches(pattern.as_bytes(), name.as_bytes(), |byte| *byte == b'*', |one, other| one == other)
}

/// Only the latest wildcard is ever extended, so the time is at most the product of the lengths.
fn matches<P, T>(
    pattern: &[P],
    items: &[T],
    is_wildcard: impl Fn(&P) -> bool,
    fits: impl Fn(&P, &T) -> bool,
) -> bool {
    let mut in_pattern = 0;
    let mut in_items = 0;
    let mut after_wildcard = None;
    while let Some(item) = items.get(in_items) {
        let part = pattern.get(in_pattern);
        if part.is_some_and(&is_wildcard) {
            in_pattern += 1;
            after_wildcard = Some((in_pattern, in_items));
        } else if part.is_some_and(|part| fits(part, item)) {
            in_pattern += 1;
            in_items += 1;
        } else if let Some((next_part, first_item)) = after_wildcard {
            in_pattern = next_part;
            in_items = first_item + 1;
            after_wildcard = Some((in_pattern, in_items));
        } else {
            return false;
        }
    }
    pattern.iter().skip(in_pattern).all(is_wildcard)
}
