//! Converts a SecurityPolicy's `jwt`.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::security_policy::jwt as api;
use portcullis_api::value_source::ValueSource;
use portcullis_model::{
    ClaimHeader, Filter, HeaderName, JwksSource, JwtAuthentication, JwtProvider, JwtRequirement, KeySet,
    RemoteJwks, TokenLocation,
};
use url::{Position, Url};

use crate::cluster_settings::service_retry;
use crate::origin::origin;
use crate::policy_context::PolicyContext;

/// The key of the JWKS in a ConfigMap.
const CONFIG_MAP_KEY: &str = "jwks";

/// Envoy Gateway's defaults for a remote JWKS.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_CACHE_DURATION: Duration = Duration::from_secs(300);
const DEFAULT_FAILED_REFETCH_DURATION: Duration = Duration::from_secs(1);

/// The shortest time between scheduled fetches, so that a policy cannot keep a shared proxy busy with them.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Jwt) -> Option<Filter> {
    let path = path.field("providers");
    let providers = cx.each(&path, &source.providers, provider);
    for (index, provider) in source.providers.iter().enumerate() {
        if source.providers.iter().take(index).any(|earlier| earlier.name == provider.name) {
            cx.invalid::<()>(&path.index(index).field("name"), "another provider has this name");
        }
    }
    let requirement = match (source.fail_open, source.optional) {
        (Some(true), _) => JwtRequirement::FailOpen,
        (_, Some(true)) => JwtRequirement::Optional,
        _ => JwtRequirement::Required,
    };
    let jwt = JwtAuthentication { policy: origin(&cx.author(&path)), providers, requirement };
    if let Some(header) = jwt.claim_headers().find(|header| carries_tokens(&jwt, header)) {
        let header = header.as_str();
        return cx
            .invalid(&path, format_args!("claimToHeaders may not replace {header}, which carries tokens"));
    }
    Some(Filter::Jwt(Arc::new(jwt)))
}

/// Claim headers are removed before tokens are read, in all spellings with `-` and `_`.
fn carries_tokens(jwt: &JwtAuthentication, header: &HeaderName) -> bool {
    jwt.providers.iter().flat_map(|provider| &provider.locations).any(|location| match location {
        TokenLocation::Header { name, .. } => name.is_alias_of(header),
        TokenLocation::Cookie(_) => header.as_str() == "cookie",
        TokenLocation::QueryParameter(_) => false,
    })
}

fn provider(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::JwtProvider) -> Option<JwtProvider> {
    let is_name = |character: char| character.is_ascii_alphanumeric() || "-_./".contains(character);
    if !source.name.chars().all(is_name) {
        cx.invalid::<()>(&path.field("name"), "may have only letters, digits, `-`, `_`, `.` and `/`");
    }
    let jwks = match (&source.remote_jwks, &source.local_jwks) {
        (Some(remote), None) => {
            remote_jwks(cx, &path.field("remoteJWKS"), remote).map(Box::new).map(JwksSource::Remote)
        }
        (None, Some(local)) => local_jwks(cx, &path.field("localJWKS"), local).map(JwksSource::Local),
        _ => cx.invalid(path, "needs exactly one of remoteJWKS and localJWKS"),
    };
    let locations = locations(cx, &path.field("extractFrom"), source.extract_from.as_ref());
    let claim_headers = cx.each(&path.field("claimToHeaders"), &source.claim_to_headers, claim_header);
    Some(JwtProvider {
        name: Arc::clone(&source.name),
        issuer: source.issuer.clone().filter(|issuer| !issuer.is_empty()),
        audiences: source.audiences.clone(),
        jwks: jwks?,
        locations,
        claim_headers,
        recompute_route: source.recompute_route == Some(true),
    })
}

