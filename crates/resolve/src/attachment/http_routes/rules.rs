//! Resolves the rules of HTTPRoutes and GRPCRoutes, which differ only in their matches.
//!
//! An invalid match of a *protected* rule (one with a security filter or policy) is not dropped, because its requests
//! might then reach an unprotected rule. It is *widened*: replaced by a valid match that covers at least its requests.
//! The rule is still invalid, so it responds to those requests with 500.
//!
//! The `RULE_*` constants are [causes](crate::Cause) of findings. Their `rule` field is the diagnostic (code,
//! summary and hint), not a route rule.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::http_route::{HttpRouteRetry, HttpRouteRule, HttpRouteTimeouts};
use portcullis_api::names::SectionName;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    self as model, Action, CatchAll, CookieMatch, Failure, FailureReason, Filter, Forward, Match, PathMatch,
    Redirect, Rule, RuleId, RuleOptions, Timeouts, WeightedBackend,
};

use super::annotations::RouteAnnotations;
use super::backend_refs::{BackendReader, has_picker};
use super::redirect_hosts;
use super::widening::Widen;
use crate::attachment::policy_hierarchy::section_policies;
use crate::attachment::restrictions;
use crate::attachment::route_attachment::CommonRouteSpec;
use crate::attachment::routes::RouteBlock;
use crate::base::causes::{
    INCOMPATIBLE_RULE_FILTERS, PICKER_TAKES_PRECEDENCE, RULE_FILTER_UNUSED_BY_REDIRECT, RULE_NO_BACKENDS,
    RULE_RETRIES_LIMITED, RULE_ZERO_WEIGHT, UNSUPPORTED_RULE_VALUE,
};
use crate::base::finding::{Finding, messages};
use crate::base::origin::{namespace_or, origin};
use crate::base::pattern_budget::PatternCompiler;
use crate::base::view::View;
use crate::references::gateway_api_filters::{Filters, Scope, replaces_prefix, rewrite_conflict};
use crate::references::policy_targets::protecting_kinds;
use crate::references::sessions;

/// Identifies one rule of an HTTPRoute or GRPCRoute.
pub(crate) struct RuleRef<'a> {
    pub(crate) route: &'a ObjectKey,
    pub(crate) index: usize,
    /// What makes rules of the route respond with an error, such as a security policy that is not in effect.
    pub(crate) blocked: Option<&'a RouteBlock>,
    pub(super) annotations: &'a RouteAnnotations,
}

/// A rule of the model, and the findings about it.
#[derive(Default)]
pub(crate) struct ResolvedRule {
    /// The rule in the model. `None` if no match is left: all of the rule's matches are invalid, and none was widened.
    pub(crate) rule: Option<Arc<Rule>>,
    /// Whether a widened match may capture requests that were meant for unrelated rules. That is so if nothing but `/`
    /// is left of its path, or if it lost another condition, such as a header.
    is_too_wide: bool,
    /// What makes the rule invalid.
    pub(crate) invalid: Vec<Finding>,
    /// References that do not resolve.
    pub(crate) unresolved: Vec<Finding>,
    /// Warnings and informational findings.
    pub(crate) notes: Vec<Finding>,
}

