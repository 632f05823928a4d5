//! Prepares authorization rules for the proxy's filter.
//!
//! A query stands for a client that passes the protections, if one can. So a condition on what the query leaves open,
//! such as the claims of a token, holds in an Allow rule and does not in a Deny rule.

use portcullis_cel::Attribute;
use portcullis_model::{AuthorizationAction, AuthorizationRule, AuthorizationRules, CelCondition};

use super::unknown_inputs::UnknownInputs;
use crate::trace::query::RequestQuery;

/// Where the client is taken to be. The databases are on the proxy's file system.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Location {
    /// In the locations of all Allow rules, and of no Deny rule.
    Best,
    /// The reverse.
    Worst,
}

/// Tells the conditions that a query decides from those that it leaves open.
pub(super) struct KnownConditions<'e> {
    pub(super) unknown: &'e UnknownInputs,
    pub(super) query: &'e RequestQuery,
}

impl KnownConditions<'_> {
    /// Rules with the same decision, and only known conditions.
    pub(super) fn rules(&self, config: &AuthorizationRules, location: Location) -> AuthorizationRules {
        let rules = config.rules.iter().filter_map(|rule| self.rule(rule, location)).collect();
        AuthorizationRules { rules, default_action: config.default_action, ..AuthorizationRules::default() }
    }

    /// `None` if it is taken not to match.
    fn rule(&self, rule: &AuthorizationRule, location: Location) -> Option<AuthorizationRule> {
        let allows = rule.action == AuthorizationAction::Allow;
        let is_in_locations = allows == (location == Location::Best);
        if !rule.locations.is_empty() && !is_in_locations {
            return None;
        }
        let anywhere = AuthorizationRule { locations: Vec::new(), ..rule.clone() };
        let mut known = AuthorizationRule { jwt: None, ..anywhere.clone() };
        known.client_networks.take_if(|_| self.query.peer.is_none());
        known.headers.retain(|header| self.knows_header(header.name.as_str()));
        known.cel.take_if(|expression| !self.knows_expression(expression));
        (allows || known == anywhere).then_some(known)
    }

    /// A query with an address is a whole request. One without may leave out the header that lets a client pass.
    fn knows_header(&self, name: &str) -> bool {
        let is_pseudo_header = name.starts_with(':');
        let is_given = self.query.peer.is_some() || is_pseudo_header || self.query.header(name).is_some();
        is_given && self.unknown.of_header(name).is_empty()
    }

    fn knows_expression(&self, expression: &CelCondition) -> bool {
        let knows = |attribute: &Attribute| match attribute {
            Attribute::RequestHeader(name) => self.knows_header(name),
            Attribute::SourceAddress => self.query.peer.is_some(),
            Attribute::UrlPath | Attribute::Query | Attribute::DestinationPort | Attribute::ServerName => {
                true
            }
            _ => false,
        };
        expression.compiled().is_ok_and(|condition| condition.attributes().all(knows))
    }
}
