//! Finds the fields of a serialised spec by a path such as `settings[].sinks[].als`.

use portcullis_api::FieldPath;
use serde_json::Value;

/// Every value in `root`, which is at `base`, that matches `pattern`. In it, `[]` stands for every item of a list.
pub(crate) fn matching_values<'v>(
    root: &'v Value,
    base: &FieldPath,
    pattern: &str,
) -> Vec<(FieldPath, &'v Value)> {
    let mut found = vec![(base.clone(), root)];
    for part in pattern.split('.') {
        let (name, is_list) = part.strip_suffix("[]").map_or((part, false), |name| (name, true));
        let mut next = Vec::new();
        for (path, value) in found {
            let Some(value) = value.get(name) else { continue };
            let path = path.field(name);
            match value.as_array().filter(|_| is_list) {
                Some(items) => {
                    next.extend(items.iter().enumerate().map(|(index, item)| (path.index(index), item)));
                }
                None => next.push((path, value)),
            }
        }
        found = next;
    }
    found
}
