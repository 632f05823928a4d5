//! Authorization rules, for requests and for L4 connections.
//!
//! Where a request can be read in two ways, a condition takes the reading that denies: a Deny rule matches if any
//! reading does, and an Allow rule only if all do. So if a trusted proxy names a client whose address cannot be read, a
//! condition on that address holds in a Deny rule, and not in an Allow rule.
//!
//! Source: `SecurityPolicy.spec.authorization`.

mod geo_ip;
mod networks;

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;

use portcullis_cel::{ConditionError, RequestCondition};
use serde::{Deserialize, Serialize};

pub use geo_ip::{GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation};
pub use networks::ClientNetworks;

use crate::interner::{Interner, InternerEntry};
use crate::pattern::unicode_bytes;
use crate::serial::is_default;
use crate::{HeaderName, Invertible, PathMatch};

/// Allows or denies a request. The first rule that matches decides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AuthorizationRules {
    /// In order.
    pub rules: Vec<AuthorizationRule>,
    /// For requests that match no rule.
    pub default_action: AuthorizationAction,
    /// The databases for the rules' locations. Empty if no rule has any.
    #[serde(default, skip_serializing_if = "is_default")]
    pub geo_ip: GeoIpDatabases,
}

/// What happens to a request or connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthorizationAction {
    /// It passes.
    Allow,
    /// A request gets 403, a connection is closed.
    #[default]
    Deny,
}

/// An action, and conditions that must all hold. An empty list is no condition.
///
/// Unknown fields fail to decode, because a proxy that ignored a newer condition would widen an Allow rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct AuthorizationRule {
    /// Its name, for logs.
    pub name: Arc<str>,
    /// What happens if it matches.
    pub action: AuthorizationAction,
    /// The client's address is in one of these networks.
    #[serde(skip_serializing_if = "is_default")]
    pub client_networks: Option<ClientNetworks>,
    /// The client's address is in one of these locations.
    #[serde(skip_serializing_if = "is_default")]
    pub locations: Vec<GeoLocation>,
    /// Conditions on a verified token.
    #[serde(skip_serializing_if = "is_default")]
    pub jwt: Option<JwtPrincipal>,
    /// Conditions on headers.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: Vec<HeaderPrincipal>,
    /// A header, and what its value must match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header_pattern: Option<(HeaderName, crate::Pattern)>,
    /// The method is one of these, ignoring case.
    #[serde(skip_serializing_if = "is_default")]
    pub methods: Vec<Arc<str>>,
    /// A condition on the path: see [`matches_path`](Self::matches_path).
    #[serde(skip_serializing_if = "is_default")]
    pub path: Option<Invertible<PathMatch>>,
    /// An expression that is true. One that fails or is not a boolean matches in a Deny rule, and not in an Allow rule.
    #[serde(skip_serializing_if = "is_default")]
    pub cel: Option<CelCondition>,
}

/// Conditions on the payload of a token, which the JWT filter has put in the request's dynamic metadata.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JwtPrincipal {
    /// The provider that verified the token.
    pub provider: Arc<str>,
    /// Each of these holds.
    pub claims: Vec<ClaimCondition>,
    /// Each of these is in one of the [`SCOPE_CLAIMS`](Self::SCOPE_CLAIMS).
    pub scopes: Vec<Arc<str>>,
}

impl JwtPrincipal {
    /// The claims that hold scopes. The JWT filter has split them into lists.
    pub const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];
}

/// A claim has one of some values.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimCondition {
    /// The keys that lead to the claim, from the outermost.
    pub path: Vec<Arc<str>>,
    /// Whether the claim is a list of strings, one of which must match. Otherwise it is a string.
    pub is_list: bool,
    /// The values.
    pub values: Vec<Arc<str>>,
}

/// A header has one of some values.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeaderPrincipal {
    /// The header's name.
    pub name: HeaderName,
    /// The values, compared exactly.
    pub values: Vec<Arc<str>>,
}

/// A CEL expression, which is serialized as its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CelCondition(Arc<InternerEntry<RequestCondition>>);

impl AuthorizationRules {
    /// Whether it denies nothing.
    #[must_use]
    pub fn allows_everything(&self) -> bool {
        let mut actions = self.rules.iter().map(|rule| rule.action).chain([self.default_action]);
        actions.all(|action| action == AuthorizationAction::Allow)
    }

    /// Whether it denies by anything but a [`header_pattern`](AuthorizationRule::header_pattern), which any client can avoid.
    #[must_use]
    pub fn restricts_access(&self) -> bool {
        let rules = self.rules.iter().filter(|rule| rule.header_pattern.is_none());
        rules
            .map(|rule| rule.action)
            .chain([self.default_action])
            .any(|action| action == AuthorizationAction::Deny)
    }

