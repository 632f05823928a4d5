//! The protections of a rule as the engines see them: all that may matter, without allocating.
//!
//! This serves the check against path normalization bypasses: a request is rejected if a backend may read its path as
//! that of a rule with a protection that the request's own rule lacks ([`Rule::lacks_protection_of`]), or as one
//! that its own rule's authorization is stricter for ([`AuthorizationRules::is_stricter_for`]). The recovery
//! from rules that Envoy rejects also asks whether they have access control.

use std::collections::BTreeSet;

use crate::{
    Action, AuthorizationRules, ClusterKey, ExternalAuth, FailureReason, Filter, FilterKind, Invertible,
    Listener, PathMatch, ProtectionCategory, RateLimitRule, Rule, WeightedBackend,
};

/// Something that restricts which of a rule's requests reach its backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection<'r> {
    /// No request passes: the rule is invalid, a filter or policy of it cannot be enforced, or its direct response is an
    /// error.
    Closed,
    /// This service authorizes each request. Filters that differ in any setting are different protections.
    ExternalAuth(&'r ExternalAuth),
    /// A filter of a SecurityPolicy, or an extension, which may be a guard too. Filters that differ in any setting are
    /// different protections.
    Filter(&'r Filter),
    /// A local or global rate limit that is enforced. It is the same protection on all rules under its policy.
    RateLimit {
        /// The limit.
        limit: &'r RateLimitRule,
        /// A condition that the paths it counts must meet. A limit with several is listed once for each.
        paths: Option<Invertible<&'r PathMatch>>,
    },
}

impl Protection<'_> {
    /// Whether it applies to requests with this canonical path.
    fn covers(&self, path: &str) -> bool {
        match self {
            Protection::RateLimit { paths: Some(paths), .. } => paths.condition.matches(path) != paths.invert,
            Protection::RateLimit { paths: None, .. }
            | Protection::Closed
            | Protection::ExternalAuth(_)
            | Protection::Filter(_) => true,
        }
    }
}

/// A protection that some clients may skip. It is another protection than the same filter with other such clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct ConditionalProtection<'r> {
    /// The protection.
    pub protection: Protection<'r>,
    /// The networks whose clients skip it, as text that is equal for equal networks.
    pub skipped_by: Option<&'r str>,
}

impl<'r> ConditionalProtection<'r> {
    fn for_everyone(protection: Protection<'r>) -> ConditionalProtection<'r> {
        ConditionalProtection { protection, skipped_by: None }
    }
}

impl Rule {
    /// The protections of the rule and of its backends. Both engines and `explain` take them from here.
    pub fn protections(&self) -> impl Iterator<Item = Protection<'_>> {
        self.conditional_protections().map(|conditional| conditional.protection)
    }

