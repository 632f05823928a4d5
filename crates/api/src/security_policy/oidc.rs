//! Login with an OpenID Connect (OIDC) provider.

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_cluster::BackendCluster,
    cel::security as rules,
    duration::Duration,
    envoy_proxy::telemetry::metrics::StringMatchType,
    header::HeaderName,
    patterns::{DNS_SUBDOMAIN, HEADER_NAME, ISSUER, ISSUER_OF_ANY_RELEASE},
    references::SecretObjectRef,
    schema::{RequiredField, object, open_enum},
    text::text,
};

object! {
    /// Login by the authorization code flow. Exactly one of `clientID` and `clientIDRef` is set.
    pub struct Oidc {
        /// The provider.
        pub provider: OidcProvider,
        /// The client ID.
        pub client_id as "clientID": Option<Arc<str>> [.min_length(1)],
        /// A Secret with the client ID under the key `client-id`.
        pub client_id_ref as "clientIDRef": Option<SecretObjectRef>,
        /// A Secret with the client secret under the key `client-secret`.
        pub client_secret as "clientSecret": SecretObjectRef,
        /// The names of the cookies.
        pub cookie_names as "cookieNames": Option<OidcCookieNames>,
        /// The attributes of all cookies.
        pub cookie_config as "cookieConfig": Option<OidcCookieConfig>,
        /// The `Domain` of the cookies, which shares a login among subdomains.
        pub cookie_domain as "cookieDomain": Option<CookieDomain>,
        /// The scopes to request besides `openid`.
        pub scopes: Vec<Arc<str>>,
        /// The resource indicators to request (RFC 8707).
        pub resources: Vec<Arc<str>>,
        /// Where the provider sends the browser back; `/oauth2/callback` on the request's host if absent.
        pub redirect_url as "redirectURL": Option<Arc<str>>,
        /// Requests that get 401 rather than a redirect to the provider.
        pub deny_redirect as "denyRedirect": Option<OidcDenyRedirect>,
        /// The path that logs out; `/logout` if absent.
        pub logout_path as "logoutPath": Option<Arc<str>>,
        /// Where the provider sends the browser after a logout; the root of the request's host if absent.
        pub post_logout_redirect as "postLogoutRedirect": Option<OidcPostLogoutRedirect>,
        /// Whether the backend gets the access token in `Authorization`.
        pub forward_access_token as "forwardAccessToken": Option<bool>,
        /// Sends the ID token to the backend.
        pub forward_id_token as "forwardIDToken": Option<OidcTokenForwarding>,
        /// The lifetime of tokens for which the provider gives none.
        pub default_token_ttl as "defaultTokenTTL": Option<Duration>,
        /// Whether expired tokens are renewed with the refresh token.
        pub refresh_token as "refreshToken": Option<bool> = json!(true),
        /// The lifetime of a refresh token without an `exp` claim; a week if absent.
        pub default_refresh_token_ttl as "defaultRefreshTokenTTL": Option<Duration>,
        /// The time in which a login must be completed; 10 minutes if absent.
        pub csrf_token_ttl as "csrfTokenTTL": Option<Duration>,
        /// The lifetime of the cookie with a login's PKCE code verifier.
        pub code_verifier_ttl as "codeVerifierTTL": Option<Duration>,
        /// Whether cookies hold the tokens unencrypted.
        pub disable_token_encryption as "disableTokenEncryption": Option<bool>,
        /// Whether requests with a header that the policy's `jwt` reads skip the login.
        pub pass_through_auth_header as "passThroughAuthHeader": Option<bool>,
    }
    rules rules::OIDC
}

