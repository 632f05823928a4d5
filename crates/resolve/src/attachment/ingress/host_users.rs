//! The namespaces that use a server name, and whose settings its TLS handshakes get.
//!
//! A handshake comes before the path, so it cannot have the settings of each. Users are in this order: those of the
//! Gateway's namespace, then the owners of a host that the name covers, then those that have the name as a host
//! and not only as an alias, then the oldest.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{Certificate, HostPattern};

use super::client_certificates::HostClientAuth;
use super::host_certificates::{certificate, is_valid_for};
use super::host_claims::{ClaimsOn, HostClaim, TwoNamespaces, accepted_claims};
use crate::attachment::host_owners::host_access;
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::attachment::route_attachment::{Attachments, CommonRouteSpec};
use crate::base::age::CreationOrder;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::certificates;
use crate::references::grants::Referrer;

/// Query: the users of a server name on a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct UsersOf {
    pub(super) gateway: ObjectKey,
    pub(super) name: Arc<str>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostUsers {
    pub(super) namespaces: TwoNamespaces,
    /// Those that have it as a host, and not only as an alias.
    pub(super) naming: TwoNamespaces,
    /// Those with a route that is served over TLS, with a certificate that an Ingress can replace.
    pub(super) with_tls_routes: TwoNamespaces,
    /// The namespace whose certificate is presented. If it has none, that is the listener's.
    pub(super) certificate_owner: Option<Arc<str>>,
    /// What clients are asked for, and by which namespace.
    pub(super) client_auth: Option<(Arc<str>, HostClientAuth)>,
}

/// An Ingress, HTTPRoute or GRPCRoute.
struct User {
    order: CreationOrder,
    is_alias: bool,
    /// False for a route that only plaintext listeners serve.
    uses_tls: bool,
    /// `None` for a route.
    claim: Option<Arc<HostClaim>>,
}

impl User {
    fn namespace(&self) -> &Arc<str> {
        &self.order.key.namespace
    }
}

impl HostUsers {
    /// The namespace that the rules on an alias of `namespace` give way to.
    pub(super) fn ahead_of_alias(&self, namespace: &str) -> Option<&Arc<str>> {
        let first = self.namespaces.first().filter(|first| ***first != *namespace);
        first.or_else(|| self.naming.other_than(namespace))
    }
}

impl Query for UsersOf {
    type Value = HostUsers;

    fn compute(&self, view: &View<'_>) -> HostUsers {
        let users = self.users(view);
        let mut result = HostUsers::default();
        for user in &users {
            result.namespaces.add(user.namespace());
            if !user.is_alias {
                result.naming.add(user.namespace());
            }
            if user.claim.is_none() && user.uses_tls {
                result.with_tls_routes.add(user.namespace());
            }
        }
        if result.with_tls_routes.first().is_some() && self.is_named_by_listener(view) {
            result.with_tls_routes = TwoNamespaces::default();
        }
        let client_auth = |user: &User| user.claim.as_ref()?.protections.client_auth.clone();
        result.client_auth =
            users.iter().find_map(|user| Some((Arc::clone(user.namespace()), client_auth(user)?)));
        result.certificate_owner = self.certificate_owner(view, &users).cloned();
        result
    }
}

impl UsersOf {
    /// In the order of the module's documentation.
    fn users(&self, view: &View<'_>) -> Vec<User> {
        let named = view.get(&ClaimsOn { gateway: self.gateway.clone(), host: Arc::clone(&self.name) });
        let aliased =
            accepted_claims(view, &self.gateway, &self.name, &view.ingresses_with_alias(&self.name));
        let mut users = Vec::new();
        for (claims, is_alias) in [(&named.all, false), (&aliased, true)] {
            users.extend(claims.iter().filter(|claim| claim.uses_hosts()).map(|claim| User {
                order: claim.order.clone(),
                is_alias,
                uses_tls: true,
                claim: Some(Arc::clone(claim)),
            }));
        }
        for route in view.routes_of(&self.name) {
            let usage = view.get(&RouteUse { route, gateway: self.gateway.clone() });
            if let Some((order, uses_tls)) = Option::clone(&usage) {
                users.push(User { order, is_alias: false, uses_tls, claim: None });
            }
        }
        let name = HostPattern::parse(&self.name);
        let access = |user: &User| host_access(view, &self.gateway, user.namespace(), &name);
        users.retain(|user| !access(user).is_denied());
        let precedence = |user: &User| {
            let is_guest = *user.namespace() != self.gateway.namespace;
            (is_guest, !access(user).has_listed_host(), user.is_alias, user.order.clone())
        };
        users.sort_by_cached_key(precedence);
        users
    }