    /// The protections that no proxy may go without: all but the rate limits of policies.
    pub fn access_controls(&self) -> impl Iterator<Item = Protection<'_>> {
        self.conditional_access_controls().map(|control| control.protection)
    }

    /// Its [`protections`](Rule::protections), each with the clients that skip it.
    #[doc(hidden)]
    pub fn conditional_protections(&self) -> impl Iterator<Item = ConditionalProtection<'_>> {
        let limits = self.filters.iter().flat_map(rate_limits).map(ConditionalProtection::for_everyone);
        self.conditional_access_controls().chain(limits)
    }

    /// Its [`access_controls`](Rule::access_controls), each with the clients that skip it.
    #[doc(hidden)]
    pub fn conditional_access_controls(&self) -> impl Iterator<Item = ConditionalProtection<'_>> {
        let backends = self.backends();
        let filters = self.filters.iter().chain(backends.iter().flat_map(|backend| &backend.filters));
        let from_filters = filters.filter_map(|filter| {
            let protection = match filter {
                _ if !filter.is_access_control() || self.is_skipped_by_all(filter) => return None,
                Filter::Auth(auth) => Protection::ExternalAuth(auth),
                _ => Protection::Filter(filter),
            };
            Some(ConditionalProtection { protection, skipped_by: self.skip_condition(filter) })
        });
        let closed = self.denies_every_request().then_some(Protection::Closed);
        closed.into_iter().map(ConditionalProtection::for_everyone).chain(from_filters)
    }

    /// The categories that its policies configure. A rule that fails every request has no filters, but gets these once it
    /// is mended.
    #[must_use]
    pub fn configured_categories(&self) -> BTreeSet<ProtectionCategory> {
        let policies = || self.options.iter().flat_map(|options| &options.filter_policies);
        let is_configured = |kind: &FilterKind| {
            let mut fields = policies().flat_map(|policy| &policy.fields);
            kind.policy_field().is_some_and(|prefix| fields.any(|field| field.path.starts_with(prefix)))
                && !self.always_skips(*kind)
        };
        let kinds = FilterKind::VARIANTS.iter().copied().filter(is_configured);
        kinds.filter_map(FilterKind::protection_category).collect()
    }

    /// Whether it has any protection.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.protections().next().is_some()
    }

    /// Whether it has any [`access_controls`](Rule::access_controls).
    #[must_use]
    pub fn has_access_control(&self) -> bool {
        self.access_controls().next().is_some()
    }

    /// Whether a request for `path` on this rule lacks a protection that one for `other_path` has on the `other` rule,
    /// which may be the same. Never true for a rule that denies every request. Only forwarded requests need a rate limit.
    #[must_use]
    pub fn lacks_protection_of(&self, path: &str, other: &Rule, other_path: &str) -> bool {
        let forwards = matches!(self.action, Action::Forward(_));
        let is_required = |ConditionalProtection { protection, .. }: &ConditionalProtection<'_>| {
            (forwards || !matches!(protection, Protection::RateLimit { .. })) && protection.covers(other_path)
        };
        let is_present = |required: ConditionalProtection<'_>| {
            required.protection.covers(path) && self.conditional_protections().any(|own| own == required)
        };
        let has_all = other.conditional_protections().filter(is_required).all(is_present)
            && self.has_authorized_backends_of(other);
        !self.denies_every_request() && !has_all
    }

    /// Its backends, if its authorization service is told the path. That service may decode a path, and exempt it because
    /// it seems to lead to another backend. So a path whose variants lead to different backends is ambiguous.
    #[must_use]
    pub fn backends_authorized_by_path(&self) -> Option<Vec<&ClusterKey>> {
        let is_told_path =
            |protection| matches!(protection, Protection::ExternalAuth(auth) if auth.gets_forwarded_uri());
        let backends = || self.backends().iter().filter_map(WeightedBackend::cluster).collect();
        self.access_controls().any(is_told_path).then(backends)
    }

    fn has_authorized_backends_of(&self, other: &Rule) -> bool {
        let required = other.backends_authorized_by_path();
        required.is_none() || required == self.backends_authorized_by_path()
    }

    /// Whether its protections are those of `other`, and the same for all paths. No reading of a path can then bypass one.
    #[must_use]
    pub fn is_protected_like(&self, other: &Rule) -> bool {
        let limits_paths =
            self.protections().any(|own| matches!(own, Protection::RateLimit { paths: Some(_), .. }));
        let authorizes_paths = self.authorization().is_some_and(AuthorizationRules::depends_on_path);
        !limits_paths
            && !authorizes_paths
            && self.conditional_protections().eq(other.conditional_protections())
            && self.has_authorized_backends_of(other)
    }

    /// Its authorization rules, which may treat the paths of this one rule differently.
    #[must_use]
    pub fn authorization(&self) -> Option<&AuthorizationRules> {
        self.filters.iter().find_map(|filter| match filter {
            Filter::Authorization(rules) if !rules.allows_everything() => Some(&**rules),
            _ => None,
        })
    }

    /// Whether no request passes: see [`Protection::Closed`].
    #[must_use]
    pub fn denies_every_request(&self) -> bool {
        self.action.denies_every_request()
    }

    /// Whether it denies every request on purpose, or in place of a protection. Mending an invalid rule loses nothing.
    pub(super) fn is_denial(&self) -> bool {
        let is_invalid =
            matches!(&self.action, Action::Fail(failure) if failure.reason == FailureReason::RuleInvalid);
        self.denies_every_request() && !is_invalid
    }
}

impl Action {
    /// Whether no request passes: see [`Protection::Closed`].
    #[must_use]
    pub fn denies_every_request(&self) -> bool {
        let failure = match self {
            Action::Fail(failure) => failure,
            // The usual way to block a path.
            Action::Respond(response) => return response.status.is_some_and(|status| status >= 400),
            Action::Forward(_) | Action::Redirect(_) => return false,
        };
        match failure.reason {
            // A backend error fails the whole rule only if that backend is a filter's service, such as an
            // authorization service. The filter is then missing from the rule.
            FailureReason::RuleInvalid
            | FailureReason::FilterUnresolved
            | FailureReason::BackendInvalid
            | FailureReason::BackendGuarded => true,
            FailureReason::NoBackends | FailureReason::ZeroWeight | FailureReason::NoRule => false,
        }
    }
}

/// The enforced rate limits of a filter.
fn rate_limits(filter: &Filter) -> impl Iterator<Item = Protection<'_>> {
    let (local, global) = match filter {
        Filter::LocalRateLimit(local) => (&local.rules[..], &[][..]),
        Filter::GlobalRateLimit(global) => (&[][..], &global.rules[..]),
        _ => Default::default(),
    };
    // The local rule without a selector does not count the paths that another rule selects.
    let defaults = local.iter().filter(|limit| limit.selector.is_empty());
    let remainders = defaults.flat_map(move |limit| {
        let outside = |paths: Invertible<_>| Some(Invertible { invert: !paths.invert, ..paths });
        local.iter().filter_map(selected_paths).map(move |paths| (limit, outside(paths)))
    });
    let limits = local.iter().chain(global.iter().map(|rule| &rule.limit));
    (limits.map(|limit| (limit, selected_paths(limit))).chain(remainders))
        .filter(|(limit, _)| !limit.shadow_mode)
        .map(|(limit, paths)| Protection::RateLimit { limit, paths })
}

fn selected_paths(limit: &RateLimitRule) -> Option<Invertible<&PathMatch>> {
    let Invertible { condition, invert } = limit.selector.path.as_ref()?;
    Some(Invertible { condition, invert: *invert })
}

impl Listener {
    /// Whether any rule of its HTTPRoutes and GRPCRoutes is protected. Visits every rule.
    #[must_use]
    pub fn has_protected_rules(&self) -> bool {
        let routes = self.routes.iter().chain(&self.grpc_routes);
        routes.flat_map(|route| &route.rules).any(|rule| rule.is_protected())
    }
}
