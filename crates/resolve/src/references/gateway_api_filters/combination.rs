//! Which filters cannot be used together.

use portcullis_model::Filter;

use super::Filters;

/// Returns each reason why the filters of one list cannot be used together.
pub(super) fn conflicts(list: &Filters) -> impl Iterator<Item = &'static str> + use<> {
    let filters = &list.filters;
    let has_rewrite =
        filters.iter().any(|filter| matches!(filter, Filter::Rewrite(_) | Filter::DynamicRewrite(_)));
    let host_setter_count = filters.iter().filter(|filter| filter.host().is_some()).count();
    let credential_count = filters.iter().filter(|filter| matches!(filter, Filter::Credential(_))).count();
    let responses = list.responses.len() + usize::from(list.redirect.is_some());

    let checks = [
        (has_rewrite && list.redirect.is_some(), "URLRewrite and RequestRedirect cannot be combined"),
        (host_setter_count > 1, "URLRewrite and RequestHeaderModifier both set Host"),
        (responses > 1, "a directResponse cannot be combined with another, or with RequestRedirect"),
        (list.cookie_matches.len() > 1, "only one HTTPRouteFilter of a rule may have matches"),
        (list.mirror_hosts.len() > 1, "only one HTTPRouteFilter of a rule may have requestMirror"),
        (list.priorities.len() > 1, "only one HTTPRouteFilter of a backendRef may have backendPriority"),
        (credential_count > 1, "only one HTTPRouteFilter of a list may have credentialInjection"),
    ];
    checks.into_iter().filter_map(|(applies, message)| applies.then_some(message))
}

/// Returns why the rewrites of a rule and one of its backendRefs conflict, or `None` if they do not. An HTTPRouteFilter
/// that rewrites the host must be the only filter that does so, and likewise for the path.
pub(crate) fn rewrite_conflict(rule: &[Filter], backend: &[Filter]) -> Option<&'static str> {
    let mut hosts = RewriteCount::default();
    let mut paths = RewriteCount::default();
    for filter in rule.iter().chain(backend) {
        hosts.fixed += usize::from(filter.host().is_some());
        match filter {
            Filter::Rewrite(rewrite) => paths.fixed += usize::from(rewrite.path.is_some()),
            Filter::DynamicRewrite(rewrite) => {
                hosts.dynamic += usize::from(rewrite.host.is_some());
                paths.dynamic += usize::from(rewrite.path.is_some());
            }

            // A transcoder replaces the path by that of the gRPC method.
            Filter::GrpcJsonTranscoder(_) => paths.dynamic += 1,
            _ => {}
        }
    }

    if hosts.is_conflict() {
        return Some("an HTTPRouteFilter and another filter both rewrite the host");
    }
    if paths.is_conflict() {
        return Some("an HTTPRouteFilter and another filter both rewrite the path");
    }
    None
}

/// How many filters rewrite one part of a request.
#[derive(Default)]
struct RewriteCount {
    /// The number of the Gateway API's own filters, such as URLRewrite, that rewrite it.
    fixed: usize,
    /// The number of HTTPRouteFilters that rewrite it.
    dynamic: usize,
}

impl RewriteCount {
    fn is_conflict(&self) -> bool {
        self.dynamic > 0 && self.dynamic + self.fixed > 1
    }
}
