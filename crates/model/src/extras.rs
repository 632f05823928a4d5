//! Settings of rules and listeners for which the released types have no field.
//!
//! A new field in [`RuleOptions`] or [`ClientOptions`] would break code that names all their fields. New settings of a
//! rule are therefore fields of [`RuleExtras`], which is open.
//!
//! The released types carry these settings in encoded form, and only [`encoding`] knows how. An engine parses them once,
//! when it compiles the rule or listener, and refuses the traffic if that fails.

pub(crate) mod encoding;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{
    AuthProtocol, AuthenticationSkip, ClientHeader, ClientOptions, ClientRateLimit, ExternalAuth, LimitKey,
    Listener, ListenerProtocol, NamedTlsValue, Origin, Rule, RuleOptions,
};

/// The settings of a rule that [`RuleOptions`] has no field for.
///
/// An older proxy ignores the settings that it does not know. If it would then enforce other protections, the controller
/// sends it a rule that responds 500.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct RuleExtras {
    /// The realm of basic authentication. It has no control characters.
    #[serde(skip_serializing_if = "is_default")]
    pub realm: Option<Arc<str>>,
    /// Whether the route asks that compression leave `Accept-Encoding` in the request.
    #[serde(skip_serializing_if = "is_default")]
    pub keeps_accept_encoding: bool,
    /// Whether the HTTP service of a SecurityPolicy's `extAuth` is checked as by Traefik and Caddy: with GET, and any 2xx
    /// allows the request. An older proxy checks with the request's method, and allows only on 200.
    #[serde(skip_serializing_if = "is_default")]
    pub checks_as_forward_auth: bool,
    /// The keys of the rule's limits that do not count by the client's address alone.
    #[serde(skip_serializing_if = "is_default")]
    #[doc(hidden)]
    pub limit_keys: Vec<LimitKey>,
    /// The header that names the client, if that is not the listener's. Only the native engine reads it.
    #[serde(skip_serializing_if = "is_default")]
    #[doc(hidden)]
    pub client_header: Option<ClientHeader>,
    /// The clients that skip authentication. This is encoded apart from the other fields, so that rules can share it.
    #[serde(skip)]
    #[doc(hidden)]
    pub authentication_skip: Option<AuthenticationSkip>,
}

/// A setting of a rule or listener that cannot be parsed. The traffic must be refused, because the setting may belong to a
/// protection.
#[derive(Debug, thiserror::Error)]
#[error("cannot parse the setting {setting}: {source}")]
pub struct ExtrasError {
    setting: Arc<str>,
    source: serde_json::Error,
}

impl RuleExtras {
    /// Whether a proxy that ignored these extras would enforce other limits or address lists than the rule has.
    #[must_use]
    #[doc(hidden)]
    pub fn changes_protections(&self) -> bool {
        !self.limit_keys.is_empty() || self.client_header.is_some()
    }

    /// Whether [`checks_as_forward_auth`](Self::checks_as_forward_auth) applies to `auth`, which is one of the rule's filters.
    #[must_use]
    #[doc(hidden)]
    pub fn is_forward_auth(&self, auth: &ExternalAuth) -> bool {
        let is_from_policy = auth.options.is_some();
        self.checks_as_forward_auth && is_from_policy && auth.protocol != AuthProtocol::Grpc
    }

    /// The key of one of the rule's limits. `None` if the limit counts by the client's address alone.
    #[must_use]
    #[doc(hidden)]
    pub fn limit_key(&self, limit: &ClientRateLimit) -> Option<&LimitKey> {
        self.limit_keys.iter().find(|key| key.zone == limit.owner)
    }
}

impl RuleOptions {
    /// Parses the extras that these options carry.
    ///
    /// # Errors
    /// When they are malformed, or hold a value that only a later release knows.
    pub fn parse_extras(&self) -> Result<RuleExtras, ExtrasError> {
        encoding::read_rule_extras(self)
    }

