//! The state of a policy on one of its targets, before its settings are considered.
//!
//! It is a query of its own, so that editing one of a policy's thousands of targets does not revisit the others.

use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};

use super::ancestors::{Ancestor, ancestors_of};
use super::overrides::Overrides;
use crate::attachment::policy_hierarchy::{
    AttachedPolicy, gateway_policy, has_merge_type, listener_policies,
};
use crate::attachment::route_attachment::Attachments;
use crate::base::causes::{POLICY_CONFLICTED, POLICY_NO_TARGET, POLICY_SECTION_NOT_FOUND};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::recent::Recent;
use crate::base::view::View;
use crate::references::policy_targets::{Target, has_section, winner};

/// Query: the state of a policy on a target that it names or selects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct TargetStateOf {
    pub(super) policy: ObjectKey,
    pub(super) target: Target,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct TargetState {
    /// Empty if the target does not exist or belongs to another controller.
    pub(super) ancestors: Arc<[Ancestor]>,
    /// The error says why the policy does not attach.
    pub(super) attachment: Result<TargetAttachment, Box<Finding>>,
}

/// How a policy that wins on a target relates to other policies.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TargetAttachment {
    pub(super) overrides: Overrides,
    /// If it has a `mergeType`: each listener of the route or Gateway of the backend, and the policy that it is merged into there.
    pub(super) merges: Vec<(Ancestor, Option<ObjectKey>)>,
}

impl Query for TargetStateOf {
    type Value = TargetState;

    fn compute(&self, view: &View<'_>) -> TargetState {
        thread_local! {
            /// The routes of one parent have the same ancestors.
            static RECENT: Recent<[Ancestor]> = const { Recent::new() };
        }
        let ancestors = RECENT.with(|recent| recent.intern(ancestors_of(view, &self.target).into()));
        TargetState { ancestors, attachment: self.attachment(view).map_err(Box::new) }
    }
}

impl TargetStateOf {
    /// The state, given the number of the policy's targets. That of a policy on one route is not cached: there can be
    /// thousands of those, and a change has no other targets to skip.
    pub(super) fn get(&self, view: &View<'_>, targets: usize) -> Arc<TargetState> {
        if targets == 1 && self.target.object.kind.is_route() {
            Arc::new(self.compute(view))
        } else {
            view.get(self)
        }
    }

    fn attachment(&self, view: &View<'_>) -> Result<TargetAttachment, Finding> {
        let TargetStateOf { policy, target } = self;
        let error =
            |cause, message: String| Finding::new(cause, FieldPath::of("spec").field("targetRefs"), message);
        let Target { object: key, section } = target;
        let object = view
            .object(key)
            .ok_or_else(|| error(&POLICY_NO_TARGET, format!("the target {key} does not exist")))?;
        if let Some(section) = section.as_ref().filter(|section| !has_section(object, section)) {
            return Err(error(&POLICY_SECTION_NOT_FOUND, format!("{key} has no section {section}")));
        }
        if let Some(winner) = winner(view, policy.kind, target.clone()).filter(|winner| winner != policy) {
            return Err(error(&POLICY_CONFLICTED, format!("{winner} takes precedence for {target}")));
        }
        if target.is_backend() {
            let merges = ancestors_of(view, target).into_iter().map(|ancestor| {
                let parent = gateway_policy(view, policy.kind, &ancestor.object);
                (ancestor, parent)
            });
            return Ok(TargetAttachment { overrides: Overrides::default(), merges: merges.collect() });
        }
        let merges = key.kind.is_route() && has_merge_type(view, policy);
        Ok(TargetAttachment {
            overrides: Overrides::find(
                view,
                &AttachedPolicy { policy: policy.clone(), target: target.clone() },
            ),
            merges: if merges { self.merges(view) } else { Vec::new() },
        })
    }

    fn merges(&self, view: &View<'_>) -> Vec<(Ancestor, Option<ObjectKey>)> {
        let mut merges = Vec::new();
        for attachment in view.get(&Attachments { route: self.target.object.clone() }).iter() {
            for name in attachment.listeners.iter().flatten() {
                let wider = listener_policies(view, self.policy.kind, attachment.parent.key(), name);
                let parent =
                    wider.first().map(|wider| wider.policy.clone()).filter(|parent| *parent != self.policy);
                let listener = Target::new(attachment.parent.key().clone(), Some(Arc::clone(name)));
                merges.extend(
                    ancestors_of(view, &listener).into_iter().map(|listener| (listener, parent.clone())),
                );
            }
        }
        merges
    }
}
