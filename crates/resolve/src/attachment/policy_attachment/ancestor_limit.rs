//! Handles policies that concern more Gateways than the 16 that fit into `status.ancestors`.
//!
//! The Gateway API says that such a policy is not in effect for the Gateways that do not fit. But the policy's targets must
//! not be reached without it, for example without TLS. So the traffic from those Gateways to the targets fails.
//!
//! Source: `PolicyStatus.ancestors` field documentation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::status::{Condition, PolicyStatus};
use portcullis_api::{Kind, ObjectKey};

use super::ancestors::{self, Ancestor, ancestors_of, capacity};
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;
use crate::references::policy_targets::all_targets;

/// The kinds of policy to which this module applies the rule. Below they are called *enforced* policies.
const ENFORCED_KINDS: [Kind; 1] = [Kind::BackendTlsPolicy];

/// The status of an enforced policy, with the same conditions for each ancestor that fits.
pub(crate) fn enforced_status(view: &View<'_>, policy: &ObjectKey, conditions: &[Condition]) -> PolicyStatus {
    ancestors::status(&view.get(&AncestorsOf { policy: policy.clone() }).listed, conditions)
}

/// Query: the ancestors of all of a policy's targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AncestorsOf {
    policy: ObjectKey,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Ancestors {
    /// The ancestors that get a status entry.
    listed: BTreeSet<Ancestor>,
    /// The Gateways that do not fit into the status.
    overflow: BTreeSet<ObjectKey>,
}

impl Query for AncestorsOf {
    type Value = Ancestors;

    fn compute(&self, view: &View<'_>) -> Ancestors {
        let targets = all_targets(view, &self.policy);
        let all: BTreeSet<Ancestor> = targets.iter().flat_map(|target| ancestors_of(view, target)).collect();

        // Ancestors that are already listed keep their entries: a new one never displaces them.
        let entries = view.ancestors(&self.policy);
        let (already_listed, new): (Vec<_>, Vec<_>) = all.into_iter().partition(|ancestor| {
            let mut our_entries = entries.iter().filter(|entry| view.engine().owns(&entry.controller));
            our_entries.any(|entry| entry.ancestor.as_ref() == Some(&ancestor.object))
        });

        let mut by_priority = already_listed.into_iter().chain(new);
        let listed = by_priority.by_ref().take(capacity(view, &self.policy)).collect();
        let overflow = by_priority.map(|ancestor| ancestor.object).collect();
        Ancestors { listed, overflow }
    }
}

/// For each Gateway, the policies whose status has no room for it.
type ByGateway = BTreeMap<ObjectKey, BTreeSet<ObjectKey>>;

/// Query: the Gateways that do not fit into the status of some policy, each with those policies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OverflowByGateway;

impl Query for OverflowByGateway {
    type Value = ByGateway;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::Policies)
    }

    fn compute(&self, view: &View<'_>) -> ByGateway {
        let mut by_gateway = ByGateway::new();
        for namespace in view.get(&PolicyNamespaces).iter() {
            for (gateway, policies) in view.get(&OverflowIn { namespace: Arc::clone(namespace) }).iter() {
                by_gateway.entry(gateway.clone()).or_default().extend(policies.iter().cloned());
            }
        }
        by_gateway
    }
}

/// Query: the part of `OverflowByGateway` that comes from one namespace's policies. It is a query of its own, so that a
/// change to a policy does not revisit the policies of other namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OverflowIn {
    namespace: Arc<str>,
}

impl Query for OverflowIn {
    type Value = ByGateway;

    fn compute(&self, view: &View<'_>) -> ByGateway {
        let mut by_gateway = ByGateway::new();
        for policy in ENFORCED_KINDS.into_iter().flat_map(|kind| view.in_namespace(kind, &self.namespace)) {
            let ancestors = view.get(&AncestorsOf { policy: policy.clone() });
            for gateway in &ancestors.overflow {
                by_gateway.entry(gateway.clone()).or_default().insert(policy.clone());
            }
        }
        by_gateway
    }
}

/// Query: the namespaces that have enforced policies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PolicyNamespaces;

impl Query for PolicyNamespaces {
    type Value = BTreeSet<Arc<str>>;

    fn compute(&self, view: &View<'_>) -> BTreeSet<Arc<str>> {
        let policies = ENFORCED_KINDS.into_iter().flat_map(|kind| view.all(kind));
        policies.map(|policy| Arc::clone(&policy.namespace)).collect()
    }
}

/// Query: the policies that are not in effect for a Gateway. The Gateway must not reach their targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UnappliedPolicies {
    pub(crate) gateway: ObjectKey,
}

impl Query for UnappliedPolicies {
    type Value = BTreeSet<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        view.get(&OverflowByGateway).get(&self.gateway).cloned().unwrap_or_default()
    }
}
