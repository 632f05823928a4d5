//! Timeouts, delays and sizes.

use std::time::Duration;

/// How long the addresses of one family wait for those of the other (RFC 8305 §3, "Resolution Delay").
pub(crate) const RESOLUTION_DELAY: Duration = Duration::from_millis(50);

/// How long a name's first lookup waits for any nameserver but the last. Requests are waiting for that lookup, and
/// the default timeout would use up their connect timeout.
pub(crate) const QUICK_TIMEOUT: Duration = Duration::from_secs(1);

/// The time until a datagram is sent again, which doubles each time. Without it, one lost datagram would cost the
/// nameserver's whole timeout.
pub(crate) const FIRST_RETRANSMISSION_DELAY: Duration = Duration::from_millis(333);

/// The TTL of an answer that was obtained by skipping a slow nameserver.
pub(crate) const PROVISIONAL_TTL: Duration = Duration::from_secs(1);

/// The longest TTL. It is also the TTL of `localhost` and of the hosts file.
pub(crate) const MAX_TTL: Duration = Duration::from_secs(24 * 60 * 60);

/// The most CNAME records that are followed within one response. This limit also ends a loop.
pub(crate) const MAX_CNAMES: usize = 16;

/// The most responses that one CNAME chain may be spread over.
pub(crate) const MAX_CHAIN_RESPONSES: usize = 8;

/// The largest UDP payload. Some nameservers exceed 512 bytes without EDNS and without the TC bit.
pub(crate) const MAX_DATAGRAM_BYTES: usize = 65_535;

/// The response size that EDNS advertises. It fits IPv6's smallest MTU.
pub(crate) const EDNS_PAYLOAD_BYTES: u16 = 1232;

/// The port of every nameserver in `resolv.conf`.
pub(crate) const DNS_PORT: u16 = 53;

/// The most `nameserver` lines that count. This limit and the next three are those of resolv.conf(5).
pub(crate) const MAX_NAMESERVERS: usize = 3;

/// The highest value of the option `ndots`.
pub(crate) const MAX_NDOTS: u8 = 15;

/// The highest value of the option `timeout`.
pub(crate) const MAX_TIMEOUT_SECONDS: u8 = 30;

/// The highest value of the option `attempts`.
pub(crate) const MAX_ATTEMPTS: u8 = 5;
