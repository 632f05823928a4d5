//! Policies, and where each is in effect or overridden.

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
    let unused = |object: Origin| {
        (object.clone(), PolicyUse { object, applies_to: BTreeSet::new(), overridden_on: BTreeSet::new() })
    };
    let mut uses: BTreeMap<Origin, PolicyUse> = keys.map(origin).map(unused).collect();
    for (object, view) in effective.iter() {
        let (applied, overridden) = view.authors();
        for policy in applied {
            uses.entry(policy.clone()).and_modify(|found| {
                found.applies_to.insert(object.clone());
            });
        }
        for (policy, winner) in overridden.iter().filter_map(|policy| Some((policy, applied.first()?))) {
            uses.entry(policy.clone()).and_modify(|found| {
                found.overridden_on.insert((object.clone(), winner.clone()));
            });
        }
    }
    for (key, tls) in
        resolved.model.clusters.iter().filter_map(|(key, cluster)| Some((key, cluster.tls.as_ref()?)))
    {
        uses.entry(tls.origin.clone()).and_modify(|found| {
            found.applies_to.insert(key.endpoints.origin.clone());
        });
    }
    uses.into_values().collect()
}
