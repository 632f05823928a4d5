//! The matches that compete for the requests of a listener, in the order of their precedence.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use portcullis_model::{
    Access, Action, HostPattern, Listener, ListenerId, Match, PathMatch, Port, ProtectionCategory,
    Protections, Rule,
};
use portcullis_routing::{Ordered, in_order};

use crate::lint::hostnames::ListenersByHost;
use crate::samples::{ByHost, Indexed, Paths};

/// The matches for the hosts that one listener gets.
pub(super) struct ListenerContenders<'m> {
    pub(super) listener: &'m Listener,
    pub(super) by_host: ByHost<'m, Contender<'m>>,
    pub(super) count: usize,
}

/// A match under one hostname of its route.
pub(super) struct Contender<'m> {
    pub(super) ordered: Ordered<'m>,
    /// The route's own.
    pub(super) hostname: &'m HostPattern,
    /// Its intersection with the listener's.
    pub(super) hosts: &'m HostPattern,
    /// The smaller wins.
    pub(super) precedence: usize,
    /// Whether its route is attached to a broader listener, and so gets none of these requests.
    pub(super) is_isolated: bool,
    pub(super) access: Rc<MatchAccess>,
}

/// The protections of a match.
pub(super) struct MatchAccess {
    pub(super) protections: Protections,
    categories: BTreeSet<ProtectionCategory>,
    /// Whether a request that goes elsewhere can lose a protection.
    pub(super) is_protected: bool,
    /// Whether it can expose anything. A redirect or an error cannot.
    pub(super) serves: bool,
}

impl MatchAccess {
    fn of(listener: &Listener, ordered: &Ordered<'_>) -> MatchAccess {
        let protections = Protections::of_request(listener, ordered.rule);
        let categories = protections.categories();
        let is_closed = protections.access() == Access::Closed;
        let serves = !is_closed && matches!(ordered.rule.action, Action::Forward(_) | Action::Respond(_));
        let is_protected = if serves {
            !categories.is_empty()
        } else if is_closed {
            // A denial of everything is a default, from which every other rule is meant to be an exception.
            categories.contains(&ProtectionCategory::Denial) && !matches_everything(ordered.matched)
        } else {
            categories.contains(&ProtectionCategory::HttpsRedirect)
        };
        MatchAccess { protections, categories, is_protected, serves }
    }
}

fn matches_everything(matched: &Match) -> bool {
    Paths::of(&matched.path) == Paths::all()
        && matched.method.is_none()
        && matched.headers.is_empty()
        && matched.query.is_empty()
        && matched.cookies.is_empty()
}

impl Contender<'_> {
    /// Whether both have the very same protections, as under one policy. This spares comparing them.
    pub(super) fn is_protected_like(&self, other: &Contender<'_>) -> bool {
        self.is_isolated == other.is_isolated
            && self.access.serves == other.access.serves
            && self.access.categories == other.access.categories
            && self.ordered.rule.conditional_protections().eq(other.ordered.rule.conditional_protections())
    }

    /// Whether only the ranks of their matches decide between both.
    pub(super) fn shares_table_with(&self, other: &Contender<'_>) -> bool {
        let is_call = |one: &Contender<'_>| matches!(one.ordered.matched.path, PathMatch::Call(_));
        self.is_isolated == other.is_isolated
            && self.hostname == other.hostname
            && is_call(self) == is_call(other)
    }

    /// Whether it adds nothing to an earlier one, like the 404 that each Ingress has for its host.
    fn repeats(&self, earlier: &Contender<'_>) -> bool {
        self.ordered.matched == earlier.ordered.matched
            && (!self.access.is_protected || self.is_protected_like(earlier))
    }
}

impl<'m> Indexed<'m> for Contender<'m> {
    fn matched(&self) -> Option<(&'m Rule, &'m Match)> {
        Some((&**self.ordered.rule, self.ordered.matched))
    }

    fn is_selected(&self) -> bool {
        self.access.is_protected
    }
}

/// Leaves out the listeners on which no request can lose a protection.
pub(super) fn of_port(port: &Port) -> Vec<ListenerContenders<'_>> {
    let listeners = ListenersByHost::new(port);
    let mut by_listener: BTreeMap<&ListenerId, (&Listener, Vec<Contender<'_>>)> = BTreeMap::new();
    for listener in &port.listeners {
        for mut contender in attached_to(listener) {
            let other = listeners.instead_of(listener, contender.hosts);
            contender.is_isolated = other.is_some();
            let receiver = other.unwrap_or(listener);
            by_listener.entry(&receiver.id).or_insert_with(|| (receiver, Vec::new())).1.push(contender);
        }
    }
    let indexed = by_listener.into_values().filter_map(|(listener, mut contenders)| {
        // The sort is stable, so this keeps the order within a hostname.
        contenders.sort_by_key(|contender| {
            let is_call = matches!(contender.ordered.matched.path, PathMatch::Call(_));
            (contender.is_isolated, Reverse(is_call), Reverse(contender.hostname.rank()))
        });
        may_lose_protection(&contenders).then(|| index(listener, contenders))
    });
    indexed.collect()
}

fn attached_to(listener: &Listener) -> Vec<Contender<'_>> {
    let mut contenders = Vec::new();
    for ordered in in_order(listener.route_order, listener.routes.iter().chain(&listener.grpc_routes)) {
        let access = Rc::new(MatchAccess::of(listener, &ordered));
        for hostname in &ordered.route.hostnames {
            let Some(hosts) = hostname.meet(&listener.hostname) else { continue };
            let access = Rc::clone(&access);
            contenders.push(Contender {
                ordered,
                hostname,
                hosts,
                precedence: 0,
                is_isolated: false,
                access,
            });
        }
    }
    contenders
}

fn index<'m>(listener: &'m Listener, contenders: Vec<Contender<'m>>) -> ListenerContenders<'m> {
    let count = contenders.len();
    let mut by_host = ByHost::new();
    for (precedence, contender) in contenders.into_iter().enumerate() {
        let index = by_host.entry(contender.hosts.clone()).or_default();
        index.insert_unless(Contender { precedence, ..contender }, Contender::repeats);
    }
    ListenerContenders { listener, by_host, count }
}

/// Whether, of contenders in the order of precedence, one that serves precedes a protected one with other protections.
pub(super) fn may_lose_protection<'c, 'm: 'c>(
    contenders: impl IntoIterator<Item = &'c Contender<'m>>,
) -> bool {
    let mut first_serving: Option<&Contender<'_>> = None;
    let mut serving_differ = false;
    for contender in contenders {
        let differs = first_serving.is_some_and(|first| !first.is_protected_like(contender));
        if contender.access.is_protected && (differs || serving_differ) {
            return true;
        }
        if contender.access.serves {
            first_serving.get_or_insert(contender);
            serving_differ |= differs;
        }
    }
    false
}
