//! The diagnostics reference.

use std::fmt::Write;

use portcullis_api::Rule;
use portcullis_inspect::rules;

/// The title of each group of codes, by its first two digits.
const GROUPS: [(&str, &str); 10] = [
    ("PC01", "Files and YAML"),
    ("PC02", "Admission: what an API server would reject"),
    ("PC03", "Classes, Gateways, listeners, ListenerSets"),
    ("PC04", "Routes"),
    ("PC05", "Backends and grants"),
    ("PC06", "TLS"),
    ("PC07", "Lint: valid, but probably a mistake"),
    ("PC08", "Engines"),
    ("PC09", "Ingress"),
    ("PC10", "Mesh"),
];

/// The text of `diagnostics.md`, with a table for each group of codes.
pub(super) fn page() -> String {
    let mut page = String::from(
        "# Diagnostics\n\n<!-- Generated from the source by `cargo xtask docs`. -->\n\n\
         These diagnostics appear in `portcullis check`, the log and condition messages. Codes are stable. An **error** rejects\n\
         something or keeps it from being served, a **warning** marks something that has no effect or may surprise you, and **info** needs no action.\n",
    );

    let rules = rules::all();
    for (prefix, title) in GROUPS {
        let group: Vec<&Rule> = rules.iter().copied().filter(|rule| rule.code.starts_with(prefix)).collect();
        if group.is_empty() {
            continue;
        }

        let _ = write!(
            page,
            "\n## {title}\n\n| code | severity | what is wrong | what to do |\n|---|---|---|---|\n"
        );
        for rule in group {
            let summary = cell(rule.summary);
            let hint = cell(rule.hint);
            let _ = writeln!(page, "| {} | {} | {summary} | {hint} |", rule.code, rule.severity);
        }
    }
    page
}

/// Escapes text for a table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}
