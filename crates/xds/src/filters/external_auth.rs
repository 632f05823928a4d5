//! External authorization, as Envoy's `ext_authz` filter and the filters that prepare and clean up after its check request.

mod check;
mod claims;
mod context;
mod returned_headers;
mod single_use;

use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ExtAuthzPerRoute;
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ext_authz_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::Lua;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use portcullis_model::{ExternalAuth, Rule};
use sha2::{Digest, Sha256};

pub(crate) use context::with_route_metadata;

use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::routes::{ClusterVariant, RuleContext};
use crate::values::{any, boolean, hex, http_filter, text};

/// Bytes of the configuration's digest in a filter name.
const NAME_BYTES: usize = 8;

/// What an ExternalAuth is attached to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Listener,
    Rule,
}

/// The variants of a service's cluster that its checks use.
#[derive(Clone, Copy)]
struct CheckClusters {
    pooled: ClusterVariant,
    /// For credentials that authenticate the connection.
    single_use: ClusterVariant,
}

const PLAIN_CLUSTERS: CheckClusters =
    CheckClusters { pooled: ClusterVariant::Plain, single_use: ClusterVariant::SingleUse };
const FORWARD_AUTH_CLUSTERS: CheckClusters =
    CheckClusters { pooled: ClusterVariant::ForwardAuth, single_use: ClusterVariant::SingleUseForwardAuth };

impl Translate for &ExternalAuth {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let is_forward_auth = context.extras.get(rule).is_forward_auth(self);
        let clusters = if is_forward_auth { FORWARD_AUTH_CLUSTERS } else { PLAIN_CLUSTERS };
        filters(self, index, Owner::Rule, clusters, context)
    }
}

/// The filters for a listener's ExternalAuths, in order.
pub(super) fn for_listener(auths: &[ExternalAuth], context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    auths
        .iter()
        .enumerate()
        .flat_map(|(index, auth)| filters(auth, index, Owner::Listener, PLAIN_CLUSTERS, context))
        .collect()
}

/// The filters for one ExternalAuth. Their names sort in running order, and are equal for rules with equal settings.
fn filters(
    auth: &ExternalAuth,
    index: usize,
    owner: Owner,
    clusters: CheckClusters,
    context: &RuleContext<'_>,
) -> Vec<EnvoyFilter> {
    let pooled = check::config(auth, context.cluster_variant(&auth.cluster, clusters.pooled), owner);
    let digest = Sha256::digest(any(&pooled).value);
    let hex = hex(digest.get(..NAME_BYTES).unwrap_or_default());
    // NTLM and Negotiate credentials need a second `ext_authz` filter, whose connections are not reused, and a
    // `detection` filter that selects one of the two.
    let (detection, checks) = if single_use::is_needed(auth) {
        let unpooled =
            check::config(auth, context.cluster_variant(&auth.cluster, clusters.single_use), owner);
        (Some(single_use::detection()), single_use::split(pooled, unpooled).into())
    } else {
        (None, vec![pooled])
    };
    let disabled = |disabled| any(&ExtAuthzPerRoute { r#override: Some(Override::Disabled(disabled)) });
    let enabled =
        auth.options.as_deref().and_then(context::with_extensions).unwrap_or_else(|| disabled(false));
    let checks = checks.iter().map(|check| SwitchedConfig {
        config: any(check),
        per_route: Some(enabled.clone()),
        per_host: Some(disabled(true)),
    });
    let parts = detection
        .into_iter()
        .chain(claims::before_check(auth))
        .chain(returned_headers::before_check(auth))
        .chain(checks)
        .chain(returned_headers::after_check(auth, owner))
        .chain(claims::after_check(auth));
    let owner = if owner == Owner::Listener { "listener" } else { "rule" };
    let named = |(part, config)| EnvoyFilter {
        name: format!("{owner}/{index:02}/{hex}/{part}"),
        scope: Scope::VirtualHost,
        config,
    };
    parts.enumerate().map(named).collect()
}

/// The upstream filter of [`FORWARD_AUTH_CLUSTERS`].
pub(crate) fn forward_auth_upstream_filter() -> HttpFilter {
    let default_source_code = Some(text(include_str!("external_auth/forward_auth.lua").to_owned()));
    let lua = Lua { default_source_code, clear_route_cache: Some(boolean(false)), ..Lua::default() };
    http_filter("envoy.filters.http.lua", &lua)
}

/// A filter that applies these header mutations on the routes that enable it.
pub(super) fn header_mutation(mutations: Mutations) -> SwitchedConfig {
    let per_route = Some(any(&HeaderMutationPerRoute { mutations: Some(mutations) }));
    SwitchedConfig { config: any(&HeaderMutation::default()), per_route, per_host: None }
}
