//! Formats the result of `diff` as text for a terminal, and as Markdown for a comment on a pull request.
//!
//! Changes are listed in groups, such as "Protection lost" and "Newly served". The *serious* groups are highlighted, and
//! every change in them gets a section. Other lists, including the requests within a section, are shortened.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Write};

use portcullis_telemetry::escape;

use super::{
    Accepted, Change, Diff, Difference, Group, NotCompared, Requests, Sample, Side, Source, Statement,
    UndecidedRule,
};
use crate::render::{Paint, shell_word};

/// How many changes of a group are shown, unless it is a serious one. JSON has all.
const MAX_CHANGES: usize = 25;
/// How many sets of affected requests are listed for one change.
const MAX_REQUESTS: usize = 10;
/// How many fields are named for each object that is not compared.
const MAX_FIELDS: usize = 5;
/// The largest size of the Markdown, which stays below the 65,536 characters of a comment on GitHub.
const MAX_MARKDOWN_BYTES: usize = 60_000;

// The headings for *undecided* rules: changed rules that were too costly to examine completely.
const UNDECIDED_HEADING: &str = "May change: not every request that these match could be examined";
const UNDECIDED_PROTECTED_HEADING: &str =
    "May change a protection: not every request that these match could be examined";

/// A heading with its lines, from which both the text and the Markdown are made.
struct Section {
    heading: String,
    is_serious: bool,
    /// Each line begins with `-`, `+` or a space, as in a unified diff.
    lines: Vec<String>,
}

impl Diff {
    /// The comparison as text for a terminal. Empty if nothing changes.
    pub fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        for Section { heading, is_serious, lines } in self.sections() {
            let _ = if is_serious {
                writeln!(text, "{}", paint.error(heading))
            } else {
                writeln!(text, "{}", paint.strong(heading))
            };
            for line in &lines {
                let _ = writeln!(text, "  {}", escape::line(line));
            }
            text.push('\n');
        }

