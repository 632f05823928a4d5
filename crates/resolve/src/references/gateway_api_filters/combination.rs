//! Which filters cannot be used together.

use portcullis_model::Filter;

use super::Filters;

/// Why the filters of one list cannot be used together.
pub(super) fn conflicts(list: &Filters) -> impl Iterator<Item = &'static str> + use<> {
    let count = |is_of_kind: fn(&Filter) -> bool| list.filters.iter().filter(|one| is_of_kind(one)).count();
    let rewrites = count(|filter| matches!(filter, Filter::Rewrite(_) | Filter::DynamicRewrite(_)));
    let responses = list.responses.len() + usize::from(list.redirect.is_some());
    let checks = [
        (rewrites > 0 && list.redirect.is_some(), "URLRewrite and RequestRedirect cannot be combined"),
        (count(|filter| filter.host().is_some()) > 1, "URLRewrite and RequestHeaderModifier both set Host"),
        (responses > 1, "a directResponse cannot be combined with another, or with RequestRedirect"),
        (list.cookie_matches.len() > 1, "only one HTTPRouteFilter of a rule may have matches"),
        (list.mirror_hosts.len() > 1, "only one HTTPRouteFilter of a rule may have requestMirror"),
        (list.priorities.len() > 1, "only one HTTPRouteFilter of a backendRef may have backendPriority"),
        (
            count(|filter| matches!(filter, Filter::Credential(_))) > 1,
            "only one HTTPRouteFilter of a list may have credentialInjection",
        ),
    ];
    checks.into_iter().filter_map(|(applies, message)| applies.then_some(message))
}

/// Why the rewrites on the way to one backend conflict: an HTTPRouteFilter must be the only filter that rewrites the
/// host, and likewise the path.
pub(crate) fn rewrite_conflict(rule: &[Filter], backend: &[Filter]) -> Option<&'static str> {
    let (mut hosts, mut paths) = (RewriteCount::default(), RewriteCount::default());
    for filter in rule.iter().chain(backend) {
        hosts.fixed += usize::from(filter.host().is_some());
        match filter {
            Filter::Rewrite(rewrite) => paths.fixed += usize::from(rewrite.path.is_some()),
            Filter::DynamicRewrite(rewrite) => {
                hosts.dynamic += usize::from(rewrite.host.is_some());
                paths.dynamic += usize::from(rewrite.path.is_some());
            }
            Filter::GrpcJsonTranscoder(_) => paths.dynamic += 1,
            _ => {}
        }
    }
    let host = hosts.is_conflict().then_some("an HTTPRouteFilter and another filter both rewrite the host");
    host.or(paths.is_conflict().then_some("an HTTPRouteFilter and another filter both rewrite the path"))
}

/// The filters that rewrite one part of a request.
#[derive(Default)]
struct RewriteCount {
    fixed: usize,
    dynamic: usize,
}

impl RewriteCount {
    fn is_conflict(&self) -> bool {
        self.dynamic > 0 && self.dynamic + self.fixed > 1
    }
}
