//! Lets the requests of one OIDC session share one refresh of its tokens.
//!
//! A page sends many requests at once, all with the same expired session. But many providers accept a refresh token only once, and
//! some revoke the whole session if it is used again (RFC 9700 §4.14.2). So only one request asks the provider, and the others reuse
//! its result.
//!
//! A refresh in which the provider replaces the refresh token is a *rotation*. The browser learns the new token only from the cookies
//! of a response, and a long poll may delay that response for a long time. That has two consequences:
//!
//! - Requests with the old token keep arriving, so a rotation's result is shared until its cookies have been sent.
//! - By the time a delayed response is sent, the new token may have been rotated again. That response must then not set its cookies,
//!   or the browser would go back to a token that is used up.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use aws_lc_rs::digest::{SHA256, digest};
use portcullis_http1::Known;

use super::session::RefreshToken;
use super::tokens::{Grant, NewRefreshToken, TokenEndpoint, Tokens};
use super::{SessionContext, unix_time};
use crate::filter::{Response, ResponseHooks, Stop};
use crate::host::Host;
use crate::limits::{MAX_RECENT_REFRESHES, REFRESH_REUSE_SECONDS, UNSENT_REFRESH_REUSE_SECONDS};
use crate::state::{SharedState, StateKey, StateRegistry, lock};

/// Names the [`Refreshes`] of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RefreshesKey(pub(super) Arc<str>);

impl StateKey for RefreshesKey {
    type State = Refreshes;
}

/// The refreshes that are in progress or are still shared, on any worker.
#[derive(Default)]
pub(super) struct Refreshes {
    by_cookie: StateRegistry,
    /// `by_cookie` keeps a refresh only while something else refers to it. This list keeps recent rotations, for requests that the
    /// browser sends before it has the new cookies.
    rotations: Mutex<VecDeque<SharedRefresh>>,
}

/// Identifies a session by its encrypted refresh token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CookieDigest(Box<[u8]>);

impl CookieDigest {
    pub(super) fn new(sealed: &[u8]) -> CookieDigest {
        CookieDigest(digest(&SHA256, sealed).as_ref().into())
    }
}

impl StateKey for CookieDigest {
    type State = Refresh;
}

type SharedRefresh = Arc<SharedState<CookieDigest>>;

/// The exchange of one refresh token.
#[derive(Default)]
pub(super) struct Refresh {
    /// The provider's tokens, or `None` if the token request failed. Locked during that request.
    tokens: tokio::sync::Mutex<Option<Tokens>>,
    /// Until when other requests use `tokens`, in seconds since the Unix epoch. 0 before the first token request.
    shared_until: AtomicU64,
    /// Whether the provider has replaced the token.
    is_rotated: AtomicBool,
}

impl Refresh {
    fn is_shared(&self, now: u64) -> bool {
        now < self.shared_until.load(Ordering::Relaxed)
    }
}

/// The result of a refresh, for one request.
pub(super) struct Renewal {
    pub(super) tokens: Tokens,
    /// The rotations that lead from the request's refresh token to that of `tokens`.
    rotations: Vec<SharedRefresh>,
}

impl Refreshes {
    /// Exchanges a refresh token for new tokens, or reuses the result of another request's exchange. If that result was a rotation
    /// and its tokens have expired since, this repeats with the refresh token that the rotation gave.
    ///
    /// `None` if the provider issues no tokens. Fails if the client is gone, or the proxy is overloaded.
    pub(super) async fn refresh(
        &self,
        cx: &SessionContext<'_>,
        host: &mut impl Host,
        endpoint: &TokenEndpoint,
        token: &RefreshToken,
    ) -> Result<Option<Renewal>, Stop> {
        let mut rotations = Vec::new();
        // The replacement of the request's token, if the tokens that came with it have expired since.
        let mut replacement: Option<NewRefreshToken> = None;
        loop {
            let (cookie, value) = match &replacement {
                Some(new) => (CookieDigest::new(new.sealed.as_bytes()), &new.token.value),
                None => (token.cookie.clone(), &token.value),
            };
            let refresh = self.by_cookie.get_or_insert(cookie, Refresh::default);
            let mut shared_tokens = host.wait_for(refresh.tokens.lock()).await?;

            let asks_provider = !refresh.is_shared(cx.now);
            if asks_provider {
                *shared_tokens = endpoint.request(cx, host, Grant::Refresh(value)).await?.ok();
                self.share(&refresh, shared_tokens.as_ref(), value);
            }
            let Some(mut tokens) = shared_tokens.clone() else { return Ok(None) };
            let is_rotated = refresh.is_rotated.load(Ordering::Relaxed);
            drop(shared_tokens);

            if is_rotated {
                rotations.push(refresh);
            }

            // Done, unless these are the expired tokens of an earlier rotation. Then follow that rotation's refresh token.
            if asks_provider || !is_rotated || cx.now < tokens.expires() {
                // If the provider has sent no new refresh token, the browser still needs the one from the earlier rotation.
                tokens.refresh = tokens.refresh.or(replacement);
                return Ok(Some(Renewal { tokens, rotations }));
            }
            replacement = tokens.refresh;
        }
    }

