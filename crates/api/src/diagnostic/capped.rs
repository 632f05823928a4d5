//! A list of diagnostics with a bounded length.

use super::{Diagnostic, Rule};
use crate::field_path::FieldPath;

/// Keeps the first diagnostics of each rule, and replaces the rest with a summary ("and 4,000 more").
///
/// The cap is per rule, so that many diagnostics of one rule hide neither another rule nor the presence of an
/// error.
#[derive(Debug)]
pub struct CappedDiagnostics {
    max_per_rule: usize,
    kept: Vec<Diagnostic>,
    rule_counts: Vec<RuleCount>,
}

/// How many diagnostics of one rule were kept, and where the rest are counted.
#[derive(Debug)]
struct RuleCount {
    rule: &'static Rule,
    shown: usize,
    /// The index of the summary in `kept`.
    summary: Option<usize>,
}

impl CappedDiagnostics {
    /// An empty list that keeps this many diagnostics of each rule.
    pub const fn new(max_per_rule: usize) -> Self {
        Self { max_per_rule, kept: Vec::new(), rule_counts: Vec::new() }
    }

    /// Keeps a diagnostic, or counts it in its rule's summary if the rule has reached the cap. The diagnostic may itself
    /// be the summary of another capped list. It then adds the number of diagnostics that it stands for.
    pub fn push(&mut self, diagnostic: Diagnostic) {
        let rule = diagnostic.rule;
        let count = match self.rule_counts.iter_mut().find(|count| count.rule.code == rule.code) {
            Some(count) => count,
            None => self.rule_counts.push_mut(RuleCount { rule, shown: 0, summary: None }),
        };
        if count.shown < self.max_per_rule {
            count.shown += 1;
            self.kept.push(diagnostic);
            return;
        }
        let omitted = diagnostic.omitted.max(1);
        if let Some(summary) = count.summary.and_then(|index| self.kept.get_mut(index)) {
            summary.omitted = summary.omitted.saturating_add(omitted);
        } else {
            count.summary = Some(self.kept.len());

            // The message needs the final count, so `into_vec` writes it.
            let summary = Diagnostic::new(rule, FieldPath::ROOT, "");
            self.kept.push(Diagnostic { omitted, position: diagnostic.position, ..summary });
        }
    }

    /// Whether any diagnostic, kept or counted, is an error.
    pub fn has_error(&self) -> bool {
        self.rule_counts.iter().any(|count| count.rule.severity == super::Severity::Error)
    }

    /// The diagnostics in insertion order. A summary has the position of the first diagnostic that it stands for.
    pub fn into_vec(mut self) -> Vec<Diagnostic> {
        for index in self.rule_counts.iter().filter_map(|count| count.summary) {
            if let Some(summary) = self.kept.get_mut(index) {
                summary.message =
                    format!("and {} more: {}", with_separators(summary.omitted), summary.rule.summary);
            }
        }
        self.kept
    }
}

impl Extend<Diagnostic> for CappedDiagnostics {
    fn extend<I: IntoIterator<Item = Diagnostic>>(&mut self, diagnostics: I) {
        for diagnostic in diagnostics {
            self.push(diagnostic);
        }
    }
}

/// Formats a number with thousands separators: `4,000`.
pub fn with_separators(number: usize) -> String {
    counter_with_separators(number as u64)
}

/// As [`with_separators`], for a `u64`.
pub fn counter_with_separators(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", counter_with_separators(thousands), number % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::rules::{REQUIRED, UNKNOWN_FIELD};

    fn capped(max: usize, diagnostics: impl IntoIterator<Item = Diagnostic>) -> Vec<Diagnostic> {
        let mut capped = CappedDiagnostics::new(max);
        capped.extend(diagnostics);
        capped.into_vec()
    }

    fn many(rule: &'static Rule, count: usize) -> impl Iterator<Item = Diagnostic> {
        (0..count).map(move |index| Diagnostic::new(rule, FieldPath::ROOT, index.to_string()))
    }

    fn messages(diagnostics: &[Diagnostic]) -> Vec<&str> {
        diagnostics.iter().map(|diagnostic| diagnostic.message.as_str()).collect()
    }

    #[test]
    fn each_rule_has_its_own_cap() {
        let kept = capped(2, many(&UNKNOWN_FIELD, 4_002).chain(many(&REQUIRED, 1)));
        assert_eq!(messages(&kept), ["0", "1", "and 4,000 more: an unknown field", "0"]);
    }

    #[test]
    fn summaries_of_summaries_add_up() {
        let objects = (0..3).flat_map(|_| capped(1, many(&REQUIRED, 10)));
        let kept = capped(2, objects);
        let more = |count| format!("and {count} more: a required field is missing");
        assert_eq!(messages(&kept), ["0", &more(9), &more(20)]);
        assert_eq!(capped(2, kept.clone()), kept);
    }

    #[test]
    fn thousands_are_grouped() {
        assert_eq!([0, 999, 1_000, 12_034_005].map(with_separators), ["0", "999", "1,000", "12,034,005"]);
    }
}
