//! OIDC authentication, as Envoy's `oauth2` filter. The client secret and the key of the cookies are SDS Secrets.

mod chunking;

use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::{HttpUri, http_uri};
use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute,
};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::Lua;
use envoy_types::pb::envoy::extensions::filters::http::oauth2::v3::o_auth2_credentials::{
    CookieNames, TokenFormation,
};
use envoy_types::pb::envoy::extensions::filters::http::oauth2::v3::{
    CookieConfig, CookieConfigs, OAuth2, OAuth2Config, OAuth2Credentials, OAuth2TokenForwarding,
    PostLogoutRedirectUri, cookie_config, o_auth2_config, post_logout_redirect_uri,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::r#type::matcher::v3::{PathMatcher, path_matcher};
use portcullis_model::{
    HeaderName, HostPattern, OidcAuthentication, PostLogoutRedirect, Rule, SameSite, StringMatch,
};

use super::Translate;
use super::authentication::{normalize_scheme, remove_trusted_header, request_mutations};
use super::chain::EnvoyFilter;
use crate::names;
use crate::routes::matching::header;
use crate::routes::{RuleContext, service_retries};
use crate::values::{any, boolean, duration, exact, http_filter, string_match, text};

/// The Lua functions that save, restore and remove cookies.
const COOKIES: &str = include_str!("oidc/cookies.lua");
/// The Lua script that adapts the requests to a token endpoint.
const TOKEN_REQUESTS: &str = include_str!("oidc/token_requests.lua");

impl Translate for &OidcAuthentication {
    fn http_filters(&self, _: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let needs_id_token = self.needs_id_token(rule);
        let key = names::digest(&(self, needs_id_token));
        let step_filter =
            |step, idle, settings| EnvoyFilter::with_settings(step, &key, idle, settings, context);
        let cookie_filter =
            |step, function| EnvoyFilter::script(step, &key, cookie_script(self, &key, function), context);

        let mut filters = Vec::new();
        if let Some(preparation) = header_preparation(self) {
            filters.push(step_filter("oauth2/0-prepare", any(&HeaderMutation::default()), any(&preparation)));
        }

        // The `oauth2` filter rewrites the Cookie header, which also affects the application's cookies. So one script saves
        // the header before that filter, and another restores the application's cookies after it. The filters run in the
        // order of their names.
        let settings = chunking::per_route(&config(self, needs_id_token, context));
        filters.push(cookie_filter("oauth2/0-save", "save"));
        filters.push(step_filter("oauth2/1-check", any(&OAuth2::default()), settings));
        filters.push(cookie_filter("oauth2/2-restore", "restore"));
        filters
    }
}

/// The header changes that must precede the `oauth2` filter. `None` if there are none.
fn header_preparation(oidc: &OidcAuthentication) -> Option<HeaderMutationPerRoute> {
    let mut actions = Vec::new();
    // The `oauth2` filter overwrites the header for the ID token, so a client cannot forge that. But it leaves alone the
    // same name with `_` in place of `-` or the reverse, which some backends take for the same header.
    if let Some(name) = &oidc.id_token_header
        && name.as_str().contains(['-', '_'])
    {
        actions.push(remove_trusted_header(name.as_str()));
    }
    if oidc.passes_bearer_tokens() {
        actions.push(normalize_scheme("Bearer"));
    }

    if actions.is_empty() {
        return None;
    }
    Some(HeaderMutationPerRoute { mutations: Some(request_mutations(actions)) })
}

/// The filter that removes the policy's cookies from a request that skips the login.
pub(super) fn cookie_removal(oidc: &OidcAuthentication, context: &RuleContext<'_>) -> EnvoyFilter {
    let key = names::digest(&oidc.cookies.names);
    EnvoyFilter::script("skipped/oauth2_cookies", &key, cookie_script(oidc, &key, "remove"), context)
}

/// The script that runs one function of [`COOKIES`] on each request. `key` is the digest of the filter's settings, which
/// keeps the saved cookies of different policies apart.
fn cookie_script(oidc: &OidcAuthentication, key: &str, function: &str) -> String {
    let names = lua_set(&oidc.cookies.names.all());
    let tokens = lua_set(&oidc.cookies.names.tokens());
    format!(
        "local KEY, NAMES, TOKENS = 'portcullis.cookies.{key}', {names}, {tokens}\n{COOKIES}envoy_on_request = {function}\n"
    )
}

/// A Lua table literal in which each name is `true`.
fn lua_set(names: &[&str]) -> String {
    let entries = names.iter().map(|name| format!("[\"{}\"] = true", name.as_bytes().escape_ascii()));
    format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))
}

