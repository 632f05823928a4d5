//! Authorization rules, for requests and for L4 connections.
//!
//! Some requests are ambiguous. A path can be matched with or without its query, and a repeated header can be read as
//! one value or as several. A client must not be able to exploit that, so conditions err on the side of denying: a Deny
//! rule matches if any reading of the request matches, and an Allow rule matches only if all readings do.
//!
//! The same goes for a client whose address is unknown, because a trusted proxy has reported something unparsable. A
//! condition on the address then holds in a Deny rule, and does not hold in an Allow rule.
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
    /// The rules, in the order in which they are tried.
    pub rules: Vec<AuthorizationRule>,
    /// The action for requests that match no rule.
    pub default_action: AuthorizationAction,
    /// The databases for the rules' `locations`. Empty if no rule has a location.
    #[serde(default, skip_serializing_if = "is_default")]
    pub geo_ip: GeoIpDatabases,
}

/// What happens to a request or connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthorizationAction {
    /// The request or connection passes.
    Allow,
    /// A request gets 403, a connection is closed.
    #[default]
    Deny,
}

/// An action, and conditions that must all hold. A condition that is unset or an empty list always holds.
///
/// Decoding fails on an unknown field. Such a field is a condition from a newer release, and a proxy that ignored it
/// would let an Allow rule match more requests than intended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct AuthorizationRule {
    /// The rule's name, for logs.
    pub name: Arc<str>,
    /// What happens if the rule matches.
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
    /// A CEL expression that must be true. If evaluating it fails or yields no boolean, the condition holds in a Deny
    /// rule, and does not hold in an Allow rule.
    #[serde(skip_serializing_if = "is_default")]
    pub cel: Option<CelCondition>,
}

/// Conditions on the payload of a token, which the JWT filter has put in the request's dynamic metadata.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JwtPrincipal {
    /// The provider that verified the token.
    pub provider: Arc<str>,
    /// Conditions on claims, all of which must hold.
    pub claims: Vec<ClaimCondition>,
    /// The required scopes. Each must be in one of the [`SCOPE_CLAIMS`](Self::SCOPE_CLAIMS).
    pub scopes: Vec<Arc<str>>,
}

impl JwtPrincipal {
    /// The claims that hold scopes. The JWT filter has split them into lists.
    pub const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];
}

/// The condition that a token's claim has one of the listed values.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimCondition {
    /// The keys that lead to the claim, from the outermost.
    pub path: Vec<Arc<str>>,
    /// Whether the claim is a list of strings, one of which must match. Otherwise the claim is a single string.
    pub is_list: bool,
    /// The values.
    pub values: Vec<Arc<str>>,
}

/// The condition that a request header has one of the listed values.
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
    /// Whether no rule denies, and the default action is Allow.
    #[must_use]
    pub fn allows_everything(&self) -> bool {
        self.default_action == AuthorizationAction::Allow && !self.rules.iter().any(AuthorizationRule::denies)
    }

    /// Whether the rules really keep some clients out. A Deny rule with a
    /// [`header_pattern`](AuthorizationRule::header_pattern) does not count, because any client can avoid that rule by
    /// sending a different header.
    #[must_use]
    pub fn restricts_access(&self) -> bool {
        self.default_action == AuthorizationAction::Deny
            || self.rules.iter().any(|rule| rule.denies() && rule.header_pattern.is_none())
    }

    /// The action for a connection or UDP flow. Only the client's address is checked, because the rules of an L4 route
    /// have no other conditions.
    #[must_use]
    pub fn action_for_client(&self, client: IpAddr) -> AuthorizationAction {
        let first_match = self.rules.iter().find(|rule| rule.matches_client(client));
        first_match.map_or(self.default_action, |rule| rule.action)
    }

    /// Whether any rule has a CEL expression that reads the path.
    #[must_use]
    pub fn has_path_expression(&self) -> bool {
        self.rules.iter().filter_map(|rule| rule.cel.as_ref()).any(|expression| expression.reads_path())
    }

    /// Whether the rules may treat two paths differently.
    pub(crate) fn depends_on_path(&self) -> bool {
        self.has_path_expression() || self.rules.iter().any(|rule| rule.path.is_some())
    }

    /// Whether the rules may deny a request for `variant` although they allow the same request for `path`.
    ///
    /// A *variant* is what a backend may turn `path` into, for example by merging slashes. If the rules are stricter
    /// for the variant, a client could reach a forbidden path by requesting `path` instead.
    #[must_use]
    pub fn is_stricter_for(&self, variant: &str, path: &str, query: &str) -> bool {
        // What an expression does with the path cannot be analysed, so assume the worst.
        if self.has_path_expression() {
            return true;
        }

        let mut restrictions = self.rules.iter().filter_map(AuthorizationRule::restricted_paths);
        restrictions.any(|paths| is_restricted(paths, variant, query) && !is_restricted(paths, path, query))
    }
}

