//! All that a request or a connection must pass.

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

/// The protections that a request or a connection must pass. The default is that of a request which no rule takes.
///
/// [`ProtectionComparer`](super::ProtectionComparer) tells whether one set is weaker than another.
#[derive(Clone, Debug, Default)]
pub struct Protections {
    /// Those of the listener and the rule, also the ones that protect nothing: they may replace a client's headers.
    pub(super) filters: Vec<Filter>,
    /// The rule's filters that the request skips. They are not among `filters`.
    pub(super) skipped: Vec<Filter>,
    /// The clients that skip some of `filters`, if the set is not that of one client.
    pub(super) skipping: Option<SkippingNetworks>,
    /// The listener's validation of client certificates.
    pub(super) validation: Option<Arc<ClientValidation>>,
    /// That of the request's host.
    pub(super) host_validation: Option<Arc<ClientValidation>>,
    pub(super) client: Option<Arc<ClientOptions>>,
    /// The rule's header for the client's address, which replaces the detection in `client`.
    pub(super) client_header: Option<ClientHeader>,
    /// The keys of the rate limits among `filters`.
    pub(super) limit_keys: Vec<LimitKey>,
    pub(super) backends: BackendConnections,
    pub(super) reach: Reach,
    /// The access controls of the rule that a denial is an exception from.
    pub(super) usual_controls: FilterKinds,
    pub(super) forwards: bool,
    /// Whether a route limits request bodies. The limit of an Ingress does not count: each has one by default.
    pub(super) has_route_body_limit: bool,
    is_closed: bool,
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
    /// An error or a redirect. It needs no protection.
    #[default]
    Nothing,
    /// An error, only because its backends are missing or unusable. A later change can mend that.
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

impl Protections {
    /// Those of the requests that `rule` takes on `listener`, without [backend TLS](Self::with_backend_tls).
    #[must_use]
    pub fn of_request(listener: &Listener, rule: &Rule) -> Protections {
        let Ok(extras) = rule.parse_extras() else { return Protections::for_unparsable_rule(listener, rule) };
        let without_skip = || Protections::of_filters(listener, rule, &extras, |_| false);
        let with_skip = || Protections::of_filters(listener, rule, &extras, |filter| rule.may_skip(filter));

        match extras.authentication_skip.as_ref().map(AuthenticationSkip::clients) {
            Some(clients) if clients.is_public() => with_skip(),
            Some(SkippingClients::Networks(networks)) => {
                let skipping =
                    SkippingNetworks { networks: networks.clone(), remaining: with_skip().filters };
                Protections { skipping: Some(skipping), ..without_skip() }
            }
            Some(SkippingClients::All) | None => without_skip(),
        }
    }

    /// Like [`of_request`](Self::of_request), for one client. `address` is `None` if the client's address cannot be read.
    #[must_use]
    #[doc(hidden)]
    pub fn of_client(listener: &Listener, rule: &Rule, address: Option<IpAddr>) -> Protections {
        let Ok(extras) = rule.parse_extras() else { return Protections::for_unparsable_rule(listener, rule) };
        let skips = extras.authentication_skip.as_ref().is_some_and(|skip| skip.clients.contains(address));
        Protections::of_filters(listener, rule, &extras, |filter| skips && rule.may_skip(filter))
    }

    /// The protections of a rule whose extras cannot be parsed. Both engines respond 500 to all its requests.
    fn for_unparsable_rule(listener: &Listener, rule: &Rule) -> Protections {
        let protections = Protections::of_filters(listener, rule, &RuleExtras::default(), |_| false);
        Protections { is_closed: true, forwards: false, reach: Reach::Nothing, ..protections }
    }

