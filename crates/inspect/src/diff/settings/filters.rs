//! Compares the filters that one sample request passes in the old and the new configuration (the two *sides*): those of
//! the listener, the rule and the backends.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{
    Filter, FilterKind, ListenerFilters, OidcAuthentication, OidcCookieNames, RewriteUrl,
};

use super::{Both, Comparison, Side};
use crate::diff::treatment::Treatment;
use crate::trace::filter_view;

impl Comparison<'_, '_> {
    /// Compares the filters that the listener runs before routing, and then those of the rule.
    pub(super) fn rule_filters(&mut self) {
        let listener_filters = self.treatments.map(filters_before_routing);
        let listener_chains: Both<Vec<&Filter>> = listener_filters.map(|filters| filters.iter().collect());
        self.filters(&listener_chains.map(Vec::as_slice), &Both::same(", before routing".to_owned()));

        let rule_chains = self.treatments.map(|treatment| match (treatment.listener, treatment.rule) {
            (Some(listener), Some(rule)) => listener.filter_chain(rule, None).rule,
            _ => Vec::new(),
        });
        self.filters(&rule_chains.map(Vec::as_slice), &Both::default());
    }

    /// Compares two filter chains. If a chain has several filters of one kind, such as scripts, they are paired in
    /// order. `suffix` is appended to each line of output, and says where the filters run.
    pub(super) fn filters(&mut self, chains: &Both<&[&Filter]>, suffix: &Both<String>) {
        self.headers(chains, suffix);

        let all = chains.old.iter().chain(chains.new).filter(|filter| is_compared_by_fields(filter));
        let kinds: BTreeSet<FilterKind> = all.map(|filter| filter.kind()).collect();
        for kind in kinds {
            let with_kind: Both<Vec<&Filter>> =
                chains.map(|chain| chain.iter().copied().filter(|filter| filter.kind() == kind).collect());
            for index in 0..with_kind.old.len().max(with_kind.new.len()) {
                let pair = with_kind.map(|filters| filters.get(index).copied());
                let category =
                    [pair.new, pair.old].into_iter().flatten().find_map(Filter::protection_category);
                self.compare_protection(category, |this| this.filter(kind, pair, suffix));
            }
        }
    }

    /// Compares two paired filters and the services that they call. A filter without a partner is described.
    fn filter(&mut self, kind: FilterKind, pair: Both<Option<&Filter>>, suffix: &Both<String>) {
        let Some(filters) = pair.both() else {
            for (side, filter) in pair.sides() {
                if let Some(filter) = filter {
                    self.describe(side, filter, suffix.get(side));
                }
            }
            return;
        };

        // A filter's Secrets are named by the policy that configures it. While the filter is compared,
        // `policy_field_prefix` says which policy fields configure it, so that those Secrets can be found.
        self.policy_field_prefix = filters.new.policy_field();
        let old = self.with_masked_cookie_names(Side::Old, filters.old);
        let new = self.with_masked_cookie_names(Side::New, filters.new);
        self.fields(aspect(kind), "", &Both { old, new });
        self.policy_field_prefix = None;

        let services = filters.map(|filter| filter.clusters());
        self.services(aspect(kind), &format!("the service of {kind}"), &services);
    }

    /// The filter with the generated names of OIDC cookies masked. Those names depend on the policy's UID, so they
    /// would always differ between a file and the same object in a cluster.
    fn with_masked_cookie_names<'f>(&self, side: Side, filter: &'f Filter) -> Cow<'f, Filter> {
        let Filter::Oidc(oidc) = filter else { return Cow::Borrowed(filter) };
        let fields = self.treatments.get(side).policies().flat_map(|policy| &policy.fields);
        let configured_fields: Vec<&str> =
            fields.filter_map(|field| field.path.strip_prefix("oidc.cookieNames.")).collect();

        let mut oidc = OidcAuthentication::clone(oidc);

        // If the policy sets its own suffix, the names do not depend on the UID.
        if !configured_fields.contains(&"suffix") {
            mask_generated_names(&mut oidc.cookies.names, &configured_fields);
        }
        Cow::Owned(Filter::Oidc(Arc::new(oidc)))
    }

    /// Adds lines to the output for a filter that only one side has, and for the fields of the policy that configure it.
    fn describe(&mut self, side: Side, filter: &Filter, suffix: &str) {
        let treatment = self.treatments.get(side);
        let words = match (filter, treatment.request) {
            // A script is named after its policy. The name is left out, because a policy's name does not affect
            // requests.
            (Filter::Lua(_), _) => "runs a Lua script".to_owned(),
            (Filter::DynamicRewrite(_), _) => {
                "rewrites the host or path, depending on the request".to_owned()
            }
            (_, Some((query, _))) => filter_view(filter, treatment.rule, query).to_string(),
            (_, None) => filter.kind().to_string(),
        };
        self.state(side, aspect(filter.kind()), words + suffix);

        let Some(prefix) = filter.policy_field() else { return };
        let fields = treatment.policies().flat_map(|policy| &policy.fields);
        for field in fields.filter(|field| field.path.starts_with(prefix)) {
            self.state_policy_field(side, field);
        }
    }
}

/// The external authorization that the treatment's listener runs before routing, as filters.
fn filters_before_routing(treatment: &Treatment<'_>) -> Vec<Filter> {
    match treatment.listener.map(|listener| &listener.filters) {
        Some(ListenerFilters::Ask(auths)) => auths.iter().cloned().map(Filter::Auth).collect(),
        // A listener that fails serves no request.
        Some(ListenerFilters::Fail(_)) | None => Vec::new(),
    }
}

/// Whether a filter is compared field by field. The other filters are compared elsewhere by their effect, because the
/// same effect can be written in several ways.
fn is_compared_by_fields(filter: &Filter) -> bool {
    !matches!(
        filter,
        // Compared by the `headers` module.
        Filter::RequestHeaders(_) | Filter::ResponseHeaders(_) | Filter::ProxyHeaders(_)
        // Compared by the `authorization` module.
        | Filter::Authorization(_) | Filter::AddressFilter(_)
        // Compared by the `backends` module, which looks at the host and path that each backend receives.
        | Filter::Rewrite(RewriteUrl { hostname: _, path: _ })
    )
}

/// The topic under which the output lists changes to this kind of filter.
fn aspect(kind: FilterKind) -> &'static str {
    match kind {
        FilterKind::BodyLimit => "body limit",
        FilterKind::Compression => "compression",
        _ => "filter",
    }
}

/// Replaces each generated cookie name by a fixed one, because generated names end in a hash of the policy's UID.
/// `configured_fields` has the fields of `cookieNames` that the policy sets. Those names are kept.
fn mask_generated_names(names: &mut OidcCookieNames, configured_fields: &[&str]) {
    let masked = OidcCookieNames::with_suffix("HASH");
    for ((field, name), mask) in names.by_field().into_iter().zip(masked.all()) {
        if !configured_fields.contains(&field) {
            *name = mask.into();
        }
    }
}
