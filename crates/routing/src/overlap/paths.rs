//! Finds the matches that lose requests to another namespace, on a host that several namespaces share.
//!
//! The *stem* of a match is the text that all of its paths start with. Two matches can share a path only if one stem
//! starts with the other. The index sorts matches by stem, so the rivals of a match are in two places:
//!
//! - *Below* it are the matches with the same stem, or a longer one that starts with it. They form one range.
//! - *Above* it are the matches with a shorter stem that its own starts with. There are few such stems.
//!
//! A match *precedes* another if it has the higher precedence. To *judge* a match is to search for a match of another
//! namespace that gets some of its requests, and the result is its *verdict*. The verdict depends only on the matches
//! below it, and on those above that precede it. Each verdict takes a bounded number of steps.
//!
//! A *run* is a sequence of neighbours in the index that are all of one namespace. A search skips a whole run of the
//! judged match's own namespace in one step.
//!
//! A match appears here as a `Claim`, which is ordered by precedence, and as a `Contender`, which adds its stem.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::from_fn;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::claim::{Claim, Scope};
use super::contender::{Contender, Stem, stem};
use super::host::Verdict;
use super::{Overlap, OverlapKind};

/// How many matches of one stem are judged. Those with the lowest precedence are chosen, because they are the broadest.
const MAX_JUDGED_PER_STEM: usize = 16;
/// How many matches above a match are compared with it. A run of its own namespace counts as one.
const MAX_COMPARED_ABOVE: usize = 16;
/// How many matches below a match are compared with it. A run of its own namespace counts as one.
const MAX_COMPARED_BELOW: usize = 64;
/// How many times the judging of one match checks whether a third match gets a request that it shares with a rival.
/// After that, the rival is assumed to get the request.
const MAX_THIRD_MATCH_LOOKUPS: usize = 8;

/// A position in the index: a stem, and a match with that stem. With `None`, it lies before all of the stem's matches.
type Position = (Stem, Option<Arc<Claim>>);

/// Matches that join and leave the index.
#[derive(Default)]
pub(super) struct PathChange {
    pub(super) gone: Vec<Arc<Claim>>,
    pub(super) new: Vec<Arc<Claim>>,
    /// Matches that stay in the index, and need their verdict again.
    pub(super) kept: Vec<Arc<Claim>>,
}

/// The competing matches of one host, in two orders.
#[derive(Default)]
pub(super) struct PathIndex {
    by_stem: BTreeMap<Position, Arc<Contender>>,
    by_precedence: BTreeMap<Arc<Claim>, Arc<Contender>>,
    /// The first match of each run, that is, each match that does not follow one of its own namespace in `by_stem`.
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
        let indexed = |claim: &Arc<Claim>| self.by_precedence.get(claim).cloned();
        let gone: Vec<Arc<Contender>> = change.gone.iter().filter_map(indexed).collect();
        let new: Vec<Arc<Contender>> = change.new.iter().filter_map(Contender::new).map(Arc::new).collect();

        // For each stem that changes, the removed or added match with the highest precedence.
        let mut changed: BTreeMap<&Stem, &Arc<Claim>> = BTreeMap::new();
        for contender in gone.iter().chain(&new) {
            let best_changed = changed.entry(&contender.stem).or_insert(&contender.claim);
            *best_changed = (*best_changed).min(&contender.claim);
        }

        let were_judged: Vec<_> =
            changed.keys().flat_map(|stem| self.contenders_to_judge(stem)).cloned().collect();
        for contender in &gone {
            self.remove(contender);
        }
        for contender in &new {
            self.insert(contender);
        }

        // Only some matches of a stem are judged, so an added match can push out one that was judged before. Withdraw
        // the old verdicts of all matches that remain in the index. Those that are still judged get a new verdict further
        // down, which replaces the withdrawal.
        let mut verdicts = Vec::new();
        for contender in &were_judged {
            let is_still_indexed = self
                .by_precedence
                .get(&contender.claim)
                .is_some_and(|current| Arc::ptr_eq(current, contender));
            if is_still_indexed {
                verdicts.push(Verdict { claim: Arc::clone(&contender.claim), overlap: None });
            }
        }

