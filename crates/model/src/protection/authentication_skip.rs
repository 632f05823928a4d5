//! Lets some clients, such as those of an office network, skip the authentication of a rule's SecurityPolicy.
//!
//! The authentication filters stay in the rule. The *skip*, which says who may bypass them, is stored separately in the
//! rule's [extras](crate::RuleExtras). So an older proxy that does not know about skips fails safe: it authenticates
//! every request.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use super::identity_headers;
use crate::extras::encoding::{EncodedClients, EncodedSkip};
use crate::{ClientNetworks, Filter, FilterKind, FilterKinds, HeaderName, Rule};

/// Which clients skip which authentication filters of a rule.
///
/// Source: the annotation `portcullis.dev/skip-authentication`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct AuthenticationSkip {
    pub(crate) clients: SkippingClients,
    pub(crate) kinds: FilterKinds,
    /// `clients` and `kinds` in the form in which rules store them. It is built once, so that the rules can share it.
    pub(crate) encoded: EncodedSkip,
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
    /// Whether a client skips authentication. `address` is `None` if the client's address cannot be read.
    #[must_use]
    pub fn contains(&self, address: Option<IpAddr>) -> bool {
        match self {
            SkippingClients::All => true,
            SkippingClients::Networks(networks) => address.is_some_and(|address| networks.contains(address)),
        }
    }

    /// Whether these clients include every address of IPv4 or of IPv6, so that the authentication protects nothing.
    #[must_use]
    pub fn is_public(&self) -> bool {
        match self {
            SkippingClients::All => true,
            SkippingClients::Networks(networks) => {
                // Merge first, because several networks, such as `0.0.0.0/1` and `128.0.0.0/1`, may add up to everything.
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
    /// Lets `clients` skip the filters of these kinds.
    #[must_use]
    pub fn new(clients: SkippingClients, kinds: FilterKinds) -> AuthenticationSkip {
        let encoded = EncodedSkip::new(&clients, kinds);
        AuthenticationSkip { clients, kinds, encoded }
    }

    /// The clients that skip the filters.
    #[must_use]
    pub fn clients(&self) -> &SkippingClients {
        &self.clients
    }

    /// The kinds of the skipped filters. Of each kind, only the SecurityPolicy's filter is skipped.
    #[must_use]
    pub fn kinds(&self) -> FilterKinds {
        self.kinds
    }
}

impl Rule {
    /// Whether the rule's skip lets any client bypass `filter`. The filter is recognized by its address, so it must be a
    /// reference into this rule's own `filters`. For a clone, the result is always false.
    #[must_use]
    #[doc(hidden)]
    pub fn may_skip(&self, filter: &Filter) -> bool {
        self.clients_skipping(filter).is_some()
    }

    /// The paths on which the skip does not apply: the callback and logout paths of a skippable OIDC filter. A client
    /// that skips the login on this rule may still need to log in for another rule. Its callback or logout request may
    /// then arrive at this rule, and must reach the filter.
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

    /// The clients that skip `filter`, as a text that can be compared between rules. `None` if no client skips it.
    pub(super) fn skipping_clients_key(&self, filter: &Filter) -> Option<&str> {
        self.clients_skipping(filter).map(EncodedClients::key)
    }

    /// Whether every client skips `filter`, which must be a reference into this rule's own `filters`.
    pub(super) fn is_skipped_by_all(&self, filter: &Filter) -> bool {
        self.clients_skipping(filter).is_some_and(EncodedClients::is_all)
    }

    /// Whether every client skips the policy's filter of this kind. This goes by the kind, so that it also works for a
    /// rule that only responds with an error, and therefore no longer has the filter.
    pub(super) fn always_skips(&self, kind: FilterKind) -> bool {
        EncodedClients::skipping(self, kind).is_some_and(EncodedClients::is_all)
    }

    fn clients_skipping(&self, filter: &Filter) -> Option<EncodedClients<'_>> {
        let clients = EncodedClients::skipping(self, filter.kind())?;

        // Only the policy's filter is skipped. The rule may have another filter of the same kind: a route's own
        // ExternalAuth filter, or the basic authentication of an Ingress. The policy's filter always comes after those.
        let last_of_kind = self.filters.iter().rfind(|other| other.kind() == filter.kind())?;
        let is_from_policy = std::ptr::eq(last_of_kind, filter) && filter.policy_field().is_some();
        is_from_policy.then_some(clients)
    }
}

impl Filter {
    /// The headers in which this filter tells the backend who the client is. They are removed from a request that skips
    /// the filter, because the client could otherwise forge them.
    #[must_use]
    #[doc(hidden)]
    pub fn headers_removed_by_skip(&self) -> Vec<HeaderName> {
        let names = identity_headers::set_by(self).into_iter().filter_map(HeaderName::new);
        // Framing headers and `Host` stay. The request needs them, and the filter never sets them, even if the policy's
        // `headersToBackend` lists them.
        names.filter(|name| !name.is_hop_by_hop_or_framing() && name.as_str() != "host").collect()
    }
}
