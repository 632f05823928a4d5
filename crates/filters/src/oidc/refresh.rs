//! Lets the requests of one session share a refresh.
//!
//! A page sends many requests with the same expired session, and many providers accept a refresh token only once. Some then
//! revoke the whole session (RFC 9700 §4.14.2).

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use super::SessionContext;
use super::session::RefreshToken;
use super::tokens::{Grant, TokenEndpoint, Tokens};
use crate::filter::Stop;
use crate::host::Host;
use crate::limits::{MAX_RECENT_REFRESHES, REFRESH_REUSE_SECONDS};
use crate::state::{SharedState, StateKey, StateRegistry, lock};

/// Names the [`Refreshes`] of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RefreshesKey(pub(super) Arc<str>);

impl StateKey for RefreshesKey {
    type State = Refreshes;
}

/// The refreshes that are in progress or have just ended, on any worker.
#[derive(Default)]
pub(super) struct Refreshes {
    by_cookie: StateRegistry,
    /// Keeps those that replaced their token, for the requests that left the browser before the new cookies reached it.
    /// Each has its expiry, in seconds since the Unix epoch.
    recent: Mutex<VecDeque<(u64, Arc<SharedState<CookieDigest>>)>>,
}

/// Identifies a session by its encrypted refresh token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CookieDigest(pub(super) Box<[u8]>);

impl StateKey for CookieDigest {
    type State = tokio::sync::Mutex<Option<RefreshResult>>;
}

pub(super) struct RefreshResult {
    /// `None` if the refresh failed.
    tokens: Option<Tokens>,
    /// Until when other requests use it, in seconds since the Unix epoch.
    expires: u64,
}

impl Refreshes {
    /// The tokens for a refresh token. `None` if the provider issues none; an error if the client is gone.
    pub(super) async fn refresh(
        &self,
        cx: &SessionContext<'_>,
        host: &mut impl Host,
        endpoint: &TokenEndpoint,
        token: &RefreshToken,
    ) -> Result<Option<Tokens>, Stop> {
        let shared = self.by_cookie.get_or_insert(token.cookie.clone(), Default::default);
        let mut result = host.wait_for(shared.lock()).await?;
        if let Some(result) = result.as_ref().filter(|result| cx.now < result.expires) {
            return Ok(result.tokens.clone());
        }
        let tokens = endpoint.request(cx, host, Grant::Refresh(&token.value)).await?.ok();
        let expires = super::unix_time() + REFRESH_REUSE_SECONDS;
        if tokens.iter().flat_map(|tokens| &tokens.refresh).any(|new| new.value != token.value) {
            let mut recent = lock(&self.recent);
            while recent.len() >= MAX_RECENT_REFRESHES
                || recent.front().is_some_and(|(end, _)| *end <= cx.now)
            {
                recent.pop_front();
            }
            recent.push_back((expires, Arc::clone(&shared)));
        }
        *result = Some(RefreshResult { tokens: tokens.clone(), expires });
        Ok(tokens)
    }
}
