//! The set of all protections that a request or a connection must pass, gathered from its listener and its rule. A
//! *protection* is anything that keeps some requests from a backend. These sets tell who has access, and are compared
//! before and after a change to find out whether it exposes a backend.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use super::ProtectionCategory;
use super::backend_tls::{BackendConnections, ClientStream};
use crate::{
    Action, AuthenticationSkip, AuthorizationRules, ClientHeader, ClientMode, ClientNetworks, ClientOptions,
    ClientValidation, Filter, FilterKinds, HostPattern, L4Route, LimitKey, Listener, ListenerFilters,
    ListenerProtocol, Model, Rule, RuleExtras, SkippingClients, WeightedBackend,
};

/// The protections that a request or a connection must pass. The default value is that of a request which matches no
/// rule.
///
/// [`ProtectionComparer`](super::ProtectionComparer) tells whether one set is weaker than another.
#[derive(Clone, Debug, Default)]
pub struct Protections {
    /// The filters of the listener and the rule. Filters that are not protections are included too, because they may
    /// overwrite a header that a client could otherwise forge.
    pub(super) filters: Vec<Filter>,
    /// The rule's filters that the request skips. They are not among `filters`.
    pub(super) skipped: Vec<Filter>,
    /// The networks whose clients skip the authentication filters in `filters`. `None` if there are none, or if the set
    /// is for one client.
    pub(super) skipping: Option<SkippingNetworks>,
    /// The listener's validation of client certificates.
    pub(super) validation: Option<Arc<ClientValidation>>,
    /// The validation of client certificates for the request's host.
    pub(super) host_validation: Option<Arc<ClientValidation>>,
    /// The listener's `ClientOptions`, which include how it finds the client's address and which headers it rewrites.
    pub(super) client: Option<Arc<ClientOptions>>,
    /// The rule's header for the client's address, which replaces the detection in `client`.
    pub(super) client_header: Option<ClientHeader>,
    /// The custom keys, if any, that the per-client rate limits in `filters` count by.
    pub(super) limit_keys: Vec<LimitKey>,
    /// The encryption of the connections to the backends.
    pub(super) backends: BackendConnections,
    /// What the request gets if it passes.
    pub(super) reach: Reach,
    /// Set only for a denial that is carved out of a wider rule, such as a block on `/admin` inside a rule for `/`. These
    /// are the kinds of the wider rule's filters that decide who has access. The request would have to pass those if the
    /// denial were removed.
    pub(super) wider_rule_controls: FilterKinds,
    /// Whether the rule forwards to backends, instead of responding itself.
    pub(super) forwards: bool,
    /// Whether a route limits request bodies. The limit of an Ingress does not count, because every Ingress has one by
    /// default.
    pub(super) has_route_body_limit: bool,
    /// Whether no request passes, for whatever reason.
    is_closed: bool,
    /// Whether the rule is closed on purpose, or because one of its protections cannot be enforced. An invalid rule is
    /// closed, but is not a denial.
    is_denial: bool,
    redirects_to_https: bool,
}

/// The networks whose clients skip authentication.
#[derive(Clone, Debug)]
pub(super) struct SkippingNetworks {
    pub(super) networks: ClientNetworks,
    /// The filters that these clients still have to pass.
    pub(super) remaining: Vec<Filter>,
}

/// What a request gets if it passes its protections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// An error or a redirect, which needs no protection.
    #[default]
    Nothing,
    /// An error, but only because the rule's backends are missing or unusable. The request will get content as soon as
    /// a backend appears.
    MissingBackend,
    /// A backend, or the content of a direct response.
    Content,
}

/// Who has access, from the most clients to the fewest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Everyone.
    Open,
    /// Everyone but those whom a deny list, a snippet or an extension rejects.
    Filtered,
    /// Only clients with a credential, or on an allow list.
    KnownClients,
    /// Nobody.
    Closed,
}

/// Whether a client skips those filters that its rule allows to be skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuthenticationMode {
    Required,
    Skipped,
}

impl Protections {
    /// The protections of the requests that match `rule` on `listener`. They do not yet include
    /// [backend TLS](Self::with_backend_tls).
    #[must_use]
    pub fn of_request(listener: &Listener, rule: &Rule) -> Protections {
        let Ok(extras) = rule.parse_extras() else { return Protections::for_unparsable_rule(listener, rule) };
        let without_skip = || Protections::for_rule(listener, rule, &extras, AuthenticationMode::Required);
        let with_skip = || Protections::for_rule(listener, rule, &extras, AuthenticationMode::Skipped);

        match extras.authentication_skip.as_ref().map(AuthenticationSkip::clients) {
            // If everyone may skip authentication, it protects nothing.
            Some(clients) if clients.is_public() => with_skip(),
            // Clients outside these networks must authenticate, so the result describes those clients. The filters that
            // remain for the clients inside are recorded in `skipping`.
            Some(SkippingClients::Networks(networks)) => {
                let skipping =
                    SkippingNetworks { networks: networks.clone(), remaining: with_skip().filters };
                Protections { skipping: Some(skipping), ..without_skip() }
            }

            // `All` is always public, and so is handled by the first arm.
            Some(SkippingClients::All) | None => without_skip(),
        }
    }

