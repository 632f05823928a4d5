//! Which of Envoy Gateway's policies applies to a listener or to a route rule.
//!
//! The targets, from the most specific to the least, are: the rule, the route, the listener, its ListenerSet, and the
//! Gateway. A policy on one listener of a Gateway never applies to a ListenerSet.
//!
//! Only the most specific policy applies, and the others are ignored entirely. The exception is a policy with `mergeType`
//! on a route or rule: it is merged into the most specific policy of the listener.
//!
//! Source: Envoy Gateway's "Policy Attachment" concepts, and the `mergeType` field documentation.

use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};

use crate::attachment::gateways::parent_of;
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;
use crate::references::policy_targets::{Target, winner};

/// The policy kinds that can target routes, in the order in which they are applied.
pub(crate) const ROUTE_POLICY_KINDS: [Kind; 3] =
    [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy, Kind::BackendTrafficPolicy];

/// A policy together with a target on which it wins over the other policies of its kind that have the same target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AttachedPolicy {
    pub(crate) policy: ObjectKey,
    pub(crate) target: Target,
}

/// The outcome of precedence among the policies of one kind that cover a listener or rule.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AppliedPolicy {
    /// The most specific policy. It may be invalid, or have failed schema validation (*admission*).
    pub(crate) policy: ObjectKey,
    /// The policy into which `policy` is merged.
    pub(crate) merged_into: Option<ObjectKey>,
    /// The other policies, the most specific first.
    pub(crate) overridden: Vec<ObjectKey>,
}

impl AppliedPolicy {
    /// Decides among the policies of a rule ([`section_policies`]) and those of a listener ([`listener_policies`]). `None`
    /// if there are none.
    pub(crate) fn choose(
        view: &View<'_>,
        rule_policies: &[AttachedPolicy],
        listener_policies: &[AttachedPolicy],
    ) -> Option<AppliedPolicy> {
        let most_specific = rule_policies.first().or(listener_policies.first())?;
        let policy = most_specific.policy.clone();

        let merges = !rule_policies.is_empty() && has_merge_type(view, &policy);
        let merged_into = match listener_policies.first() {
            Some(listener_policy) if merges && listener_policy.policy != policy => {
                Some(listener_policy.policy.clone())
            }
            _ => None,
        };

        let mut overridden = Vec::new();
        for AttachedPolicy { policy: other, .. } in rule_policies.iter().chain(listener_policies) {
            if *other != policy && Some(other) != merged_into.as_ref() && !overridden.contains(other) {
                overridden.push(other.clone());
            }
        }
        Some(AppliedPolicy { policy, merged_into, overridden })
    }
}

/// Whether a policy has `mergeType`, and so asks to be merged into the policy of its route's listener.
pub(crate) fn has_merge_type(view: &View<'_>, policy: &ObjectKey) -> bool {
    match view.object(policy) {
        Some(Object::BackendTrafficPolicy(policy)) => policy.spec.merge_type.is_some(),
        Some(Object::SecurityPolicy(policy)) => policy.spec.merge_type.is_some(),
        Some(Object::EnvoyExtensionPolicy(policy)) => policy.spec.merge_type.is_some(),
        _ => false,
    }
}

/// The objects whose listeners a policy on a Gateway or ListenerSet can reach. A Gateway's ListenerSets come last, and
/// are read only if the iteration gets that far.
pub(crate) fn listener_owners(view: &View<'_>, target: &Target) -> impl Iterator<Item = ObjectKey> {
    let is_whole_gateway = target.object.kind == Kind::Gateway && target.section.is_none();
    let whole_gateway = is_whole_gateway.then_some(&target.object);
    // A query depends on everything that it reads. `flat_map` is lazy, so a caller that stops early does not read the list
    // of ListenerSets, and is not recomputed when that list changes.
    let sets = whole_gateway.into_iter().flat_map(|gateway| view.attached(Kind::ListenerSet, gateway));
    std::iter::once(target.object.clone()).chain(sets)
}

/// The policies of a kind that cover a listener, the most specific first.
pub(crate) fn listener_policies(
    view: &View<'_>,
    kind: Kind,
    owner: &ObjectKey,
    name: &Arc<str>,
) -> Arc<Vec<AttachedPolicy>> {
    view.get(&ListenerPolicies { kind, owner: owner.clone(), name: Arc::clone(name) })
}

/// Query: see `listener_policies`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ListenerPolicies {
    kind: Kind,
    owner: ObjectKey,
    name: Arc<str>,
}

impl Query for ListenerPolicies {
    type Value = Vec<AttachedPolicy>;

    fn compute(&self, view: &View<'_>) -> Vec<AttachedPolicy> {
        // In the mesh, a Service has listeners too. But a policy on a Service applies to it as a backend, and not to its
        // listeners.
        if self.owner.kind == Kind::Service {
            return Vec::new();
        }

        let mut policies = section_policies(view, self.kind, &self.owner, Some(&self.name));
        // A ListenerSet's listeners are also covered by the policy on its whole Gateway.
        if let Some(gateway) = parent_of(view, &self.owner)
            && gateway != self.owner
        {
            policies.extend(policy_on(view, self.kind, Target::new(gateway, None)));
        }
        policies
    }
}

/// The policy of a kind on a whole Gateway. `None` if `gateway` is a Service, which takes a Gateway's place in the mesh.
pub(crate) fn gateway_policy(view: &View<'_>, kind: Kind, gateway: &ObjectKey) -> Option<ObjectKey> {
    if gateway.kind == Kind::Gateway { winner(view, kind, Target::new(gateway.clone(), None)) } else { None }
}

/// The policies of a kind on a section of an object, such as a route's rule, and then on the whole object.
pub(crate) fn section_policies(
    view: &View<'_>,
    kind: Kind,
    object: &ObjectKey,
    section: Option<&Arc<str>>,
) -> Vec<AttachedPolicy> {
    let mut policies = Vec::new();
    if let Some(section) = section {
        policies.extend(policy_on(view, kind, Target::new(object.clone(), Some(Arc::clone(section)))));
    }
    policies.extend(policy_on(view, kind, Target::new(object.clone(), None)));
    policies
}

/// The policy of a kind that wins on exactly this target.
fn policy_on(view: &View<'_>, kind: Kind, target: Target) -> Option<AttachedPolicy> {
    winner(view, kind, target.clone()).map(|policy| AttachedPolicy { policy, target })
}

/// Whether any policy of a kind exists. Callers check this first, to save a query for each route if there is none.
pub(crate) fn any_exists(view: &View<'_>, kind: Kind) -> bool {
    *view.get(&AnyPolicy { kind })
}

/// Query: see `any_exists`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AnyPolicy {
    kind: Kind,
}

impl Query for AnyPolicy {
    type Value = bool;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PolicyTargets)
    }

    fn compute(&self, view: &View<'_>) -> bool {
        view.has_any(self.kind)
    }
}
