//! Requests to the provider's token endpoint (RFC 6749 §4.1.3 and §6), and the checks of its responses.

use std::sync::Mutex;

use aws_lc_rs::constant_time;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use portcullis_http1::{HeadLimits, Known, PseudoFields, RequestHead, Version};
use portcullis_model::{OidcAuthentication, Reason};
use serde_json::Value;

use super::SessionContext;
use super::login::Login;
use crate::filter::Stop;
use crate::host::{Host, ServiceId, Subrequest, Subresponse};
use crate::limits::MAX_OIDC_TOKEN_BYTES;
use crate::state::lock;

/// How far the provider's clock may be behind the proxy's, in seconds.
const CLOCK_SKEW: u64 = 60;

/// The service that issues tokens.
#[derive(Debug)]
pub(super) struct TokenEndpoint {
    service: ServiceId,
    /// The time, in seconds since the Unix epoch, and the status of the last failure that was logged. Any client can
    /// cause failures, so repetitions within a second are not logged.
    last_logged: Mutex<(u64, u16)>,
}

/// What is exchanged for tokens.
#[derive(Clone, Copy)]
pub(super) enum Grant<'g> {
    Code { code: &'g str, login: &'g Login, redirect_uri: &'g str },
    Refresh(&'g str),
}

/// The tokens of one response.
#[derive(Clone)]
pub(super) struct Tokens {
    pub(super) access: Token,
    pub(super) id: Option<Token>,
    pub(super) refresh: Option<NewRefreshToken>,
    /// The refresh token that was exchanged for these tokens. `None` after a login.
    pub(super) refreshed_with: Option<String>,
    /// When the tokens were requested, in seconds since the Unix epoch.
    pub(super) issued: u64,
}

#[derive(Clone)]
pub(super) struct Token {
    /// Safe to put into a cookie or a header.
    pub(super) value: String,
    /// In seconds.
    pub(super) lifetime: u64,
}

/// A refresh token that the provider has just issued.
#[derive(Clone)]
pub(super) struct NewRefreshToken {
    pub(super) token: Token,
    /// The encrypted token, which is the value of its cookie. Concurrent requests share one refresh if their cookies have
    /// the same value. Each encryption gives a different value, so the token is encrypted only once, here.
    pub(super) sealed: String,
}

impl TokenEndpoint {
    pub(super) fn new(service: ServiceId) -> TokenEndpoint {
        TokenEndpoint { service, last_logged: Mutex::default() }
    }

    /// Exchanges a grant for tokens. The inner error tells why there are no tokens. The outer error means that the
    /// client is gone, or the proxy is overloaded.
    pub(super) async fn request(
        &self,
        cx: &SessionContext<'_>,
        host: &mut impl Host,
        grant: Grant<'_>,
    ) -> Result<Result<Tokens, Reason>, Stop> {
        let body = grant.form(cx.config);
        let failure_reason = Reason::OidcProviderFailed;
        let Some(head) = request_head(cx.config, body.len()) else { return Ok(Err(failure_reason)) };
        let timeout = Some(cx.config.provider.timeout);

        let sent =
            host.send(Subrequest { service: self.service, head, body: body.into(), timeout, failure_reason });
        let response = match sent.await {
            Ok(response) => response,
            Err(Stop::ClientFailed) => return Err(Stop::ClientFailed),
            Err(_) => return Ok(Err(failure_reason)),
        };

        let tokens = match response.head.status() {
            200 => Tokens::parse(cx, &response.body, grant).ok_or(Reason::OidcInvalidToken),
            _ => Err(failure_reason),
        };
        if let Err(reason) = tokens {
            self.log_failure(cx, &response, reason);
        }
        Ok(tokens)
    }

    /// Logs a failed token request. Of the provider's error (RFC 6749 §5.2) only the code is logged, because some
    /// providers quote the request, with its secrets, in the error's description.
    fn log_failure(&self, cx: &SessionContext<'_>, response: &Subresponse, reason: Reason) {
        let status = response.head.status();
        let previous = std::mem::replace(&mut *lock(&self.last_logged), (cx.now, status));
        if previous == (cx.now, status) {
            return;
        }

        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let error =
            body.get("error").and_then(Value::as_str).filter(|text| is_error_code(text)).unwrap_or("-");
        let policy = &cx.config.policy;
        let reason = reason.as_str();
        tracing::warn!(%policy, status, %error, reason, "an OIDC token request failed");
    }
}

/// Whether a text looks like an error code such as `invalid_grant`, and so is safe to log.
fn is_error_code(text: &str) -> bool {
    text.len() <= 64 && text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
}

impl Grant<'_> {
    /// The body of the token request.
    fn form(self, config: &OidcAuthentication) -> String {
        let mut form = form_urlencoded::Serializer::new(String::new());
        match self {
            Grant::Code { code, login, redirect_uri } => form.extend_pairs([
                ("grant_type", "authorization_code"),
                ("code", code),
                ("redirect_uri", redirect_uri),
                ("code_verifier", &login.code_verifier),
            ]),
            // Some providers issue an ID token only if `openid` is requested again.
            Grant::Refresh(token) => form.extend_pairs([
                ("grant_type", "refresh_token"),
                ("refresh_token", token),
                ("scope", &config.scopes.join(" ")),
            ]),
        };
        form.finish()
    }
}

