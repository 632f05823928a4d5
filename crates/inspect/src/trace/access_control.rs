//! Finds the objects that control access to a rule, such as the SecurityPolicy that requires a login.
//!
//! The proxy's configuration only has filters. `explain` and `portcullis test` must name the policy, route or Ingress
//! that each filter came from, so this module traces filters back to those objects.

use std::collections::BTreeSet;

use portcullis_api::Kind;
use portcullis_model::{
    Action, EffectivePolicy, ExternalAuth, Filter, L4Route, Listener, ListenerFilters, Origin,
    ProtectionCategory, Rule,
};

use super::authentication_skip::is_skipped;
use super::preparation::Client;

/// The objects that control access to a rule on a listener. `None` if the rule lets no request pass.
///
/// These are the policies that can deny a request, and the Ingress if its annotations can. An ExternalAuth filter is
/// listed with the kind `ExternalAuth` and the namespace and name of its service.
pub(crate) fn protected_by(listener: &Listener, rule: &Rule, is_preflight: bool) -> Option<BTreeSet<Origin>> {
    protected_by_unskipped(listener, rule, is_preflight, |filter| {
        is_skipped(rule, filter, Client::Unspecified)
    })
}

/// Like [`protected_by`], but the caller says which filters the request skips. Those do not count.
pub(super) fn protected_by_unskipped(
    listener: &Listener,
    rule: &Rule,
    is_preflight: bool,
    is_skipped: impl Fn(&Filter) -> bool,
) -> Option<BTreeSet<Origin>> {
    // A rule that fails every request has nothing to protect. A direct response is different, even with an error
    // status: its protections still run before it.
    if matches!(rule.action, Action::Fail(_)) && rule.denies_every_request() {
        return None;
    }

    let mut protections = BTreeSet::new();
    for filter in listener.filter_chain(rule, None).rule {
        // The CORS filter responds to a preflight request, so the filters after it do not run.
        if is_preflight && matches!(filter, Filter::Cors(_)) {
            break;
        }
        if !is_skipped(filter) {
            protections.extend(origins(filter, rule));
        }
    }
    if let ListenerFilters::Ask(filters) = &listener.filters {
        protections.extend(filters.iter().map(auth_service));
    }
    Some(protections)
}

/// The policies that can deny a connection.
pub(crate) fn l4_protected_by(route: &L4Route) -> BTreeSet<Origin> {
    let authorization = route.authorization.clone().map(Filter::Authorization);
    let is_protected = authorization.is_some_and(|filter| filter.is_guard());
    match &route.security_policy {
        Some(policy) if is_protected => policy.policies.iter().cloned().collect(),
        _ => BTreeSet::new(),
    }
}

/// The policies that set a rule's rate limits and CSRF check. These count as protections, but not as access control,
/// since they do not depend on who the client is.
pub(crate) fn request_check_policies(rule: &Rule) -> impl Iterator<Item = Origin> {
    let enforcing_filters = rule.filters.iter().filter(|filter| filter.enforced_category().is_some());
    enforcing_filters.flat_map(|filter| match filter {
        Filter::LocalRateLimit(_) | Filter::GlobalRateLimit(_) => {
            policies_setting(rule, Kind::BackendTrafficPolicy, "rateLimit")
        }
        Filter::Csrf(_) => policies_setting(rule, Kind::SecurityPolicy, "csrf"),
        _ => Vec::new(),
    })
}

/// The objects that a filter of `rule` comes from. Empty if the filter controls no access.
fn origins(filter: &Filter, rule: &Rule) -> Vec<Origin> {
    if !filter.is_guard() {
        return Vec::new();
    }

    // These filters come from the route or the Ingress itself. An `Auth` filter without options is a route's
    // ExternalAuth filter. All other filters come from policies.
    match filter {
        Filter::Auth(auth) if auth.options.is_none() => return vec![auth_service(auth)],
        Filter::AddressFilter(_) | Filter::ForwardAuth(_) | Filter::ClientCertificate(_) => {
            return vec![rule.id.route.clone()];
        }
        Filter::BasicAuth(_) if comes_from_annotations(filter, rule) => return vec![rule.id.route.clone()],
        _ => {}
    }

    let is_extension = filter.protection_category() == Some(ProtectionCategory::Extension);
    let kind = if is_extension { Kind::EnvoyExtensionPolicy } else { Kind::SecurityPolicy };
    filter.policy_field().map_or_default(|block| policies_setting(rule, kind, block))
}

/// The policies of one kind that configure something for a rule under `block`, a top-level field of their `spec` such
/// as `rateLimit`.
fn policies_setting(rule: &Rule, kind: Kind, block: &str) -> Vec<Origin> {
    let Some(options) = &rule.options else { return Vec::new() };

    let mut origins = Vec::new();
    for effective in options.effective_policies() {
        if effective.policies.iter().any(|origin| &*origin.kind == kind.as_str()) {
            origins.extend(policies_setting_field(effective, block));
        }
    }
    origins
}

/// Whether a basic authentication filter comes from the annotations of an Ingress rather than from a SecurityPolicy.
fn comes_from_annotations(filter: &Filter, rule: &Rule) -> bool {
    if *rule.id.route.kind != *Kind::Ingress.as_str() {
        return false;
    }

    // An Ingress's rule can have basic authentication from its annotations and from a policy. The policy's filter then
    // comes last.
    let policies = rule.options.iter().flat_map(|options| options.policies_of_filters());
    let mut policy_fields = policies.flat_map(|policy| &policy.fields);
    let policy_sets_basic_auth = policy_fields.any(|field| field.path.starts_with("basicAuth"));
    let last_of_kind = rule.filters.iter().rfind(|other| other.kind() == filter.kind());
    let comes_from_policy = policy_sets_basic_auth && last_of_kind == Some(filter);
    !comes_from_policy
}

/// The policies, among those merged into `policy`, that set a field under the top-level field `block` of `spec`.
///
/// If the field is present but empty, as in `csrf: {}`, no policy sets anything under it. The most specific policy is
/// then returned.
fn policies_setting_field(policy: &EffectivePolicy, block: &str) -> Vec<Origin> {
    let fields = policy.fields.iter().filter(|field| field.path.split(['.', '[']).next() == Some(block));
    let setters: Vec<Origin> = fields.map(|field| field.origin.clone()).collect();
    if setters.is_empty() { policy.policies.iter().take(1).cloned().collect() } else { setters }
}

/// Names an ExternalAuth filter by the namespace and name of its service.
fn auth_service(auth: &ExternalAuth) -> Origin {
    Origin { kind: "ExternalAuth".into(), ..auth.origin.clone() }
}
