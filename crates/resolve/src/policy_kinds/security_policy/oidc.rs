//! Converts a SecurityPolicy's `oidc`.

mod cookies;
mod post_logout;
mod provider;

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::envoy_proxy::telemetry::metrics::StringMatch as ApiStringMatch;
use portcullis_api::references::SecretObjectRef;
use portcullis_api::security_policy::jwt::Jwt;
use portcullis_api::security_policy::oidc as api;
use portcullis_model::{
    Credential, Filter, FormatString, HeaderName, HeaderValue, OidcAuthentication, Operator, Part,
    StringMatch, canonical_path,
};

use crate::base::origin::origin;
use crate::policy_kinds::conversion::PolicyContext;

// Source: `OIDC` field documentation.
const CLIENT_ID_KEY: &str = "client-id";
const CLIENT_SECRET_KEY: &str = "client-secret";
const DEFAULT_REDIRECT_URL: &str = "%REQ(x-forwarded-proto)%://%REQ(:authority)%/oauth2/callback";
const DEFAULT_LOGOUT_PATH: &str = "/logout";
const DEFAULT_REFRESH_TOKEN_TTL: Duration = Duration::from_secs(604_800);
const DEFAULT_LOGIN_TTL: Duration = Duration::from_secs(600);
const OPENID_SCOPE: &str = "openid";

/// Converts `oidc` into its filter, or returns `None` if a required part is invalid. `jwt` is the `jwt` field of the
/// same policy.
pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Oidc,
    jwt: Option<&Jwt>,
) -> Option<Filter> {
    // Every field is named, so that a new one cannot be forgotten. Those that are skipped here are read by the functions
    // below that are given `source`.
    let api::Oidc {
        provider,
        client_id: _,
        client_id_ref: _,
        client_secret,
        cookie_names: _,
        cookie_config: _,
        cookie_domain: _,
        scopes,
        resources,
        redirect_url,
        deny_redirect,
        logout_path,
        post_logout_redirect: _,
        forward_access_token,
        forward_id_token: _,
        default_token_ttl,
        refresh_token: _,
        default_refresh_token_ttl: _,
        csrf_token_ttl,
        code_verifier_ttl,
        disable_token_encryption: _,
        pass_through_auth_header,
    } = source;

    // These are all converted before the first `?`, so that the user sees the errors of all of them at once.
    let client_id = client_id(cx, path, source);
    let client_secret = secret(cx, &path.field("clientSecret"), client_secret, CLIENT_SECRET_KEY);
    let provider = provider::provider(cx, &path.field("provider"), provider);
    let cookies = client_id.as_ref().and_then(|client_id| cookies::cookies(cx, path, source, client_id));

    let redirect = redirect(cx, &path.field("redirectURL"), redirect_url.as_deref());
    let callback_path = redirect.as_ref().map(|(_, callback_path)| &**callback_path);
    let logout_path = distinct_logout_path(cx, path, logout_path.as_deref(), callback_path);
    let (redirect_url, callback_path) = redirect?;
    let logout_path = logout_path?;

    let id_token_header = id_token_header(cx, &path.fields("forwardIDToken.header"), source);
    let pass_through = match *pass_through_auth_header {
        Some(true) => pass_through(cx, &path.field("passThroughAuthHeader"), jwt, id_token_header.as_ref())?,
        Some(false) | None => Vec::new(),
    };

    // A `defaultTokenTTL` of zero means that there is no default. `lifetime` would report it as an error.
    let default_token_ttl = default_token_ttl.filter(|ttl| !ttl.is_zero());
    Some(Filter::Oidc(Arc::new(OidcAuthentication {
        policy: origin(&cx.author(path)),
        scopes: self::scopes(scopes),
        resources: resources.clone(),
        redirect_url,
        callback_path,
        logout_path,
        post_logout_redirect: post_logout::redirect(cx, path, source, provider.as_ref()),
        default_token_ttl: lifetime(cx, &path.field("defaultTokenTTL"), default_token_ttl),
        refresh_token_ttl: refresh_token_ttl(cx, &path.field("defaultRefreshTokenTTL"), source),
        login_ttl: lifetime(cx, &path.field("csrfTokenTTL"), *csrf_token_ttl).unwrap_or(DEFAULT_LOGIN_TTL),
        code_verifier_ttl: lifetime(cx, &path.field("codeVerifierTTL"), *code_verifier_ttl),
        forward_access_token: *forward_access_token == Some(true),
        id_token_header,
        deny_redirect: self::deny_redirect(cx, &path.fields("denyRedirect.headers"), deny_redirect.as_ref()),
        pass_through,
        provider: provider?,
        client_id: client_id?,
        client_secret: Credential::new(client_secret?),
        cookies: cookies?,
    })))
}