/// The upstream filter of a token endpoint's cluster.
pub(crate) fn upstream_filter() -> HttpFilter {
    let default_source_code = Some(text(TOKEN_REQUESTS.to_owned()));
    let lua = Lua { default_source_code, clear_route_cache: Some(boolean(false)), ..Lua::default() };
    http_filter("envoy.filters.http.lua", &lua)
}

/// The token endpoint's URL, with this policy's settings in its fragment.
///
/// The script [`TOKEN_REQUESTS`] needs these settings. It is an upstream filter of the endpoint's cluster, which several
/// policies may share, so the settings have to travel with each request.
fn token_uri(oidc: &OidcAuthentication, needs_id_token: bool) -> String {
    let scope: String = form_urlencoded::byte_serialize(oidc.scopes.join(" ").as_bytes()).collect();

    // The fragment has three fields, separated by `&`: the policy, `needs_id_token`, and the scopes.
    format!("{}#{}&{needs_id_token}&{scope}", oidc.provider.token_endpoint, oidc.policy)
}

/// The settings of the `oauth2` filter for a policy.
fn config(oidc: &OidcAuthentication, needs_id_token: bool, context: &RuleContext<'_>) -> OAuth2Config {
    let provider = &oidc.provider;
    // Token requests get a cluster of their own, which avoids HTTP/2. Over HTTP/2, Envoy's token requests have
    // `:scheme: http`, even with TLS. Keycloak derives its issuer from the scheme, and then refuses its own refresh tokens.
    let cluster = context.token_cluster(&provider.cluster);
    let token_endpoint = HttpUri {
        uri: token_uri(oidc, needs_id_token),
        timeout: Some(duration(provider.timeout)),
        http_upstream_type: Some(http_uri::HttpUpstreamType::Cluster(cluster)),
    };

    let id_token_header = oidc.id_token_header.as_ref().map(|name| name.as_str().to_owned());
    OAuth2Config {
        token_endpoint: Some(token_endpoint),
        retry_policy: provider.retry.as_ref().map(service_retries),
        authorization_endpoint: provider.authorization_endpoint.to_string(),
        end_session_endpoint: provider.end_session_endpoint.as_deref().map_or_default(end_session_endpoint),
        post_logout_redirect_uri: oidc.post_logout_redirect.as_ref().map(post_logout_redirect),
        credentials: Some(credentials(oidc, context)),
        auth_type: o_auth2_config::AuthType::BasicAuth.into(),
        auth_scopes: strings(&oidc.scopes),
        resources: strings(&oidc.resources),
        redirect_uri: oidc.redirect_url.as_str().to_owned(),
        allowed_redirect_domains: redirect_domains(oidc, context.hostname).unwrap_or_default(),
        redirect_path_matcher: Some(exact_path(&oidc.callback_path)),
        signout_path: Some(exact_path(&oidc.logout_path)),
        forward_bearer_token: oidc.forward_access_token,
        forward_id_token: id_token_header.map(|header| OAuth2TokenForwarding { header }),
        preserve_authorization_header: !oidc.sets_authorization(),
        pass_through_matcher: pass_through(oidc),
        deny_redirect_matcher: header_matchers(&oidc.deny_redirect),
        use_refresh_token: Some(boolean(oidc.refresh_token_ttl.is_some())),
        default_expires_in: oidc.default_token_ttl.map(duration),
        default_refresh_token_expires_in: oidc.refresh_token_ttl.map(duration),
        csrf_token_expires_in: Some(duration(oidc.login_ttl)),
        code_verifier_token_expires_in: Some(duration(oidc.code_verifier_ttl.unwrap_or(oidc.login_ttl))),
        cookie_configs: Some(cookie_configs(oidc)),
        disable_token_encryption: !oidc.cookies.encrypt_tokens,
        ..OAuth2Config::default()
    }
}

/// The provider's logout URL as Envoy gets it. Envoy always appends `?id_token_hint=`, even if the URL already has a query.
/// That text would corrupt the value of the query's last parameter, so a `&` is added to end that parameter.
fn end_session_endpoint(url: &str) -> String {
    if url.contains('?') { format!("{url}&") } else { url.to_owned() }
}

fn post_logout_redirect(redirect: &PostLogoutRedirect) -> PostLogoutRedirectUri {
    let config = match redirect {
        PostLogoutRedirect::Disabled => post_logout_redirect_uri::Config::Disabled(true),
        PostLogoutRedirect::Url(url) => post_logout_redirect_uri::Config::Uri(url.as_str().to_owned()),
    };
    PostLogoutRedirectUri { config: Some(config) }
}

