//! The RequestRedirect filter.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Hostname, PathRewrite, Rule};

/// A redirect. Unset parts come from the request or from the listener.
///
/// Source: HTTPRequestRedirectFilter field documentation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Redirect {
    /// `http` or `https`. Defaults to the request's scheme.
    pub scheme: Option<Arc<str>>,
    /// Defaults to the request's host.
    pub hostname: Option<Hostname>,
    /// Defaults to the well-known port of `scheme` if that is set, else to the listener's port. A well-known port
    /// is omitted from `Location`.
    pub port: Option<u16>,
    /// Defaults to the request's path. The query is always kept.
    pub path: Option<PathRewrite>,
    /// 301, 302, 303, 307 or 308.
    pub status: u16,
}

/// Who serves the hostname of a redirect. That decides whether the port offset applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RedirectHost {
    /// A route or a listener of this configuration names it.
    Own,
    /// No route of this configuration can match it.
    Foreign,
}

/// The scheme and port of a redirect's `Location`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectTarget {
    /// `http` or `https`.
    pub scheme: Arc<str>,
    /// `None` for the scheme's well-known port, which is omitted from `Location`.
    pub port: Option<u16>,
}

/// The port of a scheme (RFC 9110 §4.2).
fn well_known(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}

impl RedirectTarget {
    /// The scheme's default port.
    #[must_use]
    pub fn well_known_port(&self) -> u16 {
        well_known(&self.scheme)
    }
}

/// A redirect's port plus the port offset exceeds 65535.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a redirect's port {port} and the port offset {offset} add up to more than 65535")]
pub struct RedirectPortTooHigh {
    /// The port that the redirect would lead to without the offset.
    pub port: u16,
    /// The offset.
    pub offset: u16,
}

impl Redirect {
    /// The redirect of `rule` with the port that its [`RedirectHost`] calls for, on a listener at `port` to which the
    /// engine adds `offset`. [`target`](Redirect::target) leaves that port as it is.
    ///
    /// # Errors
    /// When the resulting port exceeds 65535.
    pub fn with_port_of_host(
        &self,
        rule: &Rule,
        port: u16,
        offset: u16,
    ) -> Result<Cow<'_, Redirect>, RedirectPortTooHigh> {
        let Some(host) = rule.options.as_ref().and_then(|options| options.redirect_host) else {
            return Ok(Cow::Borrowed(self));
        };
        let port = self.port.or(self.scheme.as_deref().map(well_known)).unwrap_or(port);
        let port = match host {
            RedirectHost::Own => port.checked_add(offset).ok_or(RedirectPortTooHigh { port, offset })?,
            RedirectHost::Foreign => port,
        };
        Ok(Cow::Owned(Redirect { port: Some(port), ..self.clone() }))
    }

    /// The target for a listener with the scheme `listener_scheme` on `port`, to which the engine adds `offset`.
    ///
    /// The offset applies to the listener's port, and to any port if the redirect keeps the host: such a redirect
    /// points to a listener of the same Gateway, which has the offset too.
    ///
    /// # Errors
    /// When the resulting port exceeds 65535.
    pub fn target(
        &self,
        listener_scheme: &str,
        port: u16,
        offset: u16,
    ) -> Result<RedirectTarget, RedirectPortTooHigh> {
        let scheme = self.scheme.clone().unwrap_or_else(|| listener_scheme.into());
        let well_known = well_known(&scheme);
        let with_offset = |port: u16| port.checked_add(offset).ok_or(RedirectPortTooHigh { port, offset });
        let port = match (self.port, &self.scheme) {
            (None, None) => with_offset(port)?,
            (Some(port), _) if self.hostname.is_none() => with_offset(port)?,
            (Some(port), _) => port,
            (None, Some(_)) if self.hostname.is_none() => with_offset(well_known)?,
            (None, Some(_)) => well_known,
        };
        Ok(RedirectTarget { scheme, port: (port != well_known).then_some(port) })
    }
}