    /// The action for a connection or UDP flow. The rules of an L4 route have no conditions but networks.
    #[must_use]
    pub fn action_for_client(&self, client: IpAddr) -> AuthorizationAction {
        let first = self.rules.iter().find(|rule| rule.matches_client(client));
        first.map_or(self.default_action, |rule| rule.action)
    }

    /// Whether a rule has an expression that reads the path.
    #[must_use]
    pub fn has_path_expression(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.cel).any(|expression| expression.reads_path())
    }

    /// Whether it may treat two paths differently.
    pub(crate) fn depends_on_path(&self) -> bool {
        self.has_path_expression() || self.rules.iter().any(|rule| rule.path.is_some())
    }

    /// Whether it may deny a request for `variant` although it allows the same request for `path`.
    #[must_use]
    pub fn is_stricter_for(&self, variant: &str, path: &str, query: &str) -> bool {
        let mut restricted = self.rules.iter().filter_map(AuthorizationRule::restricted_paths);
        self.has_path_expression()
            || restricted.any(|paths| includes(paths, variant, query) && !includes(paths, path, query))
    }
}

impl AuthorizationRule {
    /// Whether its condition on networks holds.
    #[must_use]
    pub fn matches_client(&self, client: IpAddr) -> bool {
        self.client_networks.as_ref().is_none_or(|networks| networks.contains(client))
    }

    /// Whether its expression reads the client's address or port.
    #[must_use]
    pub fn has_client_expression(&self) -> bool {
        self.cel.as_ref().is_some_and(|expression| expression.reads_source())
    }

    /// Whether its condition on the path holds for a canonical path and a query without `?`.
    ///
    /// Envoy Gateway applies a regular expression to the path with the query, which lets a client choose the outcome. Here
    /// it applies to the path alone, and also with the query where a match restricts the request.
    #[must_use]
    pub fn matches_path(&self, path: &str, query: &str) -> bool {
        let denies = self.action == AuthorizationAction::Deny;
        self.restricted_paths().is_none_or(|paths| includes(paths, path, query) == denies)
    }

    /// The paths that it is stricter for: those that a Deny rule matches, or that an Allow rule does not.
    #[must_use]
    pub fn restricted_paths(&self) -> Option<Invertible<&PathMatch>> {
        let Invertible { condition, invert } = self.path.as_ref()?;
        Some(Invertible { condition, invert: *invert != (self.action == AuthorizationAction::Allow) })
    }
}

/// Whether a request is among a rule's [`restricted_paths`](AuthorizationRule::restricted_paths).
fn includes(paths: Invertible<&PathMatch>, path: &str, query: &str) -> bool {
    match paths.condition {
        PathMatch::Regex(pattern) if !paths.invert && !query.is_empty() => {
            pattern.matches(path.as_bytes()) || pattern.matches(format!("{path}?{query}").as_bytes())
        }
        condition => condition.matches(path) != paths.invert,
    }
}

impl HeaderPrincipal {
    /// Whether it holds for a header, whose repetitions are joined by commas. In a Deny rule a part of that list suffices,
    /// so that repeating the header does not evade the rule.
    #[must_use]
    pub fn matches(&self, header: &[u8], action: AuthorizationAction) -> bool {
        let mut values = self.values.iter().map(|value| value.as_bytes());
        match action {
            AuthorizationAction::Allow => values.any(|value| value == header),
            AuthorizationAction::Deny => values.any(|value| is_in_list(value, header)),
        }
    }
}

/// Whether `value`, which may itself have commas, is one or more whole items of a comma-separated list.
fn is_in_list(value: &[u8], list: &[u8]) -> bool {
    let after_commas = (1..).zip(list).filter(|(_, byte)| **byte == b',').map(|(next, _)| next);
    std::iter::once(0).chain(after_commas).any(|start| {
        let rest = list.get(start..).and_then(|items| items.trim_ascii_start().strip_prefix(value));
        rest.is_some_and(|rest| matches!(rest.trim_ascii_start(), [] | [b',', ..]))
    })
}

impl CelCondition {
    /// Compiles an expression, or shares an equal one that is in use.
    ///
    /// # Errors
    /// Those of [`RequestCondition::new`].
    pub fn new(source: &str) -> Result<CelCondition, ConditionError> {
        static IN_USE: Interner<RequestCondition> = Interner::new();
        IN_USE.get_or_compile(source, RequestCondition::new).map(CelCondition)
    }

    /// The bytes that an expression's patterns compile to, estimated from its text alone.
    #[must_use]
    pub fn pattern_bytes(source: &str) -> usize {
        let patterns = RequestCondition::patterns(source);
        // A search that is not anchored also has a reverse automaton.
        patterns.iter().map(|text| unicode_bytes(text)).fold(0, usize::saturating_add).saturating_mul(2)
    }
}

impl Deref for CelCondition {
    type Target = RequestCondition;

    fn deref(&self) -> &RequestCondition {
        &self.0.compiled
    }
}