/// The logout path, which must differ from the callback path. `path` is that of `oidc`.
fn distinct_logout_path(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<&str>,
    callback_path: Option<&str>,
) -> Option<Arc<str>> {
    let path = path.field("logoutPath");
    let logout_path = logout_path(cx, &path, source)?;
    if callback_path == Some(&logout_path) {
        return cx.invalid(&path, "must differ from the path of redirectURL");
    }
    Some(logout_path)
}

/// The client ID, from the Secret in `clientIDRef`, or else from `clientID`.
fn client_id(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Oidc) -> Option<Arc<str>> {
    let (path, id) = match &source.client_id_ref {
        Some(reference) => {
            let path = path.field("clientIDRef");
            let value = secret(cx, &path, reference, CLIENT_ID_KEY)?;
            (path, Arc::from(String::from_utf8_lossy(value.as_bytes())))
        }
        None => {
            let path = path.field("clientID");
            let id = cx.required(&path, source.client_id.clone())?;
            (path, id)
        }
    };

    // Envoy puts the ID into URLs without escaping it.
    if !id.bytes().all(|byte| byte.is_ascii_graphic() && !b"#&".contains(&byte)) {
        return cx.invalid(&path, "the client ID must have only visible ASCII other than # and &");
    }
    Some(id)
}

/// An entry of a Secret, without the line break that a file usually ends with. `HeaderValue` is used because it trims
/// whitespace and rejects control characters.
fn secret(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    reference: &SecretObjectRef,
    key: &str,
) -> Option<HeaderValue> {
    let bytes = cx.secret_value(path, reference, key)?;
    match HeaderValue::new(&bytes) {
        Some(value) if !value.as_bytes().is_empty() => Some(value),
        _ => cx.invalid(path, format_args!("{key} must be one line of text")),
    }
}

/// The scopes to request: those that are written, and `openid`, which OIDC requires.
fn scopes(written: &[Arc<str>]) -> Vec<Arc<str>> {
    let mut scopes = written.to_vec();
    if !scopes.iter().any(|scope| &**scope == OPENID_SCOPE) {
        scopes.push(OPENID_SCOPE.into());
    }
    scopes
}

/// The redirect URL and its path.
fn redirect(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    text: Option<&str>,
) -> Option<(FormatString, Arc<str>)> {
    let text = text.unwrap_or(DEFAULT_REDIRECT_URL);
    let Some(callback_path) = callback_path(text) else {
        return cx.invalid(
            path,
            "must be an http or https URL with a plain path other than /, and without a query",
        );
    };
    Some((url_with_operators(cx, path, text)?, callback_path))
}

/// Parses a URL that may include parts of the request, as `%REQ()%` operators. It must be checked strictly here. Envoy
/// does not parse the operators when it loads the configuration, but only for each request.
fn url_with_operators(cx: &mut PolicyContext<'_>, path: &FieldPath, text: &str) -> Option<FormatString> {
    let url = match FormatString::new(text) {
        Ok(url) => url,
        Err(error) => return cx.invalid(path, error),
    };
    if !url.parts().iter().all(is_supported_url_part) {
        return cx
            .invalid(path, "the only supported operator is %REQ()% with a header, :authority or :scheme");
    }
    Some(url)
}

/// Whether the part is text, or a `%REQ()%` without a length that names only headers, `:authority` or `:scheme`.
fn is_supported_url_part(part: &Part) -> bool {
    match part {
        Part::Literal(_) => true,
        Part::Operator { operator: Operator::Request(field), length: None } => {
            is_supported_field(&field.name) && field.otherwise.as_deref().is_none_or(is_supported_field)
        }
        Part::Operator { .. } => false,
    }
}

fn is_supported_field(name: &str) -> bool {
    !name.starts_with(':') || matches!(name, ":authority" | ":scheme")
}

/// The path of a redirect URL, or `None` if the URL is invalid. The path is also used as the `Path` attribute of
/// cookies, so characters that are special in a `Set-Cookie` header are not allowed.
fn callback_path(url: &str) -> Option<Arc<str>> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_at_checked(rest.find('/')?)?;

    let is_web_url = (["http", "https"].contains(&scheme) || scheme.starts_with("%REQ("))
        && url.bytes().all(|byte| byte.is_ascii_graphic())
        && !authority.is_empty();
    let is_plain_path = path != "/" && !path.contains(['?', '#', '%', '"', ',', ';', '<', '>', '\\']);
    if !is_web_url || !is_plain_path {
        return None;
    }
    canonical_path(path).ok().map(Arc::from)
}

