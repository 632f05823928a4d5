//! Finds the routes that lose traffic to other routes of the same listener and host, so that their owners can be told.
//!
//! The route that gets the traffic is the *taker*. A route loses traffic in two cases:
//!
//! - Another route has the same match, and a higher precedence.
//! - A route of another namespace gets some of the requests that this route matches.
//!
//! Two routes are compared only if their hostnames are equal after each is intersected with the listener's hostname.
//! So on a listener for all hosts, a route for `a.example.com` is not reported for taking that host from a route for
//! `*.example.com`: a wildcard is meant to be overridden. On a listener for `a.example.com` the two are compared,
//! because the wildcard route has no other host left there.
//!
//! Read in this order: `claim` (one match with its precedence), `host` (equal matches), `paths` (the search among
//! namespaces), `contender` (whether two matches share a request), `example` (paths of regular expressions).

mod claim;
mod contender;
mod example;
mod host;
mod paths;

use std::cmp::Ordering;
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
    /// Which requests are lost. `None` for an L4 route, which loses whole connections.
    pub requests: Option<LostRequests>,
    /// The route that gets the traffic. If several do, one outside the Gateway's namespace is preferred.
    pub taker: Origin,
    /// Why `taker` gets the traffic.
    pub kind: OverlapKind,
}

/// The match that loses requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LostRequests {
    /// The index of the match's rule within its route.
    pub rule_index: usize,
    /// The index of the match within its rule.
    pub match_index: usize,
    /// If the match comes from a path of an Ingress, that path's text (see [`PathSource`](portcullis_model::PathSource)).
    pub ranked_path: Option<Arc<str>>,
    /// The path of one of the lost requests.
    pub example: String,
}

/// Why a route gets the traffic of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OverlapKind {
    /// The taker has the same hostname and match, and wins the tie. The losing match gets nothing.
    Identical,
    /// The taker has the same hostname, and a different match with higher precedence.
    Match,
    /// The taker's hostname is more specific, although the listener's hostname makes both routes serve the same hosts.
    Hostname,
}

/// Where a route loses traffic: the host, and the indexes of a rule and its match. An L4 route has no indexes.
type LossLocation = (HostPattern, Option<(usize, usize)>);

/// The overlaps among the routes of one listener, kept up to date as it changes.
///
/// The result does not depend on the order of changes. The search among namespaces is bounded, and can miss an overlap.
#[derive(Default)]
pub struct ListenerOverlaps {
    listener: Option<Arc<Listener>>,
    hosts: HashMap<HostPattern, Host, RandomState>,
    /// What each route loses. A route that loses nothing has no entry.
    losses: HashMap<Origin, BTreeMap<LossLocation, Overlap>, RandomState>,
}

/// The routes that an update removes from a host and adds to it.
#[derive(Default)]
struct HostChange<'r> {
    gone: Vec<&'r Arc<Route>>,
    new: Vec<&'r Arc<Route>>,
}

/// An L4 route with one of its hostnames.
struct L4Claim<'r> {
    hostname: &'r HostPattern,
    route: &'r L4Route,
}

impl L4Claim<'_> {
    /// Orders the most specific hostname first, and then the oldest route.
    fn cmp_precedence(&self, other: &Self) -> Ordering {
        let by_hostname = self.hostname.most_specific_first().cmp(&other.hostname.most_specific_first());
        by_hostname.then(self.route.seniority(other.route))
    }
}

impl ListenerOverlaps {
    /// Moves to a new version of the listener, and returns the routes whose overlaps may have changed. HTTP and gRPC
    /// routes for which `is_relevant` is false are ignored; it must be the same function in every call.
    pub fn update(&mut self, listener: &Arc<Listener>, is_relevant: fn(&Origin) -> bool) -> BTreeSet<Origin> {
        let mut changed = BTreeSet::new();
        let mut old = self.listener.replace(Arc::clone(listener));
        if old.as_ref().is_some_and(|old| !can_update_incrementally(old, listener)) {
            // Start afresh, as if there had been no earlier version.
            old = None;
            self.hosts.clear();
            changed.extend(self.losses.drain().map(|(route, _)| route));
        }

        let no_routes = SharedList::new();
        let differences = [
            listener.routes.since(old.as_ref().map_or(&no_routes, |old| &old.routes)),
            listener.grpc_routes.since(old.as_ref().map_or(&no_routes, |old| &old.grpc_routes)),
        ];
        for (host, change) in self.changes_by_host(listener, &differences, is_relevant) {
            let host_routes = self.hosts.entry(host.clone()).or_default();
            let verdicts = host_routes.update(Scope { listener, host }, &change.gone, &change.new);
            if host_routes.is_empty() {
                self.hosts.remove(host);
            }

            // Each verdict says what one match (a claim) now loses, if anything.
            for Verdict { claim, overlap } in verdicts {
                let location = (host.clone(), Some((claim.rule.id.index, claim.match_index)));
                self.record_loss(claim.origin(), location, overlap, &mut changed);
            }
        }

        // L4 routes are compared only after a fresh start. That is enough, because `can_update_incrementally` is false
        // whenever the listener has any.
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

    /// Groups the removed and added routes by the hosts that they serve.
    ///
    /// An edited route is both removed and added. Most edits change no match, only backends or filters, and cannot change
    /// any overlap. Such a route is left out of the result.
    fn changes_by_host<'r>(
        &mut self,
        listener: &'r Listener,
        differences: &'r [Difference<Route>],
        is_relevant: fn(&Origin) -> bool,
    ) -> BTreeMap<&'r HostPattern, HostChange<'r>> {
        let mut changes: BTreeMap<&HostPattern, HostChange<'_>> = BTreeMap::new();
        for Difference { gone, new } in differences {
            for route in gone.iter().filter(|route| is_relevant(&route.origin) && !has_equivalent(new, route))
            {
                for host in served_hosts(listener, route) {
                    changes.entry(host).or_default().gone.push(route);
                }
            }

            for route in new.iter().filter(|route| is_relevant(&route.origin)) {
                let is_equivalent = has_equivalent(gone, route);
                for host in served_hosts(listener, route) {
                    if !is_equivalent {
                        changes.entry(host).or_default().new.push(route);
                    } else if let Some(Host::Sole(sole)) = self.hosts.get_mut(host) {
                        // The matches are the same, so no overlap changes. The host's only route is still replaced by its new
                        // version, so that the old version can be freed.
                        *sole = Arc::clone(route);
                    }
                }
            }
        }
        changes
    }

