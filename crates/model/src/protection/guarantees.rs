//! Finds the protections that a rule or route *guarantees*. A protection, such as authentication, is guaranteed if it
//! really stops some requests, and does not fail open when its service is down. A Gateway or route can demand
//! protections in a [`Requirement`](super::Requirement), and only guaranteed protections satisfy that.

use std::collections::BTreeSet;

use super::set::common_filters;
use super::{ProtectionCategory, settings};
use crate::{
    AuthorizationRules, ClientMode, ClientValidation, Filter, JwtRequirement, L4Route, ListenerFilters, Rule,
};

/// The categories of protection that a listener guarantees for all of its routes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerGuards(BTreeSet<ProtectionCategory>);

impl ListenerGuards {
    /// The guarantees of a listener with these filters, and this validation of client certificates.
    #[must_use]
    pub fn new(filters: &ListenerFilters, client_validation: Option<&ClientValidation>) -> ListenerGuards {
        let mut categories = BTreeSet::new();
        if let ListenerFilters::Ask(checks) = filters
            && checks.iter().any(|check| !settings::fails_open(check))
        {
            categories.insert(ProtectionCategory::Authentication);
        }
        if client_validation
            .is_some_and(|client_validation| client_validation.mode == ClientMode::AllowValidOnly)
        {
            categories.insert(ProtectionCategory::ClientCertificate);
        }
        ListenerGuards(categories)
    }
}

impl Rule {
    /// The categories of protection that every request to the rule must pass, even while a service fails. Backend TLS
    /// is not among them, since it belongs to clusters.
    #[must_use]
    pub fn guaranteed_categories(&self, listener: &ListenerGuards) -> BTreeSet<ProtectionCategory> {
        let mut categories = listener.0.clone();
        // A skip for every address, or for all of IPv4 or IPv6, makes the skipped authentication worthless.
        let everyone_may_skip = match self.parse_extras() {
            Ok(extras) => extras.authentication_skip.is_some_and(|skip| skip.clients.is_public()),
            // A rule whose extras do not parse responds 500 to all requests, so nobody skips anything.
            Err(_) => false,
        };

        // A backend's filter counts only if all of the rule's backends have it.
        for filter in self.filters.iter().chain(common_filters(self.backends())) {
            match filter {
                Filter::Authorization(rules) | Filter::AddressFilter(rules) => {
                    add_authorization(&mut categories, rules);
                }
                Filter::BodyLimit(_) | Filter::RequestBuffer(_) => {
                    categories.insert(ProtectionCategory::BodyLimit);
                }
                _ => {
                    let is_skipped = everyone_may_skip && self.may_skip(filter);
                    if !is_skipped && !self.can_be_bypassed(filter) {
                        categories.extend(filter.enforced_category());
                    }
                }
            }
        }
        categories
    }

    /// Whether a request can pass one of the rule's filters unchecked: the filter fails open, or its settings exempt
    /// requests from the check.
    fn can_be_bypassed(&self, filter: &Filter) -> bool {
        match filter {
            Filter::Auth(auth) => settings::fails_open(auth),
            // Requests that match `pass_through` skip the login. That is safe only if a JWT filter checks them instead.
            Filter::Oidc(oidc) => {
                !oidc.pass_through.is_empty() && !self.filters.iter().any(rejects_invalid_tokens)
            }
            Filter::ClientCertificate(_) => !filter.is_guard(),
            Filter::Csrf(csrf) => csrf.shadow_share.percent() > 0.0 || settings::allows_any_origin(csrf),
            // Without `request`, the processor is never sent the request, and so cannot deny it.
            Filter::ExtProc(processor) => processor.fail_open || processor.request.is_none(),
            Filter::Wasm(module) => module.fail_open,
            Filter::GlobalRateLimit(limit) => !limit.fail_closed,
            _ => false,
        }
    }
}

impl L4Route {
    /// The categories of protection that every connection to the route must pass, like
    /// [`Rule::guaranteed_categories`].
    #[must_use]
    pub fn guaranteed_categories(&self, listener: &ListenerGuards) -> BTreeSet<ProtectionCategory> {
        let mut categories = listener.0.clone();
        if let Some(rules) = &self.authorization {
            add_authorization(&mut categories, rules);
        }
        categories
    }
}

fn rejects_invalid_tokens(filter: &Filter) -> bool {
    matches!(filter, Filter::Jwt(jwt) if jwt.requirement != JwtRequirement::FailOpen)
}

/// Adds the categories that authorization rules guarantee.
fn add_authorization(categories: &mut BTreeSet<ProtectionCategory>, rules: &AuthorizationRules) {
    if rules.keeps_clients_out() {
        categories.insert(ProtectionCategory::Authorization);
    }
    if rules.allows_only_known_clients() {
        categories.insert(ProtectionCategory::DenialByDefault);
    }
}