    /// Starts sharing the result of a token request. `sent_token` is the refresh token that was sent, and `tokens` is
    /// `None` if the request failed.
    fn share(&self, refresh: &SharedRefresh, tokens: Option<&Tokens>, sent_token: &str) {
        let new_token = tokens.and_then(|tokens| tokens.refresh.as_ref());
        let is_rotated = new_token.is_some_and(|new| new.token.value != sent_token);
        let seconds = if is_rotated { UNSENT_REFRESH_REUSE_SECONDS } else { REFRESH_REUSE_SECONDS };

        refresh.shared_until.store(unix_time() + seconds, Ordering::Relaxed);
        // Keep the flag if the request failed. The provider may have rejected the token precisely because it was already rotated.
        if tokens.is_some() {
            refresh.is_rotated.store(is_rotated, Ordering::Relaxed);
        }
        if is_rotated {
            self.keep(refresh);
        }
    }

    /// Keeps a rotation alive for as long as it is shared, or until later ones need its place.
    fn keep(&self, refresh: &SharedRefresh) {
        let now = unix_time();
        let mut rotations = lock(&self.rotations);
        rotations.retain(|kept| kept.is_shared(now) && !Arc::ptr_eq(kept, refresh));
        if rotations.len() >= MAX_RECENT_REFRESHES {
            rotations.pop_front();
        }
        rotations.push_back(Arc::clone(refresh));
    }
}

/// The cookies of a rotation, on their way to the browser with one response.
pub(crate) struct UnsentRotation {
    refreshes: Arc<SharedState<RefreshesKey>>,
    /// The rotations that the cookies complete.
    rotations: Vec<SharedRefresh>,
    /// The entry for a future refresh with the new token. It shows whether that token has been rotated too meanwhile.
    next: SharedRefresh,
    /// The values of the cookies' Set-Cookie headers.
    lines: Vec<String>,
}

impl UnsentRotation {
    /// `None` if the renewal has rotated no token.
    pub(super) fn new(
        refreshes: &Arc<SharedState<RefreshesKey>>,
        renewal: &Renewal,
        lines: Vec<String>,
    ) -> Option<UnsentRotation> {
        if renewal.rotations.is_empty() {
            return None;
        }
        let cookie = CookieDigest::new(renewal.tokens.refresh.as_ref()?.sealed.as_bytes());
        Some(UnsentRotation {
            refreshes: Arc::clone(refreshes),
            rotations: renewal.rotations.clone(),
            next: refreshes.by_cookie.get_or_insert(cookie, Refresh::default),
            lines,
        })
    }

    /// Removes the rotation's Set-Cookie headers from a response, and keeps all others.
    fn remove_cookies(&self, response: &mut Response<'_>) {
        let fields = &mut response.head.fields;
        let is_from_rotation = |value: &[u8]| self.lines.iter().any(|line| line.as_bytes() == value);
        let others: Vec<Vec<u8>> = fields
            .known_values(Known::SetCookie)
            .filter(|value| !is_from_rotation(value))
            .map(<[u8]>::to_vec)
            .collect();

        fields.remove_known(Known::SetCookie);
        for value in others {
            fields.push_known(Known::SetCookie, &value);
        }
    }
}

/// The state is dropped as soon as the response's head has passed. Otherwise a WebSocket or a stream would keep the tokens in memory.
impl ResponseHooks for Option<Box<UnsentRotation>> {
    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let Some(unsent) = self.take() else { return Poll::Ready(Ok(())) };
        if unsent.next.is_rotated.load(Ordering::Relaxed) {
            // The cookies are out of date, and would replace newer ones.
            unsent.remove_cookies(response);
            return Poll::Ready(Ok(()));
        }

        // The browser is about to get the cookies, so only requests that it has already sent need the old token.
        let shared_until = unix_time() + REFRESH_REUSE_SECONDS;
        for rotation in &unsent.rotations {
            rotation.shared_until.fetch_min(shared_until, Ordering::Relaxed);
            // During a long poll, later rotations may have pushed this one out of the list. Put it back.
            unsent.refreshes.keep(rotation);
        }
        Poll::Ready(Ok(()))
    }
}