/// The head of a token request, with the client's credentials. `None` if the endpoint's URL is invalid.
fn request_head(config: &OidcAuthentication, body_length: usize) -> Option<RequestHead> {
    let (scheme, rest) = config.provider.token_endpoint.split_once("://")?;
    let (authority, path) = rest.split_at_checked(rest.find('/')?)?;
    let [scheme, authority, path] = [scheme, authority, path].map(|part| Some(part.as_bytes()));

    let mut head = RequestHead::new();
    head.start_multiplexed(Version::Http11, PseudoFields { method: b"POST", scheme, authority, path })
        .ok()?;
    // The credentials are not percent-encoded first, although RFC 6749 §2.3.1 says so. Envoy does not encode them, and
    // one Secret must work on both engines.
    let credentials = [config.client_id.as_bytes(), b":", config.client_secret.expose().as_bytes()].concat();
    head.fields.push(b"authorization", format!("Basic {}", BASE64_STANDARD.encode(credentials)).as_bytes());

    head.fields.push_known(Known::UserAgent, b"portcullis");
    head.fields.push(b"accept", b"application/json");
    head.fields.push_known(Known::ContentType, b"application/x-www-form-urlencoded");
    head.fields.push_known(Known::ContentLength, body_length.to_string().as_bytes());
    let no_limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let is_ended = false;
    head.finish_multiplexed(no_limits, is_ended).ok()?;
    Some(head)
}

impl Tokens {
    /// When the session of these tokens ends, in seconds since the Unix epoch: as soon as the access token or the ID
    /// token expires.
    ///
    /// We cannot leave it to the browser to drop the ID token's cookie in time. The cookie's `Max-Age` counts from when
    /// the response reaches the browser, which may be long after the tokens were issued.
    pub(super) fn expires(&self) -> u64 {
        let id_lifetime = self.id.as_ref().map_or(u64::MAX, |token| token.lifetime);
        self.issued.saturating_add(self.access.lifetime.min(id_lifetime))
    }

    /// `None` if the response is malformed or any of its tokens is unacceptable.
    fn parse(cx: &SessionContext<'_>, body: &[u8], grant: Grant<'_>) -> Option<Tokens> {
        let response: Value = serde_json::from_slice(body).ok()?;
        let text = |name: &str| response.get(name).and_then(Value::as_str).filter(|text| !text.is_empty());

        let expires_in = seconds(&response, "expires_in").filter(|seconds| *seconds > 0);
        let lifetime = expires_in.or(cx.config.default_token_ttl.map(|ttl| ttl.as_secs()))?;
        let access = Token::new(text("access_token")?, lifetime)?;

        let refreshed_with = if let Grant::Refresh(token) = grant { Some(token.to_owned()) } else { None };
        let id = match text("id_token") {
            Some(token) => Some(checked_id_token(cx, token, grant)?),
            // The ID token may be missing after a refresh, or if the provider has no discovery document (and so no
            // issuer). Such a provider may speak plain OAuth 2.0, which has no ID tokens.
            None if refreshed_with.is_some() || cx.config.provider.issuer.is_none() => None,
            None => return None,
        };

        let refresh = match (text("refresh_token"), cx.config.refresh_token_ttl) {
            (Some(token), Some(default_ttl)) => Some(NewRefreshToken::new(cx, token, default_ttl.as_secs())?),
            _ => None,
        };
        Some(Tokens { access, id, refresh, refreshed_with, issued: cx.now })
    }
}

