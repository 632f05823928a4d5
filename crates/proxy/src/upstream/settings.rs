//! The part of a traffic policy that applies to connections. Connections with different settings are never shared.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    DnsOptions, Http2Options, SocketOptions, TrafficPolicy, UpstreamConnectionOptions, UpstreamName,
};
use socket2::SockRef;
use tokio::net::TcpStream;

use super::cluster::next_id;
use super::policy::CircuitCounters;
use crate::events::Cause;
use crate::listen::socket_options;

/// The settings of a cluster's connections, if any differs from the default.
#[derive(Debug)]
pub(crate) struct ConnectionSettings {
    /// Identifies these settings within the process.
    pub(super) id: u64,
    pub(super) options: UpstreamConnectionOptions,
    pub(super) http2: Http2Options,
    pub(super) dns: DnsOptions,
    /// Set if a circuit breaker counts the connections.
    pub(super) counters: Option<Arc<CircuitCounters>>,
    /// The cluster has no fixed endpoints, and connects to the host that each request names.
    pub(super) is_dynamic_resolver: bool,
    /// Connections are pooled separately for each requested host, because that host decides their address or SNI.
    pub(super) is_per_host: bool,
}

impl ConnectionSettings {
    /// Whether the host of a request decides the address or the SNI of a cluster's connections.
    pub(crate) fn depend_on_host(cluster: &portcullis_model::Cluster) -> bool {
        cluster.is_dynamic_resolver
            || cluster.tls.as_ref().is_some_and(|tls| tls.server_name == UpstreamName::OfRequest)
    }

    /// The settings of a cluster, or `None` if all are the defaults. If they are unchanged, `previous` is returned. It keeps
    /// its ID, and so the cluster keeps its pooled connections.
    pub(crate) fn update(
        previous: Option<Arc<ConnectionSettings>>,
        cluster: &portcullis_model::Cluster,
        counters: &Arc<CircuitCounters>,
    ) -> Option<Arc<ConnectionSettings>> {
        let TrafficPolicy { connection, http2, dns, circuit_breaker, .. } = *cluster.policy;
        let is_dynamic_resolver = cluster.is_dynamic_resolver;
        let is_per_host = ConnectionSettings::depend_on_host(cluster);
        let has_circuit_breaker = circuit_breaker.is_some();

        let is_default = connection == UpstreamConnectionOptions::default()
            && http2 == Http2Options::default()
            && dns == DnsOptions::default()
            && !has_circuit_breaker
            && !is_dynamic_resolver
            && !is_per_host;
        if is_default {
            return None;
        }

        if let Some(previous) = previous
            && previous.options == connection
            && previous.http2 == http2
            && previous.dns == dns
            && previous.counters.is_some() == has_circuit_breaker
            && previous.is_dynamic_resolver == is_dynamic_resolver
            && previous.is_per_host == is_per_host
        {
            return Some(previous);
        }

        Some(Arc::new(ConnectionSettings {
            id: next_id(),
            options: connection,
            http2,
            dns,
            counters: has_circuit_breaker.then(|| Arc::clone(counters)),
            is_dynamic_resolver,
            is_per_host,
        }))
    }

    /// The idle timeout of pooled connections, if it is not the process-wide one. A configured zero means no timeout.
    pub(super) fn idle_timeout(&self) -> Option<Duration> {
        self.options.idle_timeout.map(|timeout| if timeout.is_zero() { Duration::MAX } else { timeout })
    }

    /// The most bytes that the proxy buffers for a connection in each direction, if that is limited.
    pub(super) fn buffer_bytes(&self) -> Option<usize> {
        self.options.buffer_bytes.filter(|bytes| *bytes > 0).map(|bytes| bytes as usize)
    }

    /// Sets the options of a new socket.
    pub(super) fn configure(&self, stream: &TcpStream) -> io::Result<()> {
        let UpstreamConnectionOptions { tcp_keepalive, socket_buffer_bytes, .. } = self.options;
        let options = SocketOptions { tcp_keepalive, socket_buffer_bytes, ..SocketOptions::default() };
        socket_options::apply(&options, &SockRef::from(stream))
    }
}

/// For a connection for which `is_exhausted` holds: which of the two limits it has reached.
pub(super) fn exhaustion_cause(options: &UpstreamConnectionOptions, requests: u32) -> Cause {
    let has_reached_max_requests = options.max_requests.is_some_and(|max| max > 0 && requests >= max);
    if has_reached_max_requests { Cause::MaxRequests } else { Cause::MaxDuration }
}

/// Whether a connection has reached the maximum number of requests or the maximum duration, and so may take no more
/// requests. A limit of zero is disabled.
pub(super) fn is_exhausted(options: &UpstreamConnectionOptions, age: Duration, requests: u32) -> bool {
    options.max_requests.is_some_and(|max| max > 0 && requests >= max)
        || options.max_duration.is_some_and(|max| !max.is_zero() && age >= max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keepalive_and_buffer_sizes_reach_the_socket() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (idle_time, interval) = (Some(Duration::from_secs(70)), Some(Duration::ZERO));
        let options = UpstreamConnectionOptions {
            tcp_keepalive: Some(portcullis_model::TcpKeepalive { idle_time, interval, probes: Some(4) }),
            socket_buffer_bytes: Some(10_000),
            ..UpstreamConnectionOptions::default()
        };
        let (http2, dns) = Default::default();
        let settings = ConnectionSettings {
            id: 0,
            options,
            http2,
            dns,
            counters: None,
            is_dynamic_resolver: false,
            is_per_host: false,
        };
        settings.configure(&stream).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), Duration::from_secs(70));
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), Duration::from_secs(1));
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 4);
        // Linux doubles the sizes, for its own bookkeeping.
        assert_eq!(
            (socket.recv_buffer_size().unwrap(), socket.send_buffer_size().unwrap()),
            (20_000, 20_000)
        );
    }
}
