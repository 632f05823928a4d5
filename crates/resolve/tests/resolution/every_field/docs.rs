//! The table of fields in `docs/reference/envoy-proxy.md` matches the engines' capabilities.

use portcullis_resolution_testing::fields::is_within;
use portcullis_resolve::FieldEffect::{
    self, Always, ForFleets, ForPolicies, NotYet, OfProcess, OtherEngine, Takes,
};

use super::{engines, root};

/// A row of the table: fields, and an entry for each engine.
struct DocumentedRow {
    fields: Vec<String>,
    native: String,
    envoy: String,
}

fn documented_rows() -> Vec<DocumentedRow> {
    let page = std::fs::read_to_string(root().join("docs/reference/envoy-proxy.md")).unwrap();
    let rows = page.lines().skip_while(|line| !line.starts_with("| field of `spec`")).skip(2);
    let row = |line: &str| {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        DocumentedRow { fields: fields(cells[1]), native: cells[2].to_owned(), envoy: cells[3].to_owned() }
    };
    rows.take_while(|line| line.starts_with('|')).map(row).collect()
}

/// The fields in a cell. Those that begin with a dot are siblings of the first.
fn fields(cell: &str) -> Vec<String> {
    let names: Vec<&str> = cell.split('`').skip(1).step_by(2).collect();
    let parent_path = names[0].rsplit_once('.').map_or("", |(parent, _)| parent);
    let whole =
        |name: &&str| if name.starts_with('.') { format!("{parent_path}{name}") } else { (*name).to_owned() };
    names.iter().map(whole).collect()
}

/// The table entries allowed for a field with these effects under `portcullis run` and in fleets.
fn words(run: FieldEffect, fleets: FieldEffect) -> &'static [&'static str] {
    match (run, fleets) {
        (Takes, _) | (OfProcess, OfProcess) => &["yes"],
        (OfProcess, _) => &["at startup", "proxy-wide"],
        (OtherEngine, _) => &["rejected"],
        (NotYet | ForPolicies, _) => &["no"],
        (ForFleets, _) => &["fleets only"],
        (Always, _) => &["always on"],
    }
}

#[test]
fn the_documented_effects_match_the_engines() {
    let rows = documented_rows();
    let engines = engines();
    let effects = |name: &str| {
        let (_, checker) = engines.iter().find(|(engine, _)| *engine == name).unwrap();
        checker.engine().capabilities.envoy_proxy.clone()
    };
    let [native, native_fleets, envoy, envoy_fleets] =
        ["native", "native fleets", "envoy", "envoy fleets"].map(effects);
    let mut failures = Vec::new();
    for (field, effect) in &native {
        let named = rows.iter().flat_map(|row| row.fields.iter().map(move |named| (named, row)));
        let nearest = named.filter(|(named, _)| is_within(field, named)).max_by_key(|(named, _)| named.len());
        let Some((_, row)) = nearest else {
            failures.push(format!("{field} is in no row"));
            continue;
        };
        for (word, allowed) in [
            (&row.native, words(*effect, native_fleets[field])),
            (&row.envoy, words(envoy[field], envoy_fleets[field])),
        ] {
            if !allowed.contains(&word.as_str()) {
                failures.push(format!("{field} is documented as {word}, but should be one of {allowed:?}"));
            }
        }
    }
    let unknown = rows
        .iter()
        .flat_map(|row| &row.fields)
        .filter(|named| !native.keys().any(|field| is_within(field, named)));
    failures.extend(unknown.map(|named| format!("{named} is not a tracked field")));
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}
