//! Timeouts and size limits of the ADS server and client.

use std::time::Duration;

/// How long a change waits for its dependencies to be acknowledged and warmed. Envoy does both immediately; this
/// bounds the wait for a proxy that does not.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a listener that could not bind its port is sent again.
pub(crate) const BIND_RETRY: Duration = Duration::from_secs(5);

/// The first and the longest delay before a listener is sent again with an access log that Envoy could not open.
///
/// The delay doubles, because Envoy logs each rejection. It is longer than the retry delays of this process's own I/O
/// for the same reason, and because the failure affects only that one proxy.
pub(crate) const LOG_FILE_RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// The most unacknowledged responses that are tracked per type. Only endpoints, which wait for nothing, reach more than
/// a few. Beyond this number, a NACK of the oldest response is not attributed to any resource.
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
pub(crate) const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(10));

/// How long a TLS handshake may take, or the HTTP/2 preface of a plaintext connection.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a controller whose configuration may be outdated turns a proxy away, before it admits the proxy as a last
/// resort. The proxy tries about eight times meanwhile, each time at a random replica.
pub(crate) const LAST_RESORT_DELAY: Duration = Duration::from_secs(15);

/// After this long without an attempt, a proxy that was turned away is assumed to have found another controller.
pub(crate) const MAX_RETRY_GAP: Duration = Duration::from_secs(30);

/// How long a new stream waits after the source of the configuration was confirmed to be current. The check may have
/// brought in changes, which are published meanwhile.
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

/// The most disconnected Envoys whose NACKs are remembered.
pub(crate) const MAX_NACK_HISTORY: usize = 1024;

/// How many characters of a rate limit service's NACK are logged. The limit exists because these clients are not
/// authenticated.
pub(crate) const MAX_LOGGED_NACK_CHARS: usize = 500;

/// The most concurrent connections of rate limit services. Each replica has one connection, with one stream. Further
/// connections wait.
pub(crate) const MAX_RATE_LIMIT_CONNECTIONS: usize = 64;

/// Maximum size of a rate limit service's request in bytes. It holds only a node and perhaps an error message.
pub(crate) const MAX_RATE_LIMIT_REQUEST_BYTES: usize = 64 << 10;

/// The most module downloads in flight to the proxies of one fleet. Envoy fetches a new module once for each route that
/// uses it, and would otherwise buffer all those copies at once.
pub(crate) const MAX_MODULE_TRANSFERS: usize = 8;

/// The delay before a rule is sent again that Envoy rejected because it is still fetching the rule's module.
pub(crate) const MODULE_RETRY: Duration = Duration::from_secs(1);