impl AuthorizationRule {
    fn denies(&self) -> bool {
        self.action == AuthorizationAction::Deny
    }

    /// Whether the client is in the rule's networks. True if the rule has no such condition.
    #[must_use]
    pub fn matches_client(&self, client: IpAddr) -> bool {
        self.client_networks.as_ref().is_none_or(|networks| networks.contains(client))
    }

    /// Whether the rule's CEL expression reads the client's address or port.
    #[must_use]
    pub fn has_client_expression(&self) -> bool {
        self.cel.as_ref().is_some_and(|expression| expression.reads_source())
    }

    /// Whether the rule's condition on the path holds for a canonical path and a query without `?`. True if the rule
    /// has no such condition.
    ///
    /// Envoy Gateway matches a regular expression against the path with the query. A client can then change the outcome
    /// by adding a query. We match it against the path alone. The path with the query is tried as well only where a
    /// match counts against the request, so a query can never help a request to pass.
    #[must_use]
    pub fn matches_path(&self, path: &str, query: &str) -> bool {
        let Some(paths) = self.restricted_paths() else { return true };
        let is_path_restricted = is_restricted(paths, path, query);
        if self.denies() { is_path_restricted } else { !is_path_restricted }
    }

    /// The paths for which this rule counts against a request. For a Deny rule, those are the paths that it matches. For
    /// an Allow rule, they are the paths that it does not match. `None` if the rule has no condition on the path.
    #[must_use]
    pub fn restricted_paths(&self) -> Option<Invertible<&PathMatch>> {
        let Invertible { condition, invert } = self.path.as_ref()?;
        let invert = if self.denies() { *invert } else { !*invert };
        Some(Invertible { condition, invert })
    }
}

/// Whether a request is among a rule's [`restricted_paths`](AuthorizationRule::restricted_paths).
fn is_restricted(paths: Invertible<&PathMatch>, path: &str, query: &str) -> bool {
    match paths.condition {
        // Here, matching the expression counts against the request. So err on the side of denying, and try the path both
        // without and with the query.
        PathMatch::Regex(pattern) if !paths.invert && !query.is_empty() => {
            pattern.matches(path.as_bytes()) || pattern.matches(format!("{path}?{query}").as_bytes())
        }
        condition => condition.matches(path) != paths.invert,
    }
}

impl HeaderPrincipal {
    /// Whether the condition holds for a header's value, in a rule with this `action`. If the request repeats the
    /// header, `header` has all its values, joined by commas.
    ///
    /// An Allow rule needs the whole of `header` to match. For a Deny rule it is enough that one of the joined values
    /// matches. Otherwise a client could evade the rule by sending the header a second time.
    #[must_use]
    pub fn matches(&self, header: &[u8], action: AuthorizationAction) -> bool {
        let mut listed_values = self.values.iter().map(|value| value.as_bytes());
        match action {
            AuthorizationAction::Allow => listed_values.any(|value| value == header),
            AuthorizationAction::Deny => listed_values.any(|value| is_in_list(value, header)),
        }
    }
}

/// Whether `value`, which may itself have commas, is one or more whole items of a comma-separated list.
fn is_in_list(value: &[u8], list: &[u8]) -> bool {
    // The list cannot just be split at its commas, because `value` may span several items. So try each item as a start.
    let mut remaining_items = list;
    loop {
        if let Some(after_value) = remaining_items.trim_ascii_start().strip_prefix(value)
            && matches!(after_value.trim_ascii_start(), [] | [b',', ..])
        {
            return true;
        }

        let Some(comma) = remaining_items.iter().position(|byte| *byte == b',') else { return false };
        remaining_items = remaining_items.get(comma + 1..).unwrap_or_default();
    }
}

impl CelCondition {
    /// Compiles an expression, or shares an equal one that is in use.
    ///
    /// # Errors
    /// When [`RequestCondition::new`] rejects the expression.
    pub fn new(source: &str) -> Result<CelCondition, ConditionError> {
        static IN_USE: Interner<RequestCondition> = Interner::new();
        IN_USE.get_or_compile(source, RequestCondition::new).map(CelCondition)
    }

    /// The memory that an expression's regular expressions take once compiled, in bytes, estimated from its text alone.
    #[must_use]
    pub fn pattern_bytes(source: &str) -> usize {
        let patterns = RequestCondition::patterns(source);
        let forward_bytes = patterns.iter().map(|text| unicode_bytes(text)).fold(0, usize::saturating_add);
        // Count each expression twice: an unanchored search needs a reverse automaton as well as the forward one.
        forward_bytes.saturating_mul(2)
    }
}

impl Deref for CelCondition {
    type Target = RequestCondition;

    fn deref(&self) -> &RequestCondition {
        &self.0.compiled
    }
}
