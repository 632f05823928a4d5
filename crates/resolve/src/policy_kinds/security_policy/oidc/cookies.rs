//! The names, the attributes and the key of a policy's OIDC cookies.

use std::collections::BTreeSet;
use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_api::FieldPath;
use portcullis_api::security_policy::oidc as api;
use portcullis_model::{Credential, HeaderName, HeaderValue, OidcCookieNames, OidcCookies, SameSite};
use portcullis_store::OidcKey;

use crate::base::causes::OIDC_KEY_UNAVAILABLE;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::sessions::stable_hash;

/// The key for commands that serve nothing, and so have no real key.
const PLACEHOLDER_KEY: OidcKey = OidcKey([0; _]);

/// Converts the cookie settings of `oidc`, and derives the policy's key for its cookies. `path` is that of `oidc`.
pub(super) fn cookies(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Oidc,
    client_id: &str,
) -> Option<OidcCookies> {
    let config = source.cookie_config.as_ref();
    let same_site = match config.and_then(|api::OidcCookieConfig { same_site }| same_site.as_ref()) {
        None => None,
        Some(api::SameSite::Lax) => Some(SameSite::Lax),
        Some(api::SameSite::Strict) => Some(SameSite::Strict),
        Some(api::SameSite::None) => Some(SameSite::None),
        Some(api::SameSite::Other(other)) => cx.unknown(&path.fields("cookieConfig.sameSite"), other),
    };

    let uid = cx.uid(path);
    let names = names(cx, &path.field("cookieNames"), source.cookie_names.as_ref(), &uid);

    // The key is derived from the policy's name and UID, its provider's issuer and its client ID.
    let identity =
        [&*cx.author(path).to_string(), &uid, source.provider.issuer.as_str(), client_id].join("\0");
    Some(OidcCookies {
        key: policy_key(cx, path, &identity)?,
        names: names?,
        domain: source.cookie_domain.as_ref().map(|domain| domain.as_str().into()),
        same_site,
        encrypt_tokens: source.disable_token_encryption != Some(true),
    })
}

/// The names of the policy's cookies. The default names end in the same hash of the policy's UID as in Envoy Gateway,
/// because backends may read these cookies by name. Two policies may safely choose the same names, because each has its
/// own key, and the keys do not depend on the names.
fn names(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: Option<&api::OidcCookieNames>,
    uid: &str,
) -> Option<OidcCookieNames> {
    let hash = format!("{:x}", stable_hash(uid));
    let Some(source) = source else { return Some(OidcCookieNames::with_suffix(&hash)) };
    let api::OidcCookieNames {
        suffix,
        access_token,
        id_token,
        refresh_token,
        oauth_expires,
        oauth_hmac,
        oauth_nonce,
        code_verifier,
    } = source;

    let mut names = OidcCookieNames::with_suffix(suffix.as_ref().map_or(&hash, api::CookieSuffix::as_str));

    // In the order of `OidcCookieNames::by_field`.
    let written =
        [access_token, id_token, refresh_token, oauth_expires, oauth_hmac, oauth_nonce, code_verifier];
    for ((field, name), written) in names.by_field().into_iter().zip(written) {
        let Some(written) = written else { continue };
        // The names of cookies and headers have the same syntax (RFC 6265 §4.1.1).
        if HeaderName::new(written).is_none() {
            return cx.invalid(&path.field(field), format_args!("{written:?} is not a valid cookie name"));
        }
        *name = Arc::clone(written);
    }

    let has_duplicates = BTreeSet::from(names.all()).len() < names.all().len();
    if has_duplicates {
        return cx.invalid(path, "two cookies have the same name");
    }
    if let Some(name) = names.all().into_iter().find(|name| is_chunk_name(name, &names)) {
        cx.partly_ignored(
            path,
            format_args!("{name} is also the name of a chunk of another cookie, so logins may fail"),
        );
    }
    Some(names)
}

/// Whether `name` could collide with a chunk of one of the other cookies. The engines split a long token over several
/// cookies, with names such as `NAME.1`, `NAME_0` or `NAME_chunks`.
fn is_chunk_name(name: &str, names: &OidcCookieNames) -> bool {
    let Some((base, chunk_suffix)) = name.rsplit_once(['.', '_']) else { return false };
    names.all().contains(&base) && (chunk_suffix == "chunks" || chunk_suffix.parse::<u8>().is_ok())
}

/// The key that encrypts and signs this policy's cookies. It is derived from the controller's one shared key and the
/// policy's `identity`.
///
/// So a session is valid for only one policy, and ends if that policy changes its provider or client. And proxies are
/// sent only the keys of their own policies, so they cannot forge the sessions of another Gateway's policies.
fn policy_key(cx: &mut PolicyContext<'_>, path: &FieldPath, identity: &str) -> Option<Credential> {
    let shared_key = match cx.view.oidc_key() {
        Some(Ok(key)) => Ok(key),
        Some(Err(problem)) => Err(&**problem),
        // `assume_bound` marks a command that only inspects the configuration, and serves nothing.
        None if cx.view.engine().assume_bound => Ok(&PLACEHOLDER_KEY),
        None => Err("it has not been read yet"),
    };
    let shared_key = match shared_key {
        Ok(key) => key,
        Err(problem) => {
            cx.report(
                &OIDC_KEY_UNAVAILABLE,
                path,
                format_args!("the key for cookies is unavailable: {problem}"),
            );
            return None;
        }
    };

    let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &shared_key.0), identity.as_bytes());
    HeaderValue::new(BASE64_STANDARD.encode(derived).as_bytes()).map(Credential::new)
}