        // Judge every stem whose verdicts can depend on a changed match.
        let kept = change.kept.iter().filter_map(|claim| self.by_precedence.get(claim));
        let mut stems: BTreeSet<&Stem> = kept.map(|contender| &contender.stem).collect();
        for (stem, best_changed) in changed {
            stems.extend(self.stems_above(stem));
            stems.extend(self.stems_preceded_below(stem, best_changed));
            stems.insert(stem);
        }
        for loser in stems.into_iter().flat_map(|stem| self.contenders_to_judge(stem)) {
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

    /// Corrects `run_starts` after an insertion or removal at `changed`. Only the first two matches from there on can
    /// have a new neighbour before them: the inserted match, and the one after it.
    fn mark_runs_from(&mut self, changed: &Position) {
        let mut previous =
            self.by_stem.range(..changed).next_back().map(|(_, other)| other.claim.namespace());
        for (position, contender) in self.by_stem.range(changed..).take(2) {
            let namespace = contender.claim.namespace();
            if previous == Some(namespace) {
                self.run_starts.remove(position);
            } else {
                self.run_starts.insert(position.clone());
            }
            previous = Some(namespace);
        }
    }

    /// The matches of a stem that get a verdict: the `MAX_JUDGED_PER_STEM` with the lowest precedence.
    fn contenders_to_judge(&self, stem: &Stem) -> impl Iterator<Item = &Arc<Contender>> + use<'_> {
        let all = self.by_stem.range((Arc::clone(stem), None)..(successor(stem), None));
        all.rev().take(MAX_JUDGED_PER_STEM).map(|(_, contender)| contender)
    }

    /// The shorter stems in the index that `stem` starts with, the longest first.
    fn stems_above(&self, stem: &Stem) -> Vec<&Stem> {
        let mut above = Vec::new();

        // Walk backwards through the index. Each step looks at the last stem before `bound`.
        let mut bound = Arc::clone(stem);
        while let Some(((earlier, _), _)) = self.by_stem.range(..(bound, None)).next_back() {
            let common_len = earlier.iter().zip(stem.iter()).take_while(|(one, other)| one == other).count();
            if common_len == earlier.len() {
                above.push(earlier);
                bound = Arc::clone(earlier);
            } else {
                // `earlier` is not a prefix of `stem`. Any remaining prefix of `stem` is no longer than the text that the
                // two have in common, so skip back to that text.
                bound = successor(earlier.get(..common_len).unwrap_or_default());
            }
        }
        above
    }

    /// The stems below `stem` that have a match which `claim` precedes, and which can therefore lose to it. The result
    /// may repeat a stem, and may include `stem` itself.
    fn stems_preceded_below(&self, stem: &Stem, claim: &Arc<Claim>) -> Vec<&Stem> {
        let after_stem = self.by_stem.range((successor(stem), None)..).map(|(_, contender)| contender);
        let below = after_stem.take_while(|contender| contender.stem.starts_with(stem));
        let later = self.by_precedence.range::<Arc<Claim>, _>(claim..).map(|(_, contender)| contender);

        // The wanted matches are those in both lists, so filtering either list would find them all. For `/`, `below` is
        // long and `later` is short. For a long path it is the reverse. We do not know which is shorter, so read both
        // only as far as the shorter one goes.
        let shorter_len = below.clone().zip(later.clone()).count();
        let both = below.take(shorter_len).chain(later.take(shorter_len));
        let preceded = both.filter(|other| other.stem.starts_with(stem) && other.claim >= *claim);
        preceded.map(|contender| &contender.stem).collect()
    }

