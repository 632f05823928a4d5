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

use portcullis_ads::recovery::{DroppedRulesReport, NackOutcome, RouteTableRecovery, RuleIsolation};
use portcullis_ads::{DroppedRule, Resource};
use portcullis_model::{Origin, Rule, RuleId};

use super::bisection::Bisection;
use super::dropped::{Dropped, StandIn, means_the_same, quotes};
use super::fallback;
use crate::routes::{Instead, KnownHosts, Source, WidenedRules, failing};

/// The rules of a table that Envoy rejected.
pub(crate) type DroppedRules = BTreeMap<RuleId, Dropped>;

/// The search state for one table on one Envoy.
#[derive(Default)]
pub(crate) struct Rules {
    /// The complete table that Envoy should have.
    whole: Option<Arc<Resource>>,
    /// The variant that it accepted last.
    taken: Option<Form>,
    /// The variant that was sent last.
    asked: Option<Form>,
    dropped: DroppedRules,
    /// Rules that another Envoy rejected. They are tried once this one is serving without them.
    doubted: Vec<RuleId>,
    search: Option<Bisection<RuleId>>,
    /// The rule last found faulty, while its replacements are being tried.
    replaced: Option<RuleId>,
    /// The error message of the last NACK.
    words: Arc<str>,
    /// The dropped rules as last reported.
    told: DroppedRules,
    /// The cached virtual hosts of the variants.
    hosts: KnownHosts,
}

/// A table with some rules replaced.
#[derive(Clone)]
struct Form {
    source: Arc<Source>,
    instead: Instead,
    widened: WidenedRules,
    resource: Arc<Resource>,
}

impl RouteTableRecovery for Source {
    fn isolation(&self) -> Box<dyn RuleIsolation> {
        Box::new(Rules::default())
    }
}

impl Rules {
    /// Starts without the rules that another Envoy rejected.
    pub(crate) fn doubting(dropped: DroppedRules) -> Rules {
        Rules { doubted: dropped.keys().cloned().collect(), dropped, ..Rules::default() }
    }

    /// Switches to a new table. Dropped rules that have not changed stay dropped.
    fn aim(&mut self, whole: &Arc<Resource>, source: &Source) {
        let rules = LazyCell::new(|| source.rules()); // usually no rule is dropped
        self.dropped
            .retain(|id, dropped| rules.get(id).is_some_and(|rule| means_the_same(rule, &dropped.rule)));
        self.doubted.retain(|id| self.dropped.contains_key(id));
        (self.search, self.replaced, self.asked) = (None, None, None);
        self.whole = Some(Arc::clone(whole));
    }

    fn ask(&mut self, whole: &Arc<Resource>, source: &Arc<Source>) -> Arc<Resource> {
        if let Some(asked) = &self.asked {
            return Arc::clone(&asked.resource);
        }
        let (instead, widened) = self.instead(source);
        let resource = match instead.is_empty() {
            true => {
                self.hosts = KnownHosts::default();
                Arc::clone(whole)
            }
            false => {
                let earlier = self.taken.as_ref().map(|taken| &*taken.source);
                Arc::new(source.table_with(&whole.name, &instead, &widened, earlier, &mut self.hosts))
            }
        };
        self.asked =
            Some(Form { source: Arc::clone(source), instead, widened, resource: Arc::clone(&resource) });
        resource
    }