        if self.is_empty() && text.is_empty() { text } else { text + &self.summary() + "\n" }
    }

    /// The comparison as Markdown, for a comment on a pull request.
    ///
    /// Text from the manifests appears only inside code blocks. Every line in a block starts with `-`, `+` or a space,
    /// and line breaks are escaped, so that text cannot close the block and inject Markdown.
    pub fn markdown(&self) -> String {
        let mut text = format!("**{}**\n", self.summary());
        for Section { heading, is_serious, lines } in self.sections() {
            let lines: Vec<_> = lines.iter().map(|line| escape::line(line)).collect();
            let mark = if is_serious { "⚠️ " } else { "" };
            let block = if lines.is_empty() {
                String::new()
            } else {
                format!("\n```diff\n{}\n```\n", lines.join("\n"))
            };
            if text.len() + block.len() > MAX_MARKDOWN_BYTES {
                return text + "\nThe rest is left out; `-o json` has all changes.\n";
            }
            let _ = write!(text, "\n#### {mark}{heading}\n{block}");
        }
        text
    }

    /// The sentences that count the changes, or say that there are none.
    fn summary(&self) -> String {
        let mut parts = Vec::new();
        for group in Group::ALL {
            let count: usize = self.listed_under(group).map(|change| change.requests.len()).sum();
            if count > 0 {
                parts.push(format!("{count} {}", group.summary()));
            }
        }
        if !self.may_change.is_empty() {
            parts.push(format!("{} may change", self.may_change.len()));
        }

        let mut sentences = Vec::new();
        if !parts.is_empty() {
            sentences.push(format!("Matches: {}.", parts.join(", ")));
        }
        if !self.not_compared.is_empty() {
            sentences.push(format!(
                "Not compared: {} of the files and objects that differ.",
                self.not_compared.len()
            ));
        }

        if sentences.is_empty() {
            let is_all_compared = self.accepted.is_empty() && self.existing_errors.is_empty();
            let verdict = if is_all_compared {
                "No request changes."
            } else {
                "No request changes in what is compared."
            };
            sentences.push(verdict.to_owned());
        }

        if !self.accepted.is_empty() {
            sentences
                .push(format!("Accepted: {} of the files and objects that differ.", self.accepted.len()));
        }
        if !self.existing_errors.is_empty() {
            sentences.push(format!("Errors that both sides have: {}.", self.existing_errors.len()));
        }
        sentences.join(" ")
    }

    fn listed_under(&self, group: Group) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(move |change| change.group == group)
    }

    /// All sections, the most serious first.
    fn sections(&self) -> Vec<Section> {
        let (protected, unprotected): (Vec<_>, Vec<_>) =
            self.may_change.iter().partition(|rule| rule.is_protected);

        let mut sections = Vec::new();
        for group in Group::ALL {
            sections.extend(self.group_sections(group));

            // Two kinds of section are inserted between the groups. Rules that may have lost a protection follow those
            // that certainly have. The items that are not compared follow the last serious group, which is
            // `ExposedBackend`.
            if group == Group::LostProtection {
                sections.extend(undecided_section(&protected));
            } else if group == Group::ExposedBackend {
                let by_reason = self.not_compared.chunk_by(|item, next| item.reason == next.reason);
                sections.extend(by_reason.filter_map(not_compared_section));
            }
        }

        sections.extend(undecided_section(&unprotected));
        sections.extend(self.acknowledgements_section());
        let accepted = self.accepted.chunk_by(|item, next| item.ground.words() == next.ground.words());
        sections.extend(accepted.filter_map(accepted_section));
        sections.extend(self.existing_errors_section());
        sections
    }

    fn existing_errors_section(&self) -> Option<Section> {
        if self.existing_errors.is_empty() {
            return None;
        }
        let errors = self.existing_errors.iter().map(|error| {
            let position = error.position.as_deref().unwrap_or_default();
            vec![format!("  {position}: {}: {}", error.code, error.message)]
        });
        let heading = "Errors that both sides have, which fail nothing".to_owned();
        Some(Section { heading, is_serious: false, lines: limited(errors, MAX_CHANGES) })
    }

    fn acknowledgements_section(&self) -> Option<Section> {
        if self.new_acknowledgements.is_empty() {
            return None;
        }
        let entries = self.new_acknowledgements.iter().map(|entry| {
            let subject = match &entry.position {
                Some(position) => format!("    {}, {position}", entry.object),
                None => format!("    {}", entry.object),
            };
            vec![format!("+ {}: {}", entry.code, entry.reason), subject]
        });
        let heading = "Newly acknowledged: check no longer fails for these warnings".to_owned();
        Some(Section { heading, is_serious: true, lines: limited(entries, MAX_CHANGES) })
    }

    /// One section for each change that is listed under a group. Those that concern the most rules come first.
    fn group_sections(&self, group: Group) -> Vec<Section> {
        let is_serious = group.is_serious();
        let limit = if is_serious { usize::MAX } else { MAX_CHANGES };
        let mut changes: Vec<&Change> = self.listed_under(group).collect();
        changes.sort_by_key(|change| Reverse(change.requests.len()));

        // In the group "Changed", later sections refer to the first instead of repeating its statements.
        let mut first_changed = None;
        let mut sections = Vec::new();
        for change in changes.iter().take(limit) {
            let lines = change_lines(change, first_changed);
            sections.push(Section { heading: change.difference.heading(), is_serious, lines });
            if group == Group::Changed && first_changed.is_none() {
                first_changed = Some(&change.difference);
            }
        }

        if changes.len() > limit {
            let heading = format!("{}: {} more, which -o json has", group.heading(), changes.len() - limit);
            sections.push(Section { heading, is_serious, lines: Vec::new() });
        }
        sections
    }
}

/// The section for undecided rules that are all protected, or all unprotected. `None` if there are none.
fn undecided_section(rules: &[&UndecidedRule]) -> Option<Section> {
    let is_protected = rules.first()?.is_protected;
    let heading = if is_protected { UNDECIDED_PROTECTED_HEADING } else { UNDECIDED_HEADING };
    let lines = limited(rules.iter().map(|rule| vec![format!("  {}", rule.source)]), MAX_CHANGES);
    Some(Section { heading: heading.to_owned(), is_serious: is_protected, lines })
}

/// The section for items that are not compared for the same reason. `None` if there are none.
fn not_compared_section(items: &[NotCompared]) -> Option<Section> {
    let heading = format!("Not compared: {}", items.first()?.reason.words());
    Some(Section {
        heading,
        is_serious: true,
        lines: limited(items.iter().map(not_compared_lines), MAX_CHANGES),
    })
}

/// The section for items that are accepted for the same reason (their `ground`). `None` if there are none.
fn accepted_section(items: &[Accepted]) -> Option<Section> {
    let heading = format!("Accepted without a comparison: {}", items.first()?.ground.words());
    Some(Section {
        heading,
        is_serious: false,
        lines: limited(items.iter().map(accepted_lines), MAX_CHANGES),
    })
}

