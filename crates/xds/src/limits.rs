//! What one proxy may make the server wait for or remember, and the server a proxy; and how large route tables get.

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

/// Routes of a virtual host up to which Envoy tries them one after the other as fast as it walks a match tree.
pub(crate) const LIST_ROUTES: usize = 32;

/// Matches of broader hostnames that a virtual host may repeat beyond as many as it has of its own.
pub(crate) const INHERITED_PER_HOST: usize = 8;

/// Matches of broader hostnames that a listener may repeat before any of its hostnames share a virtual host.
pub(crate) const INHERITED_PER_LISTENER: usize = 256;

/// Matches that one listener may repeat in virtual hosts that cannot be match trees: about 20 MB of configuration.
pub const LIST_COPIES: usize = 100_000;

/// Route tables that the TLS listeners of a port share. More make a change smaller and the whole larger.
pub(crate) const TLS_TABLES: u8 = 16;
