//! The status and diagnostics of an XTelemetryPolicy.

use portcullis_api::ObjectKey;

use crate::outcome::Outcome;
use crate::policies::{PolicyUse, policy_outcome};
use crate::telemetry_policy::resolve;
use crate::validator::Validator;
use crate::view::View;

/// The status and diagnostics of a policy.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use: &PolicyUse<'_>| {
        let mut validator = Validator::new(view);
        resolve(&mut validator, key, policy_use.ancestor);
        validator.finish()
    })
}
