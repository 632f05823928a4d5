//! The default output of `portcullis status`: a table with one row per object, and the unhealthy objects first.
//!
//! A row is built from the object's status conditions and from its *problems*, which are the errors and warnings in the
//! `Overview`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use portcullis_controller_core::conditions::{ObjectStatus, is_problem};
use portcullis_telemetry::{UnreadProxy, escape};
use serde_json::Value;

use super::statuses::{addresses, list, reference_text, string};
use crate::offline::ACME_CODES;
use crate::overview::{Health, Overview, Problem, traffic};
use crate::render::Paint;

/// How many healthy objects of a kind get a row. More would scroll the problems away.
const MAX_HEALTHY_ROWS: usize = 10;
/// The most different hints that are printed for one code.
const MAX_HINTS_PER_CODE: usize = 3;
/// The most listeners or parents that a row names.
const MAX_NAMED_PARTS: usize = 4;
/// The most problems that a row shows.
const MAX_ROW_PROBLEMS: usize = 4;
/// The greatest width of the column of names, in characters. A longer name shifts only its own row.
const MAX_NAME_WIDTH: usize = 48;

struct Row {
    health: Health,
    /// The lines of the column DETAILS.
    details: Vec<String>,
}

impl Row {
    fn new(health: Health, details: String) -> Row {
        Row { health, details: vec![details] }
    }
}

/// The problems by the name of their row, worst first.
type RowProblems<'p> = BTreeMap<String, Vec<&'p Problem>>;

/// Renders the table, then a hint for each kind of problem in it, and the totals.
pub fn status_table(items: &[ObjectStatus], overview: &Overview, paint: Paint) -> String {
    let problems = overview.problems_with_certificate_users();
    let mut by_row = RowProblems::new();
    for problem in &problems {
        by_row.entry(row_name(problem)).or_default().push(problem);
    }

    let hints = hints(&problems, &by_row, paint);
    let rows = rows(items, by_row, overview);
    if rows.is_empty() {
        return "No object has a status.\n".to_owned();
    }
    table(&rows, paint) + "\n" + &hints + &unread_proxies(overview) + &totals(&rows)
}

/// Renders the rows under a heading. `rows` must be sorted worst first. For each kind, only the first
/// `MAX_HEALTHY_ROWS` healthy rows are shown, and the rest are counted.
fn table(rows: &[(String, Row)], paint: Paint) -> String {
    let mut healthy_by_kind: BTreeMap<&str, usize> = BTreeMap::new();
    let mut shown = Vec::new();
    for (name, row) in rows {
        let kind = name.split('/').next().unwrap_or_default();
        let healthy_count = healthy_by_kind.entry(kind).or_default();
        if row.health == Health::Healthy {
            *healthy_count += 1;
        }

        // Unhealthy rows come first, while the count is still zero, so they are always shown.
        if *healthy_count <= MAX_HEALTHY_ROWS {
            shown.push((name, row));
        }
    }

    let widths = shown.iter().map(|(name, _)| name.chars().count());
    let width = widths.max().unwrap_or_default().min(MAX_NAME_WIDTH);
    let mut text = format!("{}\n", paint.faint(format!("{:<8}  {:<width$}  DETAILS", "STATE", "OBJECT")));
    for (name, row) in shown {
        write_row(&mut text, name, row, width, paint);
    }

    for (kind, count) in healthy_by_kind.into_iter().filter(|(_, count)| *count > MAX_HEALTHY_ROWS) {
        let _ = writeln!(text, "{:<8}  {kind}: {} more", paint.good("Healthy"), count - MAX_HEALTHY_ROWS);
    }
    text
}

/// Writes one row. `width` is that of the column of names.
fn write_row(text: &mut String, name: &str, row: &Row, width: usize, paint: Paint) {
    let state = match row.health {
        Health::Failing => paint.error("Failing"),
        Health::Degraded => paint.warning("Degraded"),
        Health::Healthy => paint.good("Healthy"),
    };

    // Further lines of details are indented to their column.
    let detail_lines: Vec<String> = row.details.iter().map(|line| escape::line(line).to_string()).collect();
    let details = detail_lines.join(&format!("\n{:<8}  {:<width$}  ", "", ""));
    let line = format!("{state:<8}  {:<width$}  {details}", escape::line(name));
    let _ = writeln!(text, "{}", line.trim_end());
}

/// A line about the proxies whose traffic could not be read. Empty if there are none.
fn unread_proxies(overview: &Overview) -> String {
    let unread = overview.traffic_coverage().map_or(&[][..], |coverage| &coverage.unread);
    let Some(UnreadProxy { name, reason, .. }) = unread.first() else { return String::new() };
    let note = format!("The traffic of {name}{} is not known: {reason}.", and_more(unread.len() - 1));
    format!("{}\n", escape::line(&note))
}

/// The rows by object name, worst first. An object without a status has a row if it has a problem.
fn rows(items: &[ObjectStatus], mut by_row: RowProblems<'_>, overview: &Overview) -> Vec<(String, Row)> {
    let mut rows = Vec::new();
    for ObjectStatus { object, status } in items {
        let name = object.to_string();
        let from_status = status_row(status);
        // If the object has problems, show them instead of its conditions, because they have more detail.
        let mut row = match by_row.remove(&name).and_then(|problems| problem_row(&problems)) {
            Some(row) => Row { health: row.health.max(from_status.health), ..row },
            None => from_status,
        };

        // As in the dashboard, a route is no healthier than its backends.
        if let Some((health, reason)) = overview.worst_rule(object)
            && health > row.health
        {
            // The details of a healthy row are only a summary, which the reason replaces.
            if row.health == Health::Healthy {
                row.details.clear();
            }
            row.health = health;
            row.details.insert(0, reason);
        }
        rows.push((name, row));
    }

    rows.extend(by_row.into_iter().filter_map(|(name, problems)| Some((name, problem_row(&problems)?))));
    rows.sort_by_key(|(_, row)| Reverse(row.health));
    rows
}

