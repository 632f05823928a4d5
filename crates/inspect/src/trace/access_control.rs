//! The policies and filters that decide whether a request may pass.

use std::collections::BTreeSet;

use portcullis_api::Kind;
use portcullis_model::{
    Action, EffectivePolicy, ExternalAuth, Filter, L4Route, Listener, ListenerFilters, Origin,
    ProtectionCategory, Rule,
};

use super::authentication_skip::is_skipped;
use super::preparation::Client;

/// What controls access to a rule on a listener: the policies that can deny a request access, and for each ExternalAuth filter the
/// kind `ExternalAuth` with the namespace and name of its service. `None` if the rule lets no request pass.
pub(crate) fn protected_by(listener: &Listener, rule: &Rule, is_preflight: bool) -> Option<BTreeSet<Origin>> {
    protected_without(listener, rule, is_preflight, |filter| is_skipped(rule, filter, Client::Unspecified))
}

/// Like [`protected_by`], without the filters that the request skips.
pub(super) fn protected_without(
    listener: &Listener,
    rule: &Rule,
    is_preflight: bool,
    is_skipped: impl Fn(&Filter) -> bool,
) -> Option<BTreeSet<Origin>> {
    // The protections of a direct response run before it, whatever its status.
    if matches!(rule.action, Action::Fail(_)) && rule.denies_every_request() {
        return None;
    }
    // The CORS filter responds to a preflight request, so the filters after it do not run.
    let runs = |filter: &&Filter| !(is_preflight && matches!(filter, Filter::Cors(_)));
    let filters = listener.filter_chain(rule, None).rule.into_iter().take_while(runs);
    let filters = filters.filter(|filter| !is_skipped(filter));
    let mut protections: BTreeSet<Origin> = filters.flat_map(|filter| origins(filter, rule)).collect();
    if let ListenerFilters::Ask(filters) = &listener.filters {
        protections.extend(filters.iter().map(auth_service));
    }
    Some(protections)
}

/// The policies that can deny a connection.
pub(crate) fn l4_protected_by(route: &L4Route) -> BTreeSet<Origin> {
    let is_protected = route.authorization.clone().map(Filter::Authorization).is_some_and(|it| it.is_guard());
    let policy = route.security_policy.iter().filter(|_| is_protected);
    policy.flat_map(|policy| &policy.policies).cloned().collect()
}

/// The policies of a rule's rate limits and CSRF check. They protect it, but control no access, since any client can pass them.
pub(crate) fn request_check_policies(rule: &Rule) -> impl Iterator<Item = Origin> {
    rule.filters.iter().filter(|filter| filter.enforced_category().is_some()).flat_map(
        |filter| match filter {
            Filter::LocalRateLimit(_) | Filter::GlobalRateLimit(_) => {
                policies_setting(rule, Kind::BackendTrafficPolicy, "rateLimit")
            }
            Filter::Csrf(_) => policies_setting(rule, Kind::SecurityPolicy, "csrf"),
            _ => Vec::new(),
        },
    )
}

/// Where a filter comes from, if it controls access.
fn origins(filter: &Filter, rule: &Rule) -> Vec<Origin> {
    if !filter.is_guard() {
        return Vec::new();
    }
    match filter {
        Filter::Auth(auth) if auth.options.is_none() => return vec![auth_service(auth)],
        Filter::AddressFilter(_) | Filter::ForwardAuth(_) | Filter::ClientCertificate(_) => {
            return vec![rule.id.route.clone()];
        }
        Filter::BasicAuth(_) if has_ingress_rule(filter, rule) => return vec![rule.id.route.clone()],
        _ => {}
    }
    let is_extension = filter.protection_category() == Some(ProtectionCategory::Extension);
    let kind = if is_extension { Kind::EnvoyExtensionPolicy } else { Kind::SecurityPolicy };
    filter.policy_field().map(|block| policies_setting(rule, kind, block)).unwrap_or_default()
}

fn policies_setting(rule: &Rule, kind: Kind, block: &str) -> Vec<Origin> {
    let policies = rule.options.iter().flat_map(|options| options.effective_policies());
    let of_kind = policies.filter(|policy| policy.policies.iter().any(|one| &*one.kind == kind.as_str()));
    of_kind.flat_map(|policy| authors(policy, block)).collect()
}

/// Whether basic authentication comes from annotations. If a policy has it too, that is the rule's last.
fn has_ingress_rule(filter: &Filter, rule: &Rule) -> bool {
    let policies = rule.options.iter().flat_map(|options| &options.filter_policies);
    let has_policy =
        policies.flat_map(|policy| &policy.fields).any(|field| field.path.starts_with("basicAuth"));
    let last = rule.filters.iter().rfind(|other| other.kind() == filter.kind());
    rule.path_rank().is_some() && !(has_policy && last == Some(filter))
}

/// Of merged policies, those that set a field in a block of `spec`. A block with nothing but defaults lists no fields,
/// and is attributed to the most specific policy.
fn authors(policy: &EffectivePolicy, block: &str) -> Vec<Origin> {
    let fields = policy.fields.iter().filter(|field| field.path.split(['.', '[']).next() == Some(block));
    let authors: Vec<Origin> = fields.map(|field| field.origin.clone()).collect();
    if authors.is_empty() { policy.policies.iter().take(1).cloned().collect() } else { authors }
}

fn auth_service(auth: &ExternalAuth) -> Origin {
    Origin { kind: "ExternalAuth".into(), ..auth.origin.clone() }
}
