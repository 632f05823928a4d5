//! The policies in an overview: on which objects each is in effect, and where another policy overrides it.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_controller_core::Snapshot;
use portcullis_model::Origin;

use super::PolicyUse;
use crate::EffectivePolicies;
use crate::origin::origin;

/// The policies that have a status or a diagnostic, sorted.
pub(super) fn summaries(
    Snapshot { resolved, .. }: &Snapshot,
    effective: &EffectivePolicies,
) -> Vec<PolicyUse> {
    let keys = resolved.statuses.keys().chain(resolved.diagnostics.keys()).filter(|key| key.kind.is_policy());
    let mut uses: BTreeMap<Origin, PolicyUse> = BTreeMap::new();
    for object in keys.map(origin) {
        uses.insert(
            object.clone(),
            PolicyUse { object, applies_to: BTreeSet::new(), overridden_on: BTreeSet::new() },
        );
    }

    for (object, view) in effective.iter() {
        let (applied, overridden) = view.applied_and_overridden();
        for policy in applied {
            if let Some(policy_use) = uses.get_mut(policy) {
                policy_use.applies_to.insert(object.clone());
            }
        }

        let Some(winner) = applied.first() else { continue };
        for policy in overridden {
            if let Some(policy_use) = uses.get_mut(policy) {
                policy_use.overridden_on.insert((object.clone(), winner.clone()));
            }
        }
    }

    // `EffectivePolicies` does not include BackendTLSPolicies. Each cluster records which of those applies to it.
    for (key, cluster) in resolved.model.clusters.iter() {
        if let Some(tls) = &cluster.tls
            && let Some(policy_use) = uses.get_mut(&tls.origin)
        {
            policy_use.applies_to.insert(key.endpoints.origin.clone());
        }
    }
    uses.into_values().collect()
}
