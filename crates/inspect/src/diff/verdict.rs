//! Combines all of `diff`'s checks into one verdict for a *sample* (a made-up request or connection).
//!
//! The input is the sample's two *treatments*: what the old and the new configuration (the two *sides*) do with it. The
//! verdict says which settings differ, whether a protection such as authentication is lost, whether the request now
//! fails, and whether a backend is newly exposed.

use std::collections::BTreeSet;

use portcullis_model::{Action, FailureReason, ProtectionCategory, ProtectionLoss};

use super::exposure::{Arrival, Exposure, FurtherRequest};
use super::outages::Outages;
use super::restrictions::{self, REQUIREMENT};
use super::settings::SettingChanges;
use super::treatment::Treatment;
use super::weakening::Weakenings;
use super::{Both, ChangeKind, Configuration, Difference, Side, Source, Statement};

/// Compares the two treatments of a sample. One `Judge` serves all samples, because its checks build indexes that they
/// reuse.
pub(super) struct Judge<'c> {
    configurations: Both<&'c Configuration>,
    weakenings: Weakenings,
    outages: Outages<'c>,
    exposure: Exposure<'c>,
}

/// A difference, and the changes of settings that cause it.
pub(super) struct Verdict {
    pub(super) difference: Difference,
    settings: SettingChanges,
}

impl<'c> Judge<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Judge<'c> {
        Judge {
            configurations,
            weakenings: Weakenings::default(),
            outages: Outages::new(configurations),
            exposure: Exposure::new(configurations),
        }
    }

    /// What differs for a sample. `None` if nothing does.
    ///
    /// `new_arrivals` are the backends and paths that the sample reaches only on the new side. `is_service_call` says that
    /// the sample is a pod's call to a Service of the mesh.
    pub(super) fn verdict(
        &mut self,
        treatments: &Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
        is_service_call: bool,
    ) -> Option<Verdict> {
        let mut settings = SettingChanges::between(treatments, self.configurations);
        let mut loss = self.weakenings.loss(treatments);
        self.compare_requirements(treatments, &mut settings, &mut loss);

        let kind = if !loss.is_empty() {
            ChangeKind::LostProtection
        } else if settings.is_empty() {
            return None;
        } else if treatments.new.result.is_none() {
            ChangeKind::Removed
        } else if treatments.old.result.is_none() {
            ChangeKind::Added
        } else {
            ChangeKind::Changed
        };

        // A call to a Service exposes nothing, since pods can reach each other anyway. And a sample that loses a
        // protection is already reported for that.
        let may_expose = !is_service_call && loss.is_empty();
        let exposed_backends =
            if may_expose { self.exposure.exposed(treatments, new_arrivals) } else { Vec::new() };

        explain_failures(&treatments.new, &mut settings);
        let statements = std::mem::take(&mut settings.statements);
        let difference = Difference {
            kind,
            changed_protections: changed_protections(&settings, &loss, treatments),
            lost_protections: loss.lost.iter().map(|category| category.as_str()).collect(),
            weakened_protections: loss.weakened.iter().map(|category| category.as_str()).collect(),
            outage: self.outages.find(treatments),
            exposed_backends,
            old: statements.old.into_iter().collect(),
            new: statements.new.into_iter().chain(std::mem::take(&mut settings.hidden)).collect(),
        };
        Some(Verdict { difference, settings })
    }

    /// Adds the changes to the annotation with which the sample's route requires protections. That annotation is not
    /// part of the proxy's configuration, so the comparison of settings misses it.
    fn compare_requirements(
        &self,
        treatments: &Both<Treatment<'_>>,
        settings: &mut SettingChanges,
        loss: &mut ProtectionLoss,
    ) {
        let required = restrictions::route_requirements(treatments, self.configurations);
        for (side, side_required) in required.sides() {
            for requirement in side_required.difference(required.get(side.other())) {
                settings
                    .statements
                    .get_mut(side)
                    .insert(Statement { aspect: REQUIREMENT, value: requirement.to_string() });
            }
        }

        if restrictions::is_any_requirement_lost(&required, &treatments.new, self.configurations.new) {
            loss.lost.push(ProtectionCategory::Requirement);
            loss.lost.sort();
        }
    }

    /// The backends and paths that a sample reaches only on the new side.
    pub(super) fn new_arrivals<'t>(&self, treatments: &Both<Treatment<'t>>) -> Vec<Arrival<'t>> {
        self.exposure.new_arrivals(treatments)
    }

    /// See [`Exposure::further_requests`].
    pub(super) fn further_requests(
        &self,
        treatments: &Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
    ) -> BTreeSet<FurtherRequest> {
        self.exposure.further_requests(treatments, new_arrivals)
    }

    /// The places to look at for a change: the rule on each side, and the policies and other objects that differ. A
    /// rule that is the same on both sides is listed once, for the new side.
    pub(super) fn sources(&self, treatments: &Both<Treatment<'_>>, verdict: &Verdict) -> Vec<Source> {
        let rules =
            treatments.map(|treatment| treatment.winner.as_ref().map(|winner| (&winner.route, winner.rule)));

        let mut sources = Vec::new();
        for (side, rule) in rules.sides() {
            let configuration = self.configurations.get(side);
            let is_same_as_new_rule = side == Side::Old && rules.old == rules.new;
            if !is_same_as_new_rule && let Some((route, index)) = *rule {
                sources.push(configuration.source(side, route, Some(index)));
            }

            // If the sample is no longer served, all its policies differ trivially, so they are not listed.
            if verdict.difference.kind != ChangeKind::Removed {
                let causes = verdict.settings.causes.get(side);
                sources.extend(causes.iter().map(|cause| configuration.source(side, cause, None)));
            }
        }
        sources
    }
}