impl RuleRef<'_> {
    /// Resolves a rule. `matches` are those of the rule's own kind of route, and are used in place of `rule.matches`.
    ///
    /// `read_match` resolves one of them. If there are none, the rule matches every request, and `any_path` gives the path
    /// match for that.
    pub(crate) fn read<M: Widen>(
        &self,
        view: &View<'_>,
        rule: &HttpRouteRule,
        matches: &[M],
        any_path: impl FnOnce() -> PathMatch,
        read_match: impl Fn(&M, &FieldPath, &PatternCompiler<'_>) -> Result<Match, Vec<Finding>>,
    ) -> ResolvedRule {
        let path = FieldPath::of("spec").field("rules").index(self.index);
        let mut resolved_rule = ResolvedRule::default();
        resolved_rule.invalid.extend(self.annotations.errors().cloned());

        let patterns = PatternCompiler::new(view, self.route);
        let is_protected = || self.is_protected(view, rule);
        let matches = if matches.is_empty() {
            vec![path_only_match(any_path())]
        } else {
            resolved_rule.read_matches(matches, &path, patterns, is_protected, read_match)
        };
        self.resolve_with_matches(view, rule, matches, resolved_rule)
    }

    /// Whether a security filter or policy applies to the rule, or is required for it. If so, the rule's invalid matches
    /// are widened instead of dropped.
    fn is_protected(&self, view: &View<'_>, rule: &HttpRouteRule) -> bool {
        let backend_filters = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
        if rule.filters.iter().chain(backend_filters).any(|filter| filter.filter_type.may_protect()) {
            return true;
        }

        // A security policy that is meant for the rule counts even if it is not in effect.
        if let Some(blocked) = self.blocked
            && blocked.policies.iter().any(|block| block.covers(rule.name.as_ref()))
        {
            return true;
        }

        let name = rule.name.as_ref().map(SectionName::shared);
        let has_policy = protecting_kinds()
            .any(|kind| !section_policies(view, kind, self.route, name.as_ref()).is_empty());
        has_policy || restrictions::requirements(view, self.route).is_some()
    }

    /// Resolves the rest of a rule, given its matches.
    fn resolve_with_matches(
        &self,
        view: &View<'_>,
        rule: &HttpRouteRule,
        matches: Vec<Match>,
        mut resolved_rule: ResolvedRule,
    ) -> ResolvedRule {
        let path = FieldPath::of("spec").field("rules").index(self.index);
        let mut filters =
            Filters::resolve(view, self.route, &rule.filters, Scope::Rule, &path.field("filters"));
        resolved_rule.invalid.extend_from_slice(&filters.invalid);

        let reader = BackendReader { view, route: self.route, rule, path: path.field("backendRefs") };
        let backends = reader.read(&mut resolved_rule);
        if let Some(session) = self.session(view, rule, &backends, &path, &mut resolved_rule) {
            filters.filters.push(session);
        }
        resolved_rule.check_rewrites(&filters, &backends, &matches, &path);
        resolved_rule.add_notes(rule, &filters, &path);

        // A blocked rule responds with an error to every request, and runs none of its filters.
        let action = match self.blocked.and_then(|blocked| blocked.failure(rule.name.as_ref())) {
            Some(failure) => {
                filters.filters.clear();
                Action::Fail(failure)
            }
            None => resolved_rule.action(&filters, backends),
        };
        if matches!(action, Action::Forward(_))
            && let Some(limit) = self.annotations.body_limit
        {
            filters.filters.push(Filter::BodyLimit(limit));
        }

        resolved_rule.unresolved.extend(filters.unresolved);

        // These filters refer to a backend that cannot be used. Report each like an unusable backendRef.
        for finding in filters.dropped {
            resolved_rule.record_backend_error(finding);
        }
        for (finding, _) in filters.unavailable {
            resolved_rule.record_backend_error(finding);
        }
        resolved_rule.notes.extend(filters.notes);

        // No request can reach a rule without a valid match. Only its findings are returned.
        if matches.is_empty() {
            return resolved_rule;
        }

        let name = rule.name.as_ref().map(SectionName::shared);
        let options = self.options(view, &resolved_rule, &action);
        let mut retry = None;
        if let Some(source) = rule.retry.as_deref() {
            retry = Some(Box::new(read_retry(source, &path, &mut resolved_rule.notes)));
        }
        resolved_rule.rule = Some(Arc::new(Rule {
            id: RuleId { route: origin(self.route), index: self.index, name },
            matches: with_cookies(matches, filters.cookie_matches.first()),
            filters: filters.filters,
            options,
            action,
            timeouts: read_timeouts(rule.timeouts.as_deref()),
            retry,
        }));
        resolved_rule
    }

    /// The options of the rule in the model. `None` if all have their default, as for most rules.
    fn options(
        &self,
        view: &View<'_>,
        resolved_rule: &ResolvedRule,
        action: &Action,
    ) -> Option<Arc<RuleOptions>> {
        let mut options = RuleOptions::default();
        options.set_extras(&self.annotations.extras);

        // On a Gateway that several namespaces share, a match that is too wide could capture requests meant for another
        // namespace's rules. So the rule gets the lowest precedence, `CatchAll::Fallback`. That is not needed if all of the
        // route's parents are in the route's own namespace.
        if resolved_rule.is_too_wide && self.has_foreign_parent(view) {
            options.catch_all = Some(CatchAll::Fallback);
        }

        match action {
            Action::Forward(_) | Action::Fail(_) => options.error_pages = self.annotations.error_pages,
            Action::Redirect(Redirect { hostname: Some(hostname), .. }) => {
                options.redirect_host = redirect_hosts::classify(view, self.route, hostname);
            }
            Action::Redirect(_) | Action::Respond(_) => {}
        }

        if options == RuleOptions::default() { None } else { Some(Arc::new(options)) }
    }

    /// Whether a parent of the route is in another namespace.
    fn has_foreign_parent(&self, view: &View<'_>) -> bool {
        let Some(spec) = CommonRouteSpec::read(view, self.route) else { return false };
        let route_namespace = &self.route.namespace;
        spec.all_parents(view, self.route)
            .iter()
            .any(|parent| namespace_or(parent.namespace.as_ref(), route_namespace) != *route_namespace)
    }

    /// The filter for the rule's own `sessionPersistence`. `None` if the rule has no backends, or the setting is absent,
    /// ignored or invalid. Findings are added to `resolved_rule`.
    fn session(
        &self,
        view: &View<'_>,
        rule: &HttpRouteRule,
        backends: &[WeightedBackend],
        path: &FieldPath,
        resolved_rule: &mut ResolvedRule,
    ) -> Option<Filter> {
        let source = rule.session_persistence.as_ref()?;
        if backends.is_empty() {
            return None;
        }
        let path = path.field("sessionPersistence");
        if has_picker(backends) {
            let message =
                "sessionPersistence is ignored, because the rule has a pool with an endpoint picker";
            resolved_rule.notes.push(Finding::new(&PICKER_TAKES_PRECEDENCE, path, message));
            return None;
        }

        let rule_label = rule.name.as_ref().map_or_else(|| self.index.to_string(), ToString::to_string);
        let owner = format!("{}/{rule_label}", self.route);
        match sessions::resolve(view, source, &owner, &path, &mut resolved_rule.notes) {
            Ok(session) => Some(Filter::Session(session)),
            Err(error) => {
                resolved_rule.invalid.push(error);
                None
            }
        }
    }
}

