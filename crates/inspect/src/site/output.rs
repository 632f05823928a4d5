//! What a command prints about its change.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use portcullis_api::Diagnostic;
use portcullis_telemetry::escape;

use super::commit::FileChange;
use super::listing::Row;
use crate::render::Paint;

const NOTHING: &str = "Nothing to change.\n";

#[derive(Default)]
pub(super) struct Output<'a> {
    /// What the rows are the settings of.
    pub(super) subject: &'a str,
    pub(super) old_rows: Vec<Row>,
    pub(super) new_rows: Vec<Row>,
    pub(super) warnings: Vec<Diagnostic>,
    pub(super) bypasses: Vec<String>,
    pub(super) notes: Vec<String>,
    /// That of a new site, which stands for all its files.
    pub(super) new_directory: Option<PathBuf>,
    pub(super) next_steps: Vec<String>,
}

impl Output<'_> {
    /// For files that have been written.
    pub(super) fn summary(&self, files: &[FileChange], warnings: &[String], paint: Paint) -> String {
        let mut text = String::new();
        for (sign, rows, others) in
            [('-', &self.old_rows, &self.new_rows), ('+', &self.new_rows, &self.old_rows)]
        {
            for (option, value) in rows.iter().filter(|row| !others.contains(row)) {
                let _ = writeln!(text, "  {sign} {option:<12}  {}", escape::line(value));
            }
        }
        if !text.is_empty() {
            text.insert_str(0, &format!("{}\n", paint.strong(self.subject)));
        }

        let verbs = ["Created", "Changed", "Deleted"];
        for verb in verbs {
            let mut names: Vec<String> = Vec::new();
            for file in files.iter().filter(|file| verb_for(file, verbs) == verb) {
                let directory =
                    self.new_directory.as_deref().filter(|directory| file.path.starts_with(directory));
                names.push(directory.map_or_else(|| shown(&file.path), |directory| shown(directory) + "/"));
            }
            names.sort();
            names.dedup();
            if !names.is_empty() {
                let _ = writeln!(text, "{verb} {}", names.join(", "));
            }
        }
        if files.is_empty() {
            text.push_str(NOTHING);
        }

        text += &self.remarks(paint);
        for step in &self.next_steps {
            let _ = writeln!(text, "{step}");
        }
        for warning in warnings {
            let _ = writeln!(text, "{}: {}", paint.warning("warning"), escape::line(warning));
        }
        text
    }

    /// For files that would be written, in their order.
    pub(super) fn preview(&self, files: &[FileChange], paint: Paint) -> String {
        let mut text = self.remarks(paint);
        for file in files {
            let verb = verb_for(file, ["Would create", "Would change", "Would delete"]);
            let _ = writeln!(text, "{verb} {}", shown(&file.path));
        }
        if files.is_empty() { text + NOTHING } else { text }
    }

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

fn verb_for(file: &FileChange, [created, changed, deleted]: [&'static str; 3]) -> &'static str {
    match (&file.old, &file.new) {
        (None, _) => created,
        (_, None) => deleted,
        _ => changed,
    }
}

fn shown(path: &Path) -> String {
    escape::line(&path.to_string_lossy()).into_owned()
}
