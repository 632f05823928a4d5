//! What a repository accepts without a comparison, because it cannot affect its Gateways.
//!
//! [`mod@file`] finds and reads the list, and [`pattern`] matches its entries. `not_compared::accepted` applies it.

mod file;
mod pattern;

use std::path::Path;

use portcullis_api::Kind;
use portcullis_controller_core::FatalError;

pub(super) use file::AcceptanceFile;
use pattern::PathPattern;
pub(super) use pattern::matches_name;

/// The kinds, paths and updates whose changes are counted, and fail nothing.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acceptance {
    /// Each is `KIND` or `KIND.GROUP`, and may have `*`.
    kinds: Vec<String>,
    paths: Vec<PathPattern>,
    pub(super) has_chart_versions: bool,
}

/// Why an entry cannot be used.
#[derive(Debug, thiserror::Error)]
enum InvalidEntry {
    #[error("expected a kind, such as Grafana, Cluster.postgresql.cnpg.io or *.cilium.io")]
    NotAKind,
    #[error("diff compares {0}, so that kind cannot be accepted")]
    ComparedKind(String),
    #[error("expected a relative path without .., such as apps/storage or **/dashboards")]
    NotAPath,
}

impl Acceptance {
    /// The list that the command line gives. Its paths start at the compared directory.
    ///
    /// # Errors
    /// A usage error if an entry is invalid.
    pub fn of_options(
        kinds: &[String],
        paths: &[String],
        has_chart_versions: bool,
    ) -> Result<Self, FatalError> {
        let mut acceptance = Acceptance { has_chart_versions, ..Acceptance::default() };
        for kind in kinds {
            acceptance
                .add_kind(kind)
                .map_err(|error| FatalError::usage(format!("--accept-kind: {error}")))?;
        }
        for path in paths {
            acceptance
                .add_path(path)
                .map_err(|error| FatalError::usage(format!("--accept-path: {error}")))?;
        }
        Ok(acceptance)
    }

    fn add_kind(&mut self, entry: &str) -> Result<(), InvalidEntry> {
        let (name, group) = entry.split_once('.').map_or((entry, None), |(name, group)| (name, Some(group)));
        let has_valid_characters = entry.chars().all(|c| c.is_ascii_alphanumeric() || "*.-".contains(c));
        if !has_valid_characters || !name.starts_with(|c: char| c.is_ascii_uppercase() || c == '*') {
            return Err(InvalidEntry::NotAKind);
        }
        let is_meant = |kind: &Kind| kind.as_str() == name && group.is_none_or(|group| kind.group() == group);
        if Kind::ALL.iter().any(is_meant) {
            return Err(InvalidEntry::ComparedKind(name.to_owned()));
        }
        self.kinds.push(entry.to_owned());
        Ok(())
    }

    fn add_path(&mut self, entry: &str) -> Result<(), InvalidEntry> {
        self.paths.push(PathPattern::new(entry).ok_or(InvalidEntry::NotAPath)?);
        Ok(())
    }

    /// The first entry that covers a kind.
    pub(super) fn entry_for_kind(&self, group: &str, kind: &str) -> Option<&str> {
        let qualified = format!("{kind}.{group}");
        let covers = |entry: &&str| matches_name(entry, if entry.contains('.') { &qualified } else { kind });
        self.kinds.iter().map(String::as_str).find(covers)
    }

    /// The first entry that covers a file.
    pub(super) fn entry_for_path(&self, file: &Path) -> Option<&str> {
        self.paths.iter().find(|pattern| pattern.covers(file)).map(PathPattern::as_str)
    }
}
