//! A *stack* is the policies of one kind whose settings are combined for a route rule.
//!
//! Normally that is just the most specific policy. With `mergeType`, that policy is merged into a parent policy, such as
//! its Gateway's. On TLS, TCP and UDP routes, the settings that are still unset then come from *wider* policies, that is,
//! policies with a less specific target.

use std::fmt;

use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Failure, FailureReason};

use crate::attachment::policy_hierarchy::AppliedPolicy;
use crate::base::causes::POLICY_INVALID;
use crate::base::finding::Finding;

/// The policies in effect on a rule.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PolicyStack {
    pub(crate) policy: ObjectKey,
    pub(crate) merged_into: Option<ObjectKey>,
    /// On TLS, TCP and UDP routes only: the wider policies, which supply the top-level cluster settings that are unset.
    pub(crate) fallbacks: Vec<ObjectKey>,
}

impl PolicyStack {
    /// A stack without fallbacks.
    pub(crate) fn new(policy: &ObjectKey, merged_into: Option<&ObjectKey>) -> PolicyStack {
        PolicyStack { policy: policy.clone(), merged_into: merged_into.cloned(), fallbacks: Vec::new() }
    }

    /// The stack of the policy that applies, without fallbacks.
    pub(crate) fn from_applied(applied: &AppliedPolicy) -> PolicyStack {
        PolicyStack::new(&applied.policy, applied.merged_into.as_ref())
    }

    /// All policies of the stack, the most specific first.
    pub(crate) fn policies(&self) -> Vec<ObjectKey> {
        [&self.policy].into_iter().chain(&self.merged_into).chain(&self.fallbacks).cloned().collect()
    }

    /// The response that the rules covered by this stack give while its policy is invalid.
    pub(crate) fn failure(&self) -> Failure {
        let message = format!("{} is invalid", self.policy).into();
        Failure { status: 500, reason: FailureReason::FilterUnresolved, message }
    }
}

/// Why the policies of a stack cannot be merged.
pub(crate) fn merge_error(message: impl fmt::Display) -> Finding {
    Finding::new(&POLICY_INVALID, FieldPath::of("spec").field("mergeType"), message.to_string())
}

/// `namespace/name` of each policy, with `+` before the one that it is merged into and `,` before each fallback.
impl fmt::Display for PolicyStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.policy.namespace, self.policy.name)?;
        if let Some(parent) = &self.merged_into {
            write!(f, "+{}/{}", parent.namespace, parent.name)?;
        }
        for fallback in &self.fallbacks {
            write!(f, ",{}/{}", fallback.namespace, fallback.name)?;
        }
        Ok(())
    }
}
