//! Collects the *contenders* of a listener: the route matches that compete for its requests, in the order of their
//! precedence.
//!
//! This is the input to the lint that warns when an unprotected rule takes requests away from a protected one.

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
    /// The number of contenders, including those that the index leaves out as repetitions.
    pub(super) count: usize,
}

/// A match under one hostname of its route.
pub(super) struct Contender<'m> {
    pub(super) ordered: Ordered<'m>,
    /// The hostname as the route has it.
    pub(super) hostname: &'m HostPattern,
    /// The intersection of `hostname` with the listener's.
    pub(super) hosts: &'m HostPattern,
    /// The contender's position in the order of precedence. The smaller wins.
    pub(super) precedence: usize,
    /// Whether the route is attached to a wildcard listener, while a more specific listener gets these hosts. By
    /// Gateway API's listener isolation, the route then gets none of their requests.
    pub(super) is_isolated: bool,
    pub(super) access: Rc<MatchAccess>,
}

/// The protections of a match.
pub(super) struct MatchAccess {
    pub(super) protections: Protections,
    categories: BTreeSet<ProtectionCategory>,
    /// Whether a request can lose a protection if another rule takes it from this match. For a redirect to HTTPS or a
    /// denial, that protection is the redirect or the denial itself.
    pub(super) is_protected: bool,
    /// Whether the match gives access to content. A redirect, an error or a denial does not.
    pub(super) serves_content: bool,
}

impl MatchAccess {
    fn new(listener: &Listener, ordered: &Ordered<'_>) -> MatchAccess {
        let protections = Protections::of_request(listener, ordered.rule);
        let categories = protections.categories();
        let is_closed = protections.access() == Access::Closed;
        let serves_content =
            !is_closed && matches!(ordered.rule.action, Action::Forward(_) | Action::Respond(_));

        let is_protected = if serves_content {
            !categories.is_empty()
        } else if is_closed {
            // The rule denies all its requests. That protects them, unless the rule matches everything: it is then a
            // default, and every other rule is meant to be an exception to it.
            categories.contains(&ProtectionCategory::Denial) && !matches_everything(ordered.matched)
        } else {
            // The rule neither serves content nor denies. Among such rules, only a redirect to HTTPS is a protection.
            categories.contains(&ProtectionCategory::HttpsRedirect)
        };
        MatchAccess { protections, categories, is_protected, serves_content }
    }
}

fn matches_everything(matched: &Match) -> bool {
    Paths::from_match(&matched.path) == Paths::all()
        && matched.method.is_none()
        && matched.headers.is_empty()
        && matched.query.is_empty()
        && matched.cookies.is_empty()
}

impl Contender<'_> {
    /// Whether two contenders have identical protections, as when one policy covers both. This is a shortcut that
    /// avoids the detailed comparison.
    pub(super) fn is_protected_like(&self, other: &Contender<'_>) -> bool {
        self.is_isolated == other.is_isolated
            && self.access.serves_content == other.access.serves_content
            && self.access.categories == other.access.categories
            && self.ordered.rule.conditional_protections().eq(other.ordered.rule.conditional_protections())
    }

    /// Whether two contenders are in the same routing table of the proxy. If so, neither wins by its hostname or by
    /// being a gRPC call, and only their matches decide between them.
    pub(super) fn shares_table_with(&self, other: &Contender<'_>) -> bool {
        self.is_isolated == other.is_isolated
            && self.hostname == other.hostname
            && self.is_grpc_call() == other.is_grpc_call()
    }

    fn is_grpc_call(&self) -> bool {
        matches!(self.ordered.matched.path, PathMatch::Call(_))
    }

    /// Whether this contender can be left out, because an earlier one has the same match and this one has no other
    /// protection to lose. An example is the catch-all 404 that every Ingress for a host generates.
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

/// The contenders of each listener of a port. Listeners on which no request can lose a protection are left out.
pub(super) fn on_port(port: &Port) -> Vec<ListenerContenders<'_>> {
    // A match contends on the listener that gets its hosts, which may be more specific than the one it is attached to.
    let listeners_by_host = ListenersByHost::new(port);
    let mut by_listener: BTreeMap<&ListenerId, (&Listener, Vec<Contender<'_>>)> = BTreeMap::new();
    for listener in &port.listeners {
        for mut contender in attached_to(listener) {
            let more_specific = listeners_by_host.more_specific_than(listener, contender.hosts);
            contender.is_isolated = more_specific.is_some();
            let receiver = more_specific.unwrap_or(listener);
            let (_, contenders) = by_listener.entry(&receiver.id).or_insert_with(|| (receiver, Vec::new()));
            contenders.push(contender);
        }
    }

    let mut indexed = Vec::new();
    for (listener, mut contenders) in by_listener.into_values() {
        // Sort into the order of precedence: isolated matches last, gRPC calls before other matches, and specific
        // hostnames before broad ones. The sort is stable, so the matches of one hostname keep their routing order.
        contenders.sort_by_key(|contender| {
            (contender.is_isolated, Reverse(contender.is_grpc_call()), Reverse(contender.hostname.rank()))
        });
        if may_lose_protection(&contenders) {
            indexed.push(index(listener, contenders));
        }
    }
    indexed
}

/// A contender for each match and hostname of a listener's routes. The callers set `precedence` and `is_isolated`.
fn attached_to(listener: &Listener) -> Vec<Contender<'_>> {
    let mut contenders = Vec::new();
    for ordered in in_order(listener.route_order, listener.routes.iter().chain(&listener.grpc_routes)) {
        let access = Rc::new(MatchAccess::new(listener, &ordered));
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

/// Numbers sorted contenders by their precedence, and indexes them by host.
fn index<'m>(listener: &'m Listener, contenders: Vec<Contender<'m>>) -> ListenerContenders<'m> {
    let count = contenders.len();
    let mut by_host = ByHost::new();
    for (precedence, contender) in contenders.into_iter().enumerate() {
        let index = by_host.entry(contender.hosts.clone()).or_default();
        index.insert_unless(Contender { precedence, ..contender }, Contender::repeats);
    }
    ListenerContenders { listener, by_host, count }
}

/// A cheap test of whether any request can lose a protection among these contenders, which must be in the order of
/// precedence.
///
/// A loss needs a protected contender that is preceded by one that serves content and has different protections.
pub(super) fn may_lose_protection<'c, 'm: 'c>(
    contenders: impl IntoIterator<Item = &'c Contender<'m>>,
) -> bool {
    let mut first_serving: Option<&Contender<'_>> = None;
    // Each contender is only compared with the first serving one. That is enough: once two serving contenders differ
    // from each other (`has_mixed_serving`), any later protected contender must differ from at least one of them.
    let mut has_mixed_serving = false;

    for contender in contenders {
        let differs_from_first = first_serving.is_some_and(|first| !first.is_protected_like(contender));
        if contender.access.is_protected && (differs_from_first || has_mixed_serving) {
            return true;
        }
        if contender.access.serves_content {
            first_serving.get_or_insert(contender);
            has_mixed_serving |= differs_from_first;
        }
    }
    false
}
