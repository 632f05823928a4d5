//! The status and diagnostics of an Envoy Gateway policy that is enforced.
//!
//! It has an entry for each Gateway or ListenerSet, or listener of one, that it targets or that is the parent of a
//! route that it targets. A merged policy has one for each listener too.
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
    /// The policy that it is merged into there.
    pub(crate) merged_into: Option<&'a ObjectKey>,
}

/// The status and diagnostics of a policy, rejected or not. In a cluster it gets none if all its targets belong to
/// other controllers.
///
/// `validate` reports on the settings of an admitted policy. An error makes it `Accepted=False` for that ancestor, and
/// any other finding that has a condition reason makes it `Warning=True`.
pub(crate) fn policy_outcome(
    view: &View<'_>,
    key: &ObjectKey,
    validate: &dyn Fn(&PolicyUse<'_>) -> Vec<Finding>,
) -> Outcome {
    let Some(object) = view.object(key).or_else(|| view.salvaged(key)) else { return Outcome::default() };
    let warnings = warnings(view, key, object);
    let is_admitted = view.object(key).is_some();
    let validate = |policy_use: &PolicyUse<'_>| {
        let mut findings = Vec::new();
        if is_admitted {
            findings = validate(policy_use);
            findings.extend(replaced_settings::warnings(view, key, policy_use));
        }
        findings.into_iter().chain(warnings.iter().cloned()).collect()
    };
    let (mut entries, mut findings) = (Entries::default(), Vec::new());
    let selectors = [selector_warnings(view, key), unsupported_targets(view, key)].concat();
    let targets = all_targets(view, key);
    for target in &targets {
        let state = TargetStateOf { policy: key.clone(), target: target.clone() }.get(view, targets.len());
        match &state.attachment {
            Ok(attachment) => entries.attach(target, &state.ancestors, attachment, &validate),
            Err(finding) => {
                state
                    .ancestors
                    .iter()
                    .for_each(|ancestor| entries.at(ancestor).add([Finding::clone(finding)]));
                findings.extend(state.ancestors.is_empty().then(|| Finding::clone(finding)));
            }
        }
    }
    if entries.0.is_empty() && view.engine().source != Source::Files {
        // A target that does not exist belongs to no controller, so nobody else would report it.
        findings.retain(|finding| *finding.cause == POLICY_NO_TARGET);
        return Outcome::new(key, None, &[findings, selectors].concat());
    }
    findings.extend(entries.0.values().flat_map(|entry| &entry.findings).chain(&warnings).cloned());
    findings.extend(selectors);
    // The source of the objects reports admission errors as diagnostics.
    if let Some(error) = view.admission_error(key) {
        let rejection = Finding::new(&POLICY_INVALID, FieldPath::ROOT, admission_message(&error.diagnostics));
        entries.0.values_mut().for_each(|entry| entry.findings.insert(0, rejection.clone()));
    }
    let status = entries.status(object.metadata().generation.unwrap_or(1), capacity(view, key));
    Outcome::new(key, (!status.ancestors.is_empty()).then_some(Status::Policy(status)), &findings)
}

/// The findings that do not depend on the kind of the policy or on its targets.
fn warnings(view: &View<'_>, key: &ObjectKey, object: &Object) -> Vec<Finding> {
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
    merged_into: BTreeSet<ObjectKey>,
}

impl Entries {
    fn at(&mut self, ancestor: &Ancestor) -> &mut Entry {
        self.0.entry(ancestor.clone()).or_default()
    }

    /// Records a target on which the policy wins.
    fn attach(
        &mut self,
        target: &Target,
        ancestors: &[Ancestor],
        TargetAttachment { overrides, merges }: &TargetAttachment,
        validate: &dyn Fn(&PolicyUse<'_>) -> Vec<Finding>,
    ) {
        for ancestor in ancestors {
            let findings =
                |merged_into| validate(&PolicyUse { target, ancestor: &ancestor.object, merged_into });
            let entry = self.at(ancestor);
            entry.overrides.replacing.append(&overrides.replacing);
            entry.overrides.merging.append(&overrides.merging);
            let mut listeners = merges.iter().filter(|(listener, _)| ancestor.contains(listener)).peekable();
            if listeners.peek().is_none() {
                entry.add(findings(None));
            }
            for (listener, parent) in listeners {
                let findings = findings(parent.as_ref());
                if let Some(parent) = parent {
                    let entry = self.at(listener);
                    entry
                        .merged_into
                        .extend((!findings.iter().any(Finding::is_error)).then(|| parent.clone()));
                    entry.add(findings.iter().cloned());
                }
                self.at(ancestor).add(findings);
            }
        }
    }

    /// If the entries do not fit, those that are not accepted are kept first, and then those that are overridden. The
    /// policy is in effect for the others all the same.
    fn status(self, generation: i64, capacity: usize) -> PolicyStatus {
        let mut entries: Vec<(Ancestor, Entry)> = self.0.into_iter().collect();
        let omitted = entries.len().saturating_sub(capacity);
        if omitted > 0 {
            entries.sort_by_key(|(_, entry)| {
                (!entry.findings.iter().any(Finding::is_error), entry.overrides.replacing.is_empty())
            });
            entries.truncate(capacity);
        }
        let ancestors = entries.iter().zip(1..).map(|((ancestor, entry), position)| {
            let omitted = if position == capacity { omitted } else { 0 };
            ancestor.status(entry.conditions(generation, omitted))
        });
        PolicyStatus { ancestors: ancestors.collect() }
    }
}

impl Entry {
    /// The most findings that are kept, since a policy can conflict on thousands of targets.
    const MAX_FINDINGS: usize = 256;

    fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            let has_room = self.findings.len() < Self::MAX_FINDINGS
                || (finding.is_error() && !self.findings.iter().any(Finding::is_error));
            if has_room && !self.findings.contains(&finding) {
                self.findings.push(finding);
            }
        }
    }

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
        let merged_into = self.merged_into.iter().map(|parent| format!("it is merged into {parent}"));
        let merged_from =
            (!merging.is_empty()).then(|| format!("the policies of {merging} are merged into it"));
        let merges: Vec<String> = merged_into.chain(merged_from).collect();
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
