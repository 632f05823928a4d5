//! Routes that lose traffic to other routes of their listener and host.
//!
//! A route loses to any route that has the same match and precedes it, and to a route of another namespace that gets
//! some of its requests. Routes are compared if they have the same hostname after its intersection with the
//! listener's. So an exact host takes nothing from a wildcard: overriding it is what a wildcard is for.
//!
//! Read in this order: `claim` (a match and its precedence), `host` (equal matches), `paths` (the search among
//! namespaces), `contender` (whether two matches share a request), `example` (paths of regular expressions).

mod claim;
mod contender;
mod example;
mod host;
mod paths;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use portcullis_model::{Difference, HostPattern, L4Route, Listener, Origin, Route, Rule, SharedList};
use smallvec::SmallVec;

use claim::Scope;
use host::{Host, Verdict};

/// Traffic that a route matches and another route gets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Overlap {
    /// The hosts that both routes serve on the listener.
    pub host: HostPattern,
    /// `None` for the connections of an L4 route.
    pub requests: Option<LostRequests>,
    /// The route that gets the traffic. Of several, one outside the Gateway's namespace is preferred.
    pub taker: Origin,
    /// Why it does.
    pub kind: OverlapKind,
}

/// The match that loses requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LostRequests {
    /// The index of its rule.
    pub rule_index: usize,
    /// Its index within the rule.
    pub match_index: usize,
    /// For a path of an Ingress, the text of its [`PathSource`](portcullis_model::PathSource).
    pub ranked_path: Option<Arc<str>>,
    /// The path of one of the requests.
    pub example: String,
}

/// Why a route gets the traffic of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OverlapKind {
    /// It has the same hostname and match, and wins the tie. The other gets nothing.
    Identical,
    /// It has the same hostname, and a different match with higher precedence.
    Match,
    /// Its own hostname is more specific, although the listener's makes both serve the same hosts.
    Hostname,
}

/// A host, and for requests the indexes of a rule and a match.
type Place = (HostPattern, Option<(usize, usize)>);

/// The overlaps among the routes of one listener, kept up to date as it changes.
///
/// The result does not depend on the order of changes. The search among namespaces is bounded, and can miss an overlap.
#[derive(Default)]
pub struct ListenerOverlaps {
    listener: Option<Arc<Listener>>,
    hosts: HashMap<HostPattern, Host, RandomState>,
    losses: HashMap<Origin, BTreeMap<Place, Overlap>, RandomState>,
}

/// The routes that leave and join a host.
#[derive(Default)]
struct HostChange<'r> {
    gone: Vec<&'r Arc<Route>>,
    new: Vec<&'r Arc<Route>>,
}

impl ListenerOverlaps {
    /// Moves to a new version of the listener, and returns the routes whose overlaps may have changed. Routes for which
    /// `counts` is false are ignored; it must be the same in every call.
    pub fn update(&mut self, listener: &Arc<Listener>, counts: fn(&Origin) -> bool) -> BTreeSet<Origin> {
        let mut changed = BTreeSet::new();
        let mut old = self.listener.replace(Arc::clone(listener));
        if old.take_if(|old| !is_incremental(old, listener)).is_some() {
            self.hosts.clear();
            changed.extend(self.losses.drain().map(|(route, _)| route));
        }
        let none = SharedList::new();
        let differences = [
            listener.routes.since(old.as_ref().map_or(&none, |old| &old.routes)),
            listener.grpc_routes.since(old.as_ref().map_or(&none, |old| &old.grpc_routes)),
        ];
        for (host, change) in self.changes_by_host(listener, &differences, counts) {
            let entry = self.hosts.entry(host.clone()).or_default();
            let verdicts = entry.update(Scope { listener, host }, &change.gone, &change.new);
            if entry.is_empty() {
                self.hosts.remove(host);
            }
            for Verdict { claim, overlap } in verdicts {
                let place = (host.clone(), Some((claim.rule.id.index, claim.match_index)));
                self.set(claim.origin(), place, overlap, &mut changed);
            }
        }
        if old.is_none() {
            self.compare_l4_routes(listener, &mut changed);
        }
        changed
    }

    /// What a route loses, ordered by host, rule and match.
    pub fn of(&self, route: &Origin) -> impl Iterator<Item = &Overlap> {
        self.losses.get(route).into_iter().flat_map(BTreeMap::values)
    }

    /// The routes that lose traffic, in no particular order.
    pub fn losers(&self) -> impl Iterator<Item = &Origin> {
        self.losses.keys()
    }

