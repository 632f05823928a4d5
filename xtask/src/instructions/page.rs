//! Renders the recorded instruction counts as docs/internals/instructions.md.

use std::collections::BTreeMap;

use super::compare::{TOLERANCE, growth};
use super::record::Record;

/// Renders a record, with one table for each set of sizes.
pub(super) fn render(record: &Record) -> String {
    let mut tables: BTreeMap<Vec<u64>, String> = BTreeMap::new();
    for (name, by_size) in &record.counts {
        let growth = growth(by_size).map(|growth| format!("{growth:.2} ×"));
        let table = tables.entry(by_size.keys().copied().collect()).or_insert_with_key(|sizes| head(sizes));
        table.push_str(&row(name, by_size.values().copied().map(with_thousands_separators).chain(growth)));
    }
    let tables = tables.into_values().collect::<Vec<_>>().join("\n");
    format!(include_str!("page.md"), tolerance = TOLERANCE, setting = record.setting, tables = tables)
}

fn head(sizes: &[u64]) -> String {
    let columns: Vec<String> = match sizes {
        [_] => vec!["instructions".into()],
        _ => sizes
            .iter()
            .map(|size| format!("among {}", with_thousands_separators(*size)))
            .chain(["growth".into()])
            .collect(),
    };
    row("work", columns.iter().cloned()) + &row("---", columns.iter().map(|_| "---:".into()))
}

fn row(first: &str, others: impl Iterator<Item = String>) -> String {
    format!("| {first} | {} |\n", others.collect::<Vec<_>>().join(" | "))
}

fn with_thousands_separators(number: u64) -> String {
    if number < 1_000 {
        number.to_string()
    } else {
        format!("{},{:03}", with_thousands_separators(number / 1_000), number % 1_000)
    }
}
