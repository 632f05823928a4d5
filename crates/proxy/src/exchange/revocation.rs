//! Closes a tunnel, such as a WebSocket, whose request no longer has a route, or lacks a protection that its route has now.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::{RequestHead, TargetForm};
use portcullis_model::{
    Action, AuthorizationRule, BindAddress, CpuLimit, FailureReason, Filter, HostPattern, HostRank, Listener,
    ListenerFilters, Match, OpenRequest, Protections, Route, Rule, WeightedBackend,
};
use portcullis_routing::{Authority, Request, Scheme};

use super::Exchange;
use super::route::{Headers, RouteMatch};
use crate::tables::ServedPort;
use crate::view::Local;
use crate::worker::Worker;

/// How often a tunnel is checked at most within `revoked-client-time`. Endpoints may change many times a second.
const CHECKS_PER_GRACE_PERIOD: u32 = 10;

/// On what terms a request for a tunnel was admitted.
pub(super) struct TunnelAccess {
    worker: Rc<Worker>,
    address: BindAddress,
    /// Two, if a filter has had the route recomputed.
    matches: Vec<MatchedRequest>,
}

/// A request as it was matched to a rule, before that rule's filters changed it.
struct MatchedRequest {
    head: RequestHead,
    scheme: Scheme,
    client: IpAddr,
    /// Whether a trusted proxy has named a client whose address cannot be read. `client` is then that proxy.
    is_client_unknown: bool,
    listener: Local<Listener>,
    route: Arc<Route>,
    rule: Arc<Rule>,
}

impl<D> Exchange<'_, D> {
    /// Records the match of a request that may become a tunnel. In the mesh a route grants nothing, so nothing is revoked.
    #[cold]
    pub(super) fn note_tunnel_match(&mut self, matched: &RouteMatch) {
        let worker = self.ctx.worker;
        let Some(&address) = self.ctx.address().filter(|_| worker.pod.is_none()) else { return };
        let new =
            || Box::new(TunnelAccess { worker: Rc::clone(worker), address, matches: Vec::with_capacity(1) });
        self.filters.tunnel_access.get_or_insert_with(new).matches.push(MatchedRequest {
            head: self.scratch.request.clone(),
            scheme: if self.ctx.client.tls_listener.is_some() { Scheme::Https } else { Scheme::Http },
            client: self.record.client.ip().to_canonical(),
            is_client_unknown: self.record.is_client_unknown,
            listener: matched.listener.clone(),
            route: Arc::clone(matched.entry.route()),
            rule: Arc::clone(matched.entry.rule()),
        });
    }
}

impl TunnelAccess {
    /// Completes when the tunnel must be closed. The grace period lets a route or policy be deleted and created again.
    pub(super) async fn revoked(self) {
        let grace_period = self.worker.shared.options.limits.revoked_client_time;
        loop {
            let changed = self.worker.refreshed.notified();
            if self.first_revoked().is_some() {
                tokio::time::sleep(grace_period).await;
                if let Some(MatchedRequest { rule, client, .. }) = self.first_revoked() {
                    tracing::info!(route = %rule.id.route, %client, "closing a tunnel whose access is revoked");
                    return;
                }
            }
            changed.await;
            tokio::time::sleep(grace_period / CHECKS_PER_GRACE_PERIOD).await;
        }
    }

    fn first_revoked(&self) -> Option<&MatchedRequest> {
        let config = self.worker.config();
        let port = config.port(&self.address);
        // If matching takes too long, a new request would fail too.
        let is_served = |request: &MatchedRequest| {
            port.and_then(|port| CpuLimit::Full.run(|| request.is_served_on(port))) == Some(true)
        };
        self.matches.iter().find(|request| !is_served(request))
    }
}

