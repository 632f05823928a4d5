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
use serde_json::Value;
use url::{Position, Url};

use super::discovery;
use crate::base::origin::origin;
use crate::base::route_kinds::RouteProtocol;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::cluster_settings::service_retry;

/// The key of the JWKS in a ConfigMap.
const CONFIG_MAP_KEY: &str = "jwks";

/// Envoy Gateway's defaults for a remote JWKS.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_CACHE_DURATION: Duration = Duration::from_secs(300);
const DEFAULT_FAILED_REFETCH_DURATION: Duration = Duration::from_secs(1);

/// The shortest time between scheduled fetches, so that a policy cannot keep a shared proxy busy with them.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Jwt) -> Option<Filter> {
    let api::Jwt { optional, fail_open, providers: written_providers } = source;

    let path = path.field("providers");
    let providers = cx.each(&path, written_providers, provider);
    for (index, provider) in written_providers.iter().enumerate() {
        if written_providers.iter().take(index).any(|earlier| earlier.name == provider.name) {
            cx.invalid::<()>(&path.index(index).field("name"), "another provider has this name");
        }
    }

    let requirement = match (*fail_open, *optional) {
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

/// Whether any provider reads its tokens from this header. A claim must not be copied to such a header: the proxy removes
/// the client's value of a claim's header before it reads tokens, so the token would be gone. The proxy also removes
/// the names that differ only in `-` and `_`, so those count too.
fn carries_tokens(jwt: &JwtAuthentication, header: &HeaderName) -> bool {
    jwt.providers.iter().flat_map(|provider| &provider.locations).any(|location| match location {
        TokenLocation::Header { name, .. } => name.is_alias_of(header),
        TokenLocation::Cookie(_) => header.as_str() == "cookie",
        TokenLocation::QueryParameter(_) => false,
    })
}

fn provider(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::JwtProvider) -> Option<JwtProvider> {
    let api::JwtProvider {
        name,
        issuer,
        audiences,
        remote_jwks,
        local_jwks,
        claim_to_headers,
        recompute_route,
        extract_from,
    } = source;

    let is_name_character = |character: char| character.is_ascii_alphanumeric() || "-_./".contains(character);
    if !name.chars().all(is_name_character) {
        cx.invalid::<()>(&path.field("name"), "may have only letters, digits, `-`, `_`, `.` and `/`");
    }

    let mut issuer = issuer.clone().filter(|issuer| !issuer.is_empty());
    let jwks = match (remote_jwks, local_jwks) {
        (Some(source), None) => match self::remote_jwks(cx, &path.field("remoteJWKS"), source) {
            Some(remote) => {
                issuer = issuer.map(|written| remote.spelling_of_issuer(written));
                Some(JwksSource::Remote(Box::new(remote.keys)))
            }
            None => None,
        },
        (None, Some(local)) => self::local_jwks(cx, &path.field("localJWKS"), local).map(JwksSource::Local),
        _ => cx.invalid(path, "needs exactly one of remoteJWKS and localJWKS"),
    };

    let locations = locations(cx, &path.field("extractFrom"), extract_from.as_ref());
    let claim_headers = cx.each(&path.field("claimToHeaders"), claim_to_headers, claim_header);

    // `jwks` is unwrapped only now, so that errors in the other fields have been reported as well.
    Some(JwtProvider {
        name: Arc::clone(name),
        issuer,
        audiences: audiences.clone(),
        jwks: jwks?,
        locations,
        claim_headers,
        recompute_route: *recompute_route == Some(true),
    })
}

/// The key set that a policy has inline or in a ConfigMap.
fn local_jwks(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::LocalJwks) -> Option<KeySet> {
    let api::LocalJwks { source_type, inline, value_ref } = source;

    let (path, document) = match source_type {
        ValueSource::Inline => {
            let path = path.field("inline");
            let document = cx.required(&path, inline.as_deref())?.to_owned();
            (path, document)
        }
        ValueSource::ValueRef => {
            let path = path.field("valueRef");
            let reference = cx.required(&path, value_ref.as_ref())?;
            let document = cx.config_map_text(&path, reference, CONFIG_MAP_KEY)?;
            (path, document)
        }
        ValueSource::Other(other) => return cx.unknown(&path.field("type"), other),
    };

    match KeySet::parse(document.as_bytes()) {
        Ok(keys) => Some(keys),
        Err(error) => cx.invalid(&path, error),
    }
}

/// A remote key set, and the discovery document that names it.
struct RemoteKeys {
    keys: RemoteJwks,
    /// The discovery document. Null if the policy has the key set's own URL, so that nothing was discovered.
    document: Value,
}

impl RemoteKeys {
    /// The issuer to expect in tokens. `written` is the issuer in the policy. If the discovery document's issuer differs
    /// from it only in trailing slashes, the document's spelling is used, because that is what tokens carry.
    ///
    /// Discovery ignores a trailing slash, so a policy's `oidc` works with either spelling. Its `jwt` should too.
    fn spelling_of_issuer(&self, written: Arc<str>) -> Arc<str> {
        match self.document.get("issuer").and_then(Value::as_str) {
            Some(discovered) if discovered.trim_end_matches('/') == written.trim_end_matches('/') => {
                discovered.into()
            }
            _ => written,
        }
    }
}

/// Converts `remoteJWKS`. Its `uri` is either that of the key set, or that of a discovery document which names it.
fn remote_jwks(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::RemoteJwks) -> Option<RemoteKeys> {
    let api::RemoteJwks { uri, cache_duration, failed_refetch_duration, backend } = source;
    let uri_path = path.field("uri");
    let Some(mut url) = http_url(uri) else {
        return cx.invalid(&uri_path, "must be an http or https URL");
    };
    let referenced_service = if backend.backend_refs.is_empty() {
        None
    } else {
        Some(cx.service(path, backend, RouteProtocol::Http)?)
    };

    let mut document = Value::Null;
    let mut keys_uri: &str = uri;
    if let Some(issuer) = uri.strip_suffix(discovery::WELL_KNOWN_PATH) {
        document = discovery::document(cx, &uri_path, issuer, referenced_service.as_ref())?;
        keys_uri = document.get("jwks_uri").and_then(Value::as_str).unwrap_or_default();
        let Some(discovered_url) = http_url(keys_uri) else {
            return cx.invalid(&uri_path, "the discovery document has no http or https URL in jwks_uri");
        };
        url = discovered_url;
    }

    let service = match referenced_service {
        Some(service) => service,
        None => cx.url_service(path, backend, &uri_path, keys_uri)?,
    };

    let settings = backend.backend_settings.as_ref();
    let retry = settings.and_then(|settings| settings.retry.as_ref());
    let timeout = settings.and_then(|settings| settings.timeout.as_ref()?.http.as_ref()?.request_timeout);
    let timeout = cx.period(&path.fields("backendSettings.timeout.http.requestTimeout"), timeout);
    let cache_duration = fetch_interval(cx, &path.field("cacheDuration"), *cache_duration);
    let refetch_after_failure =
        fetch_interval(cx, &path.field("failedRefetchDuration"), *failed_refetch_duration);

    let keys = RemoteJwks {
        cluster: service.cluster,
        authority: url[Position::BeforeHost..Position::AfterPort].into(),
        target: url[Position::BeforePath..Position::AfterQuery].into(),
        timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
        retry: retry.map(|retry| service_retry(cx, &path.fields("backendSettings.retry"), retry)),
        cache_duration: cache_duration.unwrap_or(DEFAULT_CACHE_DURATION),
        failed_refetch_duration: refetch_after_failure.unwrap_or(DEFAULT_FAILED_REFETCH_DURATION),
    };
    Some(RemoteKeys { keys, document })
}

fn http_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))
}