/// The client's credentials and the names of its cookies. Records that Envoy must be sent the two secrets.
fn credentials(oidc: &OidcAuthentication, context: &RuleContext<'_>) -> OAuth2Credentials {
    let secret = |purpose, value| {
        context.upstreams.use_secret(names::oidc_secret(&oidc.policy, purpose), value, &oidc.policy)
    };

    let cookies = &oidc.cookies.names;
    OAuth2Credentials {
        client_id: oidc.client_id.to_string(),
        token_secret: Some(secret("client-secret", &oidc.client_secret)),
        token_formation: Some(TokenFormation::HmacSecret(secret("cookie-key", &oidc.cookies.key))),
        cookie_domain: oidc.cookies.domain.as_deref().unwrap_or_default().to_owned(),
        cookie_names: Some(CookieNames {
            bearer_token: cookies.access_token.to_string(),
            oauth_hmac: cookies.hmac.to_string(),
            oauth_expires: cookies.expires.to_string(),
            id_token: cookies.id_token.to_string(),
            refresh_token: cookies.refresh_token.to_string(),
            oauth_nonce: cookies.nonce.to_string(),
            code_verifier: cookies.code_verifier.to_string(),
        }),
    }
}

/// The attributes of each cookie. The nonce and the code verifier are needed only to complete a login, so their cookies
/// are limited to the callback's path.
fn cookie_configs(oidc: &OidcAuthentication) -> CookieConfigs {
    let same_site = match oidc.cookies.same_site {
        None => cookie_config::SameSite::Disabled,
        Some(SameSite::Lax) => cookie_config::SameSite::Lax,
        Some(SameSite::Strict) => cookie_config::SameSite::Strict,
        Some(SameSite::None) => cookie_config::SameSite::None,
    };

    let config_with_path = |path: &str| {
        Some(CookieConfig { same_site: same_site.into(), path: path.to_owned(), partitioned: false })
    };
    CookieConfigs {
        bearer_token_cookie_config: config_with_path("/"),
        oauth_hmac_cookie_config: config_with_path("/"),
        oauth_expires_cookie_config: config_with_path("/"),
        id_token_cookie_config: config_with_path("/"),
        refresh_token_cookie_config: config_with_path("/"),
        oauth_nonce_cookie_config: config_with_path(&oidc.callback_path),
        code_verifier_cookie_config: config_with_path(&oidc.callback_path),
    }
}

/// The hosts that a login may return to. `None` if any host is possible, or the hosts cannot be known.
///
/// After a login, Envoy redirects to the original URL, which travels in the `state` parameter. Envoy does not sign that URL,
/// so it checks the URL's host against this list to prevent open redirects. It checks the policy's redirect URL against
/// the list too, so that URL's host must be included.
fn redirect_domains(oidc: &OidcAuthentication, hostname: &HostPattern) -> Option<Vec<String>> {
    if *hostname == HostPattern::Any {
        return None;
    }

    let mut domains = vec![hostname.to_string()];
    if let Some(domain) = &oidc.cookies.domain {
        domains.push(domain.to_string());
        domains.push(format!("*.{domain}"));
    }

    let (_scheme, after_scheme) = oidc.redirect_url.as_str().split_once("://")?;
    let (authority, _path) = after_scheme.split_once('/')?;
    if authority.eq_ignore_ascii_case("%REQ(:authority)%") {
        // This is the request's own host, which is listed already.
        return Some(domains);
    }
    // Any other command operator, or an IPv6 address, cannot be listed.
    if authority.contains(['%', '[']) {
        return None;
    }
    let host = authority.split(':').next()?;
    domains.push(host.to_owned());
    Some(domains)
}

fn exact_path(path: &str) -> PathMatcher {
    PathMatcher { rule: Some(path_matcher::Rule::Path(exact(path))) }
}

/// The matchers for the request headers with which a request passes without a login.
fn pass_through(oidc: &OidcAuthentication) -> Vec<HeaderMatcher> {
    let matchers = oidc.pass_through.iter().map(|(name, condition)| match condition {
        // The filter from `header_preparation` has already normalized the scheme to this spelling.
        StringMatch::Prefix(prefix) if name.is_bearer_scheme(prefix) => {
            header(name.as_str(), string_match(&StringMatch::Prefix("Bearer ".into())))
        }
        _ => header(name.as_str(), string_match(condition)),
    });
    matchers.collect()
}

fn header_matchers(conditions: &[(HeaderName, StringMatch)]) -> Vec<HeaderMatcher> {
    conditions.iter().map(|(name, condition)| header(name.as_str(), string_match(condition))).collect()
}

fn strings(texts: &[Arc<str>]) -> Vec<String> {
    texts.iter().map(ToString::to_string).collect()
}