    /// The protections as in [`of_request`](Self::of_request), but for one client. `address` is `None` if the client's
    /// address cannot be read.
    #[must_use]
    #[doc(hidden)]
    pub fn of_client(listener: &Listener, rule: &Rule, address: Option<IpAddr>) -> Protections {
        let Ok(extras) = rule.parse_extras() else { return Protections::for_unparsable_rule(listener, rule) };
        let skips = extras.authentication_skip.as_ref().is_some_and(|skip| skip.clients.contains(address));
        let authentication = if skips { AuthenticationMode::Skipped } else { AuthenticationMode::Required };
        Protections::for_rule(listener, rule, &extras, authentication)
    }

    /// The protections of a rule whose extras cannot be parsed. Both engines respond 500 to all its requests.
    fn for_unparsable_rule(listener: &Listener, rule: &Rule) -> Protections {
        let protections =
            Protections::for_rule(listener, rule, &RuleExtras::default(), AuthenticationMode::Required);
        Protections { is_closed: true, forwards: false, reach: Reach::Nothing, ..protections }
    }

    /// Gathers the protections of a listener and one of its rules.
    fn for_rule(
        listener: &Listener,
        rule: &Rule,
        extras: &RuleExtras,
        authentication: AuthenticationMode,
    ) -> Protections {
        let mut protections = Protections::for_listener(listener);
        match &listener.filters {
            ListenerFilters::Ask(auths) => {
                protections.filters.extend(auths.iter().cloned().map(Filter::Auth));
            }
            ListenerFilters::Fail(_) => protections.add_denial(),
        }
        for filter in rule.filters.iter().chain(common_filters(rule.backends())) {
            if authentication == AuthenticationMode::Skipped && rule.may_skip(filter) {
                protections.skipped.push(filter.clone());
            } else {
                protections.filters.push(filter.clone());
            }
        }

        protections.client_header.clone_from(&extras.client_header);
        protections.limit_keys.clone_from(&extras.limit_keys);

        protections.is_closed |= rule.denies_every_request();
        protections.is_denial |= rule.is_denial();
        protections.forwards = matches!(rule.action, Action::Forward(_));
        protections.has_route_body_limit =
            !rule.handling().limits_bodies_by_default && rule.filters.iter().any(limits_body);

        protections.reach = match &rule.action {
            _ if protections.is_closed => Reach::Nothing,
            Action::Forward(forward) => reach_through(&forward.backends),
            Action::Respond(_) => Reach::Content,
            Action::Redirect(_) | Action::Fail(_) => Reach::Nothing,
        };
        if let (Action::Redirect(redirect), ListenerProtocol::Http) = (&rule.action, &listener.protocol) {
            protections.redirects_to_https = redirect.scheme.as_deref() == Some("https");
        }
        protections
    }

    /// The protections of the connections that go to `route` on `listener`. They do not yet include
    /// [backend TLS](Self::with_backend_tls).
    #[must_use]
    pub fn of_connection(listener: &Listener, route: &L4Route) -> Protections {
        let mut protections = Protections::for_listener(listener);
        if let Some(rules) = &route.authorization {
            protections.filters.push(Filter::Authorization(Arc::clone(rules)));
        }
        protections.forwards = true;
        protections.reach = reach_through(&route.backends);
        protections
    }

    /// The protections that follow from a listener's TLS and client settings, without any filter.
    fn for_listener(listener: &Listener) -> Protections {
        Protections {
            validation: listener.protocol.tls().and_then(|tls| tls.clients.clone()),
            client: Some(Arc::clone(&listener.client)),
            backends: BackendConnections::new(ClientStream::for_protocol(&listener.protocol)),
            ..Protections::default()
        }
    }

    /// Adds the TLS to the `backends` of the rule or route, whose clusters are in `model`.
    #[must_use]
    pub fn with_backend_tls(mut self, backends: &[WeightedBackend], model: &Model) -> Protections {
        self.backends.add_backends(backends, model);
        self
    }

    /// Adds the checks of client certificates that `listener` has for one host, such as its revocation lists.
    #[must_use]
    pub fn with_host(mut self, listener: &Listener, host: &HostPattern) -> Protections {
        let Some(tls) = listener.protocol.tls() else { return self };
        self.host_validation = tls.host_validation(host).cloned();
        self
    }

