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
            let no_pod = None; // so that nothing but a pod's own pools can connect
            AddressPolicy::for_mesh(no_pod)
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

    /// Whether client connections must look up their local address, which costs a system call. Only the PROXY protocol and
    /// gRPC authorization services pass that address on. So this is false until a configuration has used one of them.
    pub(crate) fn needs_local_addresses(&self) -> bool {
        self.needs_local_addresses.load(Ordering::Relaxed)
    }

    pub(crate) fn require_local_addresses(&self) {
        self.needs_local_addresses.store(true, Ordering::Relaxed);
    }
}
