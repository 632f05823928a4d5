//! JWT authentication, as Envoy's `jwt_authn` filter.
//!
//! That filter can copy a token's claims to request headers (*claim headers*). A filter before it removes any such headers
//! that the client sent, and normalizes the letter case of the Bearer scheme.
//!
//! Each instance of `jwt_authn` fetches its own keys. So the filter is in the virtual host's chain, where rules with equal
//! settings share one instance.

use std::collections::{BTreeMap, BTreeSet};

use envoy_types::pb::envoy::config::core::v3::HttpUri;
use envoy_types::pb::envoy::config::core::v3::http_uri::HttpUpstreamType;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::Mutations;
use envoy_types::pb::envoy::extensions::filters::http::jwt_authn::v3 as envoy;
use envoy_types::pb::envoy::extensions::filters::http::jwt_authn::v3::jwt_claim_to_header::PathSegment;
use envoy_types::pb::envoy::extensions::filters::http::jwt_authn::v3::jwt_provider::{
    JwksSourceSpecifier, NormalizePayload,
};
use envoy_types::pb::envoy::extensions::filters::http::jwt_authn::v3::jwt_requirement::RequiresType;
use envoy_types::pb::envoy::extensions::filters::http::jwt_authn::v3::per_route_config::RequirementSpecifier;
use envoy_types::pb::google::protobuf::Empty;
use portcullis_model::{
    ClaimHeader, HeaderName, JWT_SCOPE_CLAIMS, JwksSource, JwtAuthentication, JwtProvider, JwtRequirement,
    RemoteJwks, Rule, TokenLocation,
};

use super::Translate;
use super::authentication::{normalize_scheme, remove_trusted_header};
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::external_auth::header_mutation;
use crate::listeners::header_mutations;
use crate::names;
use crate::routes::{RuleContext, service_retries};
use crate::values::{any, duration, encoded_as, text};

/// The name of a filter's only requirement. The filter does nothing on routes that do not name it.
const REQUIREMENT: &str = "required";

/// `JwtAuthentication` of Envoy's API, with sorted maps for a deterministic encoding.
#[derive(Clone, PartialEq, prost::Message)]
struct JwtAuthn {
    #[prost(btree_map = "string, message", tag = "1")]
    providers: BTreeMap<String, envoy::JwtProvider>,
    #[prost(btree_map = "string, message", tag = "5")]
    requirement_map: BTreeMap<String, envoy::JwtRequirement>,
}

encoded_as!(JwtAuthn, "envoy.extensions.filters.http.jwt_authn.v3", "JwtAuthentication");

impl Translate for &JwtAuthentication {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        filters(self, &config(self, context))
    }
}

/// The filters that verify a token only so that its claim headers can choose the route (`recomputeRoute`).
///
/// They store no claims in the metadata. The request may move to another rule, which may have a different provider of the
/// same name. That rule's authorization would then trust claims that its own provider never verified.
pub(super) fn routing_filters(jwt: &JwtAuthentication, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    let mut config = config(jwt, context);
    for provider in config.providers.values_mut() {
        provider.payload_in_metadata.clear();
    }
    filters(jwt, &config)
}

/// The `jwt_authn` filter with this configuration, after the filter that prepares the headers if one is needed.
fn filters(jwt: &JwtAuthentication, config: &JwtAuthn) -> Vec<EnvoyFilter> {
    let requirement_specifier = Some(RequirementSpecifier::RequirementName(REQUIREMENT.to_owned()));
    let authentication = SwitchedConfig {
        config: any(config),
        per_route: Some(any(&envoy::PerRouteConfig { requirement_specifier })),
        per_host: None,
    };
    let mut parts = Vec::from_iter(header_preparation(jwt));
    parts.push(authentication);

    let digest = names::digest(jwt);
    let filters = parts.into_iter().enumerate().map(|(part_index, config)| EnvoyFilter {
        name: format!("rule/jwt/{digest}/{part_index}"),
        scope: Scope::VirtualHost,
        config,
    });
    filters.collect()
}

