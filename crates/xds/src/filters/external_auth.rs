//! External authorization, as Envoy's `ext_authz` filter and the filters that prepare and clean up after its check
//! request.

mod check;
mod claims;
mod context;
mod returned_headers;
mod single_use;

use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ext_authz_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::{ExtAuthz, ExtAuthzPerRoute};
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
const DIGEST_BYTES: usize = 8;

/// What an ExternalAuth is attached to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Listener,
    Rule,
}

/// The clusters that an authorization service's checks use. Each is a variant of the service's cluster: the same
/// endpoints with other settings.
#[derive(Clone, Copy)]
struct CheckClusters {
    /// The variant that reuses connections.
    pooled: ClusterVariant,
    /// The variant that closes each connection after one request, for credentials that authenticate the connection.
    single_use: ClusterVariant,
}

/// The clusters of an ordinary check.
const PLAIN_CLUSTERS: CheckClusters =
    CheckClusters { pooled: ClusterVariant::Plain, single_use: ClusterVariant::SingleUse };
/// The clusters of a check that is made as a forward-auth request. They have an upstream filter that adapts the check's
/// method and the response's status.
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

/// The filters for one ExternalAuth, which is at `index` among those of its owner.
///
/// Filters run in the order of their names. So each name contains `index`, and ends with the filter's position in the
/// returned list. The name also has a digest of the settings, so that rules with equal settings share the filters.
fn filters(
    auth: &ExternalAuth,
    index: usize,
    owner: Owner,
    clusters: CheckClusters,
    context: &RuleContext<'_>,
) -> Vec<EnvoyFilter> {
    let pooled = check::config(auth, context.cluster_variant(&auth.cluster, clusters.pooled), owner);
    let full_digest = Sha256::digest(any(&pooled).value);
    let digest = hex(full_digest.get(..DIGEST_BYTES).unwrap_or_default());

    // NTLM and Negotiate credentials authenticate the connection that carries them, so their checks must not share a
    // connection with other clients' checks. They need a second `ext_authz` filter, whose connections are not reused, and
    // a `detection` filter that selects one of the two.
    let mut parts = Vec::new();
    let checks = if single_use::is_needed(auth) {
        parts.push(single_use::detection());
        let unpooled =
            check::config(auth, context.cluster_variant(&auth.cluster, clusters.single_use), owner);
        single_use::split(pooled, unpooled).into()
    } else {
        vec![pooled]
    };

    // `claims` removes the client's values of the headers that only the service may set. `returned_headers` changes the
    // request according to the headers that the service returned.
    parts.extend(claims::before_check(auth));
    parts.extend(returned_headers::before_check(auth));
    parts.extend(checks.iter().map(|check| switched_check(check, auth)));
    parts.extend(returned_headers::after_check(auth, owner));
    parts.extend(claims::after_check(auth));

    let owner_name = if owner == Owner::Listener { "listener" } else { "rule" };
    let filters = parts.into_iter().enumerate().map(|(part_index, config)| EnvoyFilter {
        name: format!("{owner_name}/{index:02}/{digest}/{part_index}"),
        scope: Scope::VirtualHost,
        config,
    });
    filters.collect()
}

/// An `ext_authz` filter that the virtual host disables, and the routes of its ExternalAuth enable.
fn switched_check(check: &ExtAuthz, auth: &ExternalAuth) -> SwitchedConfig {
    let set_disabled =
        |is_disabled| any(&ExtAuthzPerRoute { r#override: Some(Override::Disabled(is_disabled)) });
    let with_extensions = auth.options.as_deref().and_then(context::with_extensions);
    SwitchedConfig {
        config: any(check),
        per_route: Some(with_extensions.unwrap_or_else(|| set_disabled(false))),
        per_host: Some(set_disabled(true)),
    }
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