    /// Records what TLS, TCP and UDP routes lose. All connections of a host go to one route: the one with the most
    /// specific hostname, and then the oldest.
    fn compare_l4_routes(&mut self, listener: &Listener, changed: &mut BTreeSet<Origin>) {
        let mut by_host: BTreeMap<&HostPattern, Vec<L4Claim<'_>>> = BTreeMap::new();
        for route in listener.protocol.l4_routes() {
            for hostname in &route.hostnames {
                if let Some(host) = hostname.meet(&listener.hostname) {
                    by_host.entry(host).or_default().push(L4Claim { hostname, route });
                }
            }
        }

        for (host, mut claims) in by_host {
            claims.sort_by(L4Claim::cmp_precedence);
            let Some(winner) = claims.first() else { continue };

            // A route may lose this host under several of its hostnames, and each `record_loss` overwrites the previous
            // one. Go in reverse, so that the overlap of its most specific hostname is the one that remains.
            for loser in claims.iter().rev().filter(|claim| claim.route.origin != winner.route.origin) {
                let kind = if loser.hostname == winner.hostname {
                    OverlapKind::Identical
                } else if loser.route.origin.namespace != winner.route.origin.namespace {
                    OverlapKind::Hostname
                } else {
                    // Within one namespace, overriding a less specific hostname is deliberate.
                    continue;
                };
                let taker = winner.route.origin.clone();
                let overlap = Overlap { host: host.clone(), requests: None, taker, kind };
                self.record_loss(&loser.route.origin, (host.clone(), None), Some(overlap), changed);
            }
        }
    }

    /// Records what a route loses at one location, or with `None` that it loses nothing there. Adds the route to
    /// `changed` if that differs from what was recorded before.
    fn record_loss(
        &mut self,
        route: &Origin,
        location: LossLocation,
        overlap: Option<Overlap>,
        changed: &mut BTreeSet<Origin>,
    ) {
        let recorded = self.losses.get(route).and_then(|losses| losses.get(&location));
        if recorded == overlap.as_ref() {
            return;
        }
        changed.insert(route.clone());
        let losses = self.losses.entry(route.clone()).or_default();
        match overlap {
            Some(overlap) => losses.insert(location, overlap),
            None => losses.remove(&location),
        };
        if losses.is_empty() {
            self.losses.remove(route);
        }
    }
}

/// Whether the overlaps can be updated from the added and removed HTTP and gRPC routes alone. That requires the same
/// hostname and route order in both versions of the listener, and no L4 routes in either.
fn can_update_incrementally(old: &Listener, new: &Listener) -> bool {
    old.hostname == new.hostname
        && old.route_order == new.route_order
        && old.protocol.l4_routes().is_empty()
        && new.protocol.l4_routes().is_empty()
}

/// The distinct intersections of a route's hostnames with the listener's.
fn served_hosts<'r>(listener: &'r Listener, route: &'r Route) -> impl Iterator<Item = &'r HostPattern> {
    let hosts = route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
    let mut hosts: SmallVec<&HostPattern, 2> = hosts.collect();
    hosts.sort_unstable();
    hosts.dedup();
    hosts.into_iter()
}

/// Whether `routes`, which are sorted by key, have a version of `route` with the same matches and precedence.
fn has_equivalent(routes: &[Arc<Route>], route: &Route) -> bool {
    let Ok(index) = routes.binary_search_by(|other| other.key().cmp(&route.key())) else { return false };
    let Some(other) = routes.get(index) else { return false };

    other.age == route.age
        && other.hostnames == route.hostnames
        && other.rules.len() == route.rules.len()
        && other.rules.iter().zip(&route.rules).all(|(one, other)| have_same_matches(one, other))
}

/// Whether two rules match the same requests with the same precedence. Their filters and backends may differ.
fn have_same_matches(one: &Rule, other: &Rule) -> bool {
    one.id.index == other.id.index
        && one.matches == other.matches
        && one.path_rank() == other.path_rank()
        && one.catch_all() == other.catch_all()
}