    fn of_filters(
        listener: &Listener,
        rule: &Rule,
        extras: &RuleExtras,
        is_skipped: impl Fn(&Filter) -> bool,
    ) -> Protections {
        let mut protections = Protections::of_listener(listener);
        match &listener.filters {
            ListenerFilters::Ask(auths) => {
                protections.filters.extend(auths.iter().cloned().map(Filter::Auth));
            }
            ListenerFilters::Fail(_) => protections.add_denial(),
        }
        for filter in rule.filters.iter().chain(common_filters(rule.backends())) {
            if is_skipped(filter) {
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
            Action::Forward(forward) => reach_of(&forward.backends),
            Action::Respond(_) => Reach::Content,
            Action::Redirect(_) | Action::Fail(_) => Reach::Nothing,
        };
        if let (Action::Redirect(redirect), ListenerProtocol::Http) = (&rule.action, &listener.protocol) {
            protections.redirects_to_https = redirect.scheme.as_deref() == Some("https");
        }
        protections
    }

    /// Those of the connections that `route` takes on `listener`, without [backend TLS](Self::with_backend_tls).
    #[must_use]
    pub fn of_connection(listener: &Listener, route: &L4Route) -> Protections {
        let mut protections = Protections::of_listener(listener);
        protections.filters.extend(route.authorization.clone().map(Filter::Authorization));
        protections.forwards = true;
        protections.reach = reach_of(&route.backends);
        protections
    }

    fn of_listener(listener: &Listener) -> Protections {
        Protections {
            validation: listener.protocol.tls().and_then(|tls| tls.clients.clone()),
            client: Some(Arc::clone(&listener.client)),
            backends: BackendConnections::new(ClientStream::for_protocol(&listener.protocol)),
            ..Protections::default()
        }
    }

    /// With the TLS to the backends of the rule or route, whose clusters are in `model`.
    #[must_use]
    pub fn with_backend_tls(mut self, backends: &[WeightedBackend], model: &Model) -> Protections {
        self.backends.add_backends(backends, model);
        self
    }

    /// With the checks of client certificates that `listener` has for one host, such as its revocation lists.
    #[must_use]
    pub fn with_host(mut self, listener: &Listener, host: &HostPattern) -> Protections {
        let Some(tls) = listener.protocol.tls() else { return self };
        self.host_validation = tls.host_validation(host).cloned();
        self
    }

    /// Sets what one request gets, where tracing it tells more than its rule does.
    pub fn set_reach(&mut self, reach: Reach) {
        self.reach = reach;
    }

    /// Records that one request is redirected from HTTP to HTTPS, as by a snippet.
    pub fn add_https_redirect(&mut self) {
        self.redirects_to_https = true;
    }

    /// Records that one request is denied whoever sends it, as by a snippet.
    pub fn add_denial(&mut self) {
        self.is_closed = true;
        self.is_denial = true;
    }

    /// Records that the denial is an exception from `rule`, which would otherwise take the request. The access controls that this
    /// rule has anyway do not make up for the denial.
    pub fn set_exception_from(&mut self, rule: &Rule) {
        self.usual_controls = access_control_kinds(&rule.filters);
    }

    /// Whether it has a protection of this category that is enforced.
    #[must_use]
    pub fn has(&self, category: ProtectionCategory) -> bool {
        self.categories().contains(&category)
    }

    /// The categories of the protections that are enforced.
    #[must_use]
    pub fn categories(&self) -> BTreeSet<ProtectionCategory> {
        let others = [
            (ProtectionCategory::ClientCertificate, self.listener_requires_certificate()),
            (
                ProtectionCategory::DenialByDefault,
                self.authorization().any(|rules| rules.denies_by_default()),
            ),
            (ProtectionCategory::Denial, self.is_denial),
            (ProtectionCategory::HttpsRedirect, self.redirects_to_https),
            (ProtectionCategory::BackendTls, self.backends.are_encrypted()),
        ];
        let present = others.into_iter().filter(|(_, is_present)| *is_present).map(|(category, _)| category);
        self.filters.iter().filter_map(Filter::enforced_category).chain(present).collect()
    }

    /// Who has access.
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

pub(super) fn access_control_kinds(filters: &[Filter]) -> FilterKinds {
    filters.iter().filter(|filter| filter.is_guard()).map(Filter::kind).collect()
}

pub(super) fn access_through(filter: &Filter) -> Access {
    match filter {
        Filter::Directives(directives) if directives.has_denial() => Access::Filtered,
        _ if !filter.is_guard() => Access::Open,
        Filter::Authorization(rules) | Filter::AddressFilter(rules) if !rules.allows_only_known_clients() => {
            Access::Filtered
        }
        _ if filter.protection_category() == Some(ProtectionCategory::Extension) => Access::Filtered,
        _ => Access::KnownClients,
    }
}

fn reach_of(backends: &[WeightedBackend]) -> Reach {
    let is_usable = |backend: &WeightedBackend| backend.weight > 0 && backend.cluster().is_some();
    if backends.iter().any(is_usable) { Reach::Content } else { Reach::MissingBackend }
}

/// The filters that a request passes whichever backend it goes to.
pub(super) fn common_filters(backends: &[WeightedBackend]) -> impl Iterator<Item = &Filter> {
    let serving = || backends.iter().filter(|backend| backend.weight > 0);
    let of_first = serving().take(1).flat_map(|backend| &backend.filters);
    of_first.filter(move |filter| serving().all(|backend| backend.filters.contains(filter)))
}
