//! Decides whose certificate and mTLS settings apply to a server name (SNI) that several namespaces use.
//!
//! A *user* of a name is an Ingress, HTTPRoute or GRPCRoute that serves it. The TLS handshake comes before the path is
//! known, so all users of a name have to share one set of TLS settings. Users take precedence in this order:
//!
//! 1. users in the Gateway's namespace
//! 2. users in a namespace for which the Gateway reserves the name
//! 3. users in a namespace for which the Gateway reserves a host that the name covers
//! 4. users that have the name as a host, and not only in `server-alias`
//! 5. the oldest user

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{Certificate, HostPattern};

use super::client_certificates::HostClientAuth;
use super::host_certificates::{certificate, is_valid_for};
use super::host_claims::{ClaimsOn, HostClaim, TwoNamespaces, accepted_claims};
use crate::attachment::host_owners::{Owner, host_access};
use crate::attachment::listeners::DeclaredListeners;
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

/// The users of one server name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HostUsers {
    /// The namespaces of the users, in order of precedence.
    pub(super) namespaces: TwoNamespaces,
    /// The namespaces that have the name as a host, and not only as an alias.
    pub(super) namespaces_with_host: TwoNamespaces,
    /// The namespaces with an HTTPRoute or GRPCRoute on a TLS listener whose certificate an Ingress can replace.
    pub(super) with_tls_routes: TwoNamespaces,
    /// The namespace whose certificate is presented. If that namespace has none, the listener's is presented.
    pub(super) certificate_owner: Option<Arc<str>>,
    /// The first namespace that asks clients for a certificate, and its settings.
    pub(super) client_auth: Option<(Arc<str>, HostClientAuth)>,
}

/// An Ingress, HTTPRoute or GRPCRoute.
struct User {
    order: CreationOrder,
    is_alias: bool,
    /// False for a route that only plaintext listeners serve.
    uses_tls: bool,
    /// What an Ingress contributes to its hosts. `None` for an HTTPRoute or GRPCRoute.
    claim: Option<Arc<HostClaim>>,
}

impl User {
    fn namespace(&self) -> &Arc<str> {
        &self.order.key.namespace
    }
}

impl HostUsers {
    /// For a `namespace` that uses this name as an alias: another namespace whose rules take precedence there, if any. That
    /// is the namespace of the first user, or else one that has the name as a host.
    pub(super) fn namespace_overriding_alias(&self, namespace: &str) -> Option<&Arc<str>> {
        let first = self.namespaces.first().filter(|first| ***first != *namespace);
        first.or_else(|| self.namespaces_with_host.other_than(namespace))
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
                result.namespaces_with_host.add(user.namespace());
            }
            if user.claim.is_none() && user.uses_tls {
                result.with_tls_routes.add(user.namespace());
            }
        }

        // If a listener has a certificate for this very name, no Ingress can replace it. So no route is affected.
        if result.with_tls_routes.first().is_some() && self.is_named_by_listener(view) {
            result.with_tls_routes = TwoNamespaces::default();
        }

        for user in &users {
            if let Some(claim) = &user.claim
                && let Some(client_auth) = &claim.protections.client_auth
            {
                result.client_auth = Some((Arc::clone(user.namespace()), client_auth.clone()));
                break;
            }
        }
        result.certificate_owner = self.certificate_owner(view, &users).cloned();
        result
    }
}

impl UsersOf {
    /// The users of the name in order of precedence. If the Gateway reserves the name for some namespaces, users in other
    /// namespaces are left out.
    fn users(&self, view: &View<'_>) -> Vec<User> {
        let claims_as_host =
            view.get(&ClaimsOn { gateway: self.gateway.clone(), host: Arc::clone(&self.name) });
        let claims_as_alias =
            accepted_claims(view, &self.gateway, &self.name, &view.ingresses_with_alias(&self.name));

        let mut users = Vec::new();
        for (claims, is_alias) in [(&claims_as_host.all, false), (&claims_as_alias, true)] {
            users.extend(claims.iter().filter(|claim| claim.uses_hosts()).map(|claim| User {
                order: claim.order.clone(),
                is_alias,
                uses_tls: true,
                claim: Some(Arc::clone(claim)),
            }));
        }
        for route in view.routes_of(&self.name) {
            let route_use = view.get(&RouteUseOf { route, gateway: self.gateway.clone() });
            if let Some(RouteUse { order, uses_tls }) = Option::clone(&route_use) {
                users.push(User { order, is_alias: false, uses_tls, claim: None });
            }
        }

        let name = HostPattern::parse(&self.name);
        let access = |user: &User| host_access(view, &self.gateway, user.namespace(), &name);
        users.retain(|user| !access(user).is_denied());
        users.sort_by_cached_key(|user| {
            // The key follows the order of precedence at the top of this file. `false` sorts first.
            let is_tenant = *user.namespace() != self.gateway.namespace;
            let user_access = access(user);
            let is_not_owner = user_access.owner != Owner::Namespace;
            let owns_no_host = !user_access.has_listed_host();
            (is_tenant, is_not_owner, owns_no_host, user.is_alias, user.order.clone())
        });
        users
    }

