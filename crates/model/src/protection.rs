//! Which rules have access control (a protection), and of which kind.

use crate::{Action, ExternalAuth, FailureReason, Filter, Listener, Rule};

/// Something that restricts which of a rule's requests reach its backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection<'r> {
    /// No request passes: the rule is invalid, or a filter or policy of it cannot be enforced.
    Closed,
    /// This service authorizes each request. Filters that differ in any setting are different protections.
    ExternalAuth(&'r ExternalAuth),
}

impl Rule {
    /// The protections of the rule and of its backends. Both engines and `explain` take them from here.
    pub fn protections(&self) -> impl Iterator<Item = Protection<'_>> {
        let backends = self.backends();
        let filters = self.filters.iter().chain(backends.iter().flat_map(|backend| &backend.filters));
        let from_filters = filters.filter_map(|filter| match filter {
            Filter::Auth(auth) => Some(Protection::ExternalAuth(auth)),
            Filter::RequestHeaders(_)
            | Filter::ResponseHeaders(_)
            | Filter::Rewrite(_)
            | Filter::Cors(_)
            | Filter::Mirror(_)
            | Filter::Compression(_)
            | Filter::ResponseOverride(_)
            | Filter::Fault(_)
            | Filter::Session(_)
            | Filter::RequestBuffer(_)
            | Filter::LocalRateLimit(_)
            | Filter::GlobalRateLimit(_)
            | Filter::BandwidthLimit(_)
            | Filter::Credential(_)
            | Filter::DynamicRewrite(_) => None,
        });
        self.denies_every_request().then_some(Protection::Closed).into_iter().chain(from_filters)
    }

    /// Whether it has any protection.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.protections().next().is_some()
    }

    /// Whether another rule has a protection that this one lacks. Never true for a rule that denies every request.
    #[must_use]
    pub fn lacks_protection_of(&self, other: &Rule) -> bool {
        !self.denies_every_request()
            && other.protections().any(|required| self.protections().all(|present| present != required))
    }

    fn denies_every_request(&self) -> bool {
        let Action::Fail(failure) = &self.action else { return false };
        match failure.reason {
            // A backend error fails the whole rule only if that backend is a filter's service, such as an
            // authorization service. The filter is then missing from the rule.
            FailureReason::RuleInvalid
            | FailureReason::FilterUnresolved
            | FailureReason::BackendInvalid
            | FailureReason::BackendGuarded => true,
            FailureReason::NoBackends | FailureReason::ZeroWeight => false,
        }
    }
}

impl Listener {
    /// Whether any rule of its HTTPRoutes and GRPCRoutes is protected. Visits every rule.
    #[must_use]
    pub fn has_protected_rules(&self) -> bool {
        let routes = self.routes.iter().chain(&self.grpc_routes);
        routes.flat_map(|route| &route.rules).any(|rule| rule.is_protected())
    }
}
