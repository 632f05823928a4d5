//! Whether a request that is still open, such as a WebSocket, has lost its access. No filter runs again: what it has passed is
//! compared with what it would have to pass now.

use std::net::IpAddr;

use super::{ProtectionCategory, Protections};
use crate::AuthorizationAction::{Allow, Deny};
use crate::{AuthorizationRule, AuthorizationRules, Filter};

/// What is known of a request that has passed its protections.
pub trait OpenRequest {
    /// The client's address.
    fn client(&self) -> IpAddr;

    /// Whether it meets the rule's conditions on the method and the path.
    fn has_target_of(&self, rule: &AuthorizationRule) -> bool;

    /// Whether `new` still has the password or key with which it passed `old`, a filter of the same kind. True for other credentials.
    fn keeps_credential(&self, old: &Filter, new: &Filter) -> bool;
}

/// What authorization rules do with a request whose claims, headers and location are unknown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    AllowedByDefault,
    AllowedOnCondition,
    Denied,
}

impl Protections {
    /// Whether a request that has `passed` other protections lacks one of these that decides on access. An extension does not
    /// count, since most only change headers.
    pub fn revokes(&self, passed: &Protections, request: &impl OpenRequest) -> bool {
        let has_passed = |new: &Filter| {
            let mut of_kind = passed.credential_checks().filter(|old| old.kind() == new.kind());
            of_kind.any(|old| request.keeps_credential(old, new))
        };
        (self.listener_requires_certificate() && !passed.listener_requires_certificate())
            || !self.credential_checks().all(has_passed)
            || self.verdict(request) > passed.verdict(request)
    }

    fn credential_checks(&self) -> impl Iterator<Item = &Filter> {
        use ProtectionCategory::{Authentication, ClientCertificate};
        let guards = self.filters.iter().filter(|filter| filter.is_guard());
        guards
            .filter(|filter| matches!(filter.protection_category(), Some(Authentication | ClientCertificate)))
    }

    fn verdict(&self, request: &impl OpenRequest) -> Verdict {
        self.authorization().map(|rules| verdict(rules, request)).max().unwrap_or(Verdict::AllowedByDefault)
    }
}

fn verdict(rules: &AuthorizationRules, request: &impl OpenRequest) -> Verdict {
    let mut if_denied = Verdict::Denied;
    let mut action = rules.default_action;
    for rule in
        rules.rules.iter().filter(|rule| rule.matches_client(request.client()) && request.has_target_of(rule))
    {
        if !rule.has_conditions_on_sender() {
            action = rule.action;
            break;
        }
        if rule.action == Allow {
            if_denied = Verdict::AllowedOnCondition;
        }
    }
    if action == Deny { if_denied } else { Verdict::AllowedByDefault }
}
