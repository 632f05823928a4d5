//! The status and diagnostics of the kinds of Envoy Gateway policy that we implement.
//!
//! The status has an entry for each *ancestor*: a Gateway or ListenerSet, or a listener of one, that the policy targets or
//! that is the parent of a route that it targets. A merged policy has an entry for each listener too.
//!
//! Source: Envoy Gateway's policy condition types and reasons.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::status::{Condition, PolicyStatus};
use portcullis_api::{FieldPath, Object, ObjectKey};

use super::ancestors::{Ancestor, capacity};
use super::overrides::Overrides;
use super::provenance::settings;
use super::replaced_settings;
use super::target_state::{TargetAttachment, TargetStateOf};
use crate::base::causes::{POLICY_DEPRECATED_FIELD, POLICY_INVALID, POLICY_NO_TARGET};
use crate::base::engine::Source;
use crate::base::finding::{Conditions, Finding, admission_message, condition, messages};
use crate::base::outcome::{Outcome, Status};
use crate::base::validator::ignored_fields;
use crate::base::view::View;
use crate::references::policy_targets::{Target, all_targets, selector_warnings, unsupported_targets};

/// One place where a policy is in effect.
pub(crate) struct PolicyUse<'a> {
    pub(crate) target: &'a Target,
    /// The Gateway or ListenerSet: the target, or a parent of the route.
    pub(crate) ancestor: &'a ObjectKey,
    /// The policy into which this one is merged there.
    pub(crate) merged_into: Option<&'a ObjectKey>,
}

/// The status and diagnostics of a policy. In a cluster, the policy gets no status if all its targets belong to other
/// controllers.
///
/// `validate` checks the policy's settings for one place where it is in effect. An error makes the policy `Accepted=False`
/// for that ancestor, and any other finding that has a condition reason makes it `Warning=True`.
pub(crate) fn policy_outcome(
    view: &View<'_>,
    key: &ObjectKey,
    validate: &dyn Fn(&PolicyUse<'_>) -> Vec<Finding>,
) -> Outcome {
    // A policy that failed schema validation (*admission*) is not among the objects. What could be salvaged of it, such as
    // its targets, is enough to give it a status. Its settings are not validated.
    let Some(object) = view.object(key).or_else(|| view.salvaged(key)) else { return Outcome::default() };
    let warnings = general_warnings(view, key, object);
    let is_admitted = view.object(key).is_some();
    let findings_for_use = |policy_use: &PolicyUse<'_>| {
        let mut findings = Vec::new();
        if is_admitted {
            findings = validate(policy_use);
            findings.extend(replaced_settings::warnings(view, key, policy_use));
        }
        findings.extend_from_slice(&warnings);
        findings
    };
    let target_warnings = [selector_warnings(view, key), unsupported_targets(view, key)].concat();

    let mut entries = Entries::default();
    let mut findings = Vec::new();
    let targets = all_targets(view, key);
    for target in &targets {
        let state = TargetStateOf { policy: key.clone(), target: target.clone() }.get(view, targets.len());
        match &state.attachment {
            Ok(attachment) => entries.attach(target, &state.ancestors, attachment, &findings_for_use),
            // Without an ancestor, no entry of the status can show the error.
            Err(finding) if state.ancestors.is_empty() => findings.push(Finding::clone(finding)),
            Err(finding) => {
                for ancestor in state.ancestors.iter() {
                    entries.entry_for(ancestor).add([Finding::clone(finding)]);
                }
            }
        }
    }

    if entries.0.is_empty() && view.engine().source != Source::Files {
        // None of the targets is ours, so the policy's problems are for another controller to report. The exception is a
        // target that does not exist: it belongs to no controller, so nobody else would report it.
        findings.retain(|finding| *finding.cause == POLICY_NO_TARGET);
        return Outcome::new(key, None, &[findings, target_warnings].concat());
    }
    findings.extend(entries.0.values().flat_map(|entry| &entry.findings).chain(&warnings).cloned());
    findings.extend(target_warnings);

    // An admission error is added only to the status. The code that loaded the object has already reported it as a diagnostic.
    if let Some(error) = view.admission_error(key) {
        let rejection = Finding::new(&POLICY_INVALID, FieldPath::ROOT, admission_message(&error.diagnostics));
        for entry in entries.0.values_mut() {
            entry.findings.insert(0, rejection.clone());
        }
    }

    let status = entries.into_status(object.metadata().generation.unwrap_or(1), capacity(view, key));
    let status = if status.ancestors.is_empty() { None } else { Some(Status::Policy(status)) };
    Outcome::new(key, status, &findings)
}

/// The findings that do not depend on the kind of the policy or on its targets.
fn general_warnings(view: &View<'_>, key: &ObjectKey, object: &Object) -> Vec<Finding> {
    let spec = FieldPath::of("spec");
    let mut warnings = ignored_fields(view, key.kind, &settings(view, key), &spec);
    if object.policy().is_some_and(|policy| policy.target_ref.is_some()) {
        let message = "spec.targetRef is deprecated: use targetRefs";
        warnings.push(Finding::new(&POLICY_DEPRECATED_FIELD, spec.field("targetRef"), message));
    }
    warnings
}

/// What is known about a policy under each of its ancestors.
#[derive(Default)]
struct Entries(BTreeMap<Ancestor, Entry>);