    /// Leaves out the edits that change no match, which are the most frequent.
    fn changes_by_host<'r>(
        &mut self,
        listener: &'r Listener,
        differences: &'r [Difference<Route>],
        counts: fn(&Origin) -> bool,
    ) -> BTreeMap<&'r HostPattern, HostChange<'r>> {
        let mut changes: BTreeMap<&HostPattern, HostChange<'_>> = BTreeMap::new();
        for Difference { gone, new } in differences {
            for route in gone.iter().filter(|route| counts(&route.origin) && !has_equivalent(new, route)) {
                served_hosts(listener, route)
                    .for_each(|host| changes.entry(host).or_default().gone.push(route));
            }
            for route in new.iter().filter(|route| counts(&route.origin)) {
                let is_equivalent = has_equivalent(gone, route);
                for host in served_hosts(listener, route) {
                    if !is_equivalent {
                        changes.entry(host).or_default().new.push(route);
                    } else if let Some(Host::Sole(sole)) = self.hosts.get_mut(host) {
                        *sole = Arc::clone(route); // frees the old version
                    }
                }
            }
        }
        changes
    }

    /// The oldest route of a hostname gets all of its connections.
    fn compare_l4_routes(&mut self, listener: &Listener, changed: &mut BTreeSet<Origin>) {
        let mut by_host: BTreeMap<&HostPattern, Vec<(&HostPattern, &L4Route)>> = BTreeMap::new();
        for route in listener.protocol.l4_routes() {
            for own in &route.hostnames {
                if let Some(host) = own.meet(&listener.hostname) {
                    by_host.entry(host).or_default().push((own, route));
                }
            }
        }
        for (host, mut routes) in by_host {
            routes.sort_by(|(own, route), (other_own, other)| {
                own.most_specific_first().cmp(&other_own.most_specific_first()).then(route.seniority(other))
            });
            let Some((winning, winner)) = routes.first() else { continue };
            // In reverse, so that the most specific of a route's hostnames has the last word.
            for (own, route) in routes.iter().rev().filter(|(_, route)| route.origin != winner.origin) {
                let is_identical = own == winning;
                if is_identical || route.origin.namespace != winner.origin.namespace {
                    let kind = if is_identical { OverlapKind::Identical } else { OverlapKind::Hostname };
                    let taker = winner.origin.clone();
                    let overlap = Overlap { host: host.clone(), requests: None, taker, kind };
                    self.set(&route.origin, (host.clone(), None), Some(overlap), changed);
                }
            }
        }
    }

    fn set(
        &mut self,
        route: &Origin,
        place: Place,
        overlap: Option<Overlap>,
        changed: &mut BTreeSet<Origin>,
    ) {
        if self.losses.get(route).and_then(|losses| losses.get(&place)) == overlap.as_ref() {
            return;
        }
        changed.insert(route.clone());
        let losses = self.losses.entry(route.clone()).or_default();
        match overlap {
            Some(overlap) => losses.insert(place, overlap),
            None => losses.remove(&place),
        };
        if losses.is_empty() {
            self.losses.remove(route);
        }
    }
}

/// Whether the difference between two versions of a listener is all in their lists of HTTP and gRPC routes.
fn is_incremental(old: &Listener, new: &Listener) -> bool {
    old.hostname == new.hostname
        && old.route_order == new.route_order
        && old.protocol.l4_routes().is_empty()
        && new.protocol.l4_routes().is_empty()
}

/// The distinct intersections of a route's hostnames with the listener's.
fn served_hosts<'r>(listener: &'r Listener, route: &'r Route) -> impl Iterator<Item = &'r HostPattern> {
    let hosts = route.hostnames.iter().filter_map(|own| own.meet(&listener.hostname));
    let mut hosts: SmallVec<[&HostPattern; 2]> = hosts.collect();
    hosts.sort_unstable();
    hosts.dedup();
    hosts.into_iter()
}

/// Whether routes that are sorted by key have a version of this one with the same matches and precedence.
fn has_equivalent(routes: &[Arc<Route>], route: &Route) -> bool {
    let position = routes.binary_search_by(|other| other.key().cmp(&route.key()));
    let is_same = |(one, other): (&Arc<Rule>, &Arc<Rule>)| {
        one.id.index == other.id.index
            && one.matches == other.matches
            && one.path_rank() == other.path_rank()
            && one.catch_all() == other.catch_all()
    };
    position.ok().and_then(|index| routes.get(index)).is_some_and(|other| {
        other.age == route.age
            && other.hostnames == route.hostnames
            && other.rules.len() == route.rules.len()
            && other.rules.iter().zip(&route.rules).all(is_same)
    })
}
