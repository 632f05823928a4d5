//! Routes and rules that keep their matches and refuse their traffic: rejected ones, and those under a protecting policy.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::names::SectionName;
use portcullis_model::{Failure, FailureReason};

use crate::policies::{self, Closure};
use crate::refused;
use crate::view::View;

/// What closes a route, or rules of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Closed {
    /// Why admission rejects the route.
    pub(crate) rejection: Option<Arc<str>>,
    pub(crate) policies: Vec<Closure>,
}

impl Closed {
    /// None for a route that is open, as nearly all are.
    pub(crate) fn of(view: &View<'_>, route: &ObjectKey) -> Option<Box<Closed>> {
        let rejection = view.rejection(route).map(|refusal| refused::message(&refusal.diagnostics).into());
        let policies = policies::of_route(view, route);
        (rejection.is_some() || !policies.is_empty()).then(|| Box::new(Closed { rejection, policies }))
    }

    /// The response of the rule of this name, if it is closed.
    pub(crate) fn failure(&self, rule: Option<&SectionName>) -> Option<Failure> {
        match &self.rejection {
            Some(message) => Some(Failure {
                status: 500,
                reason: FailureReason::RuleInvalid,
                message: Arc::clone(message),
            }),
            None => self.policies.iter().find(|closure| closure.covers(rule)).map(Closure::failure),
        }
    }
}
