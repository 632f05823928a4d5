//! What no object says.

use std::path::PathBuf;
use std::time::Duration;

use portcullis_model::Locality;

/// Header fields that a head may have: its size is bounded, and that is what counts.
pub(crate) const MOST_FIELDS: u32 = 1000;

/// How the Envoys of a fleet serve, beside what the model says.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// Added to every listener's port.
    pub port_offset: u16,
    /// Where the Envoys stand.
    pub locality: Locality,
    /// The file, where the Envoys run, with the authorities that their system trusts.
    pub system_authorities: PathBuf,
    /// Listener ports at which connections begin with a PROXY protocol header.
    pub proxy_protocol_ports: Vec<u16>,
    /// The largest head, in KiB, 1 to 8192.
    pub head_kibibytes: u32,
    /// How long a head may take.
    pub head_timeout: Duration,
    /// How long a connection may be without a request.
    pub idle_timeout: Duration,
    /// How long a request may be without a byte either way.
    pub stream_idle_timeout: Duration,
    /// Streams at once on a connection of HTTP/2.
    pub streams: u32,
    /// How long a client's datagrams may stay away before its flow ends.
    pub udp_idle_timeout: Duration,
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
            stream_idle_timeout: Duration::from_secs(300),
            streams: 100,
            udp_idle_timeout: Duration::from_secs(60),
        }
    }
}
