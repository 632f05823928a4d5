//! A listener's client options. They come from its ClientTrafficPolicy, or else from an IngressClass's defaults. This
//! module also adds Envoy Gateway's default path normalization, and the default host for HTTP/1.0.
//!
//! The default host depends on the listener's routes. The policies of those routes in turn read the ClientTrafficPolicy.
//! If the default host were computed as part of that policy, the queries would form a cycle. So it is added here, last.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{ClientOptions, EscapedSlashes, HostPattern, Hostname, PathOptions};

use crate::assembly::attached_routes::ListenerRoutes;
use crate::attachment::gateways::{ManagedGateway, parent_of};
use crate::attachment::ingress::gateway_defaults;
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::base::engine::ENVOY_GATEWAY_CONTROLLER;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::policy_kinds::client_traffic::client_policy;

/// The client options of the listener with this index.
pub(super) fn client_options(view: &View<'_>, owner: &ObjectKey, index: usize) -> Arc<ClientOptions> {
    let mut options = policy_options(view, owner, index);

    // A ClientTrafficPolicy replaces the defaults from an IngressClass as a whole. But two of those defaults must survive,
    // because the policy does not set them: the peers that may send a PROXY header, and whether that header's port tells
    // the scheme. The second is dropped if the policy maps ports to schemes itself (`scheme_ports`).
    // `Arc::make_mut` copies the options, so each setting is written only if it differs.
    if let Some(defaults) = gateway_defaults(view, owner, index) {
        let ClientOptions { proxy_protocol_peers, scheme, .. } = &*defaults.client;
        if options.proxy_protocol_peers != *proxy_protocol_peers {
            Arc::make_mut(&mut options).proxy_protocol_peers.clone_from(proxy_protocol_peers);
        }
        if options.scheme_ports.is_none() && options.scheme.uses_proxy_port != scheme.uses_proxy_port {
            Arc::make_mut(&mut options).scheme.uses_proxy_port = scheme.uses_proxy_port;
        }
    }

    // Under Envoy Gateway's controller name, we normalize paths as Envoy Gateway does by default, unless a policy has
    // path settings of its own.
    if has_envoy_gateway_class(view, owner)
        && client_policy(view, owner, index).is_none_or(|policy| !policy.sets_path)
    {
        Arc::make_mut(&mut options).path =
            PathOptions { merge_slashes: true, escaped_slashes: EscapedSlashes::UnescapeAndRedirect };
    }
    options
}

/// Whether a listener's owner belongs to a Gateway whose class names Envoy Gateway's controller.
fn has_envoy_gateway_class(view: &View<'_>, owner: &ObjectKey) -> bool {
    let Some(key) = parent_of(view, owner) else { return false };
    let gateway = view.get(&ManagedGateway { key });
    Option::as_ref(&gateway)
        .is_some_and(|gateway| gateway.class.controller.as_str() == ENVOY_GATEWAY_CONTROLLER)
}

/// The options of the listener's ClientTrafficPolicy, with the default host if the policy asks for one. Without a policy,
/// they are the defaults from an IngressClass.
fn policy_options(view: &View<'_>, owner: &ObjectKey, index: usize) -> Arc<ClientOptions> {
    let Some(policy) = client_policy(view, owner, index) else {
        return gateway_defaults(view, owner, index).map_or_default(|defaults| Arc::clone(&defaults.client));
    };

    if policy.uses_default_host
        && policy.block.is_none()
        && let Some(options) = view.get(&OptionsWithDefaultHost { owner: owner.clone(), index }).as_ref()
    {
        return Arc::clone(options);
    }
    Arc::clone(&policy.options)
}

/// Query: the options of a listener whose policy has `useDefaultHost`. `None` if it has no default host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OptionsWithDefaultHost {
    pub(crate) owner: ObjectKey,
    pub(crate) index: usize,
}

impl Query for OptionsWithDefaultHost {
    type Value = Option<Arc<ClientOptions>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let host = default_host(view, &self.owner, listeners.get(self.index)?)?;
        let mut options = ClientOptions::clone(&client_policy(view, &self.owner, self.index)?.options);
        options.http1.default_host = Some(host);
        Some(Arc::new(options))
    }
}

/// The listener's hostname if it is exact, or else the only exact hostname that its routes serve there. `None` if they
/// have none, or several.
///
/// Source: `HTTP10Settings.useDefaultHost`.
fn default_host(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> Option<Hostname> {
    if let HostPattern::Exact(hostname) = &listener.hostname {
        return Some(hostname.clone());
    }

    let routes = view.get(&ListenerRoutes { owner: owner.clone(), name: listener.name.shared() });
    let mut hostnames = BTreeSet::new();
    for pattern in routes.http.iter().flat_map(|route| &route.hostnames) {
        if let HostPattern::Exact(hostname) = pattern
            && listener.hostname.matches(hostname.as_str())
        {
            hostnames.insert(hostname);
        }
    }
    if hostnames.len() == 1 { hostnames.pop_first().cloned() } else { None }
}
