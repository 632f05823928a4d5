//! Login with OpenID Connect.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    ClusterKey, Credential, Filter, FormatString, HeaderName, Origin, Retry, Rule, StringMatch, TokenLocation,
};

/// Sends browsers without a session to an OpenID provider, and keeps the tokens that it issues in cookies.
///
/// Source: `SecurityPolicy.spec.oidc`; OpenID Connect Core 1.0 §3.1.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OidcAuthentication {
    /// The policy that configures the filter.
    pub policy: Origin,
    /// The provider.
    pub provider: OidcProvider,
    /// The gateway's client ID at the provider.
    pub client_id: Arc<str>,
    /// The gateway's client secret at the provider.
    pub client_secret: Credential,
    /// The scopes to request, including `openid`.
    pub scopes: Vec<Arc<str>>,
    /// The resource indicators to request (RFC 8707).
    pub resources: Vec<Arc<str>>,
    /// Where the provider sends the browser after a login. The URL may insert request headers with `%REQ()%`, but may
    /// have no other command operators.
    pub redirect_url: FormatString,
    /// The path of `redirect_url`, in canonical form.
    pub callback_path: Arc<str>,
    /// The path that ends a session, in canonical form.
    pub logout_path: Arc<str>,
    /// Where the provider sends the browser after a logout. With `None`, that is `/` on the request's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub post_logout_redirect: Option<PostLogoutRedirect>,
    /// The cookies.
    pub cookies: OidcCookies,
    /// The lifetime of an access token for which the provider states none. With `None`, such a token is rejected.
    #[serde(with = "crate::serial::time::optional")]
    pub default_token_ttl: Option<Duration>,
    /// The lifetime of a refresh token that is not a JWT with an expiry. `None` if sessions are not refreshed.
    #[serde(with = "crate::serial::time::optional")]
    pub refresh_token_ttl: Option<Duration>,
    /// How long a login may take.
    #[serde(with = "crate::serial::time")]
    pub login_ttl: Duration,
    /// The lifetime of the cookie with a login's code verifier. With `None`, `login_ttl` applies.
    #[serde(default, with = "crate::serial::time::optional", skip_serializing_if = "Option::is_none")]
    pub code_verifier_ttl: Option<Duration>,
    /// Whether the backend receives the access token in `Authorization`.
    pub forward_access_token: bool,
    /// The header in which the backend receives the ID token. In `Authorization` it is a bearer token.
    pub id_token_header: Option<HeaderName>,
    /// Conditions on headers. A request without a session that matches any of them gets 401 instead of a redirect.
    pub deny_redirect: Vec<(HeaderName, StringMatch)>,
    /// Conditions on headers. A request that matches any of them needs no session. It is expected to carry a token,
    /// which the rule's JWT filter verifies.
    pub pass_through: Vec<(HeaderName, StringMatch)>,
}

/// The parameter `post_logout_redirect_uri` (OpenID Connect RP-Initiated Logout 1.0 §2).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PostLogoutRedirect {
    /// The parameter is left out, so the browser stays at the provider.
    Disabled,
    /// The parameter is this URL, in which the only operator allowed is `%REQ()%`.
    Url(FormatString),
}

/// An OpenID provider's endpoints, and how to reach it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OidcProvider {
    /// The issuer that the provider's discovery document names. `None` if the endpoints are configured instead of
    /// discovered, or if the issuer varies by tenant.
    pub issuer: Option<Arc<str>>,
    /// The URL at which users log in. It may have a query.
    pub authorization_endpoint: Arc<str>,
    /// The URL that issues tokens.
    pub token_endpoint: Arc<str>,
    /// The URL at which users log out.
    pub end_session_endpoint: Option<Arc<str>>,
    /// The cluster of the token endpoint.
    pub cluster: ClusterKey,
    /// The time allowed for a token request.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// Which token requests are retried.
    pub retry: Option<Retry>,
}

/// The cookies of one policy's logins and sessions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OidcCookies {
    /// The secret that encrypts and signs the cookies. Each policy has its own.
    pub key: Credential,
    /// The cookies' names.
    pub names: OidcCookieNames,
    /// The cookies' `Domain` attribute. With `None`, a session belongs to one host.
    pub domain: Option<Arc<str>>,
    /// The cookies' `SameSite` attribute.
    pub same_site: Option<SameSite>,
    /// Whether the access token and the ID token are encrypted.
    pub encrypt_tokens: bool,
}

/// The names of the cookies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OidcCookieNames {
    /// Holds the access token.
    pub access_token: Arc<str>,
    /// Holds the ID token.
    pub id_token: Arc<str>,
    /// Holds the refresh token.
    pub refresh_token: Arc<str>,
    /// Holds the time at which the session expires.
    pub expires: Arc<str>,
    /// Holds the signature of the session.
    pub hmac: Arc<str>,
    /// Ties a login in progress to the browser that started it.
    pub nonce: Arc<str>,
    /// Holds the PKCE code verifier of a login in progress.
    pub code_verifier: Arc<str>,
}

