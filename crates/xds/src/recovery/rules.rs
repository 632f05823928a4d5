//! Finds the rules for which one Envoy rejects one route table, and drops only those.
//!
//! Envoy accepts a table as a whole or keeps the previous one, and does not say which rule it rejects. So the changed rules
//! are the *candidates* of a [`Bisection`]. Each test sends Envoy a *variant* of the table, in which some candidates have
//! their new version and the others still have their old version.
//!
//! A rule that is found faulty is *dropped*: it is replaced, normally by a rule that responds 500. If Envoy rejects that
//! too, further replacements are tried. One of them is *widened*, which means that its matches lose their regular
//! expressions.

#[cfg(test)]
pub(in crate::recovery) mod tests;

use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::sync::Arc;

use portcullis_ads::recovery::{
    DroppedRulesReport, NackOutcome, RouteTableRecovery, RuleIsolation, is_temporary,
};
use portcullis_ads::{DroppedRule, Resource};
use portcullis_model::{Origin, Rule, RuleId};

use super::bisection::Bisection;
use super::dropped::{RejectedRule, Replacement, is_equivalent, is_unloadable, quotes_regex_of};
use super::fallback;
use crate::routes::{
    Replacements, RuleVersions, TableSource, VirtualHostCache, WidenedRules, as_failing_rule,
};

/// The rules of a table that Envoy rejected.
pub(crate) type DroppedRules = BTreeMap<RuleId, RejectedRule>;

/// The search state for one table on one Envoy.
#[derive(Default)]
pub(crate) struct RuleSearch {
    /// The complete table that Envoy should have.
    complete: Option<Arc<Resource>>,
    /// The variant that Envoy accepted last.
    accepted: Option<Variant>,
    /// The variant that was sent last. `None` if the next variant has yet to be built.
    sent: Option<Variant>,
    /// The rules that are known to be faulty, each with what is served in its place.
    dropped: DroppedRules,
    /// Dropped rules that only another Envoy has rejected so far. This Envoy is sent them once it is serving without them,
    /// in case it accepts them.
    untried: Vec<RuleId>,
    /// The bisection in progress, if any.
    search: Option<Bisection<RuleId>>,
    /// The rule last found faulty, while its replacements are being tried.
    being_replaced: Option<RuleId>,
    /// The error message of the last NACK.
    error_message: Arc<str>,
    /// The dropped rules as last reported.
    reported: DroppedRules,
    /// The encoded virtual hosts of earlier variants, so that each variant need encode only the hosts that differ.
    hosts: VirtualHostCache,
}

/// A table with some rules replaced. The `widened` rules also lose their regular expressions, so they match more
/// requests.
#[derive(Clone)]
struct Variant {
    source: Arc<TableSource>,
    replacements: Replacements,
    widened: WidenedRules,
    resource: Arc<Resource>,
}

impl RouteTableRecovery for TableSource {
    fn isolation(&self) -> Box<dyn RuleIsolation> {
        Box::new(RuleSearch::default())
    }
}

impl RuleSearch {
    /// Starts without the rules that another Envoy rejected.
    pub(crate) fn starting_without(dropped: DroppedRules) -> RuleSearch {
        RuleSearch { untried: dropped.keys().cloned().collect(), dropped, ..RuleSearch::default() }
    }

    /// Switches to a new table. Dropped rules that have not changed stay dropped.
    fn switch_table(&mut self, complete: &Arc<Resource>, source: &TableSource) {
        // Lazy, because usually no rule is dropped, and the rules are then not needed.
        let rules = LazyCell::new(|| source.rules());
        self.dropped
            .retain(|id, dropped| rules.get(id).is_some_and(|versions| dropped.is_unchanged(versions)));
        self.untried.retain(|id| self.dropped.contains_key(id));

        self.abandon_search();
        self.sent = None;
        self.complete = Some(Arc::clone(complete));
    }

    /// Forgets the bisection, and the rule whose replacements were being tried. Dropped rules stay dropped.
    fn abandon_search(&mut self) {
        self.search = None;
        self.being_replaced = None;
    }