#[derive(Default)]
struct Entry {
    findings: Vec<Finding>,
    overrides: Overrides,
    /// The policies into which this one is merged under the ancestor.
    merged_into: BTreeSet<ObjectKey>,
}

impl Entries {
    /// The entry of an ancestor, which is created if there is none.
    fn entry_for(&mut self, ancestor: &Ancestor) -> &mut Entry {
        self.0.entry(ancestor.clone()).or_default()
    }

    /// Records a target on which the policy wins, under each of the target's `ancestors`.
    fn attach(
        &mut self,
        target: &Target,
        ancestors: &[Ancestor],
        TargetAttachment { overrides, merges }: &TargetAttachment,
        validate: &dyn Fn(&PolicyUse<'_>) -> Vec<Finding>,
    ) {
        for ancestor in ancestors {
            let entry = self.entry_for(ancestor);
            entry.overrides.replacing.append(&overrides.replacing);
            entry.overrides.merging.append(&overrides.merging);

            // A policy that merges is validated for each listener, since each may have another policy to merge into.
            let unmerged_use = PolicyUse { target, ancestor: &ancestor.object, merged_into: None };
            let mut listeners = merges.iter().filter(|(listener, _)| ancestor.contains(listener)).peekable();
            if listeners.peek().is_none() {
                entry.add(validate(&unmerged_use));
            }
            for (listener, parent_policy) in listeners {
                let findings = validate(&PolicyUse { merged_into: parent_policy.as_ref(), ..unmerged_use });
                if let Some(parent_policy) = parent_policy {
                    let listener_entry = self.entry_for(listener);
                    if !findings.iter().any(Finding::is_error) {
                        listener_entry.merged_into.insert(parent_policy.clone());
                    }
                    listener_entry.add(findings.iter().cloned());
                }
                self.entry_for(ancestor).add(findings);
            }
        }
    }

    /// The status, with at most `capacity` entries. If not all fit, the most informative are kept: first the entries that are
    /// not accepted, and then the overridden ones. The policy is in effect for the omitted ancestors all the same.
    fn into_status(self, generation: i64, capacity: usize) -> PolicyStatus {
        let mut entries: Vec<(Ancestor, Entry)> = self.0.into_iter().collect();
        let omitted = entries.len().saturating_sub(capacity);
        if omitted > 0 {
            entries.sort_by_key(|(_, entry)| {
                // `false` sorts first.
                let is_accepted = !entry.findings.iter().any(Finding::is_error);
                let is_not_overridden = entry.overrides.replacing.is_empty();
                (is_accepted, is_not_overridden)
            });
            entries.truncate(capacity);
        }

        let mut ancestors = Vec::with_capacity(entries.len());
        for (index, (ancestor, entry)) in entries.iter().enumerate() {
            // The last entry that fits says how many are omitted.
            let is_last = index + 1 == capacity;
            let conditions = entry.conditions(generation, if is_last { omitted } else { 0 });
            ancestors.push(ancestor.status(conditions));
        }
        PolicyStatus { ancestors }
    }
}

impl Entry {
    /// The most findings that are kept. There is a limit because a policy can conflict on thousands of targets.
    const MAX_FINDINGS: usize = 256;

    /// Adds those findings that the entry does not have yet. Once it is full, an error is still added if it is the entry's
    /// first, because an error decides the `Accepted` condition.
    fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            let has_room = self.findings.len() < Self::MAX_FINDINGS
                || (finding.is_error() && !self.findings.iter().any(Finding::is_error));
            if has_room && !self.findings.contains(&finding) {
                self.findings.push(finding);
            }
        }
    }

    /// The conditions of the entry. If `omitted_ancestors` is not 0, an `Aggregated` condition reports that number.
    fn conditions(&self, generation: i64, omitted_ancestors: usize) -> Vec<Condition> {
        let mut conditions = Conditions::for_generation(generation);
        let with_reason = self.findings.iter().filter(|finding| !finding.cause.reason.is_empty());
        let (errors, warnings): (Vec<&Finding>, Vec<&Finding>) =
            with_reason.partition(|finding| finding.is_error());
        conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the policy is accepted", errors);

        let Overrides { replacing, merging } = &self.overrides;
        if !replacing.is_empty() {
            conditions.set_true(
                condition::OVERRIDDEN,
                "Overridden",
                format!("more specific policies replace it on {replacing}"),
            );
        }

        let mut merges: Vec<String> =
            self.merged_into.iter().map(|parent| format!("it is merged into {parent}")).collect();
        if !merging.is_empty() {
            merges.push(format!("the policies of {merging} are merged into it"));
        }
        if !merges.is_empty() {
            conditions.set_true(condition::MERGED, "Merged", merges.join("; "));
        }

        if let Some(first) = warnings.first() {
            let has_one_reason = warnings.iter().all(|warning| warning.cause.reason == first.cause.reason);
            let reason = if has_one_reason { first.cause.reason } else { "Warnings" };
            conditions.set_true(condition::WARNING, reason, messages(warnings.iter().copied()));
        }
        if omitted_ancestors > 0 {
            conditions.set_true(
                condition::AGGREGATED,
                "Aggregated",
                format!("{omitted_ancestors} more ancestors do not fit into the status"),
            );
        }
        conditions.finish()
    }
}
