//! The catalogue of all diagnostic codes, collected from the crates that define them. Each `Rule` has a code such as
//! `PC0701`, a severity and a hint.

use portcullis_api::Rule;

use crate::lint;
use crate::offline::over_limit::OVER_LIMIT;

/// All rules, ordered by code.
pub fn all() -> Vec<&'static Rule> {
    let files = portcullis_files::rules::ALL.iter().copied();
    let admission = portcullis_api::admission::rules::all().into_iter();
    let resolution = portcullis_resolve::CAUSES.iter().map(|cause| &cause.rule);
    let mut all: Vec<&Rule> =
        files.chain(admission).chain(resolution).chain(lint::RULES.iter().copied()).collect();
    all.extend([&OVER_LIMIT, &portcullis_cluster::CHANGE_WAITS, &portcullis_cluster::UNDECODABLE_OBJECT]);
    all.sort_by_key(|rule| rule.code);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique() {
        let codes: Vec<&str> = all().iter().map(|rule| rule.code).collect();
        assert!(codes.is_sorted_by(|one, next| one < next), "{codes:?}");
    }
}
