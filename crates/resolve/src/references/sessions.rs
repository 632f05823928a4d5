//! Resolves session persistence (sticky sessions), which keeps a client's requests on one endpoint. A cookie or a
//! header, called the session's *carrier*, tells the proxy which endpoint that is.
//!
//! A route rule, an XBackend or an XBackendTrafficPolicy can configure it.
//!
//! Source: `SessionPersistence` field documentation, GEP-1619.

use std::fmt::Display;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::duration::Duration;
use portcullis_api::session_persistence::{self as api, CookieLifetime, SessionPersistenceType};
use portcullis_model::{HeaderName, SessionCarrier, SessionPersistence};

use crate::base::causes::{SESSION_FIELD_NO_EFFECT, SESSION_INVALID};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The header that carries a session if the configuration names no header. Until v1.6, Gateway API allowed leaving the
/// name out.
const DEFAULT_HEADER: &str = "x-portcullis-session";

/// Resolves the `sessionPersistence` at `path`, and adds warnings to `notes`.
///
/// `owner` identifies the rule or object that has the setting. If the cookie has no name, one is derived from `owner`,
/// so that all proxies use the same name and different owners do not overwrite each other's cookies.
pub(crate) fn resolve(
    view: &View<'_>,
    source: &api::SessionPersistence,
    owner: &dyn Display,
    path: &FieldPath,
    notes: &mut Vec<Finding>,
) -> Result<SessionPersistence, Finding> {
    let absolute_timeout = source.absolute_timeout.filter(|timeout| !timeout.is_zero()).map(Duration::get);
    let carrier = match &source.persistence_type {
        SessionPersistenceType::Cookie => {
            cookie_carrier(source.cookie.as_ref(), owner, absolute_timeout.is_some())
        }
        SessionPersistenceType::Header => header_carrier(source.header.as_ref()),
        SessionPersistenceType::Other(other) => {
            Err(("type", format!("session type {other} is not supported")))
        }
    };
    let carrier =
        carrier.map_err(|(field, message)| Finding::new(&SESSION_INVALID, path.fields(field), message))?;
    if absolute_timeout.is_some()
        && matches!(carrier, SessionCarrier::Header(_))
        && !view.engine().capabilities.expires_header_sessions
    {
        let message = "absoluteTimeout has no effect: Envoy's header sessions do not expire";
        notes.push(Finding::new(&SESSION_FIELD_NO_EFFECT, path.field("absoluteTimeout"), message));
    }
    Ok(SessionPersistence { carrier, absolute_timeout })
}

/// An error in a session's carrier (its cookie or header): the path of the field that is wrong, and why.
type CarrierError = (&'static str, String);

/// Converts the settings of a session cookie.
///
/// `has_timeout` says whether the session has an `absoluteTimeout`. A permanent cookie takes its lifetime from that
/// timeout, so without a timeout the cookie is never permanent.
fn cookie_carrier(
    source: Option<&api::SessionCookie>,
    owner: &dyn Display,
    has_timeout: bool,
) -> Result<SessionCarrier, CarrierError> {
    let path = source.map_or_else(|| Arc::from("/"), |cookie| Arc::clone(&cookie.path));
    // RFC 6265 §4.1.1 and §5.2.4.
    if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b';') {
        let message =
            format!("the cookie path {path:?} must begin with / and have only visible ASCII other than ;");
        return Err(("cookie.path", message));
    }

    let name = match source.and_then(|cookie| cookie.name.as_ref()) {
        Some(name) => name.shared(),
        None => default_cookie_name(owner),
    };
    let permanent =
        has_timeout && source.is_some_and(|cookie| cookie.lifetime_type == CookieLifetime::Permanent);
    Ok(SessionCarrier::Cookie { name, path, permanent })
}

fn default_cookie_name(owner: &dyn Display) -> Arc<str> {
    format!("session-{:08x}", stable_hash(&owner.to_string())).into()
}

/// Hashes with FNV-1a. The standard library's hash may change between releases, and the names of cookies must not.
pub(crate) fn stable_hash(text: &str) -> u32 {
    const OFFSET_BASIS: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    text.bytes().fold(OFFSET_BASIS, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(PRIME))
}

/// Converts the settings of a session header. `Host`, hop-by-hop and framing headers are refused, because HTTP itself
/// needs their values.
fn header_carrier(source: Option<&api::SessionHeader>) -> Result<SessionCarrier, CarrierError> {
    let name = source.map_or(DEFAULT_HEADER, |header| header.name.as_str());
    match HeaderName::new(name) {
        Some(header) if !header.is_hop_by_hop_or_framing() && header.as_str() != "host" => {
            Ok(SessionCarrier::Header(header))
        }
        _ => Err(("header.name", format!("the header {name} cannot carry a session"))),
    }
}
