//! Finds the rules for which one Envoy rejects one route table, and drops only those.
//!
//! Envoy accepts a table as a whole or keeps the previous one. So it is sent variants: the changed rules are the
//! candidates, and each variant has some of them in their new version and the rest in their old one
//! ([`Bisection`]). A faulty rule is replaced by one that responds 500.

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
    /// The variant that it accepted last.
    accepted: Option<Variant>,
    /// The variant that was sent last.
    sent: Option<Variant>,
    dropped: DroppedRules,
    /// Rules that another Envoy rejected. They are tried once this one is serving without them.
    untried: Vec<RuleId>,
    /// The bisection in progress, if any.
    search: Option<Bisection<RuleId>>,
    /// The rule last found faulty, while its replacements are being tried.
    being_replaced: Option<RuleId>,
    /// The error message of the last NACK.
    error_message: Arc<str>,
    /// The dropped rules as last reported.
    reported: DroppedRules,
    /// The cached virtual hosts of the variants.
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
        let rules = LazyCell::new(|| source.rules()); // usually no rule is dropped
        self.dropped
            .retain(|id, dropped| rules.get(id).is_some_and(|versions| dropped.is_unchanged(versions)));
        self.untried.retain(|id| self.dropped.contains_key(id));
        (self.search, self.being_replaced, self.sent) = (None, None, None);
        self.complete = Some(Arc::clone(complete));
    }

    fn current_variant(&mut self, complete: &Arc<Resource>, source: &Arc<TableSource>) -> Arc<Resource> {
        if let Some(sent) = &self.sent {
            return Arc::clone(&sent.resource);
        }
        let (replacements, widened) = self.replacements(source);
        let resource = match replacements.is_empty() {
            true => {
                self.hosts = VirtualHostCache::default();
                Arc::clone(complete)
            }
            false => {
                let earlier = self.accepted.as_ref().map(|accepted| &*accepted.source);
                Arc::new(source.table_with(&complete.name, &replacements, &widened, earlier, &mut self.hosts))
            }
        };
        self.sent = Some(Variant {
            source: Arc::clone(source),
            replacements,
            widened,
            resource: Arc::clone(&resource),
        });
        resource
    }

    /// The replacements for dropped rules and for candidates that are not being tested yet. The latter keep their
    /// old version, unless that lacks a protection of the new one.
    fn replacements(&self, source: &TableSource) -> (Replacements, WidenedRules) {
        let dropped = self.dropped.iter().map(|(id, dropped)| (id.clone(), dropped.replacement_rule()));
        let mut replacements: Replacements = dropped.collect();
        let widened = self.dropped.iter().filter(|(_, dropped)| dropped.replacement == Replacement::Widened);
        let mut widened: WidenedRules = widened.map(|(id, _)| id.clone()).collect();
        let Some(search) = &self.search else { return (replacements, widened) };
        let (accepted_rules, desired_rules) =
            (self.accepted.as_ref().map(Variant::rules).unwrap_or_default(), source.rules());
        // An undecided rule keeps its accepted version. If the new one protects more, it responds 500 instead.
        let mut defer = |id: &RuleId| {
            let accepted = accepted_rules.get(id).cloned().unwrap_or_default();
            let newly_protected = desired_rules.get(id).filter(|desired| {
                let earlier = |listener| accepted.for_listener(listener).map(|old| &**old);
                desired.by_listener().any(|(listener, rule)| fallback::protects_more(rule, earlier(listener)))
            });
            if newly_protected.is_some()
                || self.accepted.as_ref().is_some_and(|accepted| accepted.widened.contains(id))
            {
                widened.insert(id.clone());
            }
            let closed = newly_protected
                .map(|desired| desired.filter_map(|rule| Some(as_failing_rule(rule, Arc::default()))));
            replacements.insert(id.clone(), closed.unwrap_or(accepted));
        };
        match self.being_replaced {
            Some(_) => search.undecided().for_each(&mut defer),
            None => search.not_under_test().for_each(&mut defer),
        }
        (replacements, widened)
    }

    /// Moves on to a rule's next replacement. False if none is left, so the rule was not the cause.
    fn try_next_replacement(&mut self, id: &RuleId) -> bool {
        let Some(dropped) = self.dropped.get_mut(id) else { return false };
        match dropped.next_replacement() {
            Some(next) => dropped.replacement = next,
            None => drop(self.dropped.remove(id)),
        }
        self.dropped.contains_key(id)
    }

    /// Drops the rules with a Wasm module that a NACK names. False if there are none.
    ///
    /// Bisection could not find them: Envoy accepts such a rule at first, and rejects it with the next change of any other.
    fn drop_unloadable_modules(&mut self, source: &TableSource, message: &str) -> bool {
        let has_module = |versions: &RuleVersions| {
            versions.iter().flat_map(|rule| &rule.filters).any(|filter| is_unloadable(filter, message))
        };
        let mut has_changed = false;
        for (id, versions) in source.rules().into_iter().filter(|(_, versions)| has_module(versions)) {
            let rejected = RejectedRule::new(versions, &message.into());
            let is_served =
                |old: &RejectedRule| old.replacement == Replacement::WithoutOptionalWasm && *old != rejected;
            if self.dropped.get(id).is_none_or(is_served) {
                self.dropped.insert(id.clone(), rejected);
                has_changed = true;
            }
        }
        if has_changed {
            // The NACK says nothing about the candidates of a search in progress.
            (self.search, self.being_replaced) = (None, None);
        }
        has_changed
    }

    /// Records that a tested rule is faulty. False if there are no candidates.
    fn record_failure(&mut self, source: &TableSource, message: &str) -> bool {
        self.error_message = message.into();
        let faulty = match &mut self.search {
            Some(search) => search.record_result(true),
            None => {
                let candidates = self.candidates(source);
                if candidates.is_empty() {
                    return false;
                }
                let rules = source.rules();
                let is_named = |id: &RuleId| {
                    rules
                        .get(id)
                        .is_some_and(|versions| versions.iter().any(|rule| quotes_regex_of(message, rule)))
                };
                let (search, faulty) = Bisection::after_failure(candidates, is_named);
                self.search = Some(search);
                faulty
            }
        };
        self.drop_rule(faulty);
        true
    }

    fn drop_rule(&mut self, faulty: Option<RuleId>) {
        let Some(id) = faulty else { return };
        let source = self.sent.as_ref().map(|sent| &sent.source);
        let Some(versions) = source.and_then(|source| source.rules().remove(&id)) else { return };
        self.dropped.insert(id.clone(), RejectedRule::new(versions, &self.error_message));
        self.being_replaced = Some(id);
    }

    /// The rules that Envoy does not have yet, at any position in their route.
    fn candidates(&self, source: &TableSource) -> Vec<RuleId> {
        let accepted_rules = self.accepted.as_ref().map(Variant::rules).unwrap_or_default();
        let mut by_route: HashMap<&Origin, Vec<&Arc<Rule>>> = HashMap::new();
        for (id, versions) in &accepted_rules {
            by_route.entry(&id.route).or_default().extend(versions.iter());
        }
        let is_known = |rule: &Arc<Rule>| {
            let accepted_rules = by_route.get(&rule.id.route).into_iter().flatten();
            accepted_rules.into_iter().any(|old| is_equivalent(old, rule))
        };
        let rules = source.rules().into_iter();
        let candidates =
            rules.filter(|(id, versions)| !self.dropped.contains_key(id) && !versions.iter().all(is_known));
        candidates.map(|(id, _)| id.clone()).collect()
    }

    /// The dropped rules, once the search is over and Envoy serves the result. `None` if already reported.
    pub(crate) fn unreported(&mut self) -> Option<DroppedRules> {
        let undecided = self.search.is_some() || self.being_replaced.is_some() || !self.untried.is_empty();
        let version =
            |variant: &Option<Variant>| variant.as_ref().map(|variant| Arc::clone(&variant.resource.version));
        if undecided || version(&self.sent) != version(&self.accepted) || self.reported == self.dropped {
            return None;
        }
        self.reported.clone_from(&self.dropped);
        Some(self.dropped.clone())
    }
}

