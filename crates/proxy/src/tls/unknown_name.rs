//! Tells the client and the operator about a server name that no listener has.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::events;
use crate::reason::Reason;

/// A record with the fatal alert `unrecognized_name` (RFC 6066 §3). It reveals no name that is served.
pub(crate) const UNRECOGNIZED_NAME_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 112];

/// Scanners try names all day, so the log gets one line in this time. The metrics count all.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Logs the name, and returns the reason for closing the connection. The name is logged above the debug level only if
/// no other was recently.
#[cold]
pub(crate) fn unknown_name(name: Option<&str>) -> Reason {
    static LAST_LOGGED: Mutex<Option<Instant>> = Mutex::new(None);

    events::tls_rejected(None, name, Reason::UnknownServerName);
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