fn row_name(problem: &Problem) -> String {
    let name = problem.object.as_ref().map(ToString::to_string).or_else(|| problem.position.clone());
    name.unwrap_or_else(|| "-".to_owned())
}

/// The problems that a row shows, out of those of its object, which are sorted worst first.
///
/// A row shows the worst problem, and, up to `MAX_ROW_PROBLEMS`, any others that add something to it:
/// - An ACME problem says why a certificate has expired.
/// - A traffic problem shows the effect on requests.
/// - A problem of the process itself is listed by no other command.
fn shown_problems<'p>(problems: &[&'p Problem]) -> Vec<&'p Problem> {
    let Some((worst, others)) = problems.split_first() else { return Vec::new() };

    let mut shown = vec![*worst];
    for &problem in others {
        let is_about_process = problem.object.is_none() && problem.position.is_none();
        if is_about_process || ACME_CODES.contains(&problem.code) || traffic::CODES.contains(&problem.code) {
            shown.push(problem);
        }
    }
    shown.truncate(MAX_ROW_PROBLEMS);
    shown
}

/// The row for an object's problems, which are sorted worst first. `None` if there are none.
fn problem_row(problems: &[&Problem]) -> Option<Row> {
    let shown = shown_problems(problems);
    let mut details: Vec<String> =
        shown.iter().map(|problem| format!("{} {}", problem.code, problem.message)).collect();
    details.last_mut()?.push_str(&and_more(problems.len() - shown.len()));
    Some(Row { health: problems.first()?.health, details })
}

/// The row for a status: the worst condition of the object, its listeners or its parents, or else a summary.
fn status_row(status: &Value) -> Row {
    let parts = ["listeners", "parents", "ancestors"].into_iter().flat_map(|field| list(status, field));
    let conditions = std::iter::once(status).chain(parts).flat_map(|holder| list(holder, "conditions"));
    let worst = conditions.filter_map(condition_row).min_by_key(|row| Reverse(row.health));
    worst.unwrap_or_else(|| Row::new(Health::Healthy, summary(status)))
}

/// The row for a condition. `None` if the condition is no problem.
fn condition_row(condition: &Value) -> Option<Row> {
    let kind = string(condition, "type");
    let status = string(condition, "status");
    if !is_problem(kind, status) {
        return None;
    }

    let health = match (kind, status) {
        ("Accepted" | "Programmed" | "ResolvedRefs", "False") => Health::Failing,
        _ => Health::Degraded,
    };
    let reason = string(condition, "reason");
    let message = string(condition, "message");
    Some(Row::new(health, format!("{kind}={status} {reason}: {message}")))
}

/// The details of a healthy object: its listeners and addresses, or its parents.
fn summary(status: &Value) -> String {
    let listeners = list(status, "listeners").map(|listener| {
        let routes = listener.get("attachedRoutes").and_then(Value::as_i64).unwrap_or_default();
        format!("{} ({routes} route{})", string(listener, "name"), if routes == 1 { "" } else { "s" })
    });
    let parents = list(status, "parents").filter_map(|entry| entry.get("parentRef"));
    let ancestors = list(status, "ancestors").filter_map(|entry| entry.get("ancestorRef"));
    let mut parts: Vec<String> = listeners.chain(parents.chain(ancestors).map(reference_text)).collect();

    let more = and_more(parts.len().saturating_sub(MAX_NAMED_PARTS));
    parts.truncate(MAX_NAMED_PARTS);
    let addresses = addresses(status).map_or_default(|addresses| format!(" at {addresses}"));
    (parts.join(", ") + &more + &addresses).trim_start().to_owned()
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" (and {count} more)") }
}

/// The hints of the problems that the table shows. Problems with the same code can have different hints, depending on
/// their cause.
fn hints(problems: &[Problem], by_row: &RowProblems<'_>, paint: Paint) -> String {
    let shown_by_row: BTreeMap<_, _> = by_row.iter().map(|(name, all)| (name, shown_problems(all))).collect();

    let mut text = String::new();
    let mut printed: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for problem in problems {
        let is_shown = shown_by_row.get(&row_name(problem)).is_some_and(|shown| shown.contains(&problem));
        if !is_shown || problem.hint.is_empty() {
            continue;
        }

        let hints = printed.entry(problem.code).or_default();
        if hints.len() < MAX_HINTS_PER_CODE && hints.insert(&problem.hint) {
            let _ = writeln!(text, "{}: {}", paint.hint(problem.code), escape::line(&problem.hint));
        }
    }
    text
}

fn totals(rows: &[(String, Row)]) -> String {
    let count = |health| rows.iter().filter(|(_, row)| row.health == health).count();
    let [failing, degraded, healthy] = [Health::Failing, Health::Degraded, Health::Healthy].map(count);
    format!("{failing} failing, {degraded} degraded, {healthy} healthy. Use -o text for every condition.\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_problem_of_the_process_has_a_line_but_only_the_worst_of_a_file() {
        for (position, expected) in
            [(None, &["PC0128 text", "PC0129 text"][..]), (Some("a.yaml:1:1"), &["PC0128 text (and 1 more)"])]
        {
            let problems = ["PC0128", "PC0129"].map(|code| Problem {
                health: Health::Failing,
                code,
                summary: "",
                message: "text".to_owned(),
                hint: String::new(),
                object: None,
                field: None,
                position: position.map(str::to_owned),
            });
            assert_eq!(problem_row(&problems.each_ref()).unwrap().details, expected);
        }
    }
}