impl ResolvedRule {
    /// Resolves a rule's matches, and records their errors. Returns the valid matches, and for a protected rule also
    /// the invalid ones, widened.
    fn read_matches<M: Widen>(
        &mut self,
        source: &[M],
        path: &FieldPath,
        patterns: PatternCompiler<'_>,
        is_protected: impl Fn() -> bool,
        read: impl Fn(&M, &FieldPath, &PatternCompiler<'_>) -> Result<Match, Vec<Finding>>,
    ) -> Vec<Match> {
        let mut matches = Vec::with_capacity(source.len());
        for (index, source) in source.iter().enumerate() {
            match read(source, &path.field("matches").index(index), &patterns) {
                Ok(valid_match) => matches.push(valid_match),
                Err(errors) => {
                    self.invalid.extend(errors);
                    if is_protected() {
                        let is_valid = |candidate: &M| read(candidate, path, &patterns).is_ok();
                        let widened = source.widened(&is_valid);
                        let is_specific = source.is_still_specific(&widened);
                        self.is_too_wide |= !is_specific;
                        if let Ok(widened_match) = read(&widened, path, &patterns) {
                            matches.push(widened_match);
                        }
                    }
                }
            }
        }
        self.invalid.extend(patterns.findings(path));
        matches
    }

    /// Records an unusable backendRef. If its cause has a `reason`, it makes the ResolvedRefs condition false. Otherwise it
    /// is only a note.
    pub(super) fn record_backend_error(&mut self, finding: Finding) {
        let list = if finding.cause.reason.is_empty() { &mut self.notes } else { &mut self.unresolved };
        list.push(finding);
    }

    /// Checks the rewrites of the rule and its backends against each other, and against the matches.
    fn check_rewrites(
        &mut self,
        filters: &Filters,
        backends: &[WeightedBackend],
        matches: &[Match],
        path: &FieldPath,
    ) {
        let is_prefix_replaced =
            filters.replaces_prefix() || backends.iter().any(|backend| replaces_prefix(&backend.filters));
        if is_prefix_replaced
            && !matches.iter().all(|route_match| matches!(route_match.path, PathMatch::Prefix(_)))
        {
            let message = "ReplacePrefixMatch requires matches of type PathPrefix";
            self.invalid.push(Finding::new(&UNSUPPORTED_RULE_VALUE, path.clone(), message));
        }

        if let Some(message) =
            backends.iter().find_map(|backend| rewrite_conflict(&filters.filters, &backend.filters))
        {
            self.invalid.push(Finding::new(&INCOMPATIBLE_RULE_FILTERS, path.clone(), message));
        }
    }

    /// Notes filters that have no effect, and a rule that has nowhere to send its requests.
    fn add_notes(&mut self, rule: &HttpRouteRule, filters: &Filters, path: &FieldPath) {
        // If the rule fails anyway, these notes would only add noise.
        if !self.invalid.is_empty() || !filters.unresolved.is_empty() {
            return;
        }

        let responds_itself = filters.redirect.is_some() || !filters.responses.is_empty();
        if responds_itself {
            if filters.filters.iter().any(needs_backend_request) {
                self.notes.push(Finding::from_cause(&RULE_FILTER_UNUSED_BY_REDIRECT, path.field("filters")));
            }
        } else if rule.backend_refs.is_empty() {
            self.notes.push(Finding::from_cause(&RULE_NO_BACKENDS, path.field("backendRefs")));
        } else if rule.backend_refs.iter().all(|backend| backend.weight == 0) {
            self.notes.push(Finding::from_cause(&RULE_ZERO_WEIGHT, path.field("backendRefs")));
        }
    }

    /// What the rule does with its requests. A rule that is invalid or has an unresolved filter responds with an error:
    /// it is never partially applied.
    fn action(&self, filters: &Filters, backends: Vec<WeightedBackend>) -> Action {
        let fail = |status, reason, message: String| {
            Action::Fail(Failure { status, reason, message: message.into() })
        };
        if !self.invalid.is_empty() {
            fail(500, FailureReason::RuleInvalid, messages(&self.invalid))
        } else if !filters.unresolved.is_empty() {
            fail(500, FailureReason::FilterUnresolved, messages(&filters.unresolved))
        } else if let Some((finding, reason)) = filters.unavailable.first() {
            fail(500, *reason, finding.message.to_string())
        } else if let Some(redirect) = &filters.redirect {
            Action::Redirect(redirect.clone())
        } else if let Some(response) = filters.responses.first() {
            Action::Respond(Box::new(response.clone()))
        } else if backends.is_empty() {
            fail(500, FailureReason::NoBackends, RULE_NO_BACKENDS.rule.summary.to_owned())
        } else if backends.iter().all(|backend| backend.weight == 0) {
            fail(503, FailureReason::ZeroWeight, RULE_ZERO_WEIGHT.rule.summary.to_owned())
        } else {
            Action::Forward(Forward { backends })
        }
    }
}

/// Whether a filter acts only on a request that is sent to a backend.
fn needs_backend_request(filter: &Filter) -> bool {
    matches!(
        filter,
        Filter::RequestHeaders(_) | Filter::Mirror(_) | Filter::Credential(_) | Filter::DynamicRewrite(_)
    )
}

fn path_only_match(path: PathMatch) -> Match {
    Match { path, method: None, headers: Vec::new(), query: Vec::new(), cookies: Vec::new() }
}

/// Adds the cookie matches of a rule's HTTPRouteFilter to the rule's matches. A request must satisfy one of the `matches`
/// and one of the `alternatives`, so the result has a match for each such pair.
fn with_cookies(matches: Vec<Match>, alternatives: Option<&Vec<Vec<CookieMatch>>>) -> Vec<Match> {
    let Some(alternatives) = alternatives else { return matches };
    let mut combined = Vec::with_capacity(matches.len() * alternatives.len());
    for route_match in &matches {
        for cookies in alternatives {
            combined.push(Match { cookies: cookies.clone(), ..route_match.clone() });
        }
    }
    combined
}

/// Resolves a rule's `timeouts`. Zero means no limit, as the Gateway API documents for `HTTPRouteTimeouts`.
fn read_timeouts(source: Option<&HttpRouteTimeouts>) -> Timeouts {
    let Some(source) = source else { return Timeouts::default() };
    let limit = |duration: Option<ApiDuration>| -> Option<Duration> {
        duration.filter(|duration| !duration.is_zero()).map(ApiDuration::get)
    };
    Timeouts { request: limit(source.request), backend_request: limit(source.backend_request) }
}

/// Resolves a rule's `retry` (`HTTPRouteRetry`), and adds a note if its attempts are capped. The numbers were checked for
/// their ranges when the route was admitted to the store, so the conversions need no error handling.
fn read_retry(source: &HttpRouteRetry, rule_path: &FieldPath, notes: &mut Vec<Finding>) -> model::Retry {
    const MAX: u32 = model::Retry::MAX_ATTEMPTS;
    let attempts = u32::try_from(source.attempts).unwrap_or(u32::MAX);
    if attempts > MAX {
        let path = rule_path.fields("retry.attempts");
        let message = format!("{path}: a request is retried at most {MAX} times");
        notes.push(Finding::new(&RULE_RETRIES_LIMITED, path, message));
    }

    model::Retry {
        codes: source.codes.iter().filter_map(|code| u16::try_from(*code).ok()).collect(),
        attempts: attempts.min(MAX),
        backoff: source.backoff.map_or(model::Retry::DEFAULT_BACKOFF, ApiDuration::get),
        options: portcullis_model::RetryOptions::default(),
    }
}