/// The filter that removes the client's claim headers and normalizes the Bearer scheme. `None` if neither is needed.
///
/// `jwt_authn` removes claim headers too, but not reliably enough: only those of the providers that it tries, and not
/// their spellings with underscores, which some backends take for the same header.
fn header_preparation(jwt: &JwtAuthentication) -> Option<SwitchedConfig> {
    let claim_headers: BTreeSet<_> = jwt.claim_headers().map(HeaderName::as_str).collect();
    let mut actions: Vec<_> = claim_headers.into_iter().map(remove_trusted_header).collect();

    let mut locations = jwt.providers.iter().flat_map(|provider| &provider.locations);
    if locations.any(is_bearer_header) {
        actions.push(normalize_scheme("Bearer"));
    }

    if actions.is_empty() {
        return None;
    }
    let request_mutations = header_mutations::list(actions);
    Some(header_mutation(Mutations { request_mutations, ..Mutations::default() }))
}

fn is_bearer_header(location: &TokenLocation) -> bool {
    matches!(location, TokenLocation::Header { name, prefix } if name.is_bearer_scheme(prefix))
}

/// The configuration of `jwt_authn`: the providers, and the requirement that any one of them verifies a token.
fn config(jwt: &JwtAuthentication, context: &RuleContext<'_>) -> JwtAuthn {
    let mut providers: Vec<_> = jwt
        .providers
        .iter()
        .map(|model_provider| (model_provider.name.to_string(), provider(model_provider, context)))
        .collect();
    // Each provider may get a copy that fetches its keys again, in case they were rotated. The copies are tried last, so
    // that a token which any original provider verifies causes no fetch.
    for model_provider in &jwt.providers {
        if let Some(copy) = provider_for_new_keys(model_provider, context) {
            providers.push((format!("{} (new keys)", model_provider.name), copy));
        }
    }

    let without_valid_token = match jwt.requirement {
        JwtRequirement::Required => None,
        JwtRequirement::Optional => Some(RequiresType::AllowMissing(Empty {})),
        JwtRequirement::FailOpen => Some(RequiresType::AllowMissingOrFailed(Empty {})),
    };
    let alternatives = providers.iter().map(|(name, _)| RequiresType::ProviderName(name.clone()));
    let requirement = any_of(alternatives.chain(without_valid_token));

    JwtAuthn {
        providers: providers.into_iter().collect(),
        requirement_map: [(REQUIREMENT.to_owned(), requirement)].into(),
    }
}

/// A requirement that any one of the alternatives meets. Envoy rejects a list of fewer than two, so a single
/// alternative stands alone.
fn any_of(alternatives: impl Iterator<Item = RequiresType>) -> envoy::JwtRequirement {
    let requirement = |kind| envoy::JwtRequirement { requires_type: Some(kind) };
    let mut requirements: Vec<_> = alternatives.map(requirement).collect();
    if requirements.len() == 1 {
        return requirements.remove(0);
    }
    requirement(RequiresType::RequiresAny(envoy::JwtRequirementOrList { requirements }))
}

