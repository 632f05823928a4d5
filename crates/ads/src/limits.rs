//! Timeouts and size limits of the ADS server and client.

use std::time::Duration;

/// How long a changed resource is held back while the proxy acknowledges and warms the resources that it depends on.
/// Envoy does both immediately, so this timeout only matters for a proxy that does not.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a listener that could not bind its port is sent again.
pub(crate) const BIND_RETRY: Duration = Duration::from_secs(5);

/// The first and the longest delay before a listener is sent again with an access log that Envoy could not open.
///
/// Envoy logs each failed attempt as a rejection, so the delay doubles to keep its log quiet. That is also why these
/// delays are longer than those with which this process retries its own I/O. Besides, only one proxy has to wait.
pub(crate) const LOG_FILE_RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// The most unacknowledged responses that are tracked per resource type. Beyond this number the oldest response is
/// forgotten, so a NACK of it is not attributed to any resource. Only endpoints have more than a few such responses,
/// because endpoints are sent without waiting for any acknowledgement.
pub(crate) const MAX_UNACKED: usize = 1024;

/// The most names that one proxy may subscribe to per type.
pub(crate) const MAX_NAMES: usize = 1_000_000;

/// Maximum request size in bytes. The first request after a reconnect lists every resource that the proxy has.
pub(crate) const MAX_REQUEST_BYTES: usize = 64 << 20;

/// Maximum response size in bytes. The first response of a type holds all its resources.
pub(crate) const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// The client's HTTP/2 keepalive interval and timeout, which detect a dead controller.
pub(crate) const CLIENT_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));

/// The server's HTTP/2 keepalive interval and timeout.
pub(crate) const SERVER_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(10));

/// How long a TLS handshake may take, or the HTTP/2 preface of a plaintext connection.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a controller turns a proxy away while the controller's own configuration may be outdated. The proxy tries
/// about eight times meanwhile, each time at a random replica, and so may find a controller that is up to date. If the
/// proxy still comes back after this delay, it is admitted as a last resort.
pub(crate) const LAST_RESORT_DELAY: Duration = Duration::from_secs(15);

/// After this long without an attempt, a proxy that was turned away is assumed to have found another controller.
pub(crate) const MAX_RETRY_GAP: Duration = Duration::from_secs(30);

/// How long a new stream waits after the controller has confirmed that it is up to date with the source of its
/// configuration. That check may itself have fetched changes, and the delay gives them time to be published.
pub(crate) const CATCH_UP_DELAY: Duration = Duration::from_millis(500);

/// How long the first requests of a stream may take to arrive. A proxy sends one for each type at once.
pub(crate) const FIRST_REQUESTS_TIMEOUT: Duration = Duration::from_millis(250);

/// The most requests that are read within `FIRST_REQUESTS_TIMEOUT`: more than any proxy has types.
pub(crate) const MAX_FIRST_REQUESTS: usize = 16;

/// How often a stream checks whether the controller has lost the source of its configuration.
pub(crate) const STALENESS_INTERVAL: Duration = Duration::from_secs(1);

/// How long a connection stays open after its proxy was turned away, so that the reason reaches it.
pub(crate) const CLOSE_DELAY: Duration = Duration::from_millis(100);

/// The most concurrent TLS handshakes.
pub(crate) const MAX_HANDSHAKES: usize = 256;

/// The pause after a failed accept, such as when file descriptors are exhausted.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The most disconnected Envoys whose NACKs the server remembers, in `NackHistory`. It also bounds the groups of
/// similar Envoys whose rejected rules are remembered there, and the route tables of each group.
pub(crate) const MAX_NACK_HISTORY: usize = 1024;

/// How many characters of a rate limit service's NACK are logged. Rate limit services are not authenticated, so anyone
/// who can connect could otherwise fill the log.
pub(crate) const MAX_LOGGED_NACK_CHARS: usize = 500;

/// The most concurrent connections of rate limit services. Each replica has one connection, with one stream. Further
/// connections wait.
pub(crate) const MAX_RATE_LIMIT_CONNECTIONS: usize = 64;

/// Maximum size of a rate limit service's request in bytes. It holds only a node and perhaps an error message.
pub(crate) const MAX_RATE_LIMIT_REQUEST_BYTES: usize = 64 << 10;

/// The most downloads of Wasm or dynamic modules in flight to one fleet (the proxies that share a configuration). Envoy
/// fetches a new module once for each route that uses it, and would otherwise buffer all those copies at once.
pub(crate) const MAX_MODULE_TRANSFERS: usize = 8;

/// The delay before a rule is sent again that Envoy rejected because it is still fetching the rule's module.
pub(crate) const MODULE_RETRY: Duration = Duration::from_secs(1);