/// A value of the `SameSite` cookie attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SameSite {
    /// Sent with same-site requests and top-level navigations.
    Lax,
    /// Sent only with same-site requests.
    Strict,
    /// Sent with all requests.
    None,
}

impl OidcAuthentication {
    /// The clusters that the filter sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::once(&self.provider.cluster)
    }

    /// Whether the filter puts a token in `Authorization`. If so, the client's own `Authorization` header is removed.
    #[must_use]
    pub fn sets_authorization(&self) -> bool {
        self.forward_access_token
            || self.id_token_header.as_ref().is_some_and(|name| name.as_str() == "authorization")
    }

    /// Whether `pass_through` lets requests with a bearer token pass. The scheme `Bearer` matches in any letter case.
    #[must_use]
    pub fn passes_bearer_tokens(&self) -> bool {
        self.pass_through.iter().any(|(header, condition)| match condition {
            StringMatch::Prefix(prefix) => header.is_bearer_scheme(prefix),
            _ => false,
        })
    }

    /// Whether something depends on the session's ID token. That is assumed in three cases: the policy forwards the
    /// token in a header, the policy has chosen a name for the token's cookie, or one of the rule's JWT providers reads
    /// that cookie.
    #[must_use]
    pub fn needs_id_token(&self, rule: &Rule) -> bool {
        let names = &self.cookies.names;
        if self.id_token_header.is_some() || !names.has_default_id_token_name() {
            return true;
        }

        let cookie = TokenLocation::Cookie(Arc::clone(&names.id_token));
        rule.filters.iter().any(|filter| match filter {
            Filter::Jwt(jwt) => jwt.providers.iter().any(|provider| provider.locations.contains(&cookie)),
            _ => false,
        })
    }

    /// The request headers in which the backend receives tokens. `Cookie` is always among them, because the session's
    /// cookies hold tokens.
    pub fn token_headers(&self) -> impl Iterator<Item = &str> {
        let access_token_header = self.forward_access_token.then_some("authorization");
        let id_token_header = self.id_token_header.as_ref().map(HeaderName::as_str);
        [Some("cookie"), access_token_header, id_token_header].into_iter().flatten()
    }
}

impl OidcCookieNames {
    /// Envoy Gateway's default names, which end in a suffix that is distinct for each policy.
    #[must_use]
    pub fn with_suffix(suffix: &str) -> OidcCookieNames {
        let suffixed = |base: &str| Arc::from(format!("{base}-{suffix}"));
        OidcCookieNames {
            access_token: suffixed("AccessToken"),
            id_token: suffixed("IdToken"),
            refresh_token: suffixed("RefreshToken"),
            expires: suffixed("OauthExpires"),
            hmac: suffixed("OauthHMAC"),
            nonce: suffixed("OauthNonce"),
            code_verifier: suffixed("CodeVerifier"),
        }
    }

    /// Whether the ID token's cookie has its default name.
    ///
    /// A default name is `IdToken-` followed by the policy's suffix. But the suffix is not stored, and a name that the
    /// user chose may begin with `IdToken-` too. So we take the rest of the name as the suffix, and confirm it by
    /// finding at least one other cookie whose default name has the same suffix.
    fn has_default_id_token_name(&self) -> bool {
        let Some(suffix) = self.id_token.strip_prefix("IdToken-") else { return false };
        let defaults = OidcCookieNames::with_suffix(suffix);

        let pairs = self.all().into_iter().zip(defaults.all());
        let default_name_count = pairs.filter(|(name, default)| name == default).count();

        // The ID token's cookie always matches, since the suffix was taken from it. So one more is needed.
        default_name_count > 1
    }

    /// The names of the cookies that hold tokens. A long token may be split over several cookies.
    #[must_use]
    pub fn tokens(&self) -> [&str; 3] {
        [&self.access_token, &self.id_token, &self.refresh_token]
    }

    /// All names in the order of [`Self::all`], each with its field in a SecurityPolicy's `cookieNames`.
    pub fn by_field(&mut self) -> [(&'static str, &mut Arc<str>); 7] {
        [
            ("accessToken", &mut self.access_token),
            ("idToken", &mut self.id_token),
            ("refreshToken", &mut self.refresh_token),
            ("oauthExpires", &mut self.expires),
            ("oauthHmac", &mut self.hmac),
            ("oauthNonce", &mut self.nonce),
            ("codeVerifier", &mut self.code_verifier),
        ]
    }

    /// The names of all cookies.
    #[must_use]
    pub fn all(&self) -> [&str; 7] {
        let OidcCookieNames { access_token, id_token, refresh_token, expires, hmac, nonce, code_verifier } =
            self;
        [access_token, id_token, refresh_token, expires, hmac, nonce, code_verifier].map(|name| &**name)
    }
}