    /// Replaces the extras that these options carry.
    pub fn set_extras(&mut self, extras: &RuleExtras) {
        encoding::write_rule_extras(self, extras);
    }
}

impl Rule {
    /// Parses the rule's extras. A rule without options has the defaults.
    ///
    /// # Errors
    /// As [`RuleOptions::parse_extras`]. Both engines then respond 500 instead of forwarding the rule's requests.
    pub fn parse_extras(&self) -> Result<RuleExtras, ExtrasError> {
        match &self.options {
            Some(options) => options.parse_extras(),
            None => Ok(RuleExtras::default()),
        }
    }
}

impl ClientOptions {
    /// Sets the application protocols of a TLS listener, as its `owner` lists them. A policy's list takes precedence.
    pub fn set_default_alpn_protocols(&mut self, protocols: &[Arc<str>], owner: &Origin) {
        if let Ok(None) = encoding::read_alpn_protocols(self) {
            encoding::write_alpn_protocols(self, protocols, owner);
        }
    }
}

impl Listener {
    /// Parses the application protocols (ALPN) that the listener offers over TCP, in order of preference. Only a TLS listener
    /// can offer others than those of HTTP.
    ///
    /// # Errors
    /// When a TLS listener's list is malformed. Both engines then refuse its connections.
    pub fn parse_alpn_protocols(&self) -> Result<Vec<Arc<str>>, ExtrasError> {
        if matches!(self.protocol, ListenerProtocol::TlsTerminate(..))
            && let Some(mut listed) = encoding::read_alpn_protocols(&self.client)?
        {
            listed.retain(|name| is_alpn_protocol(name));
            return Ok(listed);
        }
        Ok(self.http_alpn_protocols())
    }

    /// The HTTP versions that the listener's TLS options offer. Empty if it does not terminate TLS.
    pub(crate) fn http_alpn_protocols(&self) -> Vec<Arc<str>> {
        let Some(server) = self.protocol.tls() else { return Vec::new() };
        server.options.alpn.iter().map(|protocol| protocol.as_str().into()).collect()
    }
}

/// Whether a listener can offer this name. RFC 7301 §3.1 limits its length, and Envoy would split it at a comma.
#[must_use]
pub fn is_alpn_protocol(name: &str) -> bool {
    (1..=255).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FilterKind, SkippingClients};

    fn all_extras() -> RuleExtras {
        let networks = vec!["10.0.0.0/8".parse().unwrap()];
        let kinds = [FilterKind::BasicAuth, FilterKind::Jwt].into_iter().collect();
        let skip = AuthenticationSkip::new(SkippingClients::Networks(networks.into()), kinds);
        RuleExtras {
            realm: Some("A \"b\"".into()),
            keeps_accept_encoding: true,
            checks_as_forward_auth: true,
            authentication_skip: Some(skip),
            ..RuleExtras::default()
        }
    }

    #[test]
    fn extras_survive_serialization_and_are_no_policy() {
        let extras = all_extras();
        let mut options = RuleOptions::default();
        options.set_extras(&extras);

        let mut read: RuleOptions = serde_json::from_str(&serde_json::to_string(&options).unwrap()).unwrap();
        assert_eq!(read.parse_extras().unwrap(), extras);
        assert_eq!(read.effective_policies().count(), 0);
        read.set_extras(&RuleExtras::default());
        assert_eq!(read, RuleOptions::default());
    }

    #[test]
    fn a_malformed_setting_is_an_error_that_names_it() {
        for (record, setting) in [(0, "skip.basic_auth"), (1, "extras")] {
            let mut options = RuleOptions::default();
            options.set_extras(&all_extras());
            Arc::make_mut(&mut options.filter_policies[record]).fields[0].value = "?".into();

            let message = format!("cannot parse the setting {setting}: expected value at line 1 column 1");
            assert_eq!(options.parse_extras().unwrap_err().to_string(), message);
        }
    }
}
