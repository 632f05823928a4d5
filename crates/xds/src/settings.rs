//! Settings that come from the command line rather than from resources.

use std::path::PathBuf;
use std::time::Duration;

use portcullis_model::{Locality, UpstreamScope};

/// The maximum number of header fields. It is generous, because their total size is limited too.
pub(crate) const MAX_HEADER_FIELDS: u32 = 1000;

/// The default of [`Settings::stream_idle_timeout`]. It equals the idle timeout of TCP connections.
///
/// Envoy uses one timer for two situations. A request may wait long for its backend, so the timeout cannot be short. And a
/// client may stall in an upload, so the timeout cannot be off.
pub(crate) const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The settings that a fleet (the Envoys that share one configuration) gets from the command line.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// Added to every listener's port.
    pub port_offset: u16,
    /// The Envoys' locality.
    pub locality: Locality,
    /// The path of the system CA bundle on the Envoys' hosts.
    pub system_authorities: PathBuf,
    /// Listener ports at which connections begin with a PROXY protocol header.
    pub proxy_protocol_ports: Vec<u16>,
    /// The maximum size of request headers, in KiB, 1 to 8192.
    pub head_kibibytes: u32,
    /// The timeout for receiving request headers.
    pub head_timeout: Duration,
    /// The idle timeout of a connection without requests.
    pub idle_timeout: Duration,
    /// The timeout of a request without traffic in either direction. gRPC calls have none.
    pub stream_idle_timeout: Duration,
    /// How long an HTTP client may leave a response or a PING unread.
    pub send_timeout: Duration,
    /// Concurrent streams per HTTP/2 or HTTP/3 connection.
    pub streams: u32,
    /// The idle timeout of a UDP flow.
    pub udp_idle_timeout: Duration,
    /// The addresses that the DNS names of HTTP backends may resolve to.
    pub upstreams: UpstreamScope,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            port_offset: 0,
            locality: Locality::default(),
            // As in Envoy's own images.
            system_authorities: PathBuf::from("/etc/ssl/certs/ca-certificates.crt"),
            proxy_protocol_ports: Vec::new(),
            head_kibibytes: 64,
            head_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(75),
            stream_idle_timeout: STREAM_IDLE_TIMEOUT,
            send_timeout: Duration::from_secs(300),
            streams: 100,
            udp_idle_timeout: Duration::from_secs(60),
            upstreams: UpstreamScope::Anywhere,
        }
    }
}
