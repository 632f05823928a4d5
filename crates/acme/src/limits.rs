//! Timeouts, delays and sizes.

use std::time::Duration;

/// The time for one request to the CA, with its connection.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The size of a response from the CA, in bytes. A certificate chain has a few KiB.
pub const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The time for the CA to validate a challenge, and again to issue the certificate.
pub const POLL_TIMEOUT: Duration = Duration::from_secs(120);

/// The time between handing a challenge to the proxy and asking the CA to validate it. The proxy applies configuration
/// asynchronously, and CAs limit failed validations.
pub const CHALLENGE_DELAY: Duration = Duration::from_secs(2);

/// The most orders in progress at once. DNS-01 orders are counted separately, and have the same limit.
pub const MAX_CONCURRENT_ORDERS: usize = 8;

/// The delay after the first failed order.
pub const FIRST_RETRY_DELAY: Duration = Duration::from_secs(15);

/// The growth of the delay with each failure. It keeps within Let's Encrypt's limit of failed validations: five, and one
/// more every 12 minutes.
pub const RETRY_FACTOR: f32 = 3.0;

/// The longest delay between failed orders. Jitter may double a delay, but not beyond this.
pub const MAX_RETRY_DELAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The delay to which the back-off shrinks as the served certificate nears its expiry.
pub const EXPIRING_RETRY_DELAY: Duration = Duration::from_secs(60 * 60);

/// The delay after a failed request for renewal information.
pub const RENEWAL_INFO_RETRY_DELAY: Duration = Duration::from_secs(60 * 60);

/// How long a validated order is retried before another replaces it. The CA may have issued its certificate, and Let's
/// Encrypt allows five for the same name, and one more every 34 hours.
pub const VALIDATED_ORDER_LIFETIME: Duration = Duration::from_secs(36 * 60 * 60);

/// The longest `Retry-After` that is honoured (RFC 9773 §4.3.2).
pub const MAX_RETRY_AFTER: Duration = portcullis_downloads::limits::MAX_RETRY_AFTER;

/// The shortest time between two requests for renewal information (RFC 9773 §4.3.2).
pub const MIN_RENEWAL_INFO_INTERVAL: Duration = Duration::from_secs(60);

/// The longest sleep before the wall clock is read again. Timers stand still while the machine is suspended.
pub const MAX_SLEEP: Duration = Duration::from_secs(60 * 60);

/// How often a lock that another process holds is tried again.
pub const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The length of an error in a status, in characters. The CA writes part of it.
pub const MAX_ERROR_CHARS: usize = 600;

/// The time for one DNS query or update.
pub(crate) const DNS_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for a record to appear on all nameservers of its zone.
pub(crate) const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// How long a nameserver that never responds is waited for. A firewall may block queries that the CA can send.
pub(crate) const SILENT_SERVER_WAIT: Duration = Duration::from_secs(60);

/// How often nameservers are asked for the record.
pub(crate) const PROPAGATION_INTERVAL: Duration = Duration::from_secs(2);

/// How long a CA may cache a name's TXT records, or their absence. It is Let's Encrypt's limit, and our records' TTL.
pub(crate) const CA_CACHE_TIME: Duration = Duration::from_secs(60);

/// The time for one run of `--acme-dns-program`.
pub(crate) const PROGRAM_TIMEOUT: Duration = Duration::from_secs(120);

/// The most CNAME records that are followed from a challenge's name.
pub(crate) const MAX_CNAMES: usize = 8;

/// The most TXT records of one domain that are remembered, so that their removal can be retried.
pub(crate) const MAX_LEFTOVER_RECORDS: usize = 16;
