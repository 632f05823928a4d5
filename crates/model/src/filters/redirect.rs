//! RequestRedirect.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Hostname, PathRewrite};

/// A redirect. What is absent is taken from the request, or follows from the listener.
///
/// Source: HTTPRequestRedirectFilter field documentation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Redirect {
    /// `http` or `https`; absent is the request's own.
    pub scheme: Option<Arc<str>>,
    /// Absent is the request's host.
    pub hostname: Option<Hostname>,
    /// Absent is the scheme's well-known port if `scheme` is set, else the listener's port. A scheme's
    /// well-known port is left out of `Location`.
    pub port: Option<u16>,
    /// Absent is the request's path; the query stays in any case.
    pub path: Option<PathRewrite>,
    /// 301, 302, 303, 307 or 308.
    pub status: u16,
}

/// Where a redirect leads, but for its host and path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectTarget {
    /// `http` or `https`.
    pub scheme: Arc<str>,
    /// None where it is the scheme's own, which is left out of `Location`.
    pub port: Option<u16>,
}

/// The port of a scheme (RFC 9110 §4.2).
fn well_known(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}

impl RedirectTarget {
    /// The port that the scheme has where none is told.
    #[must_use]
    pub fn well_known_port(&self) -> u16 {
        well_known(&self.scheme)
    }
}

/// A redirect leads to a port that the offset pushes beyond the last one: no client could follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a redirect's port {port} and the port offset {offset} add up to more than 65535")]
pub struct RedirectPortTooHigh {
    /// The port that the redirect would lead to without the offset.
    pub port: u16,
    /// The offset.
    pub offset: u16,
}

impl Redirect {
    /// Where it leads from a listener at `port`, which the engine moves by `offset`, and whose requests have the scheme `own`.
    ///
    /// The offset moves the listener's port, and with a redirect that stays on the host every port: they lead to
    /// listeners of the same Gateway, which the offset has moved.
    ///
    /// # Errors
    /// When the offset leads beyond the last port.
    pub fn target(&self, own: &str, port: u16, offset: u16) -> Result<RedirectTarget, RedirectPortTooHigh> {
        let scheme = self.scheme.clone().unwrap_or_else(|| own.into());
        let well_known = well_known(&scheme);
        let moved = |port: u16| port.checked_add(offset).ok_or(RedirectPortTooHigh { port, offset });
        let port = match (self.port, &self.scheme) {
            (None, None) => moved(port)?,
            (Some(port), _) if self.hostname.is_none() => moved(port)?,
            (Some(port), _) => port,
            (None, Some(_)) if self.hostname.is_none() => moved(well_known)?,
            (None, Some(_)) => well_known,
        };
        Ok(RedirectTarget { scheme, port: (port != well_known).then_some(port) })
    }
}
