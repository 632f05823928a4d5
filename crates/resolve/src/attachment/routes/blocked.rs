//! Routes and rules that are *blocked*: they respond with an error. A route is blocked if it is invalid, or if a
//! security-relevant policy on it cannot be enforced.
//!
//! A blocked rule keeps its matches. If it were dropped, its requests could reach a broader rule that is not protected.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::names::SectionName;
use portcullis_model::{Failure, FailureReason};

use crate::attachment::policy_attachment::{self, PolicyBlock};
use crate::base::finding::admission_message;
use crate::base::view::View;

/// Why a route, or some of its rules, is blocked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RouteBlock {
    /// Why the route failed validation when it was loaded (*admission*). This blocks all of its rules.
    pub(crate) rejection: Option<Arc<str>>,
    /// The policies that cannot be enforced. Each blocks one rule, or all of them.
    pub(crate) policies: Vec<PolicyBlock>,
}

impl RouteBlock {
    /// Why a route is blocked. `None` if it is not, which is the common case.
    pub(crate) fn for_route(view: &View<'_>, route: &ObjectKey) -> Option<Box<RouteBlock>> {
        let rejection = view.rejection(route).map(|error| admission_message(&error.diagnostics).into());
        let policies = policy_attachment::blocks_on(view, route);
        if rejection.is_none() && policies.is_empty() {
            return None;
        }
        Some(Box::new(RouteBlock { rejection, policies }))
    }

    /// The error response of the rule with this name, if it is blocked.
    pub(crate) fn failure(&self, rule: Option<&SectionName>) -> Option<Failure> {
        match &self.rejection {
            Some(message) => Some(Failure {
                status: 500,
                reason: FailureReason::RuleInvalid,
                message: Arc::clone(message),
            }),
            None => self.policies.iter().find(|block| block.covers(rule)).map(PolicyBlock::failure),
        }
    }
}
