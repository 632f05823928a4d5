//! The list of changes that `diff` accepts without comparing them.
//!
//! `diff` can fail when a file or object changes whose effect on requests it cannot work out. A repository often holds
//! such things that have nothing to do with its Gateways, such as Grafana dashboards. The user can list their kinds and
//! paths, on the command line or in a file, so that they do not fail `diff`.
//!
//! [`mod@file`] finds and reads the file, and [`pattern`] matches the list's entries. The list is applied elsewhere, by
//! the module `not_compared::accepted`.

mod file;
mod pattern;

use std::path::Path;

use portcullis_api::Kind;
use portcullis_controller_core::FatalError;

pub(super) use file::AcceptanceFile;
use pattern::PathPattern;
pub(super) use pattern::matches_name;

/// The kinds, paths and chart updates whose changes are only counted, and never fail `diff`.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acceptance {
    /// Each is `KIND` or `KIND.GROUP`, and may have `*`.
    kinds: Vec<String>,
    paths: Vec<PathPattern>,
    /// Whether updates of chart versions are accepted.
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
    /// Builds the list from the command line's options. The paths are relative to the compared directory.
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

    /// Adds an entry of the form `KIND` or `KIND.GROUP`. Fails if it names a kind that `diff` compares.
    fn add_kind(&mut self, entry: &str) -> Result<(), InvalidEntry> {
        let (name, group) = match entry.split_once('.') {
            Some((name, group)) => (name, Some(group)),
            None => (entry, None),
        };
        let has_valid_characters = entry.chars().all(|c| c.is_ascii_alphanumeric() || "*.-".contains(c));
        let starts_like_kind = name.starts_with(|c: char| c.is_ascii_uppercase() || c == '*');
        if !has_valid_characters || !starts_like_kind {
            return Err(InvalidEntry::NotAKind);
        }

        let is_compared = Kind::ALL
            .iter()
            .any(|kind| kind.as_str() == name && group.is_none_or(|group| kind.group() == group));
        if is_compared {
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
        self.kinds.iter().map(String::as_str).find(|entry| {
            let has_group = entry.contains('.');
            matches_name(entry, if has_group { &qualified } else { kind })
        })
    }

    /// The first entry that covers a file.
    pub(super) fn entry_for_path(&self, file: &Path) -> Option<&str> {
        self.paths.iter().find(|pattern| pattern.covers(file)).map(PathPattern::as_str)
    }
}
