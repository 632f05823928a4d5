//! A login in progress: what the proxy has to remember between the redirect to the provider and the callback.
//!
//! The `state` parameter has the login's ID, its expiry and the URL to return to. Two cookies that are named after the ID
//! have the nonce and the code verifier. All three are encrypted. So a callback is valid only in the browser that started the
//! login (RFC 6749 §10.12), nobody can change where it leads, and logins in several tabs do not disturb each other.

use aws_lc_rs::{digest, rand};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use portcullis_http1::RequestHead;
use portcullis_model::OidcAuthentication;

use super::cookies::SetCookies;
use super::{SessionContext, urls};
use crate::request_values::{cookie, query_parameter};

const STATE: &str = "state";

pub(super) struct Login {
    /// Hexadecimal digits.
    id: String,
    /// The URL that the browser first requested.
    pub(super) return_url: String,
    /// The value that the ID token has to repeat (OpenID Connect Core 1.0 §3.1.2.1).
    pub(super) nonce: String,
    /// The secret that redeems the authorization code (RFC 7636 §4.1).
    pub(super) code_verifier: String,
}

impl Login {
    /// A new login for this request. `None` if the system has no random numbers.
    pub(super) fn start(request: &RequestHead) -> Option<Login> {
        Some(Login {
            id: format!("{:016x}", u64::from_be_bytes(random()?)),
            return_url: urls::requested(request),
            nonce: BASE64_URL_SAFE_NO_PAD.encode(random::<16>()?),
            code_verifier: BASE64_URL_SAFE_NO_PAD.encode(random::<32>()?),
        })
    }

    /// Sets its cookies, and returns its `state` parameter.
    pub(super) fn write(&self, cx: &SessionContext<'_>, cookies: &mut SetCookies<'_>) -> Option<String> {
        let OidcAuthentication { login_ttl, code_verifier_ttl, callback_path, .. } = cx.config;
        let nonce_ttl = login_ttl.as_secs();
        let verifier_ttl = code_verifier_ttl.unwrap_or(*login_ttl).as_secs();
        let [nonce, verifier] = cookie_names(cx, &self.id);
        cookies.set(&nonce, &cx.seal(&nonce, &self.nonce)?, callback_path, nonce_ttl);
        cookies.set(&verifier, &cx.seal(&verifier, &self.code_verifier)?, callback_path, verifier_ttl);
        // The callback needs both cookies.
        cx.seal_for(nonce_ttl.min(verifier_ttl), STATE, &format!("{} {}", self.id, self.return_url))
    }

    /// The login that a callback belongs to. `None` unless this browser started it, and it has not expired.
    pub(super) fn read(cx: &SessionContext<'_>, request: &RequestHead) -> Option<Login> {
        let state = cx.open_unexpired(STATE, &query_parameter(request, STATE)?)?;
        let (id, return_url) = state.split_once(' ')?;
        let [nonce, code_verifier] = cookie_names(cx, id).map(|name| cx.open(&name, cookie(request, &name)?));
        Some(Login {
            id: id.to_owned(),
            return_url: return_url.to_owned(),
            nonce: nonce?,
            code_verifier: code_verifier?,
        })
    }

    pub(super) fn delete_cookies(&self, cx: &SessionContext<'_>, cookies: &mut SetCookies<'_>) {
        for name in cookie_names(cx, &self.id) {
            cookies.delete(&name, &cx.config.callback_path);
        }
    }

    /// The challenge of the method S256 (RFC 7636 §4.2).
    pub(super) fn code_challenge(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, self.code_verifier.as_bytes()))
    }
}

/// The names of the cookies with the nonce and the code verifier.
fn cookie_names(cx: &SessionContext<'_>, id: &str) -> [String; 2] {
    let names = &cx.config.cookies.names;
    [&names.nonce, &names.code_verifier].map(|name| format!("{name}.{id}"))
}

fn random<const BYTES: usize>() -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    rand::fill(&mut bytes).ok().map(|()| bytes)
}
