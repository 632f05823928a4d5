//! Incremental resolution: after any edit, the result equals a full resolution and the reported changes are right.
//!
//! The input replaces the property test's random choices, so that coverage guides which objects are generated. An
//! edit is one byte for its subject, one for the number of choices, and the choices.

#[path = "../shared/resolve"]
#[allow(dead_code, reason = "the tests do more with these than this target")]
mod resolution {
    pub(crate) mod agreement;
    pub(crate) mod expect;
    pub(crate) mod given;
    pub(crate) mod policy_effects;
    pub(crate) mod route_filter_effects;
    pub(crate) mod served;
    pub(crate) mod tuned;
    pub(crate) mod universe;
}

use portcullis_resolve::Engine;
use resolution::agreement;
use resolution::universe::Edit;

/// A resolution takes milliseconds here, and short sequences find most of what long ones do.
const MAX_EDITS: usize = 8;

pub(crate) fn run(input: &[u8]) {
    let mut edits = Vec::new();
    let mut left = input;
    while let [subject, picks, rest @ ..] = left
        && edits.len() < MAX_EDITS
    {
        let (picks, rest) = rest.split_at(usize::from(*picks % 48).min(rest.len()));
        edits.push(Edit { subject: usize::from(*subject), picks: picks.to_vec() });
        left = rest;
    }
    if let Err(difference) = agreement::check_edits(&Engine::native_from_files(), &edits, |_, _| ()) {
        panic!("{difference}");
    }
}
