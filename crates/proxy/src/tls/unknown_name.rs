//! Tells the client and the operator about a server name that no listener has.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::events;
use crate::reason::Reason;

/// A TLS record with the fatal alert `unrecognized_name` (RFC 6066 §3). It reveals no name that is served. The bytes are:
/// the type "alert", the version (3, 3), the length (0, 2), the level "fatal", and the alert's code.
pub(crate) const UNRECOGNIZED_NAME_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 112];

/// The least time between two log lines, because scanners try unknown names all day. The metrics count every attempt.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Logs the name, and returns the reason for closing the connection. Every name is logged at the debug level. At the info
/// level, only one name is logged per `LOG_INTERVAL`.
#[cold]
pub(crate) fn unknown_name(name: Option<&str>) -> Reason {
    static LAST_LOGGED: Mutex<Option<Instant>> = Mutex::new(None);

    events::tls_rejected(None, name, Reason::UnknownServerName);

    // If another worker holds the lock, it is about to log or has just done so, and we need not wait.
    if let Ok(mut last) = LAST_LOGGED.try_lock()
        && last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL)
    {
        *last = Some(Instant::now());
        let server_name = name.unwrap_or("(none)");
        tracing::info!(
            server_name,
            "refused a TLS connection: no listener has its server name (logged once a minute at most)"
        );
    }
    Reason::UnknownServerName
}