    /// The variant that was sent last, or else a new one for the current state of the search, which is recorded as
    /// sent.
    fn current_variant(&mut self, complete: &Arc<Resource>, source: &Arc<TableSource>) -> Arc<Resource> {
        if let Some(sent) = &self.sent {
            return Arc::clone(&sent.resource);
        }

        let (replacements, widened) = self.replacements(source);
        let resource = if replacements.is_empty() {
            // The complete table is sent as it is. No further variant is expected, so the cache is freed.
            self.hosts = VirtualHostCache::default();
            Arc::clone(complete)
        } else {
            // The accepted table's source supplies the clusters that the older versions of rules refer to.
            let earlier = self.accepted.as_ref().map(|accepted| &*accepted.source);
            Arc::new(source.table_with(&complete.name, &replacements, &widened, earlier, &mut self.hosts))
        };

        self.sent = Some(Variant {
            source: Arc::clone(source),
            replacements,
            widened,
            resource: Arc::clone(&resource),
        });
        resource
    }

    /// The rules that the next variant replaces, and which of those replacements are widened.
    ///
    /// Dropped rules get their replacement. Candidates that are not part of the current test are *deferred*: they keep the
    /// version that Envoy has accepted. But if their new version adds a protection, such as authentication, the old version
    /// must not serve their requests, so they respond 500 until they are tested.
    fn replacements(&self, source: &TableSource) -> (Replacements, WidenedRules) {
        let mut replacements = Replacements::new();
        let mut widened = WidenedRules::new();
        for (id, dropped) in &self.dropped {
            replacements.insert(id.clone(), dropped.replacement_rule());
            if dropped.replacement == Replacement::Widened {
                widened.insert(id.clone());
            }
        }

        let Some(search) = &self.search else { return (replacements, widened) };
        // While a replacement is tried, nothing else may change, or a NACK could have another cause.
        let deferred: Vec<&RuleId> = if self.being_replaced.is_some() {
            search.undecided().collect()
        } else {
            search.not_under_test().collect()
        };

        let accepted_rules = self.accepted_rules();
        let desired_rules = source.rules();
        for id in deferred {
            // A rule that is new has no accepted version. Replacing it by none leaves it out.
            let accepted = accepted_rules.get(id).cloned().unwrap_or_default();
            if let Some(desired) = desired_rules.get(id)
                && adds_protection(desired, &accepted)
            {
                // The rule responds 500 meanwhile, with an empty error message, since Envoy has not rejected it. It is
                // widened, because its own regular expressions may be at fault.
                replacements.insert(
                    id.clone(),
                    desired.filter_map(|rule| Some(as_failing_rule(rule, Arc::default()))),
                );
                widened.insert(id.clone());
            } else {
                replacements.insert(id.clone(), accepted);
                if self.accepted.as_ref().is_some_and(|variant| variant.widened.contains(id)) {
                    widened.insert(id.clone());
                }
            }
        }
        (replacements, widened)
    }

    /// The rules of the variant that Envoy accepted last. Empty if that is not known.
    fn accepted_rules(&self) -> BTreeMap<RuleId, RuleVersions> {
        self.accepted.as_ref().map_or_default(Variant::rules)
    }

    /// Moves on to a dropped rule's next replacement. Returns `false` if none is left. Envoy has then rejected the table with
    /// every replacement, so the rule was not the cause after all, and is no longer dropped.
    fn try_next_replacement(&mut self, id: &RuleId) -> bool {
        let Some(dropped) = self.dropped.get_mut(id) else { return false };
        let Some(next) = dropped.next_replacement() else {
            self.dropped.remove(id);
            return false;
        };
        dropped.replacement = next;
        true
    }

    /// Drops the rules with a Wasm module that a NACK names. Returns whether that changed anything.
    ///
    /// Bisection could not find these rules. Envoy acknowledges such a rule before it has fetched the module, and rejects it
    /// only in a later version of the table, when some other rule has changed. That other rule would get the blame.
    fn drop_unloadable_modules(&mut self, source: &TableSource, message: &str) -> bool {
        let mut has_changed = false;
        for (id, versions) in source.rules() {
            let has_module =
                versions.iter().flat_map(|rule| &rule.filters).any(|filter| is_unloadable(filter, message));
            if !has_module {
                continue;
            }

            // A rule that is already dropped normally needs no change. The exception is a rule that has only lost its optional
            // modules: it is still served, and another of its modules may now fail to load.
            let rejected = RejectedRule::new(versions, &message.into());
            let is_new_rejection = match self.dropped.get(id) {
                None => true,
                Some(earlier) => {
                    earlier.replacement == Replacement::WithoutOptionalWasm && *earlier != rejected
                }
            };
            if is_new_rejection {
                self.dropped.insert(id.clone(), rejected);
                has_changed = true;
            }
        }

        if has_changed {
            // The module explains this NACK, so the NACK says nothing about the candidates that were under test.
            self.abandon_search();
        }
        has_changed
    }