    /// The first user with a certificate, unless an earlier one relies on the listener's. That one does if the listener's
    /// is valid for the name, or if it is of the Gateway's namespace and older.
    fn certificate_owner<'u>(&self, view: &View<'_>, users: &'u [User]) -> Option<&'u Arc<str>> {
        let mut over_tls = users.iter().filter(|user| user.uses_tls);
        let first = over_tls.clone().next()?;
        if over_tls.clone().all(|user| user.namespace() == first.namespace()) {
            return Some(first.namespace());
        }
        let has_certificate = |user: &&User| {
            let ingress =
                user.claim.as_ref().filter(|claim| claim.has_tls).and_then(|_| view.ingress(&user.order.key));
            ingress
                .and_then(|ingress| certificate(view, &ingress, &self.name))
                .is_some_and(|found| found.is_ok())
        };
        let Some(candidate) = over_tls.find(has_certificate) else { return Some(first.namespace()) };
        let is_older_of_gateway =
            *first.namespace() == self.gateway.namespace && first.order < candidate.order;
        let owner =
            if is_older_of_gateway || self.has_listener_certificate(view) { first } else { candidate };
        Some(owner.namespace())
    }

    fn has_listener_certificate(&self, view: &View<'_>) -> bool {
        let name = HostPattern::parse(&self.name);
        self.listener_certificates(view).iter().any(|(_, certificate)| is_valid_for(certificate, &name))
    }

    /// Whether a listener or its certificate has this very name. No Ingress replaces such a certificate.
    fn is_named_by_listener(&self, view: &View<'_>) -> bool {
        let name = HostPattern::parse(&self.name);
        let mut certificates = self.listener_certificates(view).into_iter();
        certificates.any(|(hostname, certificate)| hostname == name || certificate.names().contains(&name))
    }

    /// Those of the listeners for the name, each with its listener's hostname.
    fn listener_certificates(&self, view: &View<'_>) -> Vec<(HostPattern, Arc<Certificate>)> {
        let name = HostPattern::parse(&self.name);
        let referrer = Referrer::of(&self.gateway);
        let listeners = view.get(&DeclaredListeners { owner: self.gateway.clone() });
        let mut found = Vec::new();
        for listener in listeners.iter().filter(|listener| listener.hostname.intersects(&name)) {
            let references = listener.tls.iter().flat_map(|tls| &tls.certificates);
            let loaded = references.filter_map(|one| certificates::certificate(view, &referrer, one).ok());
            found.extend(loaded.map(|certificate| (listener.hostname.clone(), certificate)));
        }
        found
    }
}

/// Query: the age of a route that a Gateway serves, and whether it does so over TLS. Most edits leave it as it is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RouteUse {
    route: ObjectKey,
    gateway: ObjectKey,
}

impl Query for RouteUse {
    type Value = Option<(CreationOrder, bool)>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let order = CreationOrder::new(&self.route, CommonRouteSpec::read(view, &self.route)?.metadata);
        let attachments = Attachments { route: self.route.clone() }.compute(view);
        // An Ingress shares no listener with the routes of a ListenerSet.
        let own = attachments.iter().filter(|attachment| *attachment.parent.key() == self.gateway);
        let names: Vec<_> = own.flat_map(|attachment| attachment.listeners.iter().flatten()).collect();
        if names.is_empty() {
            return None;
        }
        let serves_tls = |one: &DeclaredListener| one.tls.is_some() && names.contains(&&one.name.shared());
        let uses_tls = view.get(&DeclaredListeners { owner: self.gateway.clone() }).iter().any(serves_tls);
        Some((order, uses_tls))
    }
}
