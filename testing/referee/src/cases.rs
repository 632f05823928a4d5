//! Hand-written inputs for comparing our admission with the API server's validation (the referee). `objects/` has
//! objects with every field set. `cases/` has tables that give, for one CRD rule, a `bad` and a `good` value to
//! insert into those objects.
//!
//! "Site" has two meanings here: a table's `sites` are the paths at which to insert, whereas the `site` of an
//! `Expectation` is the index of a constraint in its CRD version.

use std::{collections::BTreeMap, path::Path};

use serde::Deserialize;
use serde_json::Value;

use crate::{
    Referee,
    coverage::{Expectation, TestCase},
    crd::{Limit, Version, selected_kind},
    go, path,
};

/// A file of `cases/`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    /// The paths at which the cases' values are inserted, by kind.
    sites: BTreeMap<String, Vec<String>>,
    cases: Vec<Case>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    /// The constraint under test: a CEL rule's message, or a limit as the coverage report prints it.
    #[serde(alias = "limit")]
    rule: String,
    /// Set if another constraint always rejects the object first, so that this rule cannot be violated; gives the
    /// reason.
    shadowed: Option<String>,
    /// The path below the site at which the values are inserted.
    #[serde(default)]
    at: String,
    /// The path below that which the error names.
    #[serde(default)]
    cause: String,
    /// Paths below the inserted value at which other constraints unavoidably fail too.
    #[serde(default)]
    besides: Vec<String>,
    bad: Value,
    good: Value,
}

/// The objects in `objects/`. Together, those of a kind set all of its properties.
pub fn populated_objects(referee: &Referee) -> Vec<Value> {
    documents(referee, "objects").collect()
}

/// Every case, in every served version whose CRD has its rule.
///
/// # Panics
/// If no version has the rule or limit, which means that the case is obsolete.
pub fn test_cases(referee: &Referee, versions: &[Version], populated: &[Value]) -> Vec<TestCase> {
    let tables = documents(referee, "cases").map(|table| serde_json::from_value::<Table>(table).unwrap());
    let mut test_cases = Vec::new();
    for table in tables {
        for case in &table.cases {
            let before = test_cases.len();
            for (kind, sites) in &table.sites {
                for site in sites {
                    test_cases.extend(case.test_cases(kind, site, versions, populated));
                }
            }
            let is_in_a_crd = test_cases.len() > before;
            assert!(is_in_a_crd || selected_kind().is_some(), "no CRD has {:?}", case.rule);
        }
    }
    test_cases
}

fn documents(referee: &Referee, folder: &str) -> impl Iterator<Item = Value> {
    let files = go::yaml_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    referee.read(&files).into_iter().map(|document| {
        assert!(document.object.is_object(), "{} is not valid YAML", document.file.display());
        document.object
    })
}

impl Case {
    fn test_cases(&self, kind: &str, site: &str, versions: &[Version], populated: &[Value]) -> Vec<TestCase> {
        let insert_path = format!("{site}{}", self.at);
        let object = populated.iter().find(|object| object["kind"] == kind).unwrap();
        let mut test_cases = Vec::new();
        for (number, version) in versions.iter().enumerate().filter(|(_, version)| version.kind == kind) {
            let Some(site) = self.site_in(version, &format!("{insert_path}{}", self.cause)) else { continue };
            let violates = match &self.shadowed {
                None => {
                    let besides = self.besides.iter().map(|below| format!("{insert_path}{below}")).collect();
                    Expectation::Violates { site, besides }
                }
                Some(_) => Expectation::Shadowed { site },
            };
            let sides = [(&self.bad, violates), (&self.good, Expectation::Satisfies { site })];
            for (value, expectation) in sides {
                let object = path::with(object, &path::parse(&insert_path), value.clone());
                test_cases.push(
                    TestCase::new(self.rule.clone(), number, version, object, expectation).hand_written(),
                );
            }
        }
        test_cases
    }

    fn site_in(&self, version: &Version, cause: &str) -> Option<usize> {
        let path = version.schema_path(cause)?;
        let is_under_test = |limit: &Limit| match limit {
            Limit::Rule(message) => *message == self.rule,
            limit => format!("{limit:?}") == self.rule,
        };
        version.sites.iter().position(|site| site.path == path && is_under_test(&site.limit))
    }
}