/// If the sample's rule has started to fail, adds the reason to the output. A failing rule also loses all its other
/// settings. Listing those would only distract, so of the old side's statements only the result and the backends are
/// kept.
fn explain_failures(new: &Treatment<'_>, settings: &mut SettingChanges) {
    let Some(Action::Fail(failure)) = new.rule.map(|rule| &rule.action) else { return };
    let has_new_result = settings.statements.new.iter().any(|statement| statement.aspect == "result");
    if failure.reason != FailureReason::NoRule && has_new_result {
        settings.statements.old.retain(|statement| matches!(statement.aspect, "result" | "backend"));
        settings.statements.new.insert(Statement { aspect: "reason", value: failure.message.to_string() });
    }
}

/// The protections that change without being lost or weakened.
///
/// Empty if the old side did not serve the request, if the change removes a denial (which `loss` reports), or if the
/// request now reaches nothing. There is then no working protection on both sides to compare.
fn changed_protections(
    settings: &SettingChanges,
    loss: &ProtectionLoss,
    Both { old, new }: &Both<Treatment<'_>>,
) -> Vec<&'static str> {
    let is_lost_denial = loss.lost.contains(&ProtectionCategory::Denial);
    let now_reaches_nothing = old.result != new.result && new.backends().is_empty() && !new.is_allowed();
    if old.result.is_none() || is_lost_denial || now_reaches_nothing {
        return Vec::new();
    }

    let mut changed = settings.protections.clone();
    changed.retain(|category| !loss.lost.contains(category) && !loss.weakened.contains(category));
    // An Ingress with an invalid annotation that might be a protection fails all requests. If it works again, the
    // annotation was either fixed or deleted, and we cannot tell which. Report a changed protection, so that someone
    // checks.
    if old.has_ingress_rule() && old.has_broken_rule() && new.is_allowed() && changed.is_empty() {
        changed.insert(ProtectionCategory::Denial);
    }
    // Denial by default is a form of authorization, so its loss is not also listed as a change.
    if loss.lost.contains(&ProtectionCategory::DenialByDefault) {
        changed.remove(&ProtectionCategory::Authorization);
    }
    changed.into_iter().map(ProtectionCategory::as_str).collect()
}
