//! The `X-Forwarded-*` headers of requests that reach us through a load balancer, and how we learn which scheme the
//! client used. These settings reproduce the behaviour of ingress-nginx.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;

/// How a rule uses the `X-Forwarded-*` headers that arrived with a request. By the time a rule is matched, the listener
/// has already overwritten these headers. So the rule works from their original values, called *received* below.
///
/// These settings apply before the rule's filters. Whatever the fields say:
///
/// - The received `X-Request-ID` is kept, unless the listener has a [`RequestIdMode`](crate::RequestIdMode).
/// - `X-Original-Forwarded-For` and `X-Original-Forwarded-Host` are the received `X-Forwarded-For` and `X-Forwarded-Host`,
///   or absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Forwarding {
    /// Where `X-Forwarded-Host` comes from, and what it is used for.
    #[serde(skip_serializing_if = "is_default")]
    pub host: ForwardedHost,
    /// Whether a received `X-Forwarded-Port` is kept.
    #[serde(skip_serializing_if = "is_default")]
    pub keeps_port: bool,
    /// Whether `X-Forwarded-Port` is set to the destination port in the PROXY protocol header, instead of 80 or 443. A
    /// received value that is kept takes precedence.
    #[serde(skip_serializing_if = "is_default")]
    pub uses_proxy_port: bool,
    /// Whether headers with an underscore in their name are kept. Many backends read `X_User` as `X-User`.
    #[serde(skip_serializing_if = "is_default")]
    pub keeps_underscores: bool,
}

impl Forwarding {
    /// Whether `X-Forwarded-Port` depends on the request, so that the engine must set it for each one. Otherwise it is a
    /// constant, which a filter can set.
    #[must_use]
    pub fn sets_port(self) -> bool {
        self.keeps_port || self.uses_proxy_port
    }
}

/// The use of a received `X-Forwarded-Host`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ForwardedHost {
    /// The received header is not used.
    #[default]
    Ignored,
    /// The header's first entry becomes the backend's `X-Forwarded-Host`.
    Kept,
    /// The header's first entry becomes the backend's `Host` too. Routing and filters see the request's own `Host`.
    ReplacesHost,
}

/// Ways in which a listener learns the scheme that the client used, in addition to the connection itself and a trusted
/// proxy's `X-Forwarded-Proto`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchemeDetection {
    /// Whether the `X-Forwarded-Proto` of any peer counts.
    #[serde(skip_serializing_if = "is_default")]
    pub trusts_any_peer: bool,
    /// Whether the destination port [`HTTPS_PORT`](Self::HTTPS_PORT) in a PROXY header means `https`, whatever the
    /// request says.
    #[serde(skip_serializing_if = "is_default")]
    pub uses_proxy_port: bool,
}

impl SchemeDetection {
    /// The port on which a load balancer is assumed to terminate TLS.
    pub const HTTPS_PORT: u16 = 443;
}

/// Maps the destination port in a PROXY protocol header to a scheme. For a listed port, that scheme replaces the scheme
/// of the connection. A load balancer that terminates TLS connects to us in plaintext even if its client used HTTPS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchemePorts {
    /// The ports that mean `https`.
    #[serde(skip_serializing_if = "is_default")]
    pub https: Vec<u16>,
    /// The ports that mean `http`.
    #[serde(skip_serializing_if = "is_default")]
    pub http: Vec<u16>,
}

impl SchemePorts {
    /// The scheme that a port stands for, if it is listed.
    #[must_use]
    pub fn scheme_of(&self, port: u16) -> Option<&'static str> {
        if self.https.contains(&port) {
            Some("https")
        } else if self.http.contains(&port) {
            Some("http")
        } else {
            None
        }
    }
}
