//! What all clusters and workers of a proxy share to reach their endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

use super::connect::AddressPolicy;
use super::dns::Dns;
use super::monitor::{HealthLogs, MonitorThread};
use crate::options::ProxyOptions;

/// The upstream state of a proxy that belongs to no single cluster.
pub(crate) struct UpstreamServices {
    pub(super) dns: Arc<Dns>,
    pub(super) addresses: AddressPolicy,
    pub(super) monitor_thread: MonitorThread,
    pub(crate) health_logs: HealthLogs,
    /// Notified when a request waits at a cluster's connection limit, so that other workers close their idle connections.
    pub(crate) connection_wanted: Notify,
    sends_proxy_headers: AtomicBool,
}

impl UpstreamServices {
    pub(crate) fn new(options: &ProxyOptions) -> UpstreamServices {
        UpstreamServices {
            dns: Arc::default(),
            addresses: AddressPolicy { admin: options.admin, scope: options.upstreams.clone() },
            monitor_thread: MonitorThread::default(),
            health_logs: HealthLogs::new(options.limits.access_log_bytes.0),
            connection_wanted: Notify::new(),
            sends_proxy_headers: AtomicBool::new(false),
        }
    }

    /// Whether any cluster has used the PROXY protocol. Until then, no connection needs to know its local address.
    pub(crate) fn sends_proxy_headers(&self) -> bool {
        self.sends_proxy_headers.load(Ordering::Relaxed)
    }

    pub(crate) fn note_proxy_protocol(&self) {
        self.sends_proxy_headers.store(true, Ordering::Relaxed);
    }
}
