//! The RequestRedirect filter.
//!
//! An engine may be told to add a *port offset* to every port that it binds. With an offset of 8000, a listener for
//! port 80 is bound to 8080. A redirect that leads back to one of our listeners must add that offset too. A redirect to
//! someone else's server must not.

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
    /// A route or a listener of this configuration names the host, so the offset applies.
    Own,
    /// No route of this configuration can match the host, so the offset does not apply.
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

/// The default port of a scheme (RFC 9110 §4.2).
fn default_port(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}

fn add_port_offset(port: u16, offset: u16) -> Result<u16, RedirectPortTooHigh> {
    port.checked_add(offset).ok_or(RedirectPortTooHigh { port, offset })
}

impl RedirectTarget {
    /// The scheme's default port.
    #[must_use]
    pub fn well_known_port(&self) -> u16 {
        default_port(&self.scheme)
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
    /// Makes the port explicit in a redirect that names a hostname. `port` is the listener's port.
    ///
    /// Call this before [`target`](Redirect::target), which cannot know whether we serve that hostname. This method reads
    /// that from the [`RedirectHost`] of `rule`, and adds `offset` only if we do. The result has both a hostname and an
    /// explicit port, so `target` does not add the offset again.
    ///
    /// If the rule has no `RedirectHost`, the redirect is returned unchanged.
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

        let base_port = self.port_without_offset(port);
        let target_port = match host {
            RedirectHost::Own => add_port_offset(base_port, offset)?,
            RedirectHost::Foreign => base_port,
        };
        Ok(Cow::Owned(Redirect { port: Some(target_port), ..self.clone() }))
    }

    /// The scheme and port to redirect to, for a request on a listener with `listener_scheme` and `port`.
    ///
    /// `offset` is added in two cases. One is that the redirect sets neither port nor scheme, and so uses the listener's own
    /// port. The other is that it keeps the request's host, and so leads to a listener of the same Gateway, which is bound
    /// with the offset too.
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
        let points_to_listener_port = self.port.is_none() && self.scheme.is_none();
        let keeps_host = self.hostname.is_none();

        let mut target_port = self.port_without_offset(port);
        if points_to_listener_port || keeps_host {
            target_port = add_port_offset(target_port, offset)?;
        }

        let is_default_port = target_port == default_port(&scheme);
        Ok(RedirectTarget { scheme, port: if is_default_port { None } else { Some(target_port) } })
    }

    /// The redirect's own port, or else the default port of its own scheme, or else the listener's port.
    fn port_without_offset(&self, listener_port: u16) -> u16 {
        match (self.port, &self.scheme) {
            (Some(port), _) => port,
            (None, Some(scheme)) => default_port(scheme),
            (None, None) => listener_port,
        }
    }
}