impl NewRefreshToken {
    /// A token lasts for `default_lifetime` seconds, unless it is a JWT with an expiry. `None` if it is unacceptable,
    /// or if the system has no random numbers.
    fn new(cx: &SessionContext<'_>, value: &str, default_lifetime: u64) -> Option<NewRefreshToken> {
        let expires = claims(value).and_then(|claims| seconds(&claims, "exp")).filter(|exp| *exp > 0);
        let lifetime = expires.map_or(default_lifetime, |exp| exp.saturating_sub(cx.now));
        let token = Token::new(value, lifetime)?;
        let sealed = cx.seal_for(token.lifetime, &cx.config.cookies.names.refresh_token, &token.value)?;
        Some(NewRefreshToken { token, sealed })
    }
}

impl Token {
    /// A JWT with the rest of its lifetime. `None` if it has expired by `now`, in seconds since the Unix epoch.
    pub(super) fn unexpired(value: &str, now: u64) -> Option<Token> {
        let expires = seconds(&claims(value)?, "exp").filter(|exp| *exp > now)?;
        Token::new(value, expires - now)
    }

    /// `None` if the value is too long, or could end a cookie or a header.
    fn new(value: &str, lifetime: u64) -> Option<Token> {
        let is_safe = value.bytes().all(|byte| byte.is_ascii_graphic() && !b"\";".contains(&byte));
        (is_safe && value.len() <= MAX_OIDC_TOKEN_BYTES).then(|| Token { value: value.to_owned(), lifetime })
    }
}

/// An ID token, if it is for this client and this login.
///
/// Source: OpenID Connect Core 1.0 §3.1.3.7 and §12.2. The signature needs no check, because the token comes straight
/// from the token endpoint.
fn checked_id_token(cx: &SessionContext<'_>, token: &str, grant: Grant<'_>) -> Option<Token> {
    let claims = claims(token)?;
    let text = |name: &str| claims.get(name).and_then(Value::as_str);

    let client_id = &*cx.config.client_id;
    let issuer_matches =
        cx.config.provider.issuer.as_deref().is_none_or(|issuer| text("iss") == Some(issuer));
    let audience_matches = match claims.get("aud")? {
        Value::Array(audiences) => audiences.iter().any(|audience| audience == client_id),
        audience => audience == client_id,
    };
    let nonce_matches = match grant {
        Grant::Code { login, .. } => {
            constant_time::verify_slices_are_equal(text("nonce")?.as_bytes(), login.nonce.as_bytes()).is_ok()
        }
        Grant::Refresh(_) => true,
    };
    if !(issuer_matches && audience_matches && nonce_matches) {
        return None;
    }
    let expires = seconds(&claims, "exp").filter(|exp| exp.saturating_add(CLOCK_SKEW) > cx.now)?;
    // Even a token that is about to expire gets a minimum lifetime. The browser has to keep its cookie at least until
    // it has followed the redirect back to the page that it first requested.
    let lifetime = expires.saturating_sub(cx.now).max(CLOCK_SKEW);
    Token::new(token, lifetime)
}

/// The unverified claims of a token, if it is a JWT.
fn claims(token: &str) -> Option<Value> {
    let payload = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice(&payload).ok()
}

/// A field with whole seconds. Some providers send a fraction, or a string.
fn seconds(object: &Value, field: &str) -> Option<u64> {
    let value = object.get(field)?;
    value.as_f64().map(|number| number as u64).or_else(|| value.as_str()?.parse().ok())
}