    /// The replacements for dropped rules and for candidates that are not being tested yet. The latter keep their
    /// old version, unless that lacks a protection of the new one.
    fn instead(&self, source: &Source) -> (Instead, WidenedRules) {
        let dropped = self.dropped.iter().map(|(id, dropped)| (id.clone(), dropped.instead()));
        let mut instead: Instead = dropped.collect();
        let widened = self.dropped.iter().filter(|(_, dropped)| dropped.stand_in == StandIn::Widened);
        let mut widened: WidenedRules = widened.map(|(id, _)| id.clone()).collect();
        let Some(search) = &self.search else { return (instead, widened) };
        let (had, wanted) = (self.taken.as_ref().map(Form::rules).unwrap_or_default(), source.rules());
        let mut wait = |id: &RuleId| {
            let unprotected =
                wanted.get(id).filter(|rule| fallback::protects_more(rule, had.get(id).map(|had| &**had)));
            if unprotected.is_some() || self.taken.as_ref().is_some_and(|taken| taken.widened.contains(id)) {
                widened.insert(id.clone());
            }
            let closed = unprotected.map(|rule| Arc::new(failing(rule, Arc::default())));
            instead.insert(id.clone(), closed.or_else(|| had.get(id).cloned()));
        };
        match self.replaced {
            Some(_) => search.undecided().for_each(&mut wait),
            None => search.waiting().for_each(&mut wait),
        }
        (instead, widened)
    }

    /// Moves on to a rule's next replacement. False if none is left, so the rule was not the cause.
    fn replace(&mut self, id: &RuleId) -> bool {
        let Some(dropped) = self.dropped.get_mut(id) else { return false };
        match dropped.next() {
            Some(next) => dropped.stand_in = next,
            None => drop(self.dropped.remove(id)),
        }
        self.dropped.contains_key(id)
    }

    /// Records that a tested rule is faulty. False if there are no candidates.
    fn blame(&mut self, source: &Source, message: &str) -> bool {
        self.words = message.into();
        let convicted = match &mut self.search {
            Some(search) => search.answer(true),
            None => {
                let suspects = self.suspects(source);
                if suspects.is_empty() {
                    return false;
                }
                let rules = source.rules();
                let is_named = |id: &RuleId| rules.get(id).is_some_and(|rule| quotes(message, rule));
                let (search, convicted) = Bisection::begin(suspects, is_named);
                self.search = Some(search);
                convicted
            }
        };
        self.convict(convicted);
        true
    }

    fn convict(&mut self, convicted: Option<RuleId>) {
        let Some(id) = convicted else { return };
        let source = self.asked.as_ref().map(|asked| &asked.source);
        let Some(rule) = source.and_then(|source| source.rules().get(&id).map(|rule| Arc::clone(rule)))
        else {
            return;
        };
        self.dropped.insert(id.clone(), Dropped::new(&rule, &self.words));
        self.replaced = Some(id);
    }

    /// The rules that Envoy does not have yet, at any position in their route.
    fn suspects(&self, source: &Source) -> Vec<RuleId> {
        let had = self.taken.as_ref().map(Form::rules).unwrap_or_default();
        let mut by_route: HashMap<&Origin, Vec<&Arc<Rule>>> = HashMap::new();
        for (id, rule) in &had {
            by_route.entry(&id.route).or_default().push(rule);
        }
        let is_known = |rule: &Arc<Rule>| {
            let had = by_route.get(&rule.id.route).into_iter().flatten();
            had.into_iter().any(|had| means_the_same(had, rule))
        };
        let rules = source.rules().into_iter();
        let suspects = rules.filter(|(id, rule)| !self.dropped.contains_key(id) && !is_known(rule));
        suspects.map(|(id, _)| id.clone()).collect()
    }

    /// The dropped rules, once the search is over and Envoy serves the result. `None` if already reported.
    pub(crate) fn news(&mut self) -> Option<DroppedRules> {
        let undecided = self.search.is_some() || self.replaced.is_some() || !self.doubted.is_empty();
        let version = |form: &Option<Form>| form.as_ref().map(|form| Arc::clone(&form.resource.version));
        if undecided || version(&self.asked) != version(&self.taken) || self.told == self.dropped {
            return None;
        }
        self.told.clone_from(&self.dropped);
        Some(self.dropped.clone())
    }
}