    /// Overrides what a request gets. This is for a caller that has followed one particular request through the
    /// filters, and so knows more than can be told from the rule alone.
    pub fn set_reach(&mut self, reach: Reach) {
        self.reach = reach;
    }

    /// Records that the request in question is redirected from HTTP to HTTPS, for example by an nginx snippet.
    pub fn add_https_redirect(&mut self) {
        self.redirects_to_https = true;
    }

    /// Records that the request in question is denied whoever sends it, for example by an nginx snippet.
    pub fn add_denial(&mut self) {
        self.is_closed = true;
        self.is_denial = true;
    }

    /// Records that this denial is carved out of the wider `rule`, which would otherwise take the request. If the denial
    /// is later removed, the access controls that `rule` already had do not count as a replacement for it.
    pub fn set_exception_from(&mut self, rule: &Rule) {
        self.wider_rule_controls = access_control_kinds(&rule.filters);
    }

    /// Whether a protection of this category is enforced.
    #[must_use]
    pub fn has(&self, category: ProtectionCategory) -> bool {
        self.categories().contains(&category)
    }

    /// The categories of the protections that are enforced.
    #[must_use]
    pub fn categories(&self) -> BTreeSet<ProtectionCategory> {
        let mut categories: BTreeSet<_> = self.filters.iter().filter_map(Filter::enforced_category).collect();
        if self.listener_requires_certificate() {
            categories.insert(ProtectionCategory::ClientCertificate);
        }
        if self.authorization().any(|rules| rules.denies_by_default()) {
            categories.insert(ProtectionCategory::DenialByDefault);
        }
        if self.is_denial {
            categories.insert(ProtectionCategory::Denial);
        }
        if self.redirects_to_https {
            categories.insert(ProtectionCategory::HttpsRedirect);
        }
        if self.backends.are_encrypted() {
            categories.insert(ProtectionCategory::BackendTls);
        }
        categories
    }

    /// Who has access. The strictest protection decides.
    #[must_use]
    pub fn access(&self) -> Access {
        if self.is_closed {
            Access::Closed
        } else if self.listener_requires_certificate() {
            Access::KnownClients
        } else {
            self.filters.iter().map(access_through).max().unwrap_or(Access::Open)
        }
    }

    /// Whether any client is kept out. Rate limits, CSRF checks and TLS keep out nobody.
    #[must_use]
    pub fn restricts_access(&self) -> bool {
        self.access() != Access::Open
    }

    pub(super) fn listener_requires_certificate(&self) -> bool {
        self.validation.as_ref().is_some_and(|validation| validation.mode == ClientMode::AllowValidOnly)
    }

    /// The sets of rules that must all allow the request.
    pub(super) fn authorization(&self) -> impl Iterator<Item = &Arc<AuthorizationRules>> {
        self.filters.iter().filter_map(|filter| match filter {
            Filter::Authorization(rules) | Filter::AddressFilter(rules) => Some(rules),
            _ => None,
        })
    }
}

pub(super) fn limits_body(filter: &Filter) -> bool {
    matches!(filter, Filter::BodyLimit(_) | Filter::RequestBuffer(_))
}

/// The kinds of the filters that decide who has access.
pub(super) fn access_control_kinds(filters: &[Filter]) -> FilterKinds {
    filters.iter().filter(|filter| filter.is_guard()).map(Filter::kind).collect()
}

/// Who can pass one filter.
pub(super) fn access_through(filter: &Filter) -> Access {
    if let Filter::Directives(directives) = filter
        && directives.has_denial()
    {
        return Access::Filtered;
    }
    if !filter.is_guard() {
        return Access::Open;
    }

    let admits_only_known_clients = match filter {
        Filter::Authorization(rules) | Filter::AddressFilter(rules) => rules.allows_only_known_clients(),
        // Other guards require a credential. But an extension runs a user's code, and we cannot tell whom that admits.
        _ => filter.protection_category() != Some(ProtectionCategory::Extension),
    };
    if admits_only_known_clients { Access::KnownClients } else { Access::Filtered }
}

/// What a request gets if it is forwarded to these backends.
fn reach_through(backends: &[WeightedBackend]) -> Reach {
    let has_usable_backend = backends.iter().any(|backend| backend.weight > 0 && backend.cluster().is_some());
    if has_usable_backend { Reach::Content } else { Reach::MissingBackend }
}

/// The filters that a request passes whichever backend it goes to: those that every backend with a weight above 0 has.
pub(super) fn common_filters(backends: &[WeightedBackend]) -> impl Iterator<Item = &Filter> {
    let weighted = backends.iter().filter(|backend| backend.weight > 0);

    // A filter that all backends have is among those of the first, so only those need to be tested.
    let candidates = weighted.clone().next().map_or_default(|first| first.filters.as_slice());
    candidates.iter().filter(move |filter| weighted.clone().all(|backend| backend.filters.contains(filter)))
}
