//! Settings for which the released types have no field.
//!
//! A new field would break code that names all fields of [`RuleOptions`] or [`ClientOptions`]. So these settings are stored
//! among the [`EffectiveField`]s, which older proxies accept and ignore. Only this module knows that. Reading one parses
//! JSON, so engines do it when the configuration changes.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{
    AuthProtocol, ClientHeader, ClientOptions, EffectiveField, EffectivePolicy, ExternalAuth, LimitKey,
    Listener, ListenerProtocol, NamedTlsValue, Origin, Rule, RuleOptions,
};

const RULE_EXTRAS: &str = "extras";
/// The path of the ClientTrafficPolicy's field.
const ALPN_PROTOCOLS: &str = "tls.alpnProtocols";

/// Further [`RuleOptions`]. An older proxy serves the rule without them, unless they [change a protection](Self::changes_protections).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct RuleExtras {
    /// The realm of basic authentication. It has no control characters.
    #[serde(skip_serializing_if = "is_default")]
    pub realm: Option<Arc<str>>,
    /// Whether the route asks for [`Rule::forwards_accept_encoding`].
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
}

impl RuleExtras {
    /// Whether a proxy that ignored them would enforce other limits or address lists than the rule has.
    #[must_use]
    #[doc(hidden)]
    pub fn changes_protections(&self) -> bool {
        !self.limit_keys.is_empty() || self.client_header.is_some()
    }
}

impl RuleOptions {
    /// Its further options.
    #[must_use]
    pub fn extras(&self) -> RuleExtras {
        let holder = self.filter_policies.iter().find(|policy| policy.holds_extras());
        holder.and_then(|holder| holder.value(RULE_EXTRAS)).unwrap_or_default()
    }

    /// Replaces its further options.
    pub fn set_extras(&mut self, extras: &RuleExtras) {
        self.filter_policies.retain(|policy| !policy.holds_extras());
        if !is_default(extras) {
            // The same for all rules, so that equal options stay equal.
            let origin = Origin { kind: "Rule".into(), namespace: "".into(), name: RULE_EXTRAS.into() };
            let mut holder = EffectivePolicy::empty(Vec::new());
            holder.set_value(RULE_EXTRAS, extras, origin);
            self.filter_policies.push(Arc::new(holder));
        }
    }
}

impl Rule {
    /// Its [`RuleOptions::extras`].
    #[must_use]
    pub fn extras(&self) -> RuleExtras {
        self.options.as_ref().map(|options| options.extras()).unwrap_or_default()
    }

    /// Whether [`RuleExtras::checks_as_forward_auth`] applies to this one of the rule's filters.
    #[doc(hidden)]
    #[must_use]
    pub fn checks_as_forward_auth(&self, auth: &ExternalAuth) -> bool {
        let is_of_policy = auth.options.is_some();
        is_of_policy && auth.protocol != AuthProtocol::Grpc && self.extras().checks_as_forward_auth
    }
}

impl ClientOptions {
    /// Sets the [`Listener::alpn_protocols`] of a TLS listener, as its `owner` lists them. A policy's list takes precedence.
    pub fn set_default_alpn_protocols(&mut self, protocols: &[Arc<str>], owner: &Origin) {
        if self.alpn_protocols().is_none() {
            let policy = self
                .effective_policy
                .get_or_insert_with(|| Arc::new(EffectivePolicy::empty(vec![owner.clone()])));
            Arc::make_mut(policy).set_value(ALPN_PROTOCOLS, &protocols, owner.clone());
        }
    }

    fn alpn_protocols(&self) -> Option<Vec<Arc<str>>> {
        self.effective_policy.as_ref()?.value(ALPN_PROTOCOLS)
    }
}

impl Listener {
    /// The application protocols that it offers over TCP, in order of preference. Only a TLS listener can have others than
    /// those of HTTP.
    #[must_use]
    pub fn alpn_protocols(&self) -> Vec<Arc<str>> {
        if matches!(self.protocol, ListenerProtocol::TlsTerminate(..))
            && let Some(mut listed) = self.client.alpn_protocols()
        {
            listed.retain(|name| is_alpn_protocol(name));
            return listed;
        }
        let of_http = self.protocol.tls().into_iter().flat_map(|server| &server.options.alpn);
        of_http.map(|protocol| protocol.as_str().into()).collect()
    }
}

/// Whether a listener can offer this name. RFC 7301 §3.1 limits its length, and Envoy would split it at a comma.
#[must_use]
pub fn is_alpn_protocol(name: &str) -> bool {
    (1..=255).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

impl EffectivePolicy {
    fn empty(policies: Vec<Origin>) -> EffectivePolicy {
        EffectivePolicy { policies, fields: Vec::new(), overridden: Vec::new() }
    }

    pub(crate) fn holds_extras(&self) -> bool {
        self.policies.is_empty() && self.fields.iter().any(|field| &*field.path == RULE_EXTRAS)
    }

    fn value<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let field = self.fields.iter().find(|field| &*field.path == path)?;
        serde_json::from_str(&field.value).ok()
    }

    fn set_value(&mut self, path: &str, value: &impl Serialize, origin: Origin) {
        let value = serde_json::to_string(value).unwrap_or_default().into();
        self.fields.push(EffectiveField { path: path.into(), value, origin, overrides: Vec::new() });
        self.fields.sort_by(|one, other| one.path.cmp(&other.path));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extras_survive_serialization_and_are_no_policy() {
        let extras = RuleExtras {
            realm: Some("A \"b\"".into()),
            keeps_accept_encoding: true,
            checks_as_forward_auth: true,
            ..RuleExtras::default()
        };
        let mut options = RuleOptions::default();
        options.set_extras(&extras);

        let mut read: RuleOptions = serde_json::from_str(&serde_json::to_string(&options).unwrap()).unwrap();
        assert_eq!(read.extras(), extras);
        assert_eq!(read.effective_policies().count(), 0);
        read.set_extras(&RuleExtras::default());
        assert_eq!(read, RuleOptions::default());
    }
}
