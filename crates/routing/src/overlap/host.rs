//! Tracks the route matches of one host, and finds those that lose their requests to an equal match of another route.
//! Overlaps between matches that are not equal are left to `PathIndex`, which compares different namespaces.
//!
//! A *claim* is one match of a route, ordered by precedence. To *judge* a claim is to work out what it loses.
//!
//! Each index is built only once it is needed: most hosts have one route, and nearly all have one namespace.

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use portcullis_model::Route;

use super::claim::{Claim, Scope};
use super::example::Example;
use super::paths::{PathChange, PathIndex};
use super::{Overlap, OverlapKind};
use crate::match_key::MatchKey;

/// What a match loses now. It replaces earlier verdicts on that match.
pub(super) struct Verdict {
    pub(super) claim: Arc<Claim>,
    /// `None` if the match loses nothing.
    pub(super) overlap: Option<Overlap>,
}

/// The routes of one host.
#[derive(Default)]
pub(super) enum Host {
    #[default]
    Empty,
    /// A single route, which has nobody to lose to.
    Sole(Arc<Route>),
    Several(Box<Matches>),
}

impl Host {
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Host::Empty => true,
            Host::Sole(_) => false,
            Host::Several(matches) => matches.route_count == 0,
        }
    }

    /// Removes and adds routes, and judges the matches that this may affect.
    pub(super) fn update(
        &mut self,
        scope: Scope<'_>,
        gone: &[&Arc<Route>],
        new: &[&Arc<Route>],
    ) -> Vec<Verdict> {
        let kept = match self {
            Host::Several(matches) => return matches.update(scope, gone, new),
            // If any route is gone, it can only be the sole one.
            Host::Sole(route) if gone.is_empty() => Some(&*route),
            Host::Sole(_) | Host::Empty => None,
        };
        let routes: Vec<&Arc<Route>> = kept.into_iter().chain(new.iter().copied()).collect();

        let mut verdicts = Vec::new();
        *self = match routes.as_slice() {
            [] => Host::Empty,
            [route] => Host::Sole(Arc::clone(route)),
            [first, ..] => {
                let mut matches = Matches::new(Arc::clone(&first.origin.namespace));
                verdicts = matches.update(scope, &[], &routes);
                Host::Several(Box::new(matches))
            }
        };
        verdicts
    }
}

/// The matches of a host that has had several routes.
pub(super) struct Matches {
    /// How many routes the host has now.
    route_count: usize,
    /// Groups of equal matches, each in order of precedence. The first of a group, its *winner*, gets all the requests.
    groups: HashMap<MatchKey, BTreeSet<Arc<Claim>>, RandomState>,
    /// The namespace of the first route, to notice when a second namespace arrives.
    first_namespace: Arc<str>,
    /// The index of the groups' winners. `None` until a second namespace has a route.
    path_index: Option<PathIndex>,
}

/// What an update does to a group.
struct GroupChange {
    old_winner: Option<Arc<Claim>>,
    added: Vec<Arc<Claim>>,
}

impl Matches {
    fn new(first_namespace: Arc<str>) -> Matches {
        Matches { route_count: 0, groups: HashMap::default(), first_namespace, path_index: None }
    }

    /// Removes and adds routes, and judges the matches that this may affect.
    #[expect(
        clippy::mutable_key_type,
        reason = "claims are ordered by precedence, not by their patterns' caches"
    )]
    fn update(&mut self, scope: Scope<'_>, gone: &[&Arc<Route>], new: &[&Arc<Route>]) -> Vec<Verdict> {
        self.route_count = (self.route_count + new.len()).saturating_sub(gone.len());

        let mut verdicts = Vec::new();
        let mut changes: HashMap<MatchKey, GroupChange, RandomState> = HashMap::default();

        // Removals come first, so that a new version of a match can take the place of the old one.
        for (routes, is_new) in [(gone, false), (new, true)] {
            for (matched, claim) in routes.iter().flat_map(|route| Claim::all(scope, route)) {
                let key = MatchKey::new(matched);
                let group = self.groups.entry(key.clone()).or_default();
                let unchanged = || GroupChange { old_winner: group.first().cloned(), added: Vec::new() };
                let change = changes.entry(key).or_insert_with(unchanged);

                if is_new {
                    let claim = Arc::new(claim);
                    group.insert(Arc::clone(&claim));
                    change.added.push(claim);
                } else if let Some(claim) = group.take(&claim) {
                    // Withdraw whatever was reported about the removed match.
                    verdicts.push(Verdict { claim, overlap: None });
                }
            }
        }

        let mut winner_changes = PathChange::default();
        for (key, change) in changes {
            self.judge_group(scope, &key, change, &mut winner_changes, &mut verdicts);
        }

        // When a second namespace arrives, the index is created with all winners, not only the changed ones.
        if self.path_index.is_none() && new.iter().any(|route| route.origin.namespace != self.first_namespace)
        {
            let all_winners = self.groups.values().filter_map(BTreeSet::first).cloned().collect();
            winner_changes = PathChange { new: all_winners, ..PathChange::default() };
            self.path_index = Some(PathIndex::default());
        }
        if let Some(path_index) = &mut self.path_index {
            verdicts.extend(path_index.update(scope, &winner_changes));
        }
        verdicts
    }

    /// Judges the matches of a group that has changed, and notes in `winner_changes` what became of its winner. The
    /// matches that were there before are judged again only if the winner has changed.
    fn judge_group(
        &mut self,
        scope: Scope<'_>,
        key: &MatchKey,
        GroupChange { old_winner, added }: GroupChange,
        winner_changes: &mut PathChange,
        verdicts: &mut Vec<Verdict>,
    ) {
        // If the group is missing or empty, all of its matches are gone, and so is its winner.
        let Some(group) = self.groups.get(key) else {
            winner_changes.gone.extend(old_winner);
            return;
        };
        let Some(winner) = group.first() else {
            self.groups.remove(key);
            winner_changes.gone.extend(old_winner);
            return;
        };

        let judge = |claim: &Arc<Claim>| Verdict {
            claim: Arc::clone(claim),
            overlap: loss_to_winner(scope, claim, winner),
        };
        if old_winner.as_ref() == Some(winner) {
            verdicts.extend(added.iter().map(judge));

            // A new version of the winner compares equal to the old one, whose verdict was withdrawn on its removal. So
            // `PathIndex` must judge it again.
            winner_changes.kept.extend(added.into_iter().filter(|claim| claim == winner));
        } else {
            verdicts.extend(group.iter().map(judge));
            winner_changes.gone.extend(old_winner);
            winner_changes.new.push(Arc::clone(winner));
        }
    }
}

/// What a match loses to the winner of its group. `None` if both belong to one route, or the duplicate is deliberate.
fn loss_to_winner(scope: Scope<'_>, claim: &Claim, winner: &Claim) -> Option<Overlap> {
    // Two kinds of duplicate are deliberate within one namespace. Several Ingresses often have the same default backend
    // or host-wide settings, which become rules that come from no path. And a route with a more specific hostname is
    // meant to override the other route.
    let is_pathless_ingress_rule = claim.rule.path_rank().is_some() && claim.ranked_path().is_none();
    let is_deliberate = claim.namespace() == winner.namespace()
        && (is_pathless_ingress_rule || !claim.has_same_hostname_rank(winner));
    if claim.origin() == winner.origin() || is_deliberate {
        return None;
    }

    let example = Example::new(&claim.matched()?.path).path;
    Some(claim.loss_to(winner, scope, OverlapKind::Identical, example))
}
