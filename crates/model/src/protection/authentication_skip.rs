//! The clients that skip the authentication of a rule's SecurityPolicy.
//!
//! The skipped filters stay in the rule, and the skip is stored beside them like the rule's [`extras`](Rule::extras). So a
//! proxy that does not know it authenticates every request.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use super::identity_headers;
use crate::{
    ClientNetworks, EffectiveField, EffectivePolicy, Filter, FilterKind, FilterKinds, HeaderName, Origin,
    Rule,
};

/// The name of the record's origin. The path of each of its fields is this prefix and the name of a filter kind.
const PREFIX: &str = "skip.";
/// [`SkippingClients::All`] in the record, as JSON. Networks are a list.
const ALL: &str = "\"all\"";

/// Which clients skip which authentication filters of a rule.
///
/// Source: the annotation `portcullis.dev/skip-authentication`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct AuthenticationSkip {
    /// The clients.
    pub clients: SkippingClients,
    /// The kinds of the filters. Of each kind, only the SecurityPolicy's filter is skipped.
    pub kinds: FilterKinds,
}

/// The clients that skip authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum SkippingClients {
    /// Every client.
    All,
    /// The clients whose address is known to be in these networks.
    Networks(ClientNetworks),
}

impl SkippingClients {
    /// Whether a client is among them. `address` is `None` if the client's address cannot be read.
    #[must_use]
    pub fn contains(&self, address: Option<IpAddr>) -> bool {
        match self {
            SkippingClients::All => true,
            SkippingClients::Networks(networks) => address.is_some_and(|address| networks.contains(address)),
        }
    }

    /// Whether they include every address of IPv4 or of IPv6, so that the authentication protects nothing.
    #[must_use]
    pub fn is_public(&self) -> bool {
        match self {
            SkippingClients::All => true,
            SkippingClients::Networks(networks) => {
                let merged = IpNet::aggregate(&networks.as_slice().to_vec());
                merged.iter().any(|network| network.prefix_len() == 0)
            }
        }
    }
}

impl fmt::Display for SkippingClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SkippingClients::All => f.write_str("all clients"),
            SkippingClients::Networks(networks) => {
                let networks: Vec<String> = networks.as_slice().iter().map(ToString::to_string).collect();
                f.write_str(&networks.join(", "))
            }
        }
    }
}

impl AuthenticationSkip {
    /// The entry of [`RuleOptions::filter_policies`](crate::RuleOptions::filter_policies) that gives a rule this skip.
    #[must_use]
    pub fn record(&self) -> EffectivePolicy {
        let value: Arc<str> = match &self.clients {
            SkippingClients::All => ALL.into(),
            SkippingClients::Networks(networks) => serde_json::to_string(networks).unwrap_or_default().into(),
        };
        let field = |kind: FilterKind| EffectiveField {
            path: format!("{PREFIX}{kind}").into(),
            value: Arc::clone(&value),
            origin: Origin { kind: "Rule".into(), namespace: "".into(), name: PREFIX.into() },
            overrides: Vec::new(),
        };
        let mut fields: Vec<EffectiveField> = self.kinds.iter().map(field).collect();
        fields.sort_by(|one, other| one.path.cmp(&other.path));
        EffectivePolicy { policies: Vec::new(), fields, overridden: Vec::new() }
    }
}

impl EffectivePolicy {
    pub(crate) fn holds_authentication_skip(&self) -> bool {
        self.policies.is_empty() && self.fields.first().is_some_and(|field| field.path.starts_with(PREFIX))
    }
}

impl Rule {
    /// Which clients skip which of its filters. This parses JSON, so engines call it when the configuration changes.
    #[must_use]
    #[doc(hidden)]
    pub fn authentication_skip(&self) -> Option<AuthenticationSkip> {
        let fields = self.skip_fields();
        let clients = match &*fields.first()?.value {
            ALL => SkippingClients::All,
            networks => SkippingClients::Networks(serde_json::from_str(networks).ok()?),
        };
        let kinds = fields.iter().filter_map(|field| FilterKind::from_name(field.path.strip_prefix(PREFIX)?));
        Some(AuthenticationSkip { clients, kinds: kinds.collect() })
    }

    /// Whether its [`authentication_skip`](Self::authentication_skip) covers `filter`, which must be borrowed from this rule.
    #[must_use]
    #[doc(hidden)]
    pub fn may_skip(&self, filter: &Filter) -> bool {
        self.skip_condition(filter).is_some()
    }

    /// The paths for which no request skips anything: those to which a skippable OIDC filter responds itself. The client may be
    /// logging in or out for another rule, whose login it does not skip.
    #[must_use]
    #[doc(hidden)]
    pub fn unskippable_paths(&self) -> Vec<Arc<str>> {
        let mut paths = Vec::new();
        for filter in &self.filters {
            if let Filter::Oidc(oidc) = filter
                && self.may_skip(filter)
            {
                paths.extend([Arc::clone(&oidc.callback_path), Arc::clone(&oidc.logout_path)]);
            }
        }
        paths
    }

    /// The clients that skip `filter`, as text that is equal for equal clients.
    pub(super) fn skip_condition(&self, filter: &Filter) -> Option<&str> {
        let field = self.skip_field(filter.kind())?;

        // A route's ExternalAuth filter and the password of an Ingress precede the policy's filter of the same kind.
        let last = self.filters.iter().rfind(|other| other.kind() == filter.kind())?;
        let is_of_policy = std::ptr::eq(last, filter) && filter.policy_field().is_some();
        is_of_policy.then_some(&*field.value)
    }

    pub(super) fn is_skipped_by_all(&self, filter: &Filter) -> bool {
        self.skip_condition(filter) == Some(ALL)
    }

    /// Whether every client skips the policy's filter of this kind, even if the rule fails and so lacks that filter.
    pub(super) fn always_skips(&self, kind: FilterKind) -> bool {
        self.skip_field(kind).is_some_and(|field| &*field.value == ALL)
    }

    fn skip_field(&self, kind: FilterKind) -> Option<&EffectiveField> {
        self.skip_fields().iter().find(|field| field.path.strip_prefix(PREFIX) == Some(kind.name()))
    }

    fn skip_fields(&self) -> &[EffectiveField] {
        let mut records = self.options.iter().flat_map(|options| &options.filter_policies);
        records.find(|record| record.holds_authentication_skip()).map_or(&[], |record| &record.fields)
    }
}

impl Filter {
    /// The identity headers that a request loses if it skips this filter.
    #[must_use]
    #[doc(hidden)]
    pub fn headers_removed_by_skip(&self) -> Vec<HeaderName> {
        let names = identity_headers::set_by(self).into_iter().filter_map(HeaderName::new);
        // No service can set these, even if `headersToBackend` lists them.
        names.filter(|name| !name.is_hop_by_hop_or_framing() && name.as_str() != "host").collect()
    }
}