fn local_jwks(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::LocalJwks) -> Option<KeySet> {
    let (path, document) = match &source.source_type {
        ValueSource::Inline => {
            let path = path.field("inline");
            let document = cx.required(&path, source.inline.as_deref())?.to_owned();
            (path, document)
        }
        ValueSource::ValueRef => {
            let path = path.field("valueRef");
            let reference = cx.required(&path, source.value_ref.as_ref())?;
            let document = cx.config_map_text(&path, reference, CONFIG_MAP_KEY)?;
            (path, document)
        }
        ValueSource::Other(other) => return cx.unknown(&path.field("type"), other),
    };
    KeySet::parse(document.as_bytes()).map_or_else(|error| cx.invalid(&path, error), Some)
}

fn remote_jwks(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::RemoteJwks) -> Option<RemoteJwks> {
    let uri_path = path.field("uri");
    let url = Url::parse(&source.uri).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.or_else(|| cx.invalid(&uri_path, "must be an http or https URL"))?;
    let service = cx.url_service(path, &source.backend, &uri_path, &source.uri)?;
    let settings = source.backend.backend_settings.as_ref();
    let retry = settings.and_then(|settings| settings.retry.as_ref());
    let timeout = settings.and_then(|settings| settings.timeout.as_ref()?.http.as_ref()?.request_timeout);
    let timeout = cx.period(&path.fields("backendSettings.timeout.http.requestTimeout"), timeout);
    let cache_duration = fetch_interval(cx, &path.field("cacheDuration"), source.cache_duration);
    let after_failure =
        fetch_interval(cx, &path.field("failedRefetchDuration"), source.failed_refetch_duration);
    Some(RemoteJwks {
        cluster: service.cluster,
        authority: url[Position::BeforeHost..Position::AfterPort].into(),
        target: url[Position::BeforePath..Position::AfterQuery].into(),
        timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
        retry: retry.map(|retry| service_retry(cx, &path.fields("backendSettings.retry"), retry)),
        cache_duration: cache_duration.unwrap_or(DEFAULT_CACHE_DURATION),
        failed_refetch_duration: after_failure.unwrap_or(DEFAULT_FAILED_REFETCH_DURATION),
    })
}

fn fetch_interval(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<ApiDuration>,
) -> Option<Duration> {
    let interval = source?.get();
    if interval < MIN_FETCH_INTERVAL {
        cx.ignored(path, "fetches are at least 1s apart");
    }
    Some(interval.max(MIN_FETCH_INTERVAL))
}

/// The listed locations, or else those of RFC 6750 §2.1 and §2.3.
fn locations(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<&api::JwtExtractor>,
) -> Vec<TokenLocation> {
    let mut locations = Vec::new();
    if let Some(source) = source {
        locations = cx.each(&path.field("headers"), &source.headers, header_location);
        locations.extend(source.params.iter().cloned().map(TokenLocation::QueryParameter));
        locations.extend(source.cookies.iter().cloned().map(TokenLocation::Cookie));
    }
    if locations.is_empty() {
        let bearer = |name| TokenLocation::Header { name, prefix: "Bearer ".into() };
        locations.extend(HeaderName::new("authorization").map(bearer));
        locations.push(TokenLocation::QueryParameter("access_token".into()));
    }
    locations
}

fn header_location(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::JwtHeaderExtractor,
) -> Option<TokenLocation> {
    let name = cx.header_name(&path.field("name"), &source.name)?;
    let prefix = source.value_prefix.clone().unwrap_or_default();
    if prefix.contains(char::is_control) {
        return cx.invalid(&path.field("valuePrefix"), "must not have control characters");
    }
    Some(TokenLocation::Header { name, prefix })
}

fn claim_header(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ClaimToHeader,
) -> Option<ClaimHeader> {
    let header = cx.header_name(&path.field("header"), &source.header)?;
    let name = header.as_str();
    if header.is_hop_by_hop_or_framing() || name == "host" || name.starts_with("x-portcullis-") {
        return cx.invalid(&path.field("header"), format_args!("only the proxy may set {name}"));
    }
    if source.claim.is_empty() {
        return cx.invalid(&path.field("claim"), "must not be empty");
    }
    Some(ClaimHeader { claim: Arc::clone(&source.claim), header })
}