object! {
    /// An OpenID Connect provider. Endpoints that are not given are discovered from the issuer.
    pub struct OidcProvider {
        /// The provider's issuer URL.
        pub issuer: IssuerUrl,
        /// The URL of the provider's login page.
        pub authorization_endpoint as "authorizationEndpoint": Option<Arc<str>>,
        /// The URL that issues tokens.
        pub token_endpoint as "tokenEndpoint": Option<Arc<str>>,
        /// The URL that ends the session at the provider.
        pub end_session_endpoint as "endSessionEndpoint": Option<Arc<str>>,
    }
    inline {
        /// The server, if it is not the URL's host.
        pub backend: BackendCluster,
    }
    rules rules::IDENTITY_SERVICE
}

text! {
    /// An `https` URL without user information, query or fragment. Envoy Gateway v1.7 also admits `http`.
    pub struct IssuerUrl { pattern: &ISSUER, relaxed_pattern: &ISSUER_OF_ANY_RELEASE }
}

text! {
    /// The `Domain` attribute of a cookie.
    pub struct CookieDomain { pattern: &DNS_SUBDOMAIN }
}

object! {
    /// The names of the cookies.
    #[derive(Eq)]
    pub struct OidcCookieNames {
        /// What the default names end in; a hash of the policy's UID if absent.
        pub suffix: Option<CookieSuffix>,
        /// The name of the cookie with the access token.
        pub access_token as "accessToken": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with the ID token.
        pub id_token as "idToken": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with the refresh token.
        pub refresh_token as "refreshToken": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with the session's expiry.
        pub oauth_expires as "oauthExpires": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with the session's signature.
        pub oauth_hmac as "oauthHmac": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with a login's nonce.
        pub oauth_nonce as "oauthNonce": Option<Arc<str>> [.lengths(1, 256)],
        /// The name of the cookie with a login's PKCE code verifier.
        pub code_verifier as "codeVerifier": Option<Arc<str>> [.lengths(1, 256)],
    }
    rules &[&rules::DISTINCT_COOKIE_NAMES]
}

text! {
    /// The end of a cookie's name.
    pub struct CookieSuffix { min_length: 1, max_length: 238, pattern: &HEADER_NAME }
}

object! {
    /// The parameter `post_logout_redirect_uri` for the provider's end-session endpoint.
    #[derive(Eq)]
    pub struct OidcPostLogoutRedirect {
        /// The parameter's value, which may have `%REQ()%` operators.
        pub uri: Option<Arc<str>> [.lengths(1, 2048)],
        /// Whether the parameter is left out.
        pub disabled: Option<bool>,
    }
    rules rules::POST_LOGOUT_REDIRECT
}

object! {
    /// The attributes of cookies.
    #[derive(Eq)]
    pub struct OidcCookieConfig {
        /// The `SameSite` attribute; none if absent.
        pub same_site as "sameSite": Option<SameSite>,
    }
}

open_enum! {
    /// Which cross-site requests a browser sends a cookie with.
    pub enum SameSite {
        /// Top-level navigations only.
        Lax = "Lax",
        /// No cross-site requests.
        Strict = "Strict",
        /// All cross-site requests.
        None = "None",
    }
}

object! {
    /// Requests that are never redirected to the provider, such as those of scripts.
    #[derive(Eq)]
    pub struct OidcDenyRedirect {
        /// Any one of these must match.
        pub headers: Vec<OidcDenyRedirectHeader> [.items(1, 16)] = RequiredField,
    }
}

object! {
    /// A match of a request header.
    #[derive(Eq)]
    pub struct OidcDenyRedirectHeader {
        /// The name of the header.
        pub name: Arc<str> [.min_length(1)],
        /// How the header's value is compared.
        pub match_type as "type": Option<StringMatchType> = json!("Exact"),
        /// The string, prefix, suffix or regular expression.
        pub value: Arc<str> [.lengths(1, 1024)],
    }
    patterns |this| (this.match_type == Some(StringMatchType::RegularExpression)).then_some(&*this.value);
}

object! {
    /// How a token is sent to the backend.
    #[derive(Eq)]
    pub struct OidcTokenForwarding {
        /// The header. In `Authorization` the token follows `Bearer `.
        pub header: HeaderName [.rules(&[&rules::NOT_HOST])],
    }
}
