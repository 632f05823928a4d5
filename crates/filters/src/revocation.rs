//! Whether the password or key of a request that is still open has been revoked.

use portcullis_http1::RequestHead;
use portcullis_model::Filter;

use crate::{api_key_auth, basic_auth};

/// Whether the filter `new` still has the user or key with which `request` passed `old`. If the request does not tell
/// which that was, all of them must still be there. True for filters that have no list of users or keys.
#[must_use]
pub fn keeps_credential(request: &RequestHead, old: &Filter, new: &Filter) -> bool {
    match (old, new) {
        _ if old == new => true,
        (Filter::BasicAuth(old), Filter::BasicAuth(new)) => {
            let login = basic_auth::login(request).ok();
            let mut candidates = old.users.iter().filter(|user| {
                login.as_ref().is_none_or(|login| login.user == user.name.expose().as_bytes())
            });
            candidates.all(|user| new.users.contains(user))
        }
        (Filter::ApiKeyAuth(old), Filter::ApiKeyAuth(new)) => {
            let sent = old.sources.iter().find_map(|source| api_key_auth::read(request, source));
            let mut candidates = old
                .keys
                .iter()
                .filter(|entry| sent.as_ref().is_none_or(|sent| **sent == *entry.key.expose().as_bytes()));
            candidates.all(|entry| new.keys.iter().any(|kept| kept.key == entry.key))
        }
        _ => true,
    }
}
