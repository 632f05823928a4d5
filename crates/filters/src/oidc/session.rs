//! The cookies of an OIDC session: one for each token, one for the expiry, and one with a signature that ties those together.
//!
//! The refresh token is not covered by that signature, because it outlives the other cookies. It is always encrypted.
//!
//! A *second signature* covers the refresh token and the ID token. A provider need not send a new ID token with a refresh, and the old
//! one is then kept. The second signature proves that it belongs to the same session as the refresh token.

use portcullis_http1::RequestHead;

use super::SessionContext;
use super::cookies::{SetCookies, read_split};
use super::refresh::CookieDigest;
use super::tokens::{Token, Tokens};
use crate::request_values::cookie;

/// The tokens of a valid session.
pub(super) struct Session {
    pub(super) access_token: String,
    pub(super) id_token: Option<String>,
}

impl From<Tokens> for Session {
    fn from(tokens: Tokens) -> Session {
        Session { access_token: tokens.access.value, id_token: tokens.id.map(|token| token.value) }
    }
}

impl Session {
    /// `None` if the request's session is missing, expired, changed, or that of another policy or domain.
    pub(super) fn read(cx: &SessionContext<'_>, request: &RequestHead) -> Option<Session> {
        let names = &cx.config.cookies.names;
        let signature = cookie(request, &names.hmac)?;
        let expires = str::from_utf8(cookie(request, &names.expires)?).ok()?;
        if expires.parse::<u64>().ok()? <= cx.now {
            return None;
        }

        let access_token = read_token(cx, request, &names.access_token)?;
        let id_token = id_token(cx, request);
        let signed = [expires, &access_token, id_token.as_deref().unwrap_or_default()];
        cx.verify(signed, signature).then_some(Session { access_token, id_token })
    }
}

/// The request's ID token, whether or not its session is valid.
pub(super) fn id_token(cx: &SessionContext<'_>, request: &RequestHead) -> Option<String> {
    read_token(cx, request, &cx.config.cookies.names.id_token)
}

/// The refresh token of a session.
pub(super) struct RefreshToken {
    pub(super) value: String,
    pub(super) cookie: CookieDigest,
}

impl RefreshToken {
    /// The request's refresh token, if it has not expired and the policy refreshes sessions.
    pub(super) fn read(cx: &SessionContext<'_>, request: &RequestHead) -> Option<RefreshToken> {
        // Without a lifetime for refresh tokens, the policy does not refresh sessions.
        cx.config.refresh_token_ttl?;
        let name = &cx.config.cookies.names.refresh_token;
        let sealed = read_split(request, name)?;
        let value = cx.open_unexpired(name, &sealed)?;
        Some(RefreshToken { value, cookie: CookieDigest::new(&sealed) })
    }

    /// Adds the request's ID token to the result of a refresh that has none (OpenID Connect Core 1.0 §12.2). The ID token must be
    /// unexpired, and signed together with this refresh token. The new session is shortened so that it does not outlast the ID token.
    pub(super) fn with_kept_id_token(
        &self,
        cx: &SessionContext<'_>,
        request: &RequestHead,
        mut tokens: Tokens,
    ) -> Tokens {
        if tokens.id.is_none()
            && let Some(value) = id_token(cx, request)
            && let Some(signature) = cookie(request, &second_signature_name(cx))
            && cx.verify([REFRESH_LABEL, &self.value, &value], signature)
            && let Some(kept) = Token::unexpired(&value, cx.now)
        {
            tokens.access.lifetime = tokens.access.lifetime.min(kept.lifetime);
            tokens.id = Some(kept);
        }
        tokens
    }
}

/// The first of the values that the second signature covers. The session's main signature has the expiry in that position, so neither
/// signature can be passed off as the other.
const REFRESH_LABEL: &str = "refresh";

/// The name of the cookie with the second signature. It is named like the second part of a split cookie with the main signature. So the
/// code that removes or deletes that cookie's parts covers it too.
fn second_signature_name(cx: &SessionContext<'_>) -> String {
    format!("{}.1", cx.config.cookies.names.hmac)
}

/// Reads the cookie of an access token or an ID token, and decrypts it if the policy encrypts tokens.
fn read_token(cx: &SessionContext<'_>, request: &RequestHead, name: &str) -> Option<String> {
    let value = read_split(request, name)?;
    if cx.config.cookies.encrypt_tokens { cx.open(name, &value) } else { String::from_utf8(value).ok() }
}

/// Sets the cookies of a new session. `None` if the system has no random numbers.
pub(super) fn write(
    cx: &SessionContext<'_>,
    tokens: &Tokens,
    request: &RequestHead,
    cookies: &mut SetCookies<'_>,
) -> Option<()> {
    let names = &cx.config.cookies.names;
    let expires = tokens.expires().to_string();
    let id_token = tokens.id.as_ref().map_or("", |token| &token.value);
    let signature = cx.sign([&expires, &tokens.access.value, id_token]);
    cookies.set(&names.hmac, &signature, "/", tokens.access.lifetime);
    cookies.set(&names.expires, &expires, "/", tokens.access.lifetime);

    write_token(cx, request, &names.access_token, &tokens.access, cookies)?;
    match &tokens.id {
        Some(id) => write_token(cx, request, &names.id_token, id, cookies)?,
        None => cookies.delete_split(request, &names.id_token),
    }

    let refresh_token =
        tokens.refresh.as_ref().map(|new| &new.token.value).or(tokens.refreshed_with.as_ref());
    if let Some(refresh_token) = refresh_token
        && let Some(id) = &tokens.id
    {
        let second_signature = cx.sign([REFRESH_LABEL, refresh_token, &id.value]);
        cookies.set(&second_signature_name(cx), &second_signature, "/", id.lifetime);
    }
    let name = &names.refresh_token;
    match &tokens.refresh {
        Some(new) => cookies.set_split(request, name, &new.sealed, new.token.lifetime),
        // A refresh need not replace the refresh token (RFC 6749 §6), so the existing cookie stays.
        None if tokens.refreshed_with.is_some() => {}
        // This is a login without a refresh token. An existing one may be another user's, so delete it.
        None => cookies.delete_split(request, name),
    }
    Some(())
}

/// Sets the cookie of an access token or an ID token. `None` if the system has no random numbers.
fn write_token(
    cx: &SessionContext<'_>,
    request: &RequestHead,
    name: &str,
    token: &Token,
    cookies: &mut SetCookies<'_>,
) -> Option<()> {
    if cx.config.cookies.encrypt_tokens {
        cookies.set_split(request, name, &cx.seal(name, &token.value)?, token.lifetime);
    } else {
        cookies.set_split(request, name, &token.value, token.lifetime);
    }
    Some(())
}

/// Deletes the cookies of the request's session.
pub(super) fn delete(cx: &SessionContext<'_>, request: &RequestHead, cookies: &mut SetCookies<'_>) {
    let names = &cx.config.cookies.names;
    for name in [&names.hmac, &names.expires, &names.access_token, &names.id_token, &names.refresh_token] {
        cookies.delete_split(request, name);
    }
}
