//! The startup options of a proxy.

mod session_key;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ipnet::IpNet;
use portcullis_http_server::AdminAccess;
use portcullis_model::{HeaderName, Locality, UpstreamScope};
use portcullis_telemetry::AccessLogOptions;

pub use self::session_key::SessionKey;
use crate::clock::Clock;
use crate::limits::Limits;

/// The startup options of a proxy. They cannot change while it runs.
#[derive(Clone, Debug)]
pub struct ProxyOptions {
    /// Worker threads; each has its own sockets and upstream connections. At least 1.
    pub workers: usize,
    /// Added to every configured port, so that a developer needs no privileges. The URLs of HTTP redirects include it.
    pub port_offset: u16,
    /// The address of `/metrics`, `/readyz` and `/livez`; `None` turns them off. It is never allowed as a backend.
    pub admin: Option<SocketAddr>,
    /// Who may use `/ui/` and `/tap` on the admin address, besides local clients.
    pub admin_access: AdminAccess,
    /// The addresses that backends may have.
    pub upstreams: UpstreamScope,
    /// Peers whose `X-Forwarded-*`, `x-request-id` and `x-forwarded-client-cert` headers are trusted.
    ///
    /// If the list is not empty, only these peers may send PROXY protocol headers. After a PROXY header, the client
    /// address in that header is matched against the list, instead of the peer's.
    pub trusted_proxies: Vec<IpNet>,
    /// The configured ports (before `port_offset`) that require the PROXY protocol. Any peer can claim any client address
    /// on these ports, unless `trusted_proxies` restricts who may send the header.
    pub proxy_protocol_ports: Vec<u16>,
    /// The built-in access log.
    pub access_log: Option<AccessLogOptions>,
    /// If a request from a trusted proxy has this header, the response has it too and describes how the request was
    /// routed.
    pub debug_header: Option<HeaderName>,
    /// Limits and timeouts.
    pub limits: Limits,
    /// The proxy's locality, if it is known at startup; see [`ProxyHandle::locate`].
    ///
    /// [`ProxyHandle::locate`]: crate::ProxyHandle::locate
    pub locality: Locality,
    /// The clock of outlier detection and slow start.
    pub clock: Clock,
    /// The key of session persistence. `None` uses a random one, so that sessions end with the process.
    pub session_key: Option<SessionKey>,
    /// Mesh mode. The configured ports are then the addresses of Services, and are not bound. The proxy serves the client
    /// pods that were added with [`ProxyHandle::enroll`], and opens upstream connections only from inside those pods.
    /// Whatever `upstreams` says, backends must be IP addresses that are neither loopback nor link-local.
    ///
    /// [`ProxyHandle::enroll`]: crate::ProxyHandle::enroll
    pub is_mesh: bool,
}

/// The timing of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drain {
    /// How long the proxy keeps accepting while it reports not ready, so that load balancers can notice.
    pub delay: Duration,
    /// How long requests in progress may continue after that.
    pub timeout: Duration,
}

impl Default for Drain {
    fn default() -> Drain {
        Drain { delay: Duration::ZERO, timeout: Duration::from_secs(60) }
    }
}

impl Default for ProxyOptions {
    fn default() -> ProxyOptions {
        ProxyOptions {
            workers: default_workers(),
            port_offset: 0,
            admin: None,
            admin_access: AdminAccess::default(),
            upstreams: UpstreamScope::Anywhere,
            trusted_proxies: Vec::new(),
            proxy_protocol_ports: Vec::new(),
            access_log: None,
            debug_header: None,
            limits: Limits::default(),
            locality: Locality::default(),
            clock: Clock::default(),
            session_key: None,
            is_mesh: false,
        }
    }
}

impl ProxyOptions {
    /// Whether a peer is one of the `trusted_proxies`.
    pub(crate) fn trusts(&self, peer: IpAddr) -> bool {
        !self.trusted_proxies.is_empty() && self.trusted_proxies.iter().any(|net| net.contains(&peer))
    }
}

/// The number of cores available to the process, given its CPU affinity and cgroup quota.
#[must_use]
pub fn default_workers() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get)
}
