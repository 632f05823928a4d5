//! The status types that several kinds share.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;

pub use crate::deprecated::status::*;
use crate::{
    patterns::{CONDITION_REASON, CONDITION_TYPE, CONTROLLER_NAME},
    references::ParentRef,
    schema::{RequiredField, object, open_enum},
    text::text,
};

/// The maximum number of conditions in one list.
pub const MAX_CONDITIONS: usize = 8;

text! {
    /// The type of a condition, such as `Accepted`.
    pub struct ConditionType { max_length: 316, pattern: &CONDITION_TYPE }
}

text! {
    /// The reason of a condition, in one word.
    pub struct ConditionReason { min_length: 1, max_length: 1024, pattern: &CONDITION_REASON }
}

text! {
    /// The name of a controller: a domain and a path, such as `portcullis.dev/gateway-controller`.
    pub struct ControllerName { min_length: 1, max_length: 253, pattern: &CONTROLLER_NAME }
}

open_enum! {
    /// Whether a condition holds.
    pub enum ConditionStatus {
        /// The condition holds.
        True = "True",
        /// The condition does not hold.
        False = "False",
        /// It is not known yet whether the condition holds.
        Unknown = "Unknown",
    }
}

object! {
    /// A condition of an object or of a part of it.
    #[derive(Eq)]
    pub struct Condition {
        /// What the condition is about.
        pub condition_type as "type": ConditionType,
        /// Whether the condition holds.
        pub status: ConditionStatus,
        /// The generation of the object that the condition was computed from.
        pub observed_generation as "observedGeneration": Option<i64> [.min(0)],
        /// When `status` last changed. The API requires it; resolution leaves it empty and the status writer fills
        /// it in.
        pub last_transition_time as "lastTransitionTime": Option<Timestamp> = RequiredField,
        /// Why, in one word.
        pub reason: ConditionReason,
        /// Why, in a sentence.
        pub message: Arc<str> [.max_length(32_768)],
    }
}

impl Condition {
    /// Whether both are equal apart from `lastTransitionTime`.
    pub fn eq_ignoring_time(&self, other: &Self) -> bool {
        self.condition_type == other.condition_type
            && self.status == other.status
            && self.observed_generation == other.observed_generation
            && self.reason == other.reason
            && self.message == other.message
    }
}

/// The status of the condition with this type, if there is one.
#[must_use]
pub fn condition_status<'a>(
    conditions: &'a [Condition],
    condition_type: &str,
) -> Option<&'a ConditionStatus> {
    let condition = conditions.iter().find(|condition| condition.condition_type.as_str() == condition_type);
    condition.map(|condition| &condition.status)
}

object! {
    /// The status of a route: one entry per parent.
    #[derive(Eq, Default)]
    pub struct RouteStatus {
        /// The entries of all controllers.
        pub parents: Vec<RouteParentStatus> [.max_items(32)] = RequiredField,
    }
}

object! {
    /// One controller's status of a route for one parent.
    #[derive(Eq)]
    pub struct RouteParentStatus {
        /// The parent, as the route's spec names it.
        pub parent_ref as "parentRef": ParentRef,
        /// The controller that wrote this entry.
        pub controller_name as "controllerName": ControllerName,
        /// The route's conditions for this parent.
        pub conditions: Vec<Condition> [.items(1, MAX_CONDITIONS).unique_by(&["type"])] = RequiredField,
    }
}

object! {
    /// The status of a policy: one entry per affected Gateway.
    #[derive(Eq, Default)]
    pub struct PolicyStatus {
        /// The entries of all controllers.
        pub ancestors: Vec<PolicyAncestorStatus> [.max_items(MAX_ANCESTORS)] = RequiredField,
    }
}

/// The maximum number of entries in a policy's `status.ancestors`.
pub const MAX_ANCESTORS: usize = 16;

object! {
    /// One controller's status of a policy for one ancestor.
    #[derive(Eq)]
    pub struct PolicyAncestorStatus {
        /// The ancestor, usually a Gateway.
        pub ancestor_ref as "ancestorRef": ParentRef,
        /// The controller that wrote this entry.
        pub controller_name as "controllerName": ControllerName,
        /// The policy's conditions for this ancestor.
        pub conditions: Vec<Condition> [.items(1, MAX_CONDITIONS).unique_by(&["type"])] = RequiredField,
    }
}

/// The CRDs' default conditions of these types, which say that no controller has handled the object yet.
pub(crate) fn pending_conditions(types: &[&str]) -> serde_json::Value {
    types
        .iter()
        .map(|condition_type| {
            serde_json::json!({
                "type": condition_type,
                "status": "Unknown",
                "reason": "Pending",
                "message": "Waiting for controller",
                "lastTransitionTime": "1970-01-01T00:00:00Z",
            })
        })
        .collect()
}
