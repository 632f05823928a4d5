//! Finds the matches that lose requests to another namespace, on a host that several namespaces share.
//!
//! Matches are sorted by stem, so those that may share a path with one are a range (*below* it: the same stem or a
//! longer one) and the few shorter stems *above* it. A verdict depends only on the matches below, and on those above
//! that precede it. Each takes a bounded number of steps.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::from_fn;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::claim::{Claim, Scope};
use super::contender::{Contender, Stem, stem};
use super::host::Verdict;
use super::{Overlap, OverlapKind};

/// How many matches of one stem are judged: the last by precedence, which are the broadest.
const MAX_JUDGED_PER_STEM: usize = 16;
/// How many matches above and below one are compared with it. A run of its own namespace counts as one.
const MAX_COMPARED_ABOVE: usize = 16;
const MAX_COMPARED_BELOW: usize = 64;
/// How many shared requests of a match are looked up, in case a third match gets them.
const MAX_LOOKUPS: usize = 8;

/// A place in the index. `None` is before all matches of the stem.
type Position = (Stem, Option<Arc<Claim>>);

/// Matches that join and leave the index.
#[derive(Default)]
pub(super) struct PathChange {
    pub(super) gone: Vec<Arc<Claim>>,
    pub(super) new: Vec<Arc<Claim>>,
    /// These stay, and need their verdict again.
    pub(super) kept: Vec<Arc<Claim>>,
}

#[derive(Default)]
pub(super) struct PathIndex {
    by_stem: BTreeMap<Position, Arc<Contender>>,
    by_precedence: BTreeMap<Arc<Claim>, Arc<Contender>>,
    /// The matches whose predecessor in `by_stem` is of another namespace. They let a search skip a namespace.
    run_starts: BTreeSet<Position>,
}

fn position(contender: &Contender) -> Position {
    (Arc::clone(&contender.stem), Some(Arc::clone(&contender.claim)))
}

/// The smallest stem that is greater than this one.
fn successor(stem: &[u8]) -> Stem {
    stem.iter().copied().chain([0]).collect()
}

impl PathIndex {
    /// Applies a change, and judges the matches that it may affect.
    pub(super) fn update(&mut self, scope: Scope<'_>, change: &PathChange) -> Vec<Verdict> {
        let known = |claim: &Arc<Claim>| self.by_precedence.get(claim).cloned();
        let gone: Vec<Arc<Contender>> = change.gone.iter().filter_map(known).collect();
        let new: Vec<Arc<Contender>> = change.new.iter().filter_map(Contender::new).map(Arc::new).collect();
        // For each stem that changes, the change with the highest precedence.
        let mut changed: BTreeMap<&Stem, &Arc<Claim>> = BTreeMap::new();
        for contender in gone.iter().chain(&new) {
            let first = changed.entry(&contender.stem).or_insert(&contender.claim);
            *first = (*first).min(&contender.claim);
        }
        let were_judged: Vec<_> = changed.keys().flat_map(|stem| self.judged(stem)).cloned().collect();
        gone.iter().for_each(|contender| self.remove(contender));
        new.iter().for_each(|contender| self.insert(contender));

        // A match that stays may drop out of those that are judged.
        let stays = |old: &&Arc<Contender>| {
            self.by_precedence.get(&old.claim).is_some_and(|now| Arc::ptr_eq(now, old))
        };
        let clear =
            |contender: &Arc<Contender>| Verdict { claim: Arc::clone(&contender.claim), overlap: None };
        let mut verdicts: Vec<Verdict> = were_judged.iter().filter(stays).map(clear).collect();
        let kept = change.kept.iter().filter_map(|claim| self.by_precedence.get(claim));
        let mut stems: BTreeSet<&Stem> = kept.map(|contender| &contender.stem).collect();
        for (stem, first) in changed {
            stems.extend(self.stems_above(stem));
            stems.extend(self.stems_preceded_below(stem, first));
            stems.insert(stem);
        }
        for loser in stems.into_iter().flat_map(|stem| self.judged(stem)) {
            verdicts.push(Verdict { claim: Arc::clone(&loser.claim), overlap: self.judge(scope, loser) });
        }
        verdicts
    }

    fn insert(&mut self, contender: &Arc<Contender>) {
        let position = position(contender);
        self.by_precedence.insert(Arc::clone(&contender.claim), Arc::clone(contender));
        self.by_stem.insert(position.clone(), Arc::clone(contender));
        self.mark_runs_from(&position);
    }

    fn remove(&mut self, contender: &Contender) {
        let position = position(contender);
        self.by_precedence.remove(&contender.claim);
        self.by_stem.remove(&position);
        self.run_starts.remove(&position);
        self.mark_runs_from(&position);
    }

    /// Corrects `run_starts` for the two matches whose predecessor a change here can have replaced.
    fn mark_runs_from(&mut self, changed: &Position) {
        let mut previous =
            self.by_stem.range(..changed).next_back().map(|(_, other)| other.claim.namespace());
        for (position, contender) in self.by_stem.range(changed..).take(2) {
            let namespace = contender.claim.namespace();
            if previous.replace(namespace) == Some(namespace) {
                self.run_starts.remove(position);
            } else {
                self.run_starts.insert(position.clone());
            }
        }
    }

