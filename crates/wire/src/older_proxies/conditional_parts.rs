//! Removes the parts of a rule that an older proxy would misread.
//!
//! A proxy ignores fields that it does not know. That does harm if the field restricts or redirects something:
//! - A mirror with a `host` would be applied without that host.
//! - A response override that matches request headers would be applied to all requests.
//! - A backend with a `fallback_level` above 0, which should take over only from the lower levels, would be used as if
//!   it had level 0.
//!
//! Such a proxy is sent the rule without these parts.

use portcullis_ads::ProxyFeature::{FallbackLevels, MirrorHosts, OverrideRequestHeaders};
use portcullis_ads::ProxySupport;
use portcullis_model::{Action, Filter, Rule};

pub(super) fn has_fallback_levels(rule: &Rule) -> bool {
    rule.backends().iter().any(|backend| backend.fallback_level > 0)
}

/// Whether a filter has a part that the proxy would misread.
fn is_misread(filter: &Filter, proxy: ProxySupport) -> bool {
    match filter {
        Filter::Mirror(mirror) => !proxy.has(MirrorHosts) && mirror.host.is_some(),
        Filter::ResponseOverride(overrides) => {
            !proxy.has(OverrideRequestHeaders)
                && overrides.rules.iter().any(|override_rule| !override_rule.request_headers.is_empty())
        }
        _ => false,
    }
}

/// Returns the rule without the parts that the proxy would misread, or `None` if it has no such parts.
pub(super) fn removed_from(rule: &Rule, proxy: ProxySupport) -> Option<Rule> {
    let misreads_levels = !proxy.has(FallbackLevels) && has_fallback_levels(rule);
    if !misreads_levels && !rule.filters.iter().any(|filter| is_misread(filter, proxy)) {
        return None;
    }

    let mut reduced = rule.clone();
    reduced.filters.retain_mut(|filter| {
        if !is_misread(filter, proxy) {
            return true;
        }
        // A response override keeps its other rules. A mirror is dropped as a whole.
        let Filter::ResponseOverride(overrides) = filter else { return false };
        overrides.rules.retain(|override_rule| override_rule.request_headers.is_empty());
        !overrides.rules.is_empty()
    });
    if misreads_levels && let Action::Forward(forward) = &mut reduced.action {
        forward.backends.retain(|backend| backend.fallback_level == 0);
    }

    let route = &rule.id.route;
    let index = rule.id.index;
    tracing::warn!(%route, index, "a proxy serves this rule without a mirror, override or fallback that it would misread; upgrade it");
    Some(reduced)
}
