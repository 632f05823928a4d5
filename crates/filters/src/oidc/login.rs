//! A login in progress: what the proxy has to remember between the redirect to the provider and the callback.
//!
//! It is kept in three encrypted values:
//!
//! - The `state` parameter, which travels through the provider. It has the login's slot, its expiry and the URL to return to.
//! - A cookie with the nonce, which is the signature of the state.
//! - A cookie with the PKCE code verifier.
//!
//! So a callback is valid only in the browser that started the login (RFC 6749 §10.12), and nobody can change its target.
//!
//! A *slot* is one of a fixed number of suffixes for the names of those two cookies. Logins in several tabs take different slots, so
//! they do not disturb each other. A later login overwrites the cookies of its slot, so unfinished logins cannot fill the browser's
//! cookie jar.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use aws_lc_rs::{digest, rand};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use portcullis_http1::RequestHead;
use portcullis_model::OidcAuthentication;

use super::cookies::SetCookies;
use super::{SessionContext, urls};
use crate::limits::LOGIN_SLOTS;
use crate::request_values::{cookie, query_parameter};
use crate::state::StateKey;

const STATE: &str = "state";
/// The first of the three values that are signed to make a nonce. The second is the state, and the third is empty. A
/// session's signature has its expiry first, so a nonce cannot be passed off as a session's signature, or the reverse.
const NONCE_LABEL: &str = "nonce";

/// The slot of all requests that are not page navigations. Otherwise a page that polls in the background would cycle through the
/// slots, and overwrite a login that is in progress in another tab.
const BACKGROUND_SLOT: u8 = LOGIN_SLOTS;
/// The length of the random ID that releases up to 0.4.0 use in place of a slot. Their nonce is random too. Their logins are still
/// accepted.
const RANDOM_ID_DIGITS: usize = 16;
/// The number of slot counters. Client addresses are hashed to them.
const COUNTER_COUNT: usize = 256;

/// Names the [`LoginSlots`] of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LoginSlotsKey(pub(super) Arc<str>);

impl StateKey for LoginSlotsKey {
    type State = LoginSlots;
}

/// Assigns slots to each client's logins, round robin. We cannot simply pick a free slot: a browser sends a login's cookies only to
/// the callback path, so other requests do not show which slots are taken.
pub(super) struct LoginSlots {
    hasher: RandomState,
    /// The next slot of each group of clients. The hash of a client's address selects its group.
    counters: [AtomicU8; COUNTER_COUNT],
}

impl LoginSlots {
    /// The counters start at random values. A client's next login may go to another replica, which should not pick the same slot.
    pub(super) fn new() -> LoginSlots {
        let starts = random().unwrap_or([0; COUNTER_COUNT]);
        LoginSlots { hasher: RandomState::new(), counters: starts.map(AtomicU8::new) }
    }

    /// The slot for a login that this request starts.
    pub(super) fn next(&self, request: &RequestHead, client: IpAddr) -> u8 {
        if !may_be_navigation(request) {
            return BACKGROUND_SLOT;
        }
        let counter = self.counters.get(self.hasher.hash_one(client) as usize % COUNTER_COUNT);
        counter.map_or(0, |counter| counter.fetch_add(1, Ordering::Relaxed) % LOGIN_SLOTS)
    }
}

/// Whether a request may be the browser's navigation to a page. A request without `Sec-Fetch-Mode` may be, unless it opens a
/// WebSocket, for which Chromium does not send that header.
///
/// Source: Fetch Metadata Request Headers §2.2.
fn may_be_navigation(request: &RequestHead) -> bool {
    let is_websocket = request.fields.get(b"sec-websocket-version").is_some();
    !is_websocket && request.fields.get(b"sec-fetch-mode").is_none_or(|mode| mode == b"navigate")
}

pub(super) struct Login {
    /// The suffix of the names of the login's cookies, in hexadecimal digits.
    slot: String,
    /// The `state` parameter.
    pub(super) state: String,
    /// The URL that the browser first requested.
    pub(super) return_url: String,
    /// The value that the ID token has to repeat (OpenID Connect Core 1.0 §3.1.2.1).
    pub(super) nonce: String,
    /// The secret that redeems the authorization code (RFC 7636 §4.1).
    pub(super) code_verifier: String,
}