    /// The matches of a stem that get a verdict.
    fn judged(&self, stem: &Stem) -> impl Iterator<Item = &Arc<Contender>> + use<'_> {
        let all = self.by_stem.range((Arc::clone(stem), None)..(successor(stem), None));
        all.rev().take(MAX_JUDGED_PER_STEM).map(|(_, contender)| contender)
    }

    /// The shorter stems that this one starts with, the longest first.
    fn stems_above(&self, stem: &Stem) -> Vec<&Stem> {
        let mut above = Vec::new();
        let mut bound = Arc::clone(stem);
        while let Some(((before, _), _)) = self.by_stem.range(..(bound, None)).next_back() {
            let shared = before.iter().zip(stem.iter()).take_while(|(one, other)| one == other).count();
            if shared == before.len() {
                above.push(before);
                bound = Arc::clone(before);
            } else {
                // The next one is no longer than what these two share.
                bound = successor(before.get(..shared).unwrap_or_default());
            }
        }
        above
    }

    /// The longer stems below one that have a match which a claim precedes.
    fn stems_preceded_below(&self, stem: &Stem, claim: &Arc<Claim>) -> Vec<&Stem> {
        let after_stem = self.by_stem.range((successor(stem), None)..).map(|(_, contender)| contender);
        let below = after_stem.take_while(|contender| contender.stem.starts_with(stem));
        let later = self.by_precedence.range::<Arc<Claim>, _>(claim..).map(|(_, contender)| contender);
        // Either list has them all. For `/` the first is long and the second short, and for a long path the reverse.
        let shorter = below.clone().zip(later.clone()).count();
        let both = below.take(shorter).chain(later.take(shorter));
        let preceded = both.filter(|other| other.stem.starts_with(stem) && other.claim >= *claim);
        preceded.map(|contender| &contender.stem).collect()
    }

    /// The matches from a stem on. Of a run of matches of a `skipped` namespace, only the first is there.
    fn scan<'i>(&'i self, stem: &Stem, skipped: &'i [&str]) -> impl Iterator<Item = &'i Contender> + use<'i> {
        let mut rest = self.by_stem.range((Arc::clone(stem), None)..);
        from_fn(move || {
            let (position, contender) = rest.next()?;
            if skipped.contains(&contender.claim.namespace()) {
                let next_run = self.run_starts.range::<Position, _>((Excluded(position), Unbounded)).next();
                rest = next_run.map(|start| self.by_stem.range::<Position, _>(start..)).unwrap_or_default();
            }
            Some(&**contender)
        })
    }

    /// The matches of these stems that precede a claim.
    fn preceding<'i>(
        &'i self,
        stems: Vec<&'i Stem>,
        claim: &'i Claim,
        skipped: &'i [&str],
    ) -> impl Iterator<Item = &'i Contender> {
        let of_stem = move |stem: &'i Stem| {
            self.scan(stem, skipped).take_while(move |other| other.stem == *stem && *other.claim < *claim)
        };
        stems.into_iter().flat_map(of_stem).take(MAX_COMPARED_ABOVE)
    }

    fn judge(&self, scope: Scope<'_>, loser: &Contender) -> Option<Overlap> {
        let own = loser.claim.namespace();
        // What the Gateway's namespace takes must not hide what a third one does.
        let gateways = &*scope.listener.id.gateway.namespace;
        let mut taking = self.find_taker(loser, &[own, gateways]);
        if taking.is_none() && own != gateways {
            taking = self.find_taker(loser, &[own]);
        }
        taking.map(|(taker, path)| loser.claim.loss_to(&taker, scope, OverlapKind::Match, path))
    }

    /// A match outside the `skipped` namespaces that gets a request of `loser`, and the request's path.
    fn find_taker(&self, loser: &Contender, skipped: &[&str]) -> Option<(Arc<Claim>, String)> {
        let is_foreign = |other: &Contender| !skipped.contains(&other.claim.namespace());
        let above = self.preceding(self.stems_above(&loser.stem), &loser.claim, skipped);
        let below = self.scan(&loser.stem, skipped).take_while(|other| other.stem.starts_with(&loser.stem));
        let rivals = above.chain(below.take(MAX_COMPARED_BELOW));
        let mut lookups = 0;
        for rival in rivals.filter(|rival| is_foreign(rival) && rival.claim < loser.claim) {
            for path in rival.shared_paths(loser) {
                lookups += 1;
                let third =
                    if lookups > MAX_LOOKUPS { None } else { self.third_match(&path, [rival, loser]) };
                if third.as_ref().is_none_or(|third| !skipped.contains(&third.namespace())) {
                    return Some((third.unwrap_or_else(|| Arc::clone(&rival.claim)), path));
                }
            }
        }
        None
    }

    /// The match that gets a path's requests for both of a pair, if it is not the pair's first.
    fn third_match(&self, path: &str, pair: [&Contender; 2]) -> Option<Arc<Claim>> {
        let [rival, loser] = pair;
        let of_path = stem(format!("{path}/\0").as_bytes());
        let mut stems = self.stems_above(&of_path);
        stems.insert(0, &of_path);
        // The example of an expression may lie outside what a verdict depends on.
        stems.retain(|stem| stem.starts_with(&loser.stem) || loser.stem.starts_with(stem));
        let covering = self.preceding(stems, &rival.claim, &[]).filter(|third| third.covers(path, pair));
        covering.map(|third| &third.claim).min().cloned()
    }
}