impl MatchedRequest {
    fn is_served_on(&self, port: &ServedPort) -> bool {
        let Ok(authority) = Authority::parse(text(self.head.authority().unwrap_or_default())) else {
            return false;
        };
        let Some(table) = port.table.listener_for_host(self.scheme, &authority.host) else { return false };
        let headers = Headers(&self.head);
        let request =
            Request::new(&authority.host, self.path(), self.query(), text(self.head.method_name()), &headers);
        let Some(matched) = table.lookup(&request) else { return false };

        let listener = table.listener();
        let rule = matched.entry().rule();
        if matches!(listener.filters, ListenerFilters::Fail(_)) || !self.may_be_served_by(rule) {
            return false;
        }

        // A broader rule that is left after a deletion does not stand for the deleted one, unless it leads to the same place.
        let is_successor = self.is_for_no_more_hosts(listener, matched.entry().route(), &authority.host)
            && rule.matches.get(matched.match_index()).is_some_and(|used| self.had_match(rule, used));
        if !is_successor && !self.has_destination_of(rule) {
            return false;
        }

        let address = if self.is_client_unknown { None } else { Some(self.client) };
        let passed = Protections::of_client(&self.listener, &self.rule, address);
        !Protections::of_client(listener, rule, address).revokes(&passed, self)
    }

    /// Whether the action of the rule that matches now lets the tunnel stay.
    fn may_be_served_by(&self, rule: &Rule) -> bool {
        match &rule.action {
            // A rule from which the route is recomputed need not forward.
            action if *action == self.rule.action => true,
            Action::Forward(_) => true,
            // That is how backends are drained.
            Action::Fail(failure) => {
                matches!(failure.reason, FailureReason::ZeroWeight | FailureReason::NoBackends)
            }
            Action::Redirect(_) | Action::Respond(_) => false,
        }
    }

    /// Whether the listener and the route that match now name the request's host as precisely as the original ones did.
    fn is_for_no_more_hosts(&self, listener: &Listener, route: &Route, host: &str) -> bool {
        listener.hostname.rank() >= self.listener.hostname.rank()
            && host_rank(route, host) >= host_rank(&self.route, host)
    }

    /// Whether the original rule had the match by which `rule` takes the request, in the same namespace.
    fn had_match(&self, rule: &Rule, used: &Match) -> bool {
        // The default backend of an Ingress has the same match as the path `/`.
        let ranks = rule.path_rank().zip(self.rule.path_rank());
        let is_other_ingress_path = ranks.is_some_and(|(new, old)| new.source != old.source);
        rule.id.route.namespace == self.rule.id.route.namespace
            && self.rule.matches.contains(used)
            && !is_other_ingress_path
    }

    /// Whether `rule` sends requests to a port of a backend that the original rule had, with the same rewrites.
    fn has_destination_of(&self, rule: &Rule) -> bool {
        let was_backend = |new: &WeightedBackend| {
            self.rule.backends().iter().any(|old| old.origin == new.origin && old.port == new.port)
        };
        rule.backends().iter().any(|new| new.weight > 0 && was_backend(new))
            && rewrites(rule).eq(rewrites(&self.rule))
    }

    fn path(&self) -> &str {
        if self.head.form() == TargetForm::Authority { "/" } else { text(self.head.path()) }
    }

    fn query(&self) -> &str {
        text(self.head.query().unwrap_or_default())
    }
}

impl OpenRequest for MatchedRequest {
    fn client(&self) -> IpAddr {
        self.client
    }

    fn has_target_of(&self, rule: &AuthorizationRule) -> bool {
        let is_own = |method: &Arc<str>| method.as_bytes().eq_ignore_ascii_case(self.head.method_name());
        (rule.methods.is_empty() || rule.methods.iter().any(is_own))
            && rule.matches_path(self.path(), self.query())
    }

    fn keeps_credential(&self, old: &Filter, new: &Filter) -> bool {
        portcullis_filters::keeps_credential(&self.head, old, new)
    }
}

/// The rank of the most specific of a route's hostnames that matches `host`.
fn host_rank(route: &Route, host: &str) -> Option<HostRank> {
    route.hostnames.iter().filter(|pattern| pattern.matches(host)).map(HostPattern::rank).max()
}

fn rewrites(rule: &Rule) -> impl Iterator<Item = &Filter> {
    rule.filters.iter().filter(|filter| matches!(filter, Filter::Rewrite(_) | Filter::DynamicRewrite(_)))
}

/// A request that has been matched is UTF-8.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_default()
}
