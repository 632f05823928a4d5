//! The timeouts and limits for supervising a local Envoy, and for *scraping* proxy pods: reading their metrics port.

use std::time::Duration;

/// How often Envoy's readiness or connection count is polled.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The timeout of a request to Envoy's admin endpoint, except while it drains.
pub(crate) const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of an admin response, in bytes.
pub(crate) const MAX_ADMIN_RESPONSE_BYTES: usize = 16 << 20;

/// The timeout for connecting to a pod's metrics port. It is short, because only a few pods are read at once, and an unreachable pod delays the others.
pub(crate) const SCRAPE_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout of the response from a pod's metrics port.
pub(crate) const SCRAPE_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum size of a response from a pod's metrics port, in bytes.
pub(crate) const MAX_SCRAPE_BYTES: usize = 8 << 20;

/// How long Envoy may take to exit after SIGTERM, before it is killed.
pub(crate) const TERMINATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The initial backoff before Envoy is restarted.
pub(crate) const FIRST_RESTART_BACKOFF: Duration = Duration::from_millis(100);

/// The maximum backoff before Envoy is restarted.
pub(crate) const MAX_RESTART_BACKOFF: Duration = Duration::from_secs(10);

/// After Envoy has run this long, the restart backoff is reset.
pub(crate) const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(30);

/// The number of error log lines kept to explain why Envoy exited.
pub(crate) const LAST_ERROR_LINES: usize = 5;
