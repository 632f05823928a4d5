//! The status and diagnostics of an InferencePool.
//!
//! Source: `InferencePoolConditionAccepted` and `InferencePoolConditionResolvedRefs`.

use portcullis_api::ObjectKey;

use crate::attachment::policy_attachment::pool_status;
use crate::base::finding::{Conditions, condition};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::backends::{BlockedMembers, PickerOf};

/// The status of a pool, with an entry for each managed Gateway that has an accepted route to it.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(pool) = view.inference_pool(key) else { return Outcome::default() };
    let mut findings = Vec::from_iter(view.get(&PickerOf { pool: key.clone() }).finding());

    let mut conditions = Conditions::for_generation(pool.metadata.generation.unwrap_or(1));
    let accepted_message = match pool.spec.endpoint_picker_ref {
        Some(_) => "the pool is accepted",
        None => "the pool is accepted; it has no endpoint picker, so the proxy balances its members",
    };
    conditions.set_true(condition::ACCEPTED, "Accepted", accepted_message);

    let unresolved = findings.iter().filter(|finding| finding.is_error());
    conditions.set_true_unless(
        condition::RESOLVED_REFS,
        "ResolvedRefs",
        "all references are resolved",
        unresolved,
    );

    findings.extend_from_slice(&view.get(&BlockedMembers { pool: key.clone() }));

    // A pool's status has the same shape as a route's: a list of parents with conditions.
    Outcome::new(key, Some(Status::Route(pool_status(view, key, &conditions.finish()))), &findings)
}
