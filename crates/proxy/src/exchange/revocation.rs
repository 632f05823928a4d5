//! Closes a tunnel, such as a WebSocket, whose access has been revoked.
//!
//! A tunnel is authorized once, when it is opened, but may stay open for days. So after each change of the configuration,
//! the request that opened it is routed again. The tunnel is closed if no rule forwards the request any more, if only an
//! unrelated rule does, or if its rule now has a *protection*, such as authentication, that the request has not passed.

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

/// Limits how often a tunnel is checked: at most this many times per grace period, which is the limit
/// `revoked-client-time`. Otherwise there could be many checks a second, because every change of endpoints is a new
/// configuration.
const CHECKS_PER_GRACE_PERIOD: u32 = 10;

/// The request that opened a tunnel and the rules that admitted it, kept to check them against new configurations.
pub(super) struct TunnelAccess {
    worker: Rc<Worker>,
    address: BindAddress,
    /// The request's match. There are two if a filter has had the route recomputed.
    matches: Vec<MatchedRequest>,
}

/// A request as it was matched to a rule, before that rule's filters changed it.
struct MatchedRequest {
    head: RequestHead,
    scheme: Scheme,
    client: IpAddr,
    /// Whether a trusted proxy has named a client whose address cannot be read. `client` is then that proxy's address.
    is_client_unknown: bool,
    listener: Local<Listener>,
    route: Arc<Route>,
    rule: Arc<Rule>,
}

impl<D> Exchange<'_, D> {
    /// Records the match of a request that may become a tunnel. In the mesh nothing is recorded: routes do not grant access
    /// there, so there is nothing to revoke.
    #[cold]
    pub(super) fn note_tunnel_match(&mut self, matched: &RouteMatch) {
        let worker = self.ctx.worker;
        let Some(&address) = self.ctx.address() else { return };
        if worker.pod.is_some() {
            return;
        }

        let access = self.filters.tunnel_access.get_or_insert_with(|| {
            Box::new(TunnelAccess { worker: Rc::clone(worker), address, matches: Vec::with_capacity(1) })
        });
        access.matches.push(MatchedRequest {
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
    /// Completes when the tunnel must be closed. When access is found to be revoked, it is checked again after a grace
    /// period, so that tunnels survive when a route or policy is deleted and created again.
    pub(super) async fn revoked(self) {
        let grace_period = self.worker.shared.options.limits.revoked_client_time;
        loop {
            // Subscribe before checking, so that no change is missed.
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

    /// The first of the matches that the newest configuration no longer serves.
    fn first_revoked(&self) -> Option<&MatchedRequest> {
        let config = self.worker.config();
        let Some(port) = config.port(&self.address) else { return self.matches.first() };

        // A match that exceeds the CPU limit counts as revoked, because a new request would fail too.
        self.matches.iter().find(|request| CpuLimit::Full.run(|| request.is_served_on(port)) != Some(true))
    }
}

impl MatchedRequest {
    /// Whether a new version of the port still serves this request, with no protection that the request has not passed.
    fn is_served_on(&self, port: &ServedPort) -> bool {
        let Ok(authority) = Authority::parse(as_text(self.head.authority().unwrap_or_default())) else {
            return false;
        };
        let Some(table) = port.table.listener_for_host(self.scheme, &authority.host) else { return false };
        let headers = Headers(&self.head);
        let request = Request::new(
            &authority.host,
            self.path(),
            self.query(),
            as_text(self.head.method_name()),
            &headers,
        );
        let Some(matched) = table.lookup(&request) else { return false };

        let listener = table.listener();
        let rule = matched.entry().rule();
        if matches!(listener.filters, ListenerFilters::Fail(_)) || !self.may_be_served_by(rule) {
            return false;
        }

        // Some rule matches, but the original rule may have been deleted, leaving only a broader one such as `/`. That
        // must not keep the tunnel open. So the rule must either be a new version of the original rule, or lead to the
        // same backend.
        let is_new_version_of_rule =
            self.names_host_as_precisely(listener, matched.entry().route(), &authority.host)
                && rule
                    .matches
                    .get(matched.match_index())
                    .is_some_and(|current_match| self.had_match(rule, current_match));
        if !is_new_version_of_rule && !self.has_same_destination(rule) {
            return false;
        }

        let address = if self.is_client_unknown { None } else { Some(self.client) };
        let passed_protections = Protections::of_client(&self.listener, &self.rule, address);
        !Protections::of_client(listener, rule, address).revokes(&passed_protections, self)
    }

    /// Whether the action of the rule that matches now lets the tunnel stay.
    fn may_be_served_by(&self, rule: &Rule) -> bool {
        match &rule.action {
            // The action has not changed. It need not be `Forward`: the request may have matched this rule only until a
            // filter had its route recomputed.
            action if *action == self.rule.action => true,
            Action::Forward(_) => true,
            // Setting all weights to zero, or removing all backends, is how backends are drained. A drain lets open
            // tunnels finish.
            Action::Fail(failure) => {
                matches!(failure.reason, FailureReason::ZeroWeight | FailureReason::NoBackends)
            }
            Action::Redirect(_) | Action::Respond(_) => false,
        }
    }

    /// Whether the listener and the route that match now name the request's host as precisely as the original ones did.
    fn names_host_as_precisely(&self, listener: &Listener, route: &Route, host: &str) -> bool {
        listener.hostname.rank() >= self.listener.hostname.rank()
            && host_rank(route, host) >= host_rank(&self.route, host)
    }

    /// Whether `rule` is in the original rule's namespace, and the original rule also had `current_match`, the match by
    /// which `rule` now takes the request.
    fn had_match(&self, rule: &Rule, current_match: &Match) -> bool {
        // An Ingress's default backend and its path `/` have equal matches, but are different rules. Their source tells
        // them apart.
        let is_other_ingress_path = match (rule.path_rank(), self.rule.path_rank()) {
            (Some(new), Some(old)) => new.source != old.source,
            _ => false,
        };
        rule.id.route.namespace == self.rule.id.route.namespace
            && self.rule.matches.contains(current_match)
            && !is_other_ingress_path
    }

    /// Whether `rule` sends requests to a port of a backend that the original rule had, with the same rewrites.
    fn has_same_destination(&self, rule: &Rule) -> bool {
        let was_backend = |new: &WeightedBackend| {
            self.rule.backends().iter().any(|old| old.origin == new.origin && old.port == new.port)
        };
        rule.backends().iter().any(|new| new.weight > 0 && was_backend(new))
            && rewrites(rule).eq(rewrites(&self.rule))
    }

    /// The path by which the request is routed. A CONNECT request has none, and is routed as `/`.
    fn path(&self) -> &str {
        if self.head.form() == TargetForm::Authority { "/" } else { as_text(self.head.path()) }
    }

    fn query(&self) -> &str {
        as_text(self.head.query().unwrap_or_default())
    }
}

impl OpenRequest for MatchedRequest {
    fn client(&self) -> IpAddr {
        self.client
    }

    /// Whether an authorization rule applies to this request's method and path.
    fn has_target_of(&self, rule: &AuthorizationRule) -> bool {
        let method = self.head.method_name();
        let has_method = rule.methods.is_empty()
            || rule.methods.iter().any(|listed| listed.as_bytes().eq_ignore_ascii_case(method));
        has_method && rule.matches_path(self.path(), self.query())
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

/// A part of the request as text. A request that has been matched is valid UTF-8, so the default is never used.
fn as_text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_default()
}