impl RuleIsolation for Rules {
    fn variant(&mut self, whole: &Arc<Resource>, has: Option<&Arc<str>>) -> Arc<Resource> {
        let Some(source) = &whole.table_recovery::<Source>() else { return Arc::clone(whole) };
        if self.whole.as_ref().is_none_or(|before| before.version != whole.version) {
            self.aim(whole, source);
        }
        loop {
            let form = self.ask(whole, source);
            // A variant that Envoy already has need not be sent.
            if has != Some(&form.version) || !self.ack(&form.version) {
                return form;
            }
        }
    }

    fn ack(&mut self, version: &str) -> bool {
        let Some(asked) = self.asked.as_ref().filter(|asked| *asked.resource.version == *version) else {
            return false;
        };
        self.taken = Some(asked.clone());
        match (self.replaced.take(), &mut self.search) {
            (None, Some(search)) => {
                let convicted = search.answer(false);
                self.convict(convicted);
            }
            (None, None) if !self.doubted.is_empty() => {
                let doubted = mem::take(&mut self.doubted);
                doubted.iter().for_each(|id| drop(self.dropped.remove(id)));
                self.search = Some(Bisection::among(doubted));
            }
            (None, None) => return false,
            (Some(_), _) => {}
        }
        self.search.take_if(|search| search.is_over());
        self.asked = None;
        true
    }

    fn nack(&mut self, refused: &Arc<Resource>, message: &str) -> NackOutcome {
        let (Some(whole), Some(asked)) = (&self.whole, &self.asked) else {
            return NackOutcome::TableRejected(Arc::clone(refused));
        };
        if asked.resource.version != refused.version {
            return NackOutcome::Continue; // that was of an earlier table
        }
        let (whole, source) = (Arc::clone(whole), Arc::clone(&asked.source));
        let goes_on = match self.replaced.clone() {
            Some(id) => self.replace(&id),
            None => self.blame(&source, message),
        };
        self.asked = None;
        if goes_on {
            return NackOutcome::Continue;
        }
        (self.search, self.replaced) = (None, None);
        NackOutcome::TableRejected(whole)
    }

    fn fail_closed(&self) -> Option<Resource> {
        let whole = self.whole.as_ref()?;
        let closed = fallback::table(
            &*whole.table_recovery::<Source>()?,
            self.taken.as_ref().map(|taken| &*taken.source),
        )?;
        let none = (Instead::new(), WidenedRules::new());
        let (instead, widened) =
            self.taken.as_ref().map_or((&none.0, &none.1), |it| (&it.instead, &it.widened));
        Some(closed.table_with(&whole.name, instead, widened, None, &mut KnownHosts::default()))
    }

    fn take_report(&mut self) -> Option<DroppedRulesReport> {
        let dropped = self.news()?;
        let rule = |(id, dropped): (&RuleId, &Dropped)| DroppedRule {
            rule: id.clone(),
            message: Arc::clone(&dropped.message),
        };
        Some(DroppedRulesReport {
            rules: dropped.iter().map(rule).collect(),
            for_new_proxy: Arc::new(move || Box::new(Rules::doubting(dropped.clone()))),
        })
    }

    fn has_dropped_rules(&self) -> bool {
        !self.dropped.is_empty()
    }

    fn resume(&mut self, accepted: Option<&str>) {
        let Rules { taken, dropped, doubted, .. } = mem::take(self);
        let taken = taken.filter(|taken| Some(&*taken.resource.version) == accepted);
        *self = Rules { taken, dropped, doubted, ..Rules::default() };
    }
}

impl Form {
    /// The rules of this variant.
    fn rules(&self) -> BTreeMap<RuleId, Arc<Rule>> {
        let own = |(id, rule): (&RuleId, &Arc<Rule>)| {
            let rule = self.instead.get(id).map_or_else(|| Some(Arc::clone(rule)), Clone::clone);
            Some((id.clone(), rule?))
        };
        self.source.rules().into_iter().filter_map(own).collect()
    }
}
