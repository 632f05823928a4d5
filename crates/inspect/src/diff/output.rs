//! A comparison as text and as Markdown.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Write};

use portcullis_telemetry::escape;

use super::{Change, ChangeKind, Diff, Difference, Requests, Sample, Side, Source, Statement};
use crate::render::{Paint, shell_word};

/// How many changes of a kind are shown, other than lost protections. JSON has all.
const MAX_CHANGES: usize = 25;
/// How many rules a change names.
const MAX_REQUESTS: usize = 10;
/// The size of the Markdown, below the 65,536 characters of a comment on GitHub.
const MAX_MARKDOWN_BYTES: usize = 60_000;

const UNDECIDED: &str = "May change: not every request that these match could be examined";

/// A heading, and lines that each begin with `-`, `+` or a space.
type Section = (ChangeKind, String, Vec<String>);

impl Diff {
    /// For a terminal. Empty if nothing changes.
    pub fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        for (kind, heading, lines) in self.sections() {
            let _ = match kind {
                ChangeKind::LostProtection => writeln!(text, "{}", paint.error(heading)),
                _ => writeln!(text, "{}", paint.strong(heading)),
            };
            for line in &lines {
                let _ = writeln!(text, "  {}", escape::line(line));
            }
            text.push('\n');
        }
        if self.is_empty() { text } else { text + &self.summary() + "\n" }
    }

    /// For a comment on a pull request. Users' text is only in code blocks, where no line of it can begin with a fence.
    pub fn markdown(&self) -> String {
        let mut text = format!("**{}**\n", self.summary());
        for (kind, heading, lines) in self.sections() {
            let lines: Vec<_> = lines.iter().map(|line| escape::line(line)).collect();
            let mark = if kind == ChangeKind::LostProtection { "⚠️ " } else { "" };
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

    fn summary(&self) -> String {
        let count = |kind| self.of_kind(kind).map(|change| change.requests.len()).sum::<usize>();
        let counts = KINDS
            .map(|(kind, _, summary)| (count(kind), summary))
            .into_iter()
            .chain([(self.may_change.len(), "may change")]);
        let parts: Vec<String> =
            counts.filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")).collect();
        if parts.is_empty() {
            "No request changes.".to_owned()
        } else {
            format!("Matches: {}.", parts.join(", "))
        }
    }

    fn of_kind(&self, kind: ChangeKind) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(move |change| change.difference.kind == kind)
    }

    fn sections(&self) -> Vec<Section> {
        let mut sections = Vec::new();
        for (kind, heading, _) in KINDS {
            let limit = if kind == ChangeKind::LostProtection { usize::MAX } else { MAX_CHANGES };
            let mut changes: Vec<&Change> = self.of_kind(kind).collect();
            changes.sort_by_key(|change| Reverse(change.requests.len()));
            let first =
                changes.first().filter(|_| kind == ChangeKind::Changed).map(|change| &change.difference);
            for (index, change) in changes.iter().take(limit).enumerate() {
                sections.push(section(change, heading, first.filter(|_| index > 0)));
            }
            let omitted = self.of_kind(kind).skip(limit).count();
            sections.extend(
                (omitted > 0)
                    .then(|| (kind, format!("{heading}: {omitted} more, which -o json has"), Vec::new())),
            );
        }
        if !self.may_change.is_empty() {
            let lines =
                limited(self.may_change.iter().map(|source| vec![format!("  {source}")]), MAX_CHANGES);
            sections.push((ChangeKind::Changed, UNDECIDED.to_owned(), lines));
        }
        sections
    }
}

/// Each with its heading, and its words in the summary.
const KINDS: [(ChangeKind, &str, &str); 4] = [
    (ChangeKind::LostProtection, "Protection lost", "with a lost protection"),
    (ChangeKind::Removed, "No longer served", "no longer served"),
    (ChangeKind::Changed, "Changed", "changed"),
    (ChangeKind::Added, "Newly served", "newly served"),
];

/// The lines of the statements about some aspects.
fn statements(difference: &Difference, is_shown: impl Fn(&str) -> bool) -> Vec<String> {
    let all = difference.old.iter().map(|it| ('-', it)).chain(difference.new.iter().map(|it| ('+', it)));
    all.filter(|(_, it)| is_shown(it.aspect))
        .map(|(sign, Statement { aspect, value })| format!("{sign} {aspect}: {value}"))
        .collect()
}

/// Only names the aspects that change as in `first`, if that saves lines. Converted Ingresses all lose the same defaults.
fn abridged_statements(difference: &Difference, first: Option<&Difference>) -> Vec<String> {
    let lines = |difference: &Difference, aspect: &str| statements(difference, |other| other == aspect);
    let mut same: BTreeSet<&str> = difference.old.iter().chain(&difference.new).map(|it| it.aspect).collect();
    same.retain(|aspect| first.is_some_and(|first| lines(first, aspect) == lines(difference, aspect)));
    if statements(difference, |aspect| same.contains(aspect)).len() < 2 {
        return statements(difference, |_| true);
    }
    let mut lines = statements(difference, |aspect| !same.contains(aspect));
    lines.push(format!("  (as in the first Changed block: {})", Vec::from_iter(same).join(", ")));
    lines
}

fn section(Change { difference, requests }: &Change, heading: &str, first: Option<&Difference>) -> Section {
    let weakened = difference.weakened_protections.iter().map(|kind| format!("{kind} (weakened)"));
    let lost: Vec<String> =
        difference.lost_protections.iter().map(|&kind| kind.to_owned()).chain(weakened).collect();
    let heading =
        if lost.is_empty() { heading.to_owned() } else { format!("{heading}: {}", lost.join(", ")) };
    let lines = |Requests { scope, sample, sources }: &Requests| {
        [format!("  {scope}"), format!("    such as {sample}")]
            .into_iter()
            .chain(sources.iter().map(|it| format!("    {it}")))
            .collect()
    };
    let lines = [abridged_statements(difference, first), limited(requests.iter().map(lines), MAX_REQUESTS)];
    (difference.kind, heading, lines.concat())
}

fn limited(groups: impl ExactSizeIterator<Item = Vec<String>>, limit: usize) -> Vec<String> {
    let omitted = groups.len().saturating_sub(limit);
    groups.take(limit).flatten().chain((omitted > 0).then(|| format!("  and {omitted} more"))).collect()
}

/// The arguments of `explain`.
impl Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.method.iter().try_for_each(|method| write!(f, "{method} "))?;
        write!(f, "{}", shell_word(&self.url))?;
        self.headers.iter().try_for_each(|header| write!(f, " -H {}", shell_word(header)))?;
        self.client.iter().try_for_each(|client| write!(f, " --client {client}"))?;
        self.gateway.iter().try_for_each(|gateway| write!(f, " (through Gateway {gateway})"))
    }
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.side == Side::Old { "was" } else { "now" }, self.object)?;
        self.rule.iter().try_for_each(|rule| write!(f, " rule {rule}"))?;
        self.position.iter().try_for_each(|position| write!(f, ", {position}"))
    }
}
