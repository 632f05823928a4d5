//! Warns of a likely misunderstanding of `--trusted-proxies`.
//!
//! That option does not change which address counts as the client's. Unless the listener takes the client's address from a header or from the PROXY
//! protocol, a rule such as an IP allow list still sees the address of the load balancer in front of us.

use std::sync::{Arc, Weak};

use portcullis_model::{ClientIpSource, Filter, Listener, Model, Rule, SkippingClients};
use portcullis_proxy::ProxyOptions;

/// The warning that `--trusted-proxies` is set, but a listener's address rules still see the address of the TCP peer.
pub(super) struct PeerAddressWarning {
    has_trusted_proxies: bool,
    proxy_protocol_ports: Vec<u16>,
    /// Whether the warning applied to the last model, and so has been logged.
    is_logged: bool,
    /// The last model (the proxy configuration) that was checked, so that the same one is not checked again.
    checked: Weak<Model>,
}

impl PeerAddressWarning {
    pub(super) fn new(options: &ProxyOptions) -> PeerAddressWarning {
        PeerAddressWarning {
            has_trusted_proxies: !options.trusted_proxies.is_empty(),
            proxy_protocol_ports: options.proxy_protocol_ports.clone(),
            is_logged: false,
            checked: Weak::new(),
        }
    }

    /// Checks a model, and logs the warning whenever it begins to apply.
    pub(super) fn update(&mut self, model: &Arc<Model>) {
        if !self.has_trusted_proxies || self.checked.as_ptr() == Arc::as_ptr(model) {
            return;
        }
        self.checked = Arc::downgrade(model);

        let mut listeners = model.ports.values().flat_map(|port| &port.listeners);
        let affected =
            listeners.find(|listener| self.treats_peer_as_client(listener) && has_address_rules(listener));
        if !self.is_logged
            && let Some(listener) = affected
        {
            tracing::warn!(
                "--trusted-proxies does not change the client's address, so the allow lists of {} see the proxy's; \
                 use `portcullis site trusted-proxies`, or a ClientTrafficPolicy with clientIPDetection",
                listener.id.gateway
            );
        }
        self.is_logged = affected.is_some();
    }

    /// Whether a listener treats the TCP peer as the client. That is so if it takes the client's address neither from a header nor from the PROXY protocol.
    fn treats_peer_as_client(&self, listener: &Listener) -> bool {
        listener.client.client_ip.source == ClientIpSource::Peer
            && listener.client.socket.proxy_protocol.is_none()
            && !self.proxy_protocol_ports.contains(&listener.port)
    }
}

/// Whether some rule of a listener decides by the client's address.
fn has_address_rules(listener: &Listener) -> bool {
    let mut rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    rules.any(|rule| rule.filters.iter().any(checks_client_networks) || skips_login_by_address(rule))
}

fn checks_client_networks(filter: &Filter) -> bool {
    match filter {
        Filter::Authorization(access) | Filter::AddressFilter(access) => {
            access.rules.iter().any(|rule| rule.client_networks.is_some())
        }
        _ => false,
    }
}

/// Whether a rule lets clients from certain networks skip authentication.
fn skips_login_by_address(rule: &Rule) -> bool {
    let Ok(extras) = rule.parse_extras() else { return false };
    extras.authentication_skip.is_some_and(|skip| *skip.clients() != SkippingClients::All)
}
