//! Timeouts and size limits of the ADS server and client.

use std::time::Duration;

/// How long a change waits for the acknowledgement of what it depends on, and until that has been looked up. An Envoy does
/// both at once; who does not is not waited for longer than this.
pub(crate) const HOLD: Duration = Duration::from_secs(5);

/// How long a listener that could not bind its port is left alone before it is sent again: whatever held the port may
/// have gone.
pub(crate) const BIND_RETRY: Duration = Duration::from_secs(5);

/// Responses of one type that may be unanswered and still be told apart. Only endpoints, which wait for nothing, reach
/// more than a few; when there are more, a refusal of the oldest finds nobody to blame.
pub(crate) const UNANSWERED: usize = 1024;

/// Names that one Envoy may subscribe to, of one type.
pub(crate) const NAMES: usize = 1_000_000;

/// Bytes of a request: the first one after a reconnect lists every resource that an Envoy has.
pub(crate) const REQUEST: usize = 64 << 20;

/// Bytes of a response: the first of a type has all of it.
pub(crate) const RESPONSE: usize = 1 << 30;

/// How often a proxy asks a silent connection for a sign of life, and how long that may take: a controller that is gone without
/// a word is noticed.
pub(crate) const CLIENT_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));

/// How often a silent connection is asked for a sign of life, and how long it may take to give it.
pub(crate) const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(10));

/// How long a TLS handshake may take.
pub(crate) const HANDSHAKE: Duration = Duration::from_secs(10);

/// Handshakes at a time.
pub(crate) const HANDSHAKES: usize = 256;

/// How long accepting pauses after it failed, as it does when there are no more file descriptors.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Envoys that are gone and of whom it is known what they refused.
pub(crate) const REMEMBERED: usize = 1024;
