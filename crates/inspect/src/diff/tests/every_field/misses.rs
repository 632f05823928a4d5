//! The mutations that changed the model while `diff` stayed empty, and which of them no request can notice.

use std::collections::BTreeSet;

use portcullis_resolution_testing::field_samples::read_yaml;
use serde::Deserialize;

use super::coverage::matches;
use super::oracle::{EXEMPTIONS, VARIANT_NAMES};

#[derive(Default)]
pub(super) struct Misses {
    /// The number of mutations that changed the model, and that `diff` was run on.
    pub(super) compared: usize,
    /// Those that no exemption of the oracle explains.
    pub(super) found: Vec<Miss>,
    /// The reasons of the exemptions that explained one.
    pub(super) needed_exemptions: BTreeSet<&'static str>,
}

pub(super) struct Miss {
    /// The field, the edit and the input.
    pub(super) mutation: String,
    /// An excerpt of both models.
    pub(super) difference: String,
}

/// An entry of `unnoticed.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Unnoticed {
    reason: String,
    /// Patterns for [`Miss::mutation`].
    mutations: Vec<String>,
}

impl Misses {
    pub(super) fn summary(&self) -> String {
        format!("diff was run on {} mutations that change the model", self.compared)
    }

    pub(super) fn failures(&self) -> Vec<String> {
        let table = read_yaml("crates/inspect/src/diff/tests/every_field/unnoticed.yaml");
        let table: Vec<Unnoticed> = serde_json::from_value(table).unwrap();
        let mut failures = Vec::new();
        for Miss { mutation, difference } in &self.found {
            if !table.iter().flat_map(|entry| &entry.mutations).any(|pattern| matches(pattern, mutation)) {
                failures.push(format!("diff misses that {mutation}\n{difference}"));
            }
        }
        for Unnoticed { reason, mutations } in &table {
            let is_needless =
                |pattern: &&String| !self.found.iter().any(|miss| matches(pattern, &miss.mutation));
            let needless = mutations.iter().filter(is_needless);
            failures
                .extend(needless.map(|pattern| format!("no mutation needs the entry {pattern}: {reason}")));
        }
        let reasons = EXEMPTIONS.iter().map(|exemption| exemption.reason).chain([VARIANT_NAMES]);
        let needless = reasons.filter(|reason| !self.needed_exemptions.contains(reason));
        failures.extend(needless.map(|reason| format!("no mutation needs the exemption: {reason}")));
        failures
    }
}
