//! Simplifies authorization rules so that the proxy's own filter can be run on a traced request (a *query*).
//!
//! The rules may have conditions on things that a query does not specify, such as the claims of a JWT. Such a condition
//! is *open*. A query stands for a legitimate client: one that passes the protections if any client can. So an open
//! condition is assumed to be true in an Allow rule, and false in a Deny rule.

use portcullis_cel::Attribute;
use portcullis_model::{AuthorizationAction, AuthorizationRule, AuthorizationRules, CelCondition};

use super::unknown_inputs::UnknownInputs;
use crate::trace::query::RequestQuery;

/// Where the client is taken to be, for rules on its geographic location. The real location is not known, since the
/// GeoIP databases are on the proxy's file system.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Location {
    /// In the locations of all Allow rules, and of no Deny rule.
    Best,
    /// In the locations of all Deny rules, and of no Allow rule.
    Worst,
}

/// Separates the conditions that a query's values decide from the open ones.
pub(super) struct KnownConditions<'e> {
    pub(super) unknown: &'e UnknownInputs,
    pub(super) query: &'e RequestQuery,
}

impl KnownConditions<'_> {
    /// Reduces authorization rules to the conditions that the query decides, for a client in `location`.
    pub(super) fn rules(&self, config: &AuthorizationRules, location: Location) -> AuthorizationRules {
        let rules = config.rules.iter().filter_map(|rule| self.rule(rule, location)).collect();
        AuthorizationRules { rules, default_action: config.default_action, ..AuthorizationRules::default() }
    }

    /// A rule without the conditions that the query leaves open. `None` if the rule is taken not to match.
    fn rule(&self, rule: &AuthorizationRule, location: Location) -> Option<AuthorizationRule> {
        let allows = rule.action == AuthorizationAction::Allow;
        let is_in_locations = match location {
            Location::Best => allows,
            Location::Worst => !allows,
        };
        if !rule.locations.is_empty() && !is_in_locations {
            return None;
        }

        let without_locations = AuthorizationRule { locations: Vec::new(), ..rule.clone() };
        let mut reduced = AuthorizationRule { jwt: None, ..without_locations.clone() };
        if self.query.peer.is_none() {
            reduced.client_networks = None;
        }
        reduced.headers.retain(|header| self.knows_header(header.name.as_str()));
        if reduced.cel.as_ref().is_some_and(|expression| !self.knows_expression(expression)) {
            reduced.cel = None;
        }

        // An open condition is taken to hold in an Allow rule, so it is just left out. In a Deny rule it is taken to
        // fail, so the whole rule is left out.
        let has_open_condition = reduced != without_locations;
        if has_open_condition && !allows {
            return None;
        }
        Some(reduced)
    }

    /// Whether the query decides the value of a header, or that it is absent.
    ///
    /// A query that has a client address is taken to be a complete request, so a header that it lacks is absent. A
    /// query without an address is only a sketch, and may have left out the very header that lets a client pass.
    fn knows_header(&self, name: &str) -> bool {
        let is_pseudo_header = name.starts_with(':');
        let is_given = self.query.peer.is_some() || is_pseudo_header || self.query.header(name).is_some();
        is_given && self.unknown.header_causes(name).is_empty()
    }

    /// Whether the query decides everything that a CEL expression reads. False if the expression does not compile.
    fn knows_expression(&self, expression: &CelCondition) -> bool {
        let Ok(condition) = expression.compiled() else { return false };
        condition.attributes().all(|attribute| self.knows_attribute(attribute))
    }

    fn knows_attribute(&self, attribute: &Attribute) -> bool {
        match attribute {
            Attribute::RequestHeader(name) => self.knows_header(name),
            Attribute::SourceAddress => self.query.peer.is_some(),
            Attribute::UrlPath | Attribute::Query | Attribute::DestinationPort | Attribute::ServerName => {
                true
            }
            _ => false,
        }
    }
}