/// The logout path in canonical form, which is `/logout` by default.
fn logout_path(cx: &mut PolicyContext<'_>, path: &FieldPath, text: Option<&str>) -> Option<Arc<str>> {
    let text = text.unwrap_or(DEFAULT_LOGOUT_PATH);
    if text.starts_with('/')
        && !text.contains('?')
        && let Ok(canonical) = canonical_path(text)
    {
        return Some(Arc::from(canonical));
    }
    cx.invalid(path, "must be an absolute path without a query")
}

/// Converts an optional lifetime, rounding it down, because cookies live for whole seconds.
fn lifetime(cx: &mut PolicyContext<'_>, path: &FieldPath, value: Option<ApiDuration>) -> Option<Duration> {
    match value?.get().as_secs() {
        0 => cx.invalid(path, "must be at least 1s"),
        seconds => Some(Duration::from_secs(seconds)),
    }
}

/// The default lifetime of a refresh token, or `None` if refresh tokens are turned off.
fn refresh_token_ttl(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Oidc) -> Option<Duration> {
    if source.refresh_token == Some(false) {
        if source.default_refresh_token_ttl.is_some() {
            cx.ignored(path, "refreshToken is false");
        }
        return None;
    }

    let ttl = lifetime(cx, path, source.default_refresh_token_ttl);
    Some(ttl.unwrap_or(DEFAULT_REFRESH_TOKEN_TTL))
}

/// The header in which the ID token is forwarded to the backend, if `forwardIDToken` names a valid one.
fn id_token_header(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Oidc) -> Option<HeaderName> {
    let api::OidcTokenForwarding { header } = source.forward_id_token.as_ref()?;
    let name = cx.header_name(path, header.as_str())?;
    if name.is_hop_by_hop_or_framing() || name.as_str() == "cookie" {
        return cx.invalid(path, format_args!("{} cannot carry a token", name.as_str()));
    }
    Some(name)
}

/// The conditions on headers under which a request without a session is denied, and not redirected to the login.
fn deny_redirect(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<&api::OidcDenyRedirect>,
) -> Vec<(HeaderName, StringMatch)> {
    let Some(api::OidcDenyRedirect { headers }) = source else { return Vec::new() };
    cx.each(path, headers, |cx, path, api::OidcDenyRedirectHeader { name, match_type, value }| {
        let name = cx.header_name(&path.field("name"), name)?;
        let condition = ApiStringMatch { match_type: match_type.clone(), value: Arc::clone(value) };
        Some((name, cx.string_match(path, &condition)?))
    })
}

/// Converts `passThroughAuthHeader` into the conditions under which a request skips the OIDC login: it has a header from
/// which one of the policy's JWT providers takes tokens.
fn pass_through(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    jwt: Option<&Jwt>,
    id_token_header: Option<&HeaderName>,
) -> Option<Vec<(HeaderName, StringMatch)>> {
    let conditions = jwt.map_or_default(token_headers);
    if conditions.is_empty() {
        return cx.invalid(path, "needs a provider in spec.jwt that takes tokens from a header");
    }
    if jwt.is_some_and(|jwt| jwt.fail_open == Some(true)) {
        return cx.invalid(path, "with spec.jwt.failOpen, any request with the header would pass");
    }
    // The OIDC filter removes the client's value of the `forwardIDToken` header. If a JWT provider read its tokens from
    // that header, a request would skip the login because it has a token, and then reach the JWT filter without one.
    let is_removed = |name: &HeaderName| id_token_header.is_some_and(|header| header.is_alias_of(name));
    if let Some((name, _)) = conditions.iter().find(|(name, _)| is_removed(name)) {
        return cx.invalid(
            path,
            format_args!("a JWT provider reads {}, which forwardIDToken sets", name.as_str()),
        );
    }
    Some(conditions)
}

/// The headers from which the JWT providers take tokens, each with the prefix of its value. Invalid names are skipped.
fn token_headers(jwt: &Jwt) -> Vec<(HeaderName, StringMatch)> {
    let mut conditions = Vec::new();
    let mut add_condition = |name: &str, prefix: &str| {
        if let Some(name) = HeaderName::new(name) {
            conditions.push((name, StringMatch::Prefix(prefix.into())));
        }
    };

    for provider in &jwt.providers {
        let Some(extractor) = &provider.extract_from else {
            // This is where a provider looks by default.
            add_condition("authorization", "Bearer ");
            continue;
        };
        for header in &extractor.headers {
            add_condition(&header.name, header.value_prefix.as_deref().unwrap_or_default());
        }
    }
    conditions
}