    /// Records that one of the rules under test is faulty, and starts a bisection if none is in progress. Returns
    /// `false` if no rule can be the cause.
    fn record_failure(&mut self, source: &TableSource, message: &str) -> bool {
        self.error_message = message.into();

        let faulty = if let Some(search) = &mut self.search {
            let failed = true;
            search.record_result(failed)
        } else {
            let candidates = self.candidates(source);
            if candidates.is_empty() {
                return false;
            }
            let rules = source.rules();
            let is_quoted = |id: &RuleId| {
                rules
                    .get(id)
                    .is_some_and(|versions| versions.iter().any(|rule| quotes_regex_of(message, rule)))
            };
            let (search, faulty) = Bisection::after_failure(candidates, is_quoted);
            self.search = Some(search);
            faulty
        };

        if let Some(id) = faulty {
            self.drop_rule(id);
        }
        true
    }

    /// Drops a rule that was found faulty, and begins to try its replacements.
    fn drop_rule(&mut self, id: RuleId) {
        let Some(sent) = &self.sent else { return };
        let Some(versions) = sent.source.rules().remove(&id) else { return };
        self.dropped.insert(id.clone(), RejectedRule::new(versions, &self.error_message));
        self.being_replaced = Some(id);
    }

    /// The rules that may have caused a NACK: those that are not dropped, and that Envoy has not accepted yet. A rule that
    /// has only moved within its route counts as accepted.
    fn candidates(&self, source: &TableSource) -> Vec<RuleId> {
        let accepted_rules = self.accepted_rules();
        let mut accepted_by_route: HashMap<&Origin, Vec<&Arc<Rule>>> = HashMap::new();
        for (id, versions) in &accepted_rules {
            accepted_by_route.entry(&id.route).or_default().extend(versions.iter());
        }
        let was_accepted = |rule: &Arc<Rule>| {
            accepted_by_route
                .get(&rule.id.route)
                .is_some_and(|accepted| accepted.iter().any(|old| is_equivalent(old, rule)))
        };

        let mut candidates = Vec::new();
        for (id, versions) in source.rules() {
            if !self.dropped.contains_key(id) && !versions.iter().all(was_accepted) {
                candidates.push(id.clone());
            }
        }
        candidates
    }

    /// Takes the dropped rules for a report, once the search is over and Envoy serves the result. `None` until then, or
    /// if they were already reported.
    pub(crate) fn take_unreported(&mut self) -> Option<DroppedRules> {
        let is_searching = self.search.is_some() || self.being_replaced.is_some() || !self.untried.is_empty();
        let sent_version = self.sent.as_ref().map(|sent| &sent.resource.version);
        let accepted_version = self.accepted.as_ref().map(|accepted| &accepted.resource.version);
        if is_searching || sent_version != accepted_version || self.reported == self.dropped {
            return None;
        }

        self.reported.clone_from(&self.dropped);
        Some(self.dropped.clone())
    }
}

/// Whether the `desired` version of a rule protects more than the `accepted` one, on any listener.
fn adds_protection(desired: &RuleVersions, accepted: &RuleVersions) -> bool {
    desired.by_listener().any(|(listener, rule)| {
        fallback::protects_more(rule, accepted.for_listener(listener).map(Arc::as_ref))
    })
}

impl RuleIsolation for RuleSearch {
    fn variant(&mut self, complete: &Arc<Resource>, accepted_version: Option<&Arc<str>>) -> Arc<Resource> {
        let Some(source) = &complete.table_recovery::<TableSource>() else { return Arc::clone(complete) };
        if self.complete.as_ref().is_none_or(|previous| previous.version != complete.version) {
            self.switch_table(complete, source);
        }

        // A variant that Envoy already has need not be sent. It counts as acknowledged, which may lead to another
        // variant.
        loop {
            let variant = self.current_variant(complete, source);
            if accepted_version != Some(&variant.version) {
                return variant;
            }
            let has_next_variant = self.ack(&variant.version);
            if !has_next_variant {
                return variant;
            }
        }
    }