/// Envoy's form of a provider. It forwards the token, and stores the claims in the metadata under the provider's name.
fn provider(model_provider: &JwtProvider, context: &RuleContext<'_>) -> envoy::JwtProvider {
    let keys = match &model_provider.jwks {
        JwksSource::Local(keys) => JwksSourceSpecifier::LocalJwks(text(keys.expose())),
        JwksSource::Remote(remote) => JwksSourceSpecifier::RemoteJwks(remote_jwks(remote, context)),
    };
    let space_delimited_claims = JWT_SCOPE_CLAIMS.map(str::to_owned).into();
    let mut provider = envoy::JwtProvider {
        issuer: model_provider.issuer.as_deref().unwrap_or_default().to_owned(),
        audiences: model_provider.audiences.iter().map(ToString::to_string).collect(),
        jwks_source_specifier: Some(keys),
        forward: true,
        payload_in_metadata: model_provider.name.to_string(),
        normalize_payload_in_metadata: Some(NormalizePayload { space_delimited_claims }),
        jwt_cache_config: Some(envoy::JwtCacheConfig::default()),
        claim_to_headers: model_provider.claim_headers.iter().map(claim_to_header).collect(),
        ..envoy::JwtProvider::default()
    };

    for location in &model_provider.locations {
        match location {
            TokenLocation::Header { name, prefix } => provider.from_headers.push(envoy::JwtHeader {
                name: name.as_str().to_owned(),
                value_prefix: if name.is_bearer_scheme(prefix) { "Bearer " } else { prefix }.to_owned(),
            }),
            TokenLocation::QueryParameter(name) => provider.from_params.push(name.to_string()),
            TokenLocation::Cookie(name) => provider.from_cookies.push(name.to_string()),
        }
    }
    provider
}

/// A copy of a provider that picks up rotated keys. It is needed because Envoy does not fetch the keys again when a token
/// has an unknown key ID.
///
/// The copy gets the tokens that the original provider rejects. It fetches the keys on demand, unless it has fetched them
/// within `UNKNOWN_KEY_INTERVAL`. `None` if the original has local keys, or refreshes its keys at least that often anyway.
fn provider_for_new_keys(
    model_provider: &JwtProvider,
    context: &RuleContext<'_>,
) -> Option<envoy::JwtProvider> {
    let JwksSource::Remote(remote) = &model_provider.jwks else { return None };
    if remote.cache_duration <= RemoteJwks::UNKNOWN_KEY_INTERVAL {
        return None;
    }

    let on_demand = envoy::RemoteJwks {
        cache_duration: Some(duration(RemoteJwks::UNKNOWN_KEY_INTERVAL)),
        async_fetch: None,
        ..remote_jwks(remote, context)
    };
    let jwks_source_specifier = Some(JwksSourceSpecifier::RemoteJwks(on_demand));
    Some(envoy::JwtProvider {
        jwks_source_specifier,
        jwt_cache_config: None,
        ..provider(model_provider, context)
    })
}

/// How Envoy fetches a key set: in the background, without delaying its start.
fn remote_jwks(remote: &RemoteJwks, context: &RuleContext<'_>) -> envoy::RemoteJwks {
    envoy::RemoteJwks {
        http_uri: Some(HttpUri {
            // The cluster decides whether TLS is used.
            uri: format!("http://{}{}", remote.authority, remote.target),
            timeout: Some(duration(remote.timeout)),
            http_upstream_type: Some(HttpUpstreamType::Cluster(context.cluster(&remote.cluster))),
        }),
        cache_duration: Some(duration(remote.cache_duration)),
        async_fetch: Some(envoy::JwksAsyncFetch {
            // Otherwise a server that does not respond would hold up all routes of a starting Envoy.
            fast_listener: true,
            failed_refetch_duration: Some(duration(remote.failed_refetch_duration)),
        }),
        retry_policy: remote.retry.as_ref().map(service_retries),
    }
}

/// The setting that copies a claim to a request header.
fn claim_to_header(claim_header: &ClaimHeader) -> envoy::JwtClaimToHeader {
    let ClaimHeader { claim, header, path: _ } = claim_header;
    let mut setting =
        envoy::JwtClaimToHeader { header_name: header.as_str().to_owned(), ..Default::default() };

    // Envoy splits `claim_name` at every dot, so a key that contains a dot needs `claim_path`. Only recent releases of Envoy
    // have `claim_path`, so it is used only where `claim_name` would be split wrongly.
    if claim_header.keys().eq(claim.split('.')) {
        setting.claim_name = claim.to_string();
    } else {
        setting.claim_path = claim_header.keys().map(|key| PathSegment { key: key.to_owned() }).collect();
    }
    setting
}
