//! Whether a policy attaches to one of its targets, and how it relates to other policies there. Its settings play no part.
//!
//! The state is a query of its own, so that editing one of a policy's thousands of targets does not revisit the others.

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
    /// The Gateways or listeners under which the policy's status reports on this target. Empty if the target does not exist,
    /// or belongs to another controller.
    pub(super) ancestors: Arc<[Ancestor]>,
    /// The error says why the policy does not attach.
    pub(super) attachment: Result<TargetAttachment, Box<Finding>>,
}

/// How a policy that wins on a target relates to other policies.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TargetAttachment {
    pub(super) overrides: Overrides,
    /// The places where this policy is merged, each with the policy that it is merged into there, if any. For a policy with
    /// `mergeType` on a route, the places are the route's listeners. For a policy on a backend, they are its Gateways.
    pub(super) merges: Vec<(Ancestor, Option<ObjectKey>)>,
}

impl Query for TargetStateOf {
    type Value = TargetState;

    fn compute(&self, view: &View<'_>) -> TargetState {
        thread_local! {
            /// The routes of one Gateway have equal lists of ancestors. Reusing a recent list saves a copy for each route.
            static RECENT: Recent<[Ancestor]> = const { Recent::new() };
        }
        let ancestors = RECENT.with(|recent| recent.intern(ancestors_of(view, &self.target).into()));
        TargetState { ancestors, attachment: self.attachment(view).map_err(Box::new) }
    }
}

impl TargetStateOf {
    /// The state, given how many targets the policy has.
    ///
    /// Caching helps only if the policy has other targets, which then need not be computed again when one changes. So it is
    /// skipped for a policy on a single route. There can be thousands of those, and their cache entries would only take
    /// memory.
    pub(super) fn get(&self, view: &View<'_>, target_count: usize) -> Arc<TargetState> {
        if target_count == 1 && self.target.object.kind.is_route() {
            Arc::new(self.compute(view))
        } else {
            view.get(self)
        }
    }

    /// How the policy attaches to the target, or why it does not.
    fn attachment(&self, view: &View<'_>) -> Result<TargetAttachment, Finding> {
        let TargetStateOf { policy, target } = self;
        let error =
            |cause, message: String| Finding::new(cause, FieldPath::of("spec").field("targetRefs"), message);
        let Target { object: key, section } = target;
        let Some(object) = view.object(key) else {
            return Err(error(&POLICY_NO_TARGET, format!("the target {key} does not exist")));
        };
        if let Some(section) = section
            && !has_section(object, section)
        {
            return Err(error(&POLICY_SECTION_NOT_FOUND, format!("{key} has no section {section}")));
        }
        if let Some(winner) = winner(view, policy.kind, target.clone())
            && winner != *policy
        {
            return Err(error(&POLICY_CONFLICTED, format!("{winner} takes precedence for {target}")));
        }

        if target.is_backend() {
            let merges = ancestors_of(view, target).into_iter().map(|ancestor| {
                let parent_policy = gateway_policy(view, policy.kind, &ancestor.object);
                (ancestor, parent_policy)
            });
            return Ok(TargetAttachment { overrides: Overrides::default(), merges: merges.collect() });
        }

        let is_merged = key.kind.is_route() && has_merge_type(view, policy);
        let overrides =
            Overrides::find(view, &AttachedPolicy { policy: policy.clone(), target: target.clone() });
        let merges = if is_merged { self.route_merges(view) } else { Vec::new() };
        Ok(TargetAttachment { overrides, merges })
    }

    /// Each listener of the target route, with the policy to merge into there: the listener's most specific policy. That is
    /// `None` if the listener has no policy, or if its most specific one is this very policy.
    fn route_merges(&self, view: &View<'_>) -> Vec<(Ancestor, Option<ObjectKey>)> {
        let mut merges = Vec::new();
        for attachment in view.get(&Attachments { route: self.target.object.clone() }).iter() {
            let Ok(listener_names) = &attachment.listeners else { continue };
            for name in listener_names {
                let wider = listener_policies(view, self.policy.kind, attachment.parent.key(), name);
                let parent_policy = wider
                    .first()
                    .map(|wider| &wider.policy)
                    .filter(|parent_policy| **parent_policy != self.policy);
                let listener = Target::new(attachment.parent.key().clone(), Some(Arc::clone(name)));
                for ancestor in ancestors_of(view, &listener) {
                    merges.push((ancestor, parent_policy.cloned()));
                }
            }
        }
        merges
    }
}
