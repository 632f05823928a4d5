//! The public items of some crates, and the file that keeps those of a release.

use std::collections::{BTreeMap, BTreeSet};

/// The first line of the file.
const HEADER: &str = "# Format 1. Written by `cargo xtask public-api --record`.";
/// The start of the second, which ends with the version.
const RELEASE_PREFIX: &str = "# Release ";

/// What other crates can rely on, by the path of the item: its signature, the traits of a type, and the members of an
/// exhaustive one. A path that only re-exports an item has no facts.
#[derive(Default)]
pub(crate) struct Listing(pub(crate) BTreeMap<String, BTreeSet<String>>);

impl Listing {
    pub(crate) fn add(&mut self, path: &str, facts: impl IntoIterator<Item = String>) {
        self.0.entry(path.to_owned()).or_default().extend(facts);
    }

    pub(crate) fn parse(text: &str) -> Self {
        let mut listing = Self::default();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let mut fields = line.split('\t');
            if let Some(path) = fields.next() {
                listing.add(path, fields.map(str::to_owned));
            }
        }
        listing
    }

    /// A line for each path, with its facts after tabs.
    pub(crate) fn to_text(&self, release: &str) -> String {
        let mut text = format!("{HEADER}\n{RELEASE_PREFIX}{release}\n");
        for (path, facts) in &self.0 {
            text.push_str(path);
            for fact in facts {
                text.push('\t');
                text.push_str(fact);
            }
            text.push('\n');
        }
        text
    }
}

/// The version whose items a file has.
pub(crate) fn release(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix(RELEASE_PREFIX))
}
