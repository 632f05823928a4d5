//! The parts of a rule that an older proxy would apply to the wrong requests, because it ignores one of their fields. It is
//! sent the rule without them.

use portcullis_ads::ProxyFeature::{FallbackLevels, MirrorHosts, OverrideRequestHeaders};
use portcullis_ads::ProxySupport;
use portcullis_model::{Action, Filter, Rule};

pub(super) fn has_fallback_levels(rule: &Rule) -> bool {
    rule.backends().iter().any(|backend| backend.fallback_level > 0)
}

/// The rule without such parts. `None` if it has none.
pub(super) fn removed_from(rule: &Rule, proxy: ProxySupport) -> Option<Rule> {
    if [FallbackLevels, MirrorHosts, OverrideRequestHeaders].into_iter().all(|feature| proxy.has(feature)) {
        return None;
    }
    let mut reduced = rule.clone();
    reduced.filters.retain_mut(|filter| match filter {
        Filter::Mirror(mirror) => proxy.has(MirrorHosts) || mirror.host.is_none(),
        Filter::ResponseOverride(overrides) if !proxy.has(OverrideRequestHeaders) => {
            overrides.rules.retain(|one| one.request_headers.is_empty());
            !overrides.rules.is_empty()
        }
        _ => true,
    });
    if !proxy.has(FallbackLevels)
        && let Action::Forward(forward) = &mut reduced.action
    {
        forward.backends.retain(|backend| backend.fallback_level == 0);
    }
    if reduced == *rule {
        return None;
    }
    let route = &rule.id.route;
    let index = rule.id.index;
    tracing::warn!(%route, index, "a proxy serves this rule without a mirror, override or fallback that it would misread; upgrade it");
    Some(reduced)
}
