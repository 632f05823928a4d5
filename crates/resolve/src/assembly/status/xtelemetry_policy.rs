//! The status and diagnostics of an XTelemetryPolicy.

use portcullis_api::ObjectKey;

use crate::attachment::policy_attachment::{PolicyUse, policy_outcome};
use crate::base::outcome::Outcome;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::telemetry_policy::resolve;

/// The status and diagnostics of a policy.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use: &PolicyUse<'_>| {
        // The resolved settings are discarded. We only need the findings that resolving them adds to the validator.
        let mut validator = Validator::new(view);
        resolve(&mut validator, key, policy_use.ancestor);
        validator.finish()
    })
}
