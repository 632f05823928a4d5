//! Which changes since a release break code that used it.

use std::collections::BTreeSet;
use std::fmt;

use crate::listing::Listing;
use crate::rustdoc::Api;

/// Ends a cycle of aliases. A module and a function may share a path.
const MAX_ALIASES: usize = 8;

/// A released item that is gone or has changed.
pub(crate) struct Break {
    path: String,
    lost: Vec<String>,
    /// `None` if the item is gone.
    gained: Option<Vec<String>>,
}

pub(crate) fn breaks(released: &Listing, current: &Api) -> Vec<Break> {
    let renames = current.aliases.iter().map(|(old, new)| (last_segment(old), last_segment(new)));
    let renames: BTreeSet<(&str, &str)> = renames.flat_map(|(old, new)| [(old, new), (new, old)]).collect();

    let mut breaks = Vec::new();
    for (path, old_facts) in &released.0 {
        let Some(new_facts) = facts(current, path) else {
            breaks.push(Break { path: path.clone(), lost: Vec::new(), gained: None });
            continue;
        };
        let is_kept = |old: &str| new_facts.iter().any(|new| implies(new, old, &renames));
        let lost: Vec<String> = old_facts.iter().filter(|old| !is_kept(old)).cloned().collect();
        if !lost.is_empty() {
            let gained = new_facts.into_iter().filter(|new| !old_facts.contains(*new)).cloned().collect();
            breaks.push(Break { path: path.clone(), lost, gained: Some(gained) });
        }
    }
    breaks
}

/// What holds for a path and for all to which its aliases lead. `None` if none of them exists.
fn facts<'a>(api: &'a Api, path: &str) -> Option<Vec<&'a String>> {
    let found: Vec<_> = with_alias_targets(api, path).filter_map(|path| api.listing.0.get(&path)).collect();
    (!found.is_empty()).then(|| found.into_iter().flatten().collect())
}

/// A path, and then those to which its aliases lead.
pub(crate) fn with_alias_targets(api: &Api, path: &str) -> impl Iterator<Item = String> {
    std::iter::successors(Some(path.to_owned()), |path| follow_alias(api, path)).take(MAX_ALIASES)
}

/// Replaces the longest beginning of the path that is an alias.
fn follow_alias(api: &Api, path: &str) -> Option<String> {
    let mut ends = std::iter::once(path.len()).chain(path.rmatch_indices("::").map(|(index, _)| index));
    ends.find_map(|end| {
        let (prefix, rest) = path.split_at(end);
        Some(format!("{}{rest}", api.aliases.get(prefix)?))
    })
}

/// Whether the facts are the same, but for renamed types and a function that has become `const`.
fn implies(new: &str, old: &str, renames: &BTreeSet<(&str, &str)>) -> bool {
    let new = if old.starts_with("fn") { new.trim_start_matches("const ") } else { new };
    let [old, new] = [old, new].map(words);
    old.len() == new.len()
        && old.into_iter().zip(new).all(|(old, new)| old == new || renames.contains(&(old, new)))
}

/// Names, and the runs of other characters between them.
pub(crate) fn words(text: &str) -> Vec<&str> {
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let runs = text.as_bytes().chunk_by(|one, next| is_in_name(one) == is_in_name(next));
    runs.filter_map(|run| str::from_utf8(run).ok()).collect()
}

pub(crate) fn last_segment(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or(path)
}

impl fmt::Display for Break {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(gained) = &self.gained else { return write!(formatter, "{} is gone", self.path) };
        write!(formatter, "{} has changed", self.path)?;
        self.lost.iter().try_for_each(|fact| write!(formatter, "\n  - {fact}"))?;
        gained.iter().try_for_each(|fact| write!(formatter, "\n  + {fact}"))
    }
}
