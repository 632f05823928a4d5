//! The policies of one kind whose settings combine on a rule.
//!
//! The most specific policy wins. With `mergeType` it is merged into a parent policy, such as its Gateway's. On L4
//! routes, the settings that are still unset come from wider policies: those with a less specific target.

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

    pub(crate) fn of(applied: &AppliedPolicy) -> PolicyStack {
        PolicyStack::new(&applied.policy, applied.merged_into.as_ref())
    }

    /// Its policies, the most specific first.
    pub(crate) fn policies(&self) -> Vec<ObjectKey> {
        [&self.policy].into_iter().chain(&self.merged_into).chain(&self.fallbacks).cloned().collect()
    }

    /// The response of the rules that it governs while it is invalid.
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
        let merged = self.merged_into.iter().map(|policy| ("+", policy));
        let fallbacks = self.fallbacks.iter().map(|policy| (",", policy));
        let mut policies = [("", &self.policy)].into_iter().chain(merged).chain(fallbacks);
        policies
            .try_for_each(|(separator, policy)| write!(f, "{separator}{}/{}", policy.namespace, policy.name))
    }
}