    /// The namespace whose certificate is presented.
    ///
    /// Normally that is the namespace of the first user that has a certificate. But the user with the highest precedence may
    /// have no certificate because it relies on the listener's. Then that user's namespace is the owner, so that the
    /// listener's certificate stays. We assume such reliance in two cases:
    ///
    /// - The listener's certificate is valid for the name.
    /// - The user is in the Gateway's namespace, and is older than the first user with a certificate.
    fn certificate_owner<'u>(&self, view: &View<'_>, users: &'u [User]) -> Option<&'u Arc<str>> {
        let mut tls_users = users.iter().filter(|user| user.uses_tls);
        let first = tls_users.clone().next()?;
        if tls_users.clone().all(|user| user.namespace() == first.namespace()) {
            return Some(first.namespace());
        }

        let Some(first_with_certificate) = tls_users.find(|user| self.has_own_certificate(view, user)) else {
            return Some(first.namespace());
        };
        let is_older_and_in_gateway_namespace =
            *first.namespace() == self.gateway.namespace && first.order < first_with_certificate.order;
        let relies_on_listener = is_older_and_in_gateway_namespace || self.has_listener_certificate(view);
        Some(if relies_on_listener { first.namespace() } else { first_with_certificate.namespace() })
    }

    /// Whether a user is an Ingress with a usable certificate for the name.
    fn has_own_certificate(&self, view: &View<'_>, user: &User) -> bool {
        if !user.claim.as_ref().is_some_and(|claim| claim.has_tls) {
            return false;
        }
        let Some(ingress) = view.ingress(&user.order.key) else { return false };
        matches!(certificate(view, &ingress, &self.name), Some(Ok(_)))
    }

    /// Whether a listener has a certificate that is valid for the name.
    fn has_listener_certificate(&self, view: &View<'_>) -> bool {
        let name = HostPattern::parse(&self.name);
        self.listener_certificates(view).iter().any(|(_, certificate)| is_valid_for(certificate, &name))
    }

    /// Whether a listener with a certificate has exactly this name as its hostname, or in that certificate. An Ingress's
    /// certificate never replaces such a certificate.
    fn is_named_by_listener(&self, view: &View<'_>) -> bool {
        let name = HostPattern::parse(&self.name);
        let mut certificates = self.listener_certificates(view).into_iter();
        certificates.any(|(hostname, certificate)| hostname == name || certificate.names().contains(&name))
    }

    /// The certificates of the listeners that match the name, each with its listener's hostname.
    fn listener_certificates(&self, view: &View<'_>) -> Vec<(HostPattern, Arc<Certificate>)> {
        let name = HostPattern::parse(&self.name);
        let referrer = Referrer::from_key(&self.gateway);
        let listeners = view.get(&DeclaredListeners { owner: self.gateway.clone() });

        let mut loaded = Vec::new();
        for listener in listeners.iter().filter(|listener| listener.hostname.intersects(&name)) {
            let Some(tls) = &listener.tls else { continue };
            for reference in &tls.certificates {
                if let Ok(certificate) = certificates::certificate(view, &referrer, reference) {
                    loaded.push((listener.hostname.clone(), certificate));
                }
            }
        }
        loaded
    }
}

/// Query: how a Gateway serves an HTTPRoute or GRPCRoute. `None` if it does not. Most edits of the route leave this result
/// unchanged, and so do not cause the users of its hostnames to be computed again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RouteUseOf {
    route: ObjectKey,
    gateway: ObjectKey,
}

#[derive(Clone, PartialEq)]
struct RouteUse {
    order: CreationOrder,
    /// Whether one of the route's listeners has TLS.
    uses_tls: bool,
}

impl Query for RouteUseOf {
    type Value = Option<RouteUse>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let order = CreationOrder::new(&self.route, CommonRouteSpec::read(view, &self.route)?.metadata);
        let attachments = Attachments { route: self.route.clone() }.compute(view);

        // Only attachments to the Gateway itself count: an Ingress shares no listener with the routes of a ListenerSet.
        let to_gateway = attachments.iter().filter(|attachment| *attachment.parent.key() == self.gateway);
        let accepted = to_gateway.filter_map(|attachment| attachment.listeners.as_ref().ok());
        let listener_names: Vec<_> = accepted.flatten().collect();
        if listener_names.is_empty() {
            return None;
        }

        let listeners = view.get(&DeclaredListeners { owner: self.gateway.clone() });
        let uses_tls = listeners
            .iter()
            .any(|listener| listener.tls.is_some() && listener_names.contains(&&listener.name.shared()));
        Some(RouteUse { order, uses_tls })
    }
}
