//! Finds the fields of a serialised spec by a path such as `settings[].sinks[].als`.

use portcullis_api::FieldPath;
use serde_json::Value;

/// Every value in `root` that matches `pattern`, with its path. `base` is the path of `root`. In the pattern, `[]` stands
/// for every item of a list.
pub(crate) fn matching_values<'v>(
    root: &'v Value,
    base: &FieldPath,
    pattern: &str,
) -> Vec<(FieldPath, &'v Value)> {
    // The values that match the pattern as far as it has been followed.
    let mut matches = vec![(base.clone(), root)];
    for step in pattern.split('.') {
        let is_list = step.ends_with("[]");
        let name = step.strip_suffix("[]").unwrap_or(step);

        let mut next_matches = Vec::new();
        for (path, value) in matches {
            let Some(value) = value.get(name) else { continue };
            let path = path.field(name);
            if is_list && let Some(items) = value.as_array() {
                next_matches.extend(items.iter().enumerate().map(|(index, item)| (path.index(index), item)));
            } else {
                next_matches.push((path, value));
            }
        }
        matches = next_matches;
    }
    matches
}