impl RuleIsolation for RuleSearch {
    fn variant(&mut self, complete: &Arc<Resource>, accepted_version: Option<&Arc<str>>) -> Arc<Resource> {
        let Some(source) = &complete.table_recovery::<TableSource>() else { return Arc::clone(complete) };
        if self.complete.as_ref().is_none_or(|previous| previous.version != complete.version) {
            self.switch_table(complete, source);
        }
        loop {
            let variant = self.current_variant(complete, source);
            // A variant that Envoy already has need not be sent.
            if accepted_version != Some(&variant.version) || !self.ack(&variant.version) {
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
                let faulty = search.record_result(false);
                self.drop_rule(faulty);
            }
            // Envoy serves the table without the rules that another Envoy rejected. Now test those.
            (None, None) if !self.untried.is_empty() => {
                let untried = mem::take(&mut self.untried);
                untried.iter().for_each(|id| drop(self.dropped.remove(id)));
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
        let (complete, source) = (Arc::clone(complete), Arc::clone(&sent.source));
        let can_continue = self.drop_unloadable_modules(&source, message)
            || match self.being_replaced.clone() {
                Some(id) => self.try_next_replacement(&id),
                None => self.record_failure(&source, message),
            };
        self.sent = None;
        if can_continue {
            return NackOutcome::Continue;
        }
        (self.search, self.being_replaced) = (None, None);
        NackOutcome::TableRejected(complete)
    }

    fn fail_closed(&self) -> Option<Resource> {
        let complete = self.complete.as_ref()?;
        let closed = fallback::table(
            &*complete.table_recovery::<TableSource>()?,
            self.accepted.as_ref().map(|accepted| &*accepted.source),
        )?;
        let empty = (Replacements::new(), WidenedRules::new());
        let (replacements, widened) = self
            .accepted
            .as_ref()
            .map_or((&empty.0, &empty.1), |variant| (&variant.replacements, &variant.widened));
        Some(closed.table_with(&complete.name, replacements, widened, None, &mut VirtualHostCache::default()))
    }

    fn take_report(&mut self) -> Option<DroppedRulesReport> {
        let dropped = self.unreported()?;
        let rule = |(id, dropped): (&RuleId, &RejectedRule)| DroppedRule {
            rule: id.clone(),
            message: Arc::clone(&dropped.message),
        };
        Some(DroppedRulesReport {
            rules: dropped.iter().map(rule).collect(),
            for_new_proxy: Arc::new(move || Box::new(RuleSearch::starting_without(dropped.clone()))),
        })
    }

    fn has_dropped_rules(&self) -> bool {
        !self.dropped.is_empty()
    }

    fn retry(&mut self) -> bool {
        let before = self.dropped.len();
        self.dropped.retain(|_, dropped| !is_temporary(&dropped.message));
        let has_changed = self.dropped.len() < before;
        if has_changed {
            self.untried.retain(|id| self.dropped.contains_key(id));
            (self.search, self.being_replaced, self.sent) = (None, None, None);
        }
        has_changed
    }

    fn resume(&mut self, version: Option<&str>) {
        let RuleSearch { accepted, dropped, untried, .. } = mem::take(self);
        let accepted = accepted.filter(|accepted| Some(&*accepted.resource.version) == version);
        *self = RuleSearch { accepted, dropped, untried, ..RuleSearch::default() };
    }
}

impl Variant {
    /// The rules of this variant.
    fn rules(&self) -> BTreeMap<RuleId, RuleVersions> {
        let with_replacement = |(id, versions): (&RuleId, RuleVersions)| {
            (id.clone(), self.replacements.get(id).cloned().unwrap_or(versions))
        };
        self.source.rules().into_iter().map(with_replacement).collect()
    }
}
