//! Fuzzes incremental resolution: after each edit of a Kubernetes object, the result must equal a resolution from
//! scratch, and the reported changes must be right.
//!
//! The objects come from the generator of the resolver's property test (`testing/resolution`). The input
//! replaces its random choices, so that coverage guides which objects are generated. Each edit is one byte that
//! selects the object from a small fixed set (`subject`), one for the number of choices, and the choices (`picks`).

use portcullis_resolution_testing::agreement;
use portcullis_resolution_testing::universe::Edit;
use portcullis_resolve::Engine;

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
