//! Connection pools that are created on demand, for requests that cannot share the connections of their endpoint:
//!
//! - one per requested host, if the request's host decides where we connect (a *dynamic resolver*, which Envoy calls a
//!   dynamic forward proxy), or which SNI we send;
//! - one per client connection, if the cluster sends the PROXY protocol, whose header names a single client.
//!
//! Clients decide how many there are, so their number is limited.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::{Known, RequestHead};
use portcullis_model::EndpointAddress;
use portcullis_routing::{Authority, Scheme};

use super::{LocalTarget, Pools};
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::upstream::cluster::Target;
use crate::upstream::connect;
use crate::upstream::proxy_header::ClientAddresses;

/// Names that mean this machine, whether or not they resolve here.
const LOOPBACK_NAMES: [&str; 4] = ["localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback"];

/// The key of a pool: the selected endpoint's ID, the requested host, and the client that a PROXY header names.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct PoolKey {
    target: u64,
    host: Option<EndpointAddress>,
    client: Option<ClientAddresses>,
}

impl Pools {
    /// The pool that a request must use: an on-demand pool if it needs one, and otherwise `endpoint` itself. `source` and
    /// `destination` are the ends of the client's connection.
    pub(crate) fn pool_for(
        &self,
        endpoint: Rc<LocalTarget>,
        request: &RequestHead,
        (source, destination): (SocketAddr, SocketAddr),
    ) -> Result<Rc<LocalTarget>, ProxyError> {
        let Some(settings) = &endpoint.target.settings else { return Ok(endpoint) };
        // A request that the proxy makes itself has an unspecified source address, and so no client to name in a header.
        let has_client = settings.options.proxy_protocol.is_some() && !source.ip().is_unspecified();
        let client = has_client.then_some(ClientAddresses { source, destination });
        let host =
            if settings.is_per_host { Some(self.requested_host(request, &endpoint.target)?) } else { None };

        let key = PoolKey { target: endpoint.target.id, host, client };
        if key.host.is_none() && key.client.is_none() {
            return Ok(endpoint);
        }
        Ok(self.on_demand_pool(&endpoint, key))
    }

    /// For TLS passthrough to a dynamic resolver: the pool for the host that the client's SNI names, on port 443.
    pub(crate) fn pool_for_server_name(
        &self,
        endpoint: &LocalTarget,
        server_name: Option<&str>,
    ) -> Result<Rc<LocalTarget>, Reason> {
        let name = server_name.ok_or(Reason::NoEndpoint)?;
        if self.is_blocked_name(name) {
            return Err(Reason::EndpointForbidden);
        }

        let host =
            EndpointAddress::from_dns_name(name, Scheme::Https.default_port()).ok_or(Reason::NoEndpoint)?;
        let key = PoolKey { target: endpoint.target.id, host: Some(host), client: None };
        Ok(self.on_demand_pool(endpoint, key))
    }

    /// The pool for a key, which is created from the selected `endpoint` if it does not exist.
    fn on_demand_pool(&self, endpoint: &LocalTarget, key: PoolKey) -> Rc<LocalTarget> {
        let mut pools = self.on_demand.borrow_mut();
        if let Some(pool) = pools.get(&key) {
            return Rc::clone(pool);
        }

        let target = match &key.host {
            Some(host) => Arc::new(endpoint.target.for_host(host)),
            None => Arc::clone(&endpoint.target),
        };
        let pool = Rc::new(LocalTarget { client: key.client, ..LocalTarget::new(target) });
        // Beyond the limit, the pool is not kept. The request still works, and its connection closes with it.
        if pools.len() < self.max_on_demand {
            pools.insert(key, Rc::clone(&pool));
        }
        pool
    }

    /// Whether a dynamic resolver refuses this lower-case name without resolving it: the name means this machine, and
    /// loopback addresses are not allowed.
    fn is_blocked_name(&self, name: &str) -> bool {
        LOOPBACK_NAMES.contains(&name)
            && !self.addresses.for_dynamic_resolver().scope.admits(Ipv4Addr::LOCALHOST.into())
    }

    /// The address in the request's `Host` header, after any changes by filters. Without a port, the default of the
    /// target's scheme applies.
    fn requested_host(&self, request: &RequestHead, target: &Target) -> Result<EndpointAddress, ProxyError> {
        let invalid = ProxyError::downstream(Stage::Route, Reason::BadRequest);
        let text = request.fields.known_value(Known::Host).and_then(|host| std::str::from_utf8(host).ok());
        let Authority { host, port } = Authority::parse(text.ok_or(invalid)?).map_err(|_| invalid)?;

        let scheme = if target.is_secure() { Scheme::Https } else { Scheme::Http };
        let port = port.unwrap_or(scheme.default_port());

        if let Ok(ip) = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
            return Ok(EndpointAddress::Socket(SocketAddr::new(ip, port)));
        }
        if target.is_dynamic_resolver() && self.is_blocked_name(&host) {
            return Err(connect::failed(Reason::EndpointForbidden));
        }
        EndpointAddress::from_dns_name(&host, port).ok_or(invalid)
    }
}