    /// The matches in index order, starting at `stem`. A run of a `skipped` namespace yields only its first match, so
    /// that callers can count it as one step and can stop at it.
    fn scan<'i>(&'i self, stem: &Stem, skipped: &'i [&str]) -> impl Iterator<Item = &'i Contender> + use<'i> {
        let mut rest = self.by_stem.range((Arc::clone(stem), None)..);
        from_fn(move || {
            let (position, contender) = rest.next()?;
            if skipped.contains(&contender.claim.namespace()) {
                let next_run = self.run_starts.range::<Position, _>((Excluded(position), Unbounded)).next();
                rest = next_run.map_or_default(|start| self.by_stem.range::<Position, _>(start..));
            }
            Some(&**contender)
        })
    }

    /// The matches of these stems that precede `claim`, up to `MAX_COMPARED_ABOVE`. See `scan` for `skipped`.
    fn preceding<'i>(
        &'i self,
        stems: Vec<&'i Stem>,
        claim: &'i Claim,
        skipped: &'i [&str],
    ) -> impl Iterator<Item = &'i Contender> {
        let preceding_in_stem = move |stem: &'i Stem| {
            self.scan(stem, skipped).take_while(move |other| other.stem == *stem && *other.claim < *claim)
        };
        stems.into_iter().flat_map(preceding_in_stem).take(MAX_COMPARED_ABOVE)
    }

    /// What a match loses to another namespace, if anything.
    fn judge(&self, scope: Scope<'_>, loser: &Contender) -> Option<Overlap> {
        let loser_namespace = loser.claim.namespace();
        let gateway_namespace = &*scope.listener.id.gateway.namespace;

        // If several namespaces take requests, prefer to report one other than the Gateway's own. So skip the Gateway's
        // namespace in the first search, and include it only if that search finds nothing.
        let mut loss = self.find_taker(loser, &[loser_namespace, gateway_namespace]);
        if loss.is_none() && loser_namespace != gateway_namespace {
            loss = self.find_taker(loser, &[loser_namespace]);
        }

        let (taker, path) = loss?;
        Some(loser.claim.loss_to(&taker, scope, OverlapKind::Match, path))
    }

    /// A match outside the `skipped` namespaces that gets a request of `loser`, and the request's path.
    fn find_taker(&self, loser: &Contender, skipped: &[&str]) -> Option<(Arc<Claim>, String)> {
        let is_in_searched_namespace = |other: &Contender| !skipped.contains(&other.claim.namespace());
        let above = self.preceding(self.stems_above(&loser.stem), &loser.claim, skipped);
        let below = self.scan(&loser.stem, skipped).take_while(|other| other.stem.starts_with(&loser.stem));
        let rivals = above.chain(below.take(MAX_COMPARED_BELOW));

        let mut lookups = 0;
        for rival in rivals.filter(|rival| is_in_searched_namespace(rival) && rival.claim < loser.claim) {
            for path in rival.shared_paths(loser) {
                // The rival precedes the loser, but a third match may precede both and get the request.
                lookups += 1;
                let third = if lookups > MAX_THIRD_MATCH_LOOKUPS {
                    None
                } else {
                    self.third_match(&path, [rival, loser])
                };
                match third {
                    None => return Some((Arc::clone(&rival.claim), path)),
                    Some(third) if !skipped.contains(&third.namespace()) => return Some((third, path)),
                    // A third match in a skipped namespace gets the request, so this path shows no loss. Try the next.
                    Some(_) => {}
                }
            }
        }
        None
    }

    /// For the requests for `path` that a rival and a loser both match: the match that gets them instead, if there is
    /// one that precedes the rival.
    fn third_match(&self, path: &str, pair: [&Contender; 2]) -> Option<Arc<Claim>> {
        let [rival, loser] = pair;

        // Collect the stems of all matches that could accept the path. They are the stem that an exact match for the path
        // would have, which ends in `/` and a NUL, and the stems above that one.
        let exact_stem = stem(format!("{path}/\0").as_bytes());
        let mut stems = self.stems_above(&exact_stem);
        stems.insert(0, &exact_stem);

        // `update` judges the loser again only when a stem above or below the loser's changes. So the verdict must not
        // depend on any other stem. The example path of a regular expression can lead to such stems, so drop them.
        stems.retain(|stem| stem.starts_with(&loser.stem) || loser.stem.starts_with(stem));
        let covering = self.preceding(stems, &rival.claim, &[]).filter(|third| third.covers(path, pair));
        covering.map(|third| &third.claim).min().cloned()
    }
}
