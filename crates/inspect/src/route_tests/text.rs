//! Renders the results of `portcullis test` as text.

use std::fmt::Write;

use portcullis_telemetry::escape;

use super::report::{CaseResult, TestReport};
use crate::render::{Paint, diagnostics_text};

/// The most unreached rules that are listed. With `--fail-on-unreached`, all are listed.
const MAX_LISTED_RULES: usize = 20;

impl TestReport {
    /// The failed cases, the rules that no case reaches, the errors in the manifests, and a summary line.
    pub fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        for case in self.cases().filter(|case| case.has_failed()) {
            let _ = writeln!(text, "{}: {}", paint.error("FAIL"), paint.strong(case.title()));
            for line in case.details() {
                write_indented(&mut text, &line);
            }
        }

        let unreached = &self.coverage.unreached;
        if !unreached.is_empty() {
            let label = if self.requires_coverage { paint.error("FAIL") } else { paint.info("note") };
            let listed_count = if self.requires_coverage { unreached.len() } else { MAX_LISTED_RULES };
            let _ = writeln!(text, "{label}: {}", paint.strong(self.unreached_title()));
            for rule in unreached.iter().take(listed_count) {
                write_indented(&mut text, &rule.to_string());
            }
            if unreached.len() > listed_count {
                write_indented(
                    &mut text,
                    &format!("and {} more (--fail-on-unreached lists all)", unreached.len() - listed_count),
                );
            }
        }

        let summary =
            if self.has_passed() { paint.good(self.summary()) } else { paint.error(self.summary()) };
        format!("{text}{}{summary}\n", diagnostics_text(&self.manifest_errors, paint))
    }

    pub(super) fn unreached_title(&self) -> String {
        format!("no case reaches {}", counted(self.coverage.unreached.len(), "rule"))
    }

    fn summary(&self) -> String {
        let cases = self.cases().count();
        let failed = self.cases().filter(|case| case.has_failed()).count();
        let reached = self.coverage.rules - self.coverage.unreached.len();

        let total = counted(cases, "case");
        let rules = counted(self.coverage.rules, "rule");
        let errors = if self.manifest_errors.is_empty() { "" } else { "; the manifests have errors" };
        format!("{total}: {} passed, {failed} failed; {reached} of {rules} reached{errors}", cases - failed)
    }
}

impl CaseResult {
    /// The position and request, two lines for each difference, and the notes. The lines are not escaped.
    pub(super) fn details(&self) -> Vec<String> {
        let mut lines = vec![format!("--> {}  {}", self.position, self.request_line)];
        for difference in &self.differences {
            lines.push(format!("{:<12} expected  {}", difference.field, difference.expected));
            lines.push(format!("{:<12} got       {}", "", difference.actual));
        }
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        lines
    }
}

fn write_indented(text: &mut String, line: &str) {
    let _ = writeln!(text, "  {}", escape::line(line));
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