fn accepted_lines(accepted: &Accepted) -> Vec<String> {
    let mut lines = not_compared_lines(&accepted.item);
    if let Some(entry) = accepted.ground.entry() {
        lines.push(format!("    by the entry {entry}"));
    }
    lines
}

fn not_compared_lines(item: &NotCompared) -> Vec<String> {
    let subject: Vec<&str> =
        [item.object.as_deref(), item.position.as_deref()].into_iter().flatten().collect();
    let mut lines = vec![format!("  {} {}", item.change.word(), subject.join(", "))];

    let fields = limited(item.fields.iter().map(|field| vec![format!("  in {field}")]), MAX_FIELDS);
    lines.extend(fields.iter().map(|line| format!("  {line}")));
    if let Some(message) = &item.message {
        lines.push(format!("    {message}"));
    }
    lines
}

/// The lines for a difference's statements (facts about a request), limited to the aspects (topics) for which
/// `is_shown` is true. The old statements come first, with `-`, and then the new ones, with `+`.
fn statement_lines(difference: &Difference, is_shown: impl Fn(&str) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    for (sign, side_statements) in [('-', &difference.old), ('+', &difference.new)] {
        for Statement { aspect, value } in side_statements {
            if is_shown(aspect) {
                lines.push(format!("{sign} {aspect}: {value}"));
            }
        }
    }
    lines
}

/// The lines for a difference's statements, without repeating what the `first` difference of the group has shown.
/// Aspects that change in exactly the same way as there are replaced by one line that refers to it.
///
/// For example, when many Ingresses are converted to routes, all of them lose the same default settings.
fn abridged_statements(difference: &Difference, first: Option<&Difference>) -> Vec<String> {
    let Some(first) = first else { return statement_lines(difference, |_| true) };

    let aspect_lines =
        |difference: &Difference, aspect: &str| statement_lines(difference, |candidate| candidate == aspect);
    let mut repeated: BTreeSet<&str> =
        difference.old.iter().chain(&difference.new).map(|statement| statement.aspect).collect();
    repeated.retain(|aspect| aspect_lines(first, aspect) == aspect_lines(difference, aspect));

    // The line that refers to `first` only saves space if it replaces at least two lines.
    let replaced_lines = statement_lines(difference, |aspect| repeated.contains(aspect)).len();
    if replaced_lines < 2 {
        return statement_lines(difference, |_| true);
    }

    let mut lines = statement_lines(difference, |aspect| !repeated.contains(aspect));
    lines.push(format!("  (as in the first Changed block: {})", Vec::from_iter(repeated).join(", ")));
    lines
}

/// The lines of a change: its exposed backends, its statements, and its requests.
/// See `abridged_statements` for `first`.
fn change_lines(Change { difference, requests, .. }: &Change, first: Option<&Difference>) -> Vec<String> {
    let exposed = difference.exposed_backends.iter();
    let mut lines: Vec<String> =
        exposed.map(|name| format!("  {name} had stricter access control")).collect();
    lines.extend(abridged_statements(difference, first));
    lines.extend(limited(requests.iter().map(request_lines), MAX_REQUESTS));
    lines
}

fn request_lines(Requests { scope, sample, sources, .. }: &Requests) -> Vec<String> {
    let mut lines = vec![format!("  {scope}"), format!("    such as {sample}")];
    lines.extend(sources.iter().map(|source| format!("    {source}")));
    lines
}

/// The lines of the first `limit` items, and a line that counts the rest.
fn limited(items: impl ExactSizeIterator<Item = Vec<String>>, limit: usize) -> Vec<String> {
    let omitted = items.len().saturating_sub(limit);
    let mut lines: Vec<String> = items.take(limit).flatten().collect();
    if omitted > 0 {
        lines.push(format!("  and {omitted} more"));
    }
    lines
}

/// Writes the sample as the arguments of `explain`.
impl Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(method) = &self.method {
            write!(f, "{method} ")?;
        }
        write!(f, "{}", shell_word(&self.url))?;
        for header in &self.headers {
            write!(f, " -H {}", shell_word(header))?;
        }
        if let Some(client) = &self.client {
            write!(f, " --client {client}")?;
        }
        if let Some(gateway) = &self.gateway {
            write!(f, " (through Gateway {gateway})")?;
        }
        Ok(())
    }
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.side == Side::Old { "was" } else { "now" }, self.object)?;
        if let Some(rule) = self.rule {
            write!(f, " rule {rule}")?;
        }
        if let Some(position) = &self.position {
            write!(f, ", {position}")?;
        }
        Ok(())
    }
}
