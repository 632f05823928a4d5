//! Formats what `portcullis site` prints after a change or for a dry run: the settings that changed, the files, and any
//! warnings. A *row* is one setting, as the name of its option and its value.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use portcullis_api::Diagnostic;
use portcullis_telemetry::escape;

use super::commit::FileChange;
use super::listing::Row;
use crate::render::Paint;

const NOTHING_TO_CHANGE: &str = "Nothing to change.\n";

/// What is printed about a change, apart from the list of its files.
#[derive(Default)]
pub(super) struct Output<'a> {
    /// The heading of the rows: the site's host, or all sites.
    pub(super) subject: &'a str,
    /// The settings before the change.
    pub(super) old_rows: Vec<Row>,
    /// The settings after the change.
    pub(super) new_rows: Vec<Row>,
    /// The warnings that the change introduces.
    pub(super) warnings: Vec<Diagnostic>,
    /// A sentence for each new way in which requests can get around a password, allow list or similar setting.
    pub(super) bypasses: Vec<String>,
    pub(super) notes: Vec<String>,
    /// The directory of a new site, which is shown instead of each of its files.
    pub(super) new_directory: Option<PathBuf>,
    pub(super) next_steps: Vec<String>,
}

impl Output<'_> {
    /// The text to print once `files` have been written. `warnings` are about those files.
    pub(super) fn summary(&self, files: &[FileChange], warnings: &[String], paint: Paint) -> String {
        let mut text = self.changed_rows(paint);
        text += &self.written_files(files);
        text += &self.remarks(paint);

        for step in &self.next_steps {
            let _ = writeln!(text, "{step}");
        }
        for warning in warnings {
            let _ = writeln!(text, "{}: {}", paint.warning("warning"), escape::line(warning));
        }
        text
    }

    /// The settings that are gone and those that are new, below a heading. Empty if none has changed.
    fn changed_rows(&self, paint: Paint) -> String {
        let mut lines = String::new();
        for (option, value) in self.old_rows.iter().filter(|row| !self.new_rows.contains(row)) {
            let _ = writeln!(lines, "  - {option:<12}  {}", escape::line(value));
        }
        for (option, value) in self.new_rows.iter().filter(|row| !self.old_rows.contains(row)) {
            let _ = writeln!(lines, "  + {option:<12}  {}", escape::line(value));
        }

        if lines.is_empty() { lines } else { format!("{}\n{lines}", paint.strong(self.subject)) }
    }

    /// A line each for the files that were created, changed and deleted.
    fn written_files(&self, files: &[FileChange]) -> String {
        if files.is_empty() {
            return NOTHING_TO_CHANGE.to_owned();
        }

        let mut text = String::new();
        let verbs = ["Created", "Changed", "Deleted"];
        for verb in verbs {
            let matching = files.iter().filter(|file| verb_for(file, verbs) == verb);
            let mut names: Vec<String> = matching.map(|file| self.name_for(&file.path)).collect();
            names.sort();
            names.dedup();
            if !names.is_empty() {
                let _ = writeln!(text, "{verb} {}", names.join(", "));
            }
        }
        text
    }

    /// The name under which a written file is listed. For the files of a new site, that is the name of their directory.
    fn name_for(&self, file: &Path) -> String {
        match &self.new_directory {
            Some(directory) if file.starts_with(directory) => escaped_path(directory) + "/",
            _ => escaped_path(file),
        }
    }

    /// The text to print for a dry run. It lists `files` in the order in which they would be written.
    pub(super) fn preview(&self, files: &[FileChange], paint: Paint) -> String {
        let mut text = self.remarks(paint);
        for file in files {
            let verb = verb_for(file, ["Would create", "Would change", "Would delete"]);
            let _ = writeln!(text, "{verb} {}", escaped_path(&file.path));
        }
        if files.is_empty() { text + NOTHING_TO_CHANGE } else { text }
    }

    /// The warnings and notes, one on each line.
    fn remarks(&self, paint: Paint) -> String {
        let mut text = String::new();
        for warning in &self.warnings {
            let label = paint.warning(format!("warning[{}]", warning.rule.code));
            let _ = writeln!(text, "{label}: {}", escape::line(&warning.message));
        }
        for bypass in &self.bypasses {
            let _ = writeln!(text, "{}: {}", paint.warning("warning"), escape::line(bypass));
        }
        for note in &self.notes {
            let _ = writeln!(text, "{}: {}", paint.info("note"), escape::line(note));
        }
        text
    }
}

/// Chooses among three verbs by what happens to the file.
fn verb_for(file: &FileChange, [created, changed, deleted]: [&'static str; 3]) -> &'static str {
    match (&file.old, &file.new) {
        (None, _) => created,
        (_, None) => deleted,
        _ => changed,
    }
}

/// A path as text, with control characters escaped.
fn escaped_path(path: &Path) -> String {
    escape::line(&path.to_string_lossy()).into_owned()
}