    fn ack(&mut self, version: &str) -> bool {
        let Some(sent) = self.sent.as_ref().filter(|sent| *sent.resource.version == *version) else {
            return false;
        };
        self.accepted = Some(sent.clone());

        match (self.being_replaced.take(), &mut self.search) {
            // The candidates under test are valid, which may prove another one faulty.
            (None, Some(search)) => {
                let failed = false;
                if let Some(faulty) = search.record_result(failed) {
                    self.drop_rule(faulty);
                }
            }
            // Envoy serves the table without the rules that another Envoy rejected. Now test those.
            (None, None) if !self.untried.is_empty() => {
                let untried = mem::take(&mut self.untried);
                for id in &untried {
                    self.dropped.remove(id);
                }
                self.search = Some(Bisection::new(untried));
            }
            // No search is in progress, so there is no further variant to send.
            (None, None) => return false,
            // Envoy accepted a faulty rule's replacement. The search resumes, if candidates remain.
            (Some(_), _) => {}
        }

        self.search.take_if(|search| search.is_finished());
        self.sent = None;
        true
    }

    fn nack(&mut self, rejected: &Arc<Resource>, message: &str) -> NackOutcome {
        let (Some(complete), Some(sent)) = (&self.complete, &self.sent) else {
            return NackOutcome::TableRejected(Arc::clone(rejected));
        };
        if sent.resource.version != rejected.version {
            return NackOutcome::Continue; // the NACK is for an earlier variant
        }
        let complete = Arc::clone(complete);
        let source = Arc::clone(&sent.source);

        let can_continue = if self.drop_unloadable_modules(&source, message) {
            true
        } else if let Some(id) = self.being_replaced.clone() {
            self.try_next_replacement(&id)
        } else {
            self.record_failure(&source, message)
        };
        self.sent = None;
        if can_continue {
            return NackOutcome::Continue;
        }

        self.abandon_search();
        NackOutcome::TableRejected(complete)
    }

    fn fail_closed(&self) -> Option<Resource> {
        let complete = self.complete.as_ref()?;
        let rejected_source = complete.table_recovery::<TableSource>()?;
        let accepted_source = self.accepted.as_ref().map(|accepted| &*accepted.source);
        let closed = fallback::table(&rejected_source, accepted_source)?;

        // The closed table is built from the source of the accepted table, which still has the dropped rules. So it needs the
        // same replacements as the accepted variant.
        let (replacements, widened) = match &self.accepted {
            Some(accepted) => (&accepted.replacements, &accepted.widened),
            None => (&Replacements::new(), &WidenedRules::new()),
        };
        let earlier = None;
        Some(closed.table_with(
            &complete.name,
            replacements,
            widened,
            earlier,
            &mut VirtualHostCache::default(),
        ))
    }

    fn take_report(&mut self) -> Option<DroppedRulesReport> {
        let dropped = self.take_unreported()?;
        let rules = dropped
            .iter()
            .map(|(id, rejected)| DroppedRule { rule: id.clone(), message: Arc::clone(&rejected.message) })
            .collect();
        Some(DroppedRulesReport {
            rules,
            for_new_proxy: Arc::new(move || Box::new(RuleSearch::starting_without(dropped.clone()))),
        })
    }

    fn has_dropped_rules(&self) -> bool {
        !self.dropped.is_empty()
    }

    fn retry(&mut self) -> bool {
        let count_before = self.dropped.len();
        self.dropped.retain(|_, dropped| !is_temporary(&dropped.message));
        let has_changed = self.dropped.len() < count_before;
        if has_changed {
            self.untried.retain(|id| self.dropped.contains_key(id));
            self.abandon_search();
            self.sent = None;
        }
        has_changed
    }

    fn resume(&mut self, version: Option<&str>) {
        // What was in flight on the old stream is forgotten. The accepted variant counts only if Envoy still has it.
        let RuleSearch { accepted, dropped, untried, .. } = mem::take(self);
        let accepted = accepted.filter(|accepted| Some(&*accepted.resource.version) == version);
        *self = RuleSearch { accepted, dropped, untried, ..RuleSearch::default() };
    }
}

impl Variant {
    /// The rules of this variant, with the replacements in place of the originals.
    fn rules(&self) -> BTreeMap<RuleId, RuleVersions> {
        let with_replacement = |(id, versions): (&RuleId, RuleVersions)| {
            (id.clone(), self.replacements.get(id).cloned().unwrap_or(versions))
        };
        self.source.rules().into_iter().map(with_replacement).collect()
    }
}
