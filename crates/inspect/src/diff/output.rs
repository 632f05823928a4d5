//! A comparison as text and as Markdown.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Write};

use portcullis_telemetry::escape;

use super::{
    Accepted, Change, Diff, Difference, Group, NotCompared, Requests, Sample, Side, Source, Statement,
};
use crate::render::{Paint, shell_word};

/// How many changes of a group are shown, unless it is a serious one. JSON has all.
const MAX_CHANGES: usize = 25;
/// How many rules a change names.
const MAX_REQUESTS: usize = 10;
/// How many fields are named of what is not compared.
const MAX_FIELDS: usize = 5;
/// The size of the Markdown, below the 65,536 characters of a comment on GitHub.
const MAX_MARKDOWN_BYTES: usize = 60_000;

const UNDECIDED: &str = "May change: not every request that these match could be examined";
const UNDECIDED_PROTECTED: &str =
    "May change a protection: not every request that these match could be examined";

struct Section {
    heading: String,
    is_serious: bool,
    /// Each begins with `-`, `+` or a space.
    lines: Vec<String>,
}

impl Diff {
    /// For a terminal. Empty if nothing changes.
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

    /// For a comment on a pull request. Users' text is only in code blocks, where no line of it can begin with a fence.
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

    fn summary(&self) -> String {
        let matches = |group| self.listed_under(group).map(|change| change.requests.len()).sum::<usize>();
        let mut counts: Vec<(usize, &str)> = Group::ALL.map(|group| (matches(group), group.summary())).into();
        counts.push((self.may_change.len(), "may change"));
        counts.retain(|(count, _)| *count > 0);
        let parts: Vec<String> = counts.iter().map(|(count, what)| format!("{count} {what}")).collect();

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
            let is_whole = self.accepted.is_empty() && self.existing_errors.is_empty();
            let verdict =
                if is_whole { "No request changes." } else { "No request changes in what is compared." };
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

    fn sections(&self) -> Vec<Section> {
        let mut sections = Vec::new();
        for group in Group::ALL {
            sections.extend(self.sections_of(group));
            if group == Group::LostProtection {
                sections.extend(self.undecided_section(true));
            } else if group == Group::ExposedBackend {
                sections.extend(
                    self.not_compared
                        .chunk_by(|one, next| one.reason == next.reason)
                        .filter_map(not_compared_section),
                );
            }
        }
        sections.extend(self.undecided_section(false));
        sections.extend(self.acknowledgements_section());
        let accepted = self.accepted.chunk_by(|one, next| one.ground.words() == next.ground.words());
        sections.extend(accepted.filter_map(accepted_section));
        sections.extend(self.existing_errors_section());
        sections
    }

    fn existing_errors_section(&self) -> Option<Section> {
        self.existing_errors.first()?;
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
            let subject: Vec<&str> =
                [&entry.object].into_iter().chain(&entry.position).map(String::as_str).collect();
            vec![format!("+ {}: {}", entry.code, entry.reason), format!("    {}", subject.join(", "))]
        });
        let heading = "Newly acknowledged: check no longer fails for these warnings".to_owned();
        Some(Section { heading, is_serious: true, lines: limited(entries, MAX_CHANGES) })
    }

    fn sections_of(&self, group: Group) -> Vec<Section> {
        let is_serious = group.is_serious();
        let limit = if is_serious { usize::MAX } else { MAX_CHANGES };
        let mut changes: Vec<&Change> = self.listed_under(group).collect();
        changes.sort_by_key(|change| Reverse(change.requests.len()));
        let first = changes.first().filter(|_| group == Group::Changed).map(|change| &change.difference);
        let mut sections = Vec::new();
        for (index, change) in changes.iter().take(limit).enumerate() {
            let lines = lines(change, first.filter(|_| index > 0));
            sections.push(Section { heading: change.difference.heading(), is_serious, lines });
        }
        if changes.len() > limit {
            let heading = format!("{}: {} more, which -o json has", group.heading(), changes.len() - limit);
            sections.push(Section { heading, is_serious, lines: Vec::new() });
        }
        sections
    }

    fn undecided_section(&self, is_protected: bool) -> Option<Section> {
        let rules = self.may_change.iter().filter(|rule| rule.is_protected == is_protected);
        let rules: Vec<Vec<String>> = rules.map(|rule| vec![format!("  {}", rule.source)]).collect();
        let heading = if is_protected { UNDECIDED_PROTECTED } else { UNDECIDED };
        let lines = limited(rules.into_iter(), MAX_CHANGES);
        (!lines.is_empty()).then(|| Section { heading: heading.to_owned(), is_serious: is_protected, lines })
    }
}

/// For items with the same reason.
fn not_compared_section(items: &[NotCompared]) -> Option<Section> {
    let heading = format!("Not compared: {}", items.first()?.reason.words());
    Some(Section {
        heading,
        is_serious: true,
        lines: limited(items.iter().map(not_compared_lines), MAX_CHANGES),
    })
}

/// For items that are accepted in the same way.
fn accepted_section(items: &[Accepted]) -> Option<Section> {
    let heading = format!("Accepted without a comparison: {}", items.first()?.ground.words());
    let lines_of = |accepted: &Accepted| {
        let mut lines = not_compared_lines(&accepted.item);
        lines.extend(accepted.ground.entry().map(|entry| format!("    by the entry {entry}")));
        lines
    };
    Some(Section { heading, is_serious: false, lines: limited(items.iter().map(lines_of), MAX_CHANGES) })
}

fn not_compared_lines(item: &NotCompared) -> Vec<String> {
    let subject: Vec<&str> = item.object.iter().chain(&item.position).map(String::as_str).collect();
    let mut lines = vec![format!("  {} {}", item.change.word(), subject.join(", "))];
    let fields = limited(item.fields.iter().map(|field| vec![format!("  in {field}")]), MAX_FIELDS);
    lines.extend(fields.iter().map(|line| format!("  {line}")));
    lines.extend(item.message.iter().map(|message| format!("    {message}")));
    lines
}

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

fn lines(Change { difference, requests, .. }: &Change, first: Option<&Difference>) -> Vec<String> {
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
