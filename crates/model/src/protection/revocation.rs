//! Whether a change of the configuration revokes the access of a request that is still open, such as a WebSocket. Such
//! a request passed its filters once, and could otherwise stay open long after its client has lost access.
//!
//! The filters are not run again. Instead, the protections that the request has passed are compared with those that it
//! would have to pass now.

use std::net::IpAddr;

use super::{ProtectionCategory, Protections};
use crate::AuthorizationAction::{Allow, Deny};
use crate::{AuthorizationRule, AuthorizationRules, Filter};

/// What is known of a request that has passed its protections.
pub trait OpenRequest {
    /// The client's address.
    fn client(&self) -> IpAddr;

    /// Whether the request meets an authorization rule's conditions on the method and the path.
    fn has_target_of(&self, rule: &AuthorizationRule) -> bool;

    /// Whether the filter `new` still accepts the password or key with which the request passed `old`, a filter of the
    /// same kind. Always true for other kinds of credentials.
    fn keeps_credential(&self, old: &Filter, new: &Filter) -> bool;
}

/// What authorization rules do with an open request. We know its address, method and path, but no longer its claims,
/// headers or location. So conditions on those are *unknown*. The variants are ordered from lenient to strict.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    /// The request is allowed without having to meet any unknown condition: by the default action, or by an Allow rule
    /// that has no such condition.
    AllowedUnconditionally,
    /// The request is denied unless it meets an Allow rule's unknown conditions.
    AllowedOnCondition,
    /// The request is denied, whatever its claims, headers and location are.
    Denied,
}

impl Protections {
    /// Whether these new protections revoke the access of an open request. `passed` are the protections that the request
    /// passed when it began.
    ///
    /// Access is revoked if the request now needs a certificate or credential that it has not shown, or if authorization
    /// has become stricter for it. A new extension does not revoke access, because most extensions only change headers.
    pub fn revokes(&self, passed: &Protections, request: &impl OpenRequest) -> bool {
        if self.listener_requires_certificate() && !passed.listener_requires_certificate() {
            return true;
        }
        if self.credential_checks().any(|check| !passed.has_shown_credential_for(check, request)) {
            return true;
        }
        self.verdict(request) > passed.verdict(request)
    }

    /// Whether a request that has passed these protections has shown a credential that the filter `new` accepts too.
    fn has_shown_credential_for(&self, new: &Filter, request: &impl OpenRequest) -> bool {
        self.credential_checks().any(|old| old.kind() == new.kind() && request.keeps_credential(old, new))
    }

    /// The filters that require authentication or a client certificate.
    fn credential_checks(&self) -> impl Iterator<Item = &Filter> {
        use ProtectionCategory::{Authentication, ClientCertificate};
        self.filters.iter().filter(|filter| {
            filter.is_guard()
                && matches!(filter.protection_category(), Some(Authentication | ClientCertificate))
        })
    }

    /// The strictest verdict of all authorization filters.
    fn verdict(&self, request: &impl OpenRequest) -> Verdict {
        self.authorization()
            .map(|rules| verdict(rules, request))
            .max()
            .unwrap_or(Verdict::AllowedUnconditionally)
    }
}

/// The verdict of one authorization filter.
fn verdict(rules: &AuthorizationRules, request: &impl OpenRequest) -> Verdict {
    // The action of the first rule that certainly matches, and whether an earlier rule may allow the request.
    let mut certain_action = rules.default_action;
    let mut may_be_allowed = false;

    for rule in &rules.rules {
        if !rule.matches_client(request.client()) || !request.has_target_of(rule) {
            continue;
        }

        // The conditions on the sender are the unknown ones: locations, tokens, headers and expressions.
        if !rule.has_conditions_on_sender() {
            certain_action = rule.action;
            break;
        }

        // The rule has unknown conditions. We give the request the benefit of the doubt: an Allow rule may match it, and
        // a Deny rule is assumed not to.
        if rule.action == Allow {
            may_be_allowed = true;
        }
    }

    match certain_action {
        Allow => Verdict::AllowedUnconditionally,
        Deny if may_be_allowed => Verdict::AllowedOnCondition,
        Deny => Verdict::Denied,
    }
}