/// A time between fetches of a key set, raised to the minimum. `None` if the policy does not set it.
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

/// Where a provider looks for tokens: the listed locations, or else those of RFC 6750 §2.1 and §2.3.
fn locations(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<&api::JwtExtractor>,
) -> Vec<TokenLocation> {
    let mut locations = Vec::new();
    if let Some(api::JwtExtractor { headers, cookies, params }) = source {
        locations = cx.each(&path.field("headers"), headers, header_location);
        locations.extend(params.iter().cloned().map(TokenLocation::QueryParameter));
        locations.extend(cookies.iter().cloned().map(TokenLocation::Cookie));
    }

    if locations.is_empty() {
        if let Some(name) = HeaderName::new("authorization") {
            locations.push(TokenLocation::Header { name, prefix: "Bearer ".into() });
        }
        locations.push(TokenLocation::QueryParameter("access_token".into()));
    }
    locations
}

fn header_location(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::JwtHeaderExtractor,
) -> Option<TokenLocation> {
    let api::JwtHeaderExtractor { name, value_prefix } = source;
    let name = cx.header_name(&path.field("name"), name)?;

    let prefix = value_prefix.clone().unwrap_or_default();
    if prefix.contains(char::is_control) {
        return cx.invalid(&path.field("valuePrefix"), "must not have control characters");
    }
    Some(TokenLocation::Header { name, prefix })
}

/// Converts an entry of `claimToHeaders`, which copies a claim of the token into a request header.
fn claim_header(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ClaimToHeader,
) -> Option<ClaimHeader> {
    let api::ClaimToHeader { header, claim, claim_path } = source;
    let header = cx.header_name(&path.field("header"), header)?;

    let name = header.as_str();
    if header.is_hop_by_hop_or_framing() || name == "host" || name.starts_with("x-portcullis-") {
        return cx.invalid(&path.field("header"), format_args!("only the proxy may set {name}"));
    }

    let claim = claim.clone().unwrap_or_default();
    if claim.is_empty() && claim_path.is_empty() {
        return cx.invalid(&path.field("claim"), "must not be empty");
    }

    Some(ClaimHeader { claim, path: claim_path.clone(), header })
}
