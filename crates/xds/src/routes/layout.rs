//! Decides which hostnames of a listener share an Envoy virtual host, to keep the route table small.
//!
//! Envoy searches only one virtual host for a request. So each virtual host holds the matches of its own hostnames, and a
//! copy of the matches that they *inherit* from broader hostnames (`a.example.com` inherits from `*.example.com`).
//!
//! With a virtual host for each hostname, the table's size would be hostnames × inherited matches. Hostnames that share a
//! virtual host need only one copy. So hostnames are added to a virtual host until it has about as many matches of its own
//! as inherited ones (within [`INHERITED_PER_HOST`]).
//!
//! A shared virtual host is a match tree (Envoy's generic matching API). A hostname with a match that no tree can
//! express needs a plain route list, and so a virtual host of its own.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use portcullis_model::{HostPattern, Match, PathMatch};

use super::index::{HostRoutes, Index};
use super::tree;
use crate::limits::{INHERITED_PER_HOST, INHERITED_PER_LISTENER, LIST_COPIES};

/// The virtual hosts of a listener.
pub(super) struct Layout<'i> {
    /// One group for each virtual host, in the order of their first hostnames.
    pub(super) groups: Vec<HostGroup<'i>>,
    /// Whether route lists would exceed [`LIST_COPIES`]. Then no list is used, and matches that need one respond 500.
    pub(super) exceeds_limit: bool,
}

/// The hostnames of one virtual host.
pub(super) struct HostGroup<'i> {
    /// The hostnames, of which there is at least one.
    pub(super) hostnames: Vec<&'i HostPattern>,
    /// The routes for any of the hostnames, the most specific hostname first.
    pub(super) routes: Vec<&'i HostRoutes<'i>>,
    /// Whether the group is a single hostname whose routes must be a list, regardless of their number.
    pub(super) is_list: bool,
}

/// A hostname with the routes that cover it.
struct Host<'i> {
    hostname: &'i HostPattern,
    routes: Vec<&'i HostRoutes<'i>>,
}

impl<'i> Layout<'i> {
    /// The virtual hosts for these hostnames. With `prefers_lists`, all are route lists if the limit allows.
    pub(super) fn new(
        hostnames: impl Iterator<Item = &'i HostPattern>,
        index: &'i Index<'i>,
        prefers_lists: bool,
    ) -> Layout<'i> {
        let hosts = hostnames.map(|hostname| Host { hostname, routes: index.covering(hostname) });
        let (mut lists, mut trees): (Vec<_>, Vec<_>) =
            hosts.partition(|host| prefers_lists || host.needs_list());

        let exceeds_limit = exceeds_list_limit(&lists);
        if exceeds_limit {
            trees.append(&mut lists);
        }

        let mut groups = group_hosts(trees);
        groups.extend(lists.into_iter().map(|host| HostGroup { is_list: true, ..HostGroup::new(host) }));
        groups.sort_by_key(|group| group.hostnames.first().copied());
        Layout { groups, exceeds_limit }
    }
}

/// Whether a route list for each of these hosts would copy more than `LIST_COPIES` matches in total.
fn exceeds_list_limit(hosts: &[Host<'_>]) -> bool {
    let mut copies = 0_usize;
    for host in hosts {
        copies = copies.saturating_add(host.list_copies());
        if copies > LIST_COPIES {
            return true;
        }
    }
    false
}

/// Groups hostnames as the module describes. If few matches are inherited in total, each hostname stays alone.
fn group_hosts(mut hosts: Vec<Host<'_>>) -> Vec<HostGroup<'_>> {
    if hosts.iter().map(Host::inherited_matches).sum::<usize>() <= INHERITED_PER_LISTENER {
        return hosts.into_iter().map(HostGroup::new).collect();
    }

    // Sorting by reversed name puts a wildcard directly before the hostnames that it covers. So the later hostnames of a
    // group bring no inherited matches beyond those that the group has already.
    hosts.sort_by_cached_key(|host| tree::reversed(host.hostname));

    let mut hosts = hosts.into_iter();
    let mut groups = Vec::new();
    while let Some(first) = hosts.next() {
        // The group takes further hostnames until their own matches make up for what it inherits.
        let excess = first.inherited_matches().saturating_sub(first.own_matches());
        let mut matches_needed = if excess > INHERITED_PER_HOST { excess } else { 0 };
        let mut group = HostGroup::new(first);
        while matches_needed > 0 {
            let Some(host) = hosts.next() else { break };
            matches_needed = matches_needed.saturating_sub(host.own_matches());
            group.hostnames.push(host.hostname);
            group.routes.extend(host.routes);
        }

        // The hostnames of a group inherit from the same broader ones, which must be listed only once.
        let mut seen = BTreeSet::new();
        group.routes.retain(|routes| seen.insert(routes.hostname));

        // The most specific hostname comes first, because its routes take precedence.
        group.routes.sort_by_cached_key(|routes| Reverse(routes.hostname.rank()));
        groups.push(group);
    }
    groups
}

impl<'i> HostGroup<'i> {
    fn new(host: Host<'i>) -> HostGroup<'i> {
        HostGroup { hostnames: vec![host.hostname], routes: host.routes, is_list: false }
    }
}

impl Host<'_> {
    fn total_matches(&self) -> usize {
        self.routes.iter().map(|routes| routes.matches).sum()
    }

    fn own_matches(&self) -> usize {
        let own_routes = self.routes.first().filter(|routes| routes.hostname == self.hostname);
        own_routes.map_or(0, |routes| routes.matches)
    }

    fn inherited_matches(&self) -> usize {
        self.total_matches() - self.own_matches()
    }

    fn needs_list(&self) -> bool {
        self.routes.iter().any(|routes| routes.needs_list)
    }

    /// An upper bound on the number of matches that are copied into this host's route list.
    ///
    /// The inherited matches are copied once. If any rule has CORS, there are further copies for preflight requests: each
    /// match without CORS that may pass a preflight on to later matches needs a copy of all matches
    /// ([`super::preflights`]).
    fn list_copies(&self) -> usize {
        let rules = || self.routes.iter().flat_map(|routes| routes.routes()).flat_map(|route| &route.rules);
        if rules().all(|rule| rule.cors().is_none()) {
            return self.inherited_matches();
        }

        let matches_without_cors =
            rules().filter(|rule| rule.cors().is_none()).flat_map(|rule| &rule.matches);
        let passing_on = matches_without_cors.filter(|conditions| may_pass_on_preflight(conditions)).count();
        self.inherited_matches().saturating_add(passing_on.saturating_mul(self.total_matches()))
    }
}

/// Whether a match has more conditions than a plain path. A preflight request for its path may then fail those conditions,
/// and go on to later matches.
fn may_pass_on_preflight(conditions: &Match) -> bool {
    matches!(conditions.path, PathMatch::Regex(_))
        || conditions.method.is_some()
        || !conditions.headers.is_empty()
        || !conditions.query.is_empty()
        || !conditions.cookies.is_empty()
}
