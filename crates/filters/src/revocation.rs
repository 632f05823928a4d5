//! Whether the password or key of a request that is still open has been revoked.
//!
//! A request such as a WebSocket can outlive the configuration that admitted it. When the configuration changes, the
//! proxy asks here whether the request's credential is still listed.

use portcullis_http1::RequestHead;
use portcullis_model::Filter;

use crate::{api_key_auth, basic_auth};

/// Whether the filter `new` still lists the user or key with which `request` passed the filter `old`.
///
/// The request may no longer show which credential it used, for example because the filter removed it. Then every user
/// or key of `old` must still be in `new`. True for filters that have no list of users or keys.
#[must_use]
pub fn keeps_credential(request: &RequestHead, old: &Filter, new: &Filter) -> bool {
    match (old, new) {
        _ if old == new => true,
        (Filter::BasicAuth(old), Filter::BasicAuth(new)) => {
            let login = basic_auth::login(request).ok();

            // The users that the request may have logged in as: the one that it names, or else all.
            let mut candidates = old.users.iter().filter(|user| {
                login.as_ref().is_none_or(|login| login.user == user.name.expose().as_bytes())
            });
            candidates.all(|user| new.users.contains(user))
        }
        (Filter::ApiKeyAuth(old), Filter::ApiKeyAuth(new)) => {
            let sent_key = old.sources.iter().find_map(|source| api_key_auth::read(request, source));

            // The keys that the request may have used: the one that it carries, or else all.
            let mut candidates = old.keys.iter().filter(|entry| {
                sent_key.as_ref().is_none_or(|sent_key| **sent_key == *entry.key.expose().as_bytes())
            });
            candidates.all(|entry| new.keys.iter().any(|kept| kept.key == entry.key))
        }
        _ => true,
    }
}
