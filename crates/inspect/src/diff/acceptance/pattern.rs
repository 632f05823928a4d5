//! Glob matching for the names and paths in the list of changes that `diff` accepts.

use std::path::Path;

/// A file or directory. `*` stands for any part of a name, and `**` for any number of directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PathPattern(String);

impl PathPattern {
    /// `None` unless the text is a relative path that stays below its base directory (no `..`, `.` or empty component).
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
        // The appended `**` makes a pattern for a directory match everything below that directory.
        let pattern: Vec<&str> = self.0.split('/').chain(["**"]).collect();
        let names: Vec<_> = file.iter().map(|name| name.to_string_lossy()).collect();
        glob_matches(&pattern, &names, |part| *part == "**", |part, name| matches_name(part, name))
    }
}

/// Whether a name matches a pattern in which `*` stands for any text.
pub(in crate::diff) fn matches_name(pattern: &str, name: &str) -> bool {
    glob_matches(
        pattern.as_bytes(),
        name.as_bytes(),
        |byte| *byte == b'*',
        |pattern_byte, name_byte| pattern_byte == name_byte,
    )
}

/// Glob matching for any sequence: a wildcard stands for any number of items,
/// and each other part of the pattern for one item that `fits` it.
///
/// On a mismatch, the search only backtracks to the most recent wildcard. That is enough, since this wildcard can
/// consume anything that an earlier one could. The time is therefore at most the product of the two lengths.
fn glob_matches<P, T>(
    pattern: &[P],
    items: &[T],
    is_wildcard: impl Fn(&P) -> bool,
    fits: impl Fn(&P, &T) -> bool,
) -> bool {
    let mut pattern_index = 0;
    let mut item_index = 0;
    // The indices of the first part after the latest wildcard,
    // and of the first item that this wildcard has not consumed.
    let mut after_wildcard = None;

    while let Some(item) = items.get(item_index) {
        let part = pattern.get(pattern_index);
        if part.is_some_and(&is_wildcard) {
            pattern_index += 1;
            after_wildcard = Some((pattern_index, item_index));
        } else if part.is_some_and(|part| fits(part, item)) {
            pattern_index += 1;
            item_index += 1;
        } else if let Some((next_part, first_item)) = after_wildcard {
            // Backtrack: the latest wildcard consumes one more item.
            pattern_index = next_part;
            item_index = first_item + 1;
            after_wildcard = Some((pattern_index, item_index));
        } else {
            return false;
        }
    }

    // All items are consumed. Any remaining parts must be wildcards, which can match nothing.
    pattern.iter().skip(pattern_index).all(is_wildcard)
}
