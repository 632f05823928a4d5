//! The protections that meet a [`Requirement`](super::Requirement): those that neither let everyone pass nor fail open.

use std::collections::BTreeSet;

use super::set::common_filters;
use super::{ProtectionCategory, settings};
use crate::{
    AuthorizationRules, ClientMode, ClientValidation, Filter, JwtRequirement, L4Route, ListenerFilters, Rule,
};

/// What a listener guarantees for all of its routes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerGuards(BTreeSet<ProtectionCategory>);

impl ListenerGuards {
    /// Those of a listener with these filters, and this validation of client certificates.
    #[must_use]
    pub fn new(filters: &ListenerFilters, clients: Option<&ClientValidation>) -> ListenerGuards {
        let mut categories = BTreeSet::new();
        if matches!(filters, ListenerFilters::Ask(checks) if !checks.iter().all(settings::fails_open)) {
            categories.insert(ProtectionCategory::Authentication);
        }
        if clients.is_some_and(|clients| clients.mode == ClientMode::AllowValidOnly) {
            categories.insert(ProtectionCategory::ClientCertificate);
        }
        ListenerGuards(categories)
    }
}

impl Rule {
    /// The categories that every request must pass, even while a service fails. Backend TLS is not among them, since it
    /// belongs to clusters.
    #[must_use]
    pub fn guaranteed_categories(&self, listener: &ListenerGuards) -> BTreeSet<ProtectionCategory> {
        let mut categories = listener.0.clone();
        let is_public = match self.parse_extras() {
            Ok(extras) => extras.authentication_skip.is_some_and(|skip| skip.clients.is_public()),
            // The rule responds 500, so nobody skips anything.
            Err(_) => false,
        };
        for filter in self.filters.iter().chain(common_filters(self.backends())) {
            match filter {
                Filter::Authorization(rules) | Filter::AddressFilter(rules) => {
                    add_authorization(&mut categories, rules);
                }
                Filter::BodyLimit(_) | Filter::RequestBuffer(_) => {
                    categories.insert(ProtectionCategory::BodyLimit);
                }
                _ if is_public && self.may_skip(filter) => {}
                _ if self.can_be_bypassed(filter) => {}
                _ => categories.extend(filter.enforced_category()),
            }
        }
        categories
    }

    fn can_be_bypassed(&self, filter: &Filter) -> bool {
        let verifies_tokens =
            |other: &Filter| matches!(other, Filter::Jwt(jwt) if jwt.requirement != JwtRequirement::FailOpen);
        match filter {
            Filter::Auth(auth) => settings::fails_open(auth),
            Filter::Oidc(oidc) => !oidc.pass_through.is_empty() && !self.filters.iter().any(verifies_tokens),
            Filter::ClientCertificate(_) => !filter.is_guard(),
            Filter::Csrf(csrf) => csrf.shadow_share.percent() > 0.0 || settings::allows_any_origin(csrf),
            Filter::ExtProc(processor) => processor.fail_open || processor.request.is_none(),
            Filter::Wasm(module) => module.fail_open,
            Filter::GlobalRateLimit(limit) => !limit.fail_closed,
            _ => false,
        }
    }
}

impl L4Route {
    /// Like [`Rule::guaranteed_categories`], for its connections.
    #[must_use]
    pub fn guaranteed_categories(&self, listener: &ListenerGuards) -> BTreeSet<ProtectionCategory> {
        let mut categories = listener.0.clone();
        if let Some(rules) = &self.authorization {
            add_authorization(&mut categories, rules);
        }
        categories
    }
}

fn add_authorization(categories: &mut BTreeSet<ProtectionCategory>, rules: &AuthorizationRules) {
    if rules.keeps_clients_out() {
        categories.insert(ProtectionCategory::Authorization);
    }
    if rules.allows_only_known_clients() {
        categories.insert(ProtectionCategory::DenialByDefault);
    }
}
