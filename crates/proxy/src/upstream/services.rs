//! What all clusters and workers of a proxy share to reach their endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

use super::connect::{AddressPolicy, SocketSource};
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
    needs_local_addresses: AtomicBool,
}

impl UpstreamServices {
    pub(crate) fn new(options: &ProxyOptions) -> UpstreamServices {
        let addresses = if options.is_mesh {
            AddressPolicy::for_mesh(None)
        } else {
            AddressPolicy {
                admin: options.admin,
                scope: options.upstreams.clone(),
                source: SocketSource::Process,
            }
        };
        UpstreamServices {
            dns: Arc::default(),
            addresses,
            monitor_thread: MonitorThread::default(),
            health_logs: HealthLogs::new(options.limits.access_log_bytes.0),
            connection_wanted: Notify::new(),
            needs_local_addresses: AtomicBool::new(false),
        }
    }

    /// Whether any cluster has used the PROXY protocol, or any filter a gRPC authorization service. Until then, no
    /// connection needs to know its local address.
    pub(crate) fn needs_local_addresses(&self) -> bool {
        self.needs_local_addresses.load(Ordering::Relaxed)
    }

    pub(crate) fn require_local_addresses(&self) {
        self.needs_local_addresses.store(true, Ordering::Relaxed);
    }
}