impl Login {
    /// A new login for this request. `None` if the system has no random numbers.
    pub(super) fn start(cx: &SessionContext<'_>, request: &RequestHead, slot: u8) -> Option<Login> {
        let slot = format!("{slot:x}");
        let return_url = urls::requested(request);

        // The state expires with whichever of the two cookies expires first, because the callback needs both.
        let [nonce_ttl, verifier_ttl] = cookie_lifetimes(cx.config);
        let state = cx.seal_for(nonce_ttl.min(verifier_ttl), STATE, &format!("{slot} {return_url}"))?;

        let nonce = cx.sign([NONCE_LABEL, &state, ""]);
        let code_verifier = BASE64_URL_SAFE_NO_PAD.encode(random::<32>()?);
        Some(Login { slot, state, return_url, nonce, code_verifier })
    }

    /// Sets the login's cookies. `None` if the system has no random numbers.
    pub(super) fn write(&self, cx: &SessionContext<'_>, cookies: &mut SetCookies<'_>) -> Option<()> {
        let path = &cx.config.callback_path;
        let [nonce_ttl, verifier_ttl] = cookie_lifetimes(cx.config);
        let [nonce_name, verifier_name] = cookie_names(cx, &self.slot);
        cookies.set(&nonce_name, &cx.seal(&nonce_name, &self.nonce)?, path, nonce_ttl);
        cookies.set(&verifier_name, &cx.seal(&verifier_name, &self.code_verifier)?, path, verifier_ttl);
        Some(())
    }

    /// The login that a callback belongs to. `None` unless this browser started it, and it has not expired.
    pub(super) fn read(cx: &SessionContext<'_>, request: &RequestHead) -> Option<Login> {
        let state = String::from_utf8(query_parameter(request, STATE)?).ok()?;
        let opened = cx.open_unexpired(STATE, state.as_bytes())?;
        let (slot, return_url) = opened.split_once(' ')?;

        let [nonce_name, verifier_name] = cookie_names(cx, slot);
        let nonce = cx.open(&nonce_name, cookie(request, &nonce_name)?)?;
        let code_verifier = cx.open(&verifier_name, cookie(request, &verifier_name)?)?;

        // Check that the cookies belong to this state, and not to another login in the same slot. An old login with a random ID
        // needs no check, because the ID in the cookies' names already ties them to the state.
        let has_random_id = slot.len() == RANDOM_ID_DIGITS;
        if !has_random_id && !cx.verify([NONCE_LABEL, &state, ""], nonce.as_bytes()) {
            return None;
        }
        Some(Login { slot: slot.to_owned(), state, return_url: return_url.to_owned(), nonce, code_verifier })
    }

    pub(super) fn delete_cookies(&self, cx: &SessionContext<'_>, cookies: &mut SetCookies<'_>) {
        for name in cookie_names(cx, &self.slot) {
            cookies.delete(&name, &cx.config.callback_path);
        }
    }

    /// The challenge of the method S256 (RFC 7636 §4.2).
    pub(super) fn code_challenge(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, self.code_verifier.as_bytes()))
    }
}

/// The names of the cookies with the nonce and the code verifier.
fn cookie_names(cx: &SessionContext<'_>, slot: &str) -> [String; 2] {
    let names = &cx.config.cookies.names;
    [&names.nonce, &names.code_verifier].map(|name| format!("{name}.{slot}"))
}

/// The lifetimes of the cookies with the nonce and the code verifier, in seconds.
fn cookie_lifetimes(config: &OidcAuthentication) -> [u64; 2] {
    [config.login_ttl, config.code_verifier_ttl.unwrap_or(config.login_ttl)].map(|ttl| ttl.as_secs())
}

fn random<const BYTES: usize>() -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    rand::fill(&mut bytes).ok().map(|()| bytes)
}
