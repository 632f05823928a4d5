//! Session persistence (GEP-1619): a token in a cookie or header names the endpoint of a client's requests.
//!
//! The token is encrypted and authenticated, so it reveals no address and a client cannot extend its lifetime.
//!
//! The token does not choose the backend: the rule's weights still do that. It chooses the endpoint within that backend. So
//! it has an entry for each of the last few backends that the client has used.

use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use portcullis_http1::{Fields, ResponseHead};
use portcullis_model::{SessionCarrier, SessionPersistence};
use portcullis_routing::Scheme;

use super::ConnectionContext;
use crate::clock::millis;
use crate::options::SessionKey;
use crate::upstream::{Cluster, Target, cookie_values};

/// The most backends that a token remembers an endpoint for.
const MAX_ENTRIES: usize = 4;
/// The most tokens of a request that are tried. A browser may send several cookies of one name, set for different paths.
const MAX_TOKENS: usize = 4;

/// The session that a request presented.
pub(super) struct Session<'r> {
    config: &'r SessionPersistence,
    /// The session's endpoint in each backend, newest first and without expired ones.
    entries: Vec<SessionEntry>,
    /// Whether the token was encrypted with a previous key, and is to be replaced.
    needs_renewal: bool,
}

/// The endpoint of a session in one backend.
#[derive(Clone, Copy)]
struct SessionEntry {
    /// The hash that identifies the backend.
    backend: u64,
    /// The hash of the endpoint's address.
    endpoint: u64,
    /// When the session began, in milliseconds since the Unix epoch.
    started: u64,
}

impl<'r> Session<'r> {
    /// Reads the session from a request's headers. A missing, invalid or expired token gives an empty session.
    pub(super) fn read(config: &'r SessionPersistence, headers: &Fields, keys: &[SessionKey]) -> Session<'r> {
        let name = name(config);
        let tokens: Vec<&[u8]> = match config.carrier {
            SessionCarrier::Cookie { .. } => cookie_values(headers, name).take(MAX_TOKENS).collect(),
            SessionCarrier::Header(_) => headers.get_all(name.as_bytes()).take(MAX_TOKENS).collect(),
        };
        let DecryptedToken { plaintext, has_old_key } =
            tokens.into_iter().find_map(|token| decrypt(token, name, keys)).unwrap_or_default();

        // The plaintext is three big-endian `u64`s per entry.
        let (word_bytes, _) = plaintext.as_chunks();
        let words: Vec<u64> = word_bytes.iter().map(|bytes| u64::from_be_bytes(*bytes)).collect();
        let (triples, _) = words.as_chunks();
        let entries = triples
            .iter()
            .map(|&[backend, endpoint, started]| SessionEntry { backend, endpoint, started })
            .filter(|entry| entry.time_left(config) != Some(Duration::ZERO))
            .collect();
        Session { config, entries, needs_renewal: has_old_key }
    }

    /// The [address hash](Target::address_hash) of the session's endpoint in this cluster.
    pub(super) fn endpoint_in(&self, cluster: &Cluster) -> Option<u64> {
        self.entry_of(cluster.backend_hash()).map(|entry| entry.endpoint)
    }

    fn entry_of(&self, backend: u64) -> Option<SessionEntry> {
        self.entries.iter().find(|entry| entry.backend == backend).copied()
    }

    /// Gives the client a token for the endpoint that responded. Does nothing if its token already names that endpoint and
    /// was encrypted with the current key.
    pub(super) fn write(
        &self,
        ctx: &ConnectionContext<'_>,
        cluster: &Cluster,
        target: &Target,
        response: &mut ResponseHead,
    ) {
        let backend = cluster.backend_hash();
        let endpoint = target.address_hash();
        let entry = match self.entry_of(backend).filter(|entry| entry.endpoint == endpoint) {
            Some(_) if !self.needs_renewal => return,
            Some(entry) => entry,
            None => SessionEntry { backend, endpoint, started: unix_millis() },
        };

        // The new entry comes first, and displaces the oldest if there are too many.
        let others = self.entries.iter().filter(|other| other.backend != backend);
        let entries = [&entry].into_iter().chain(others).take(MAX_ENTRIES);
        let words = entries.flat_map(|entry| [entry.backend, entry.endpoint, entry.started]);
        let plaintext = words.flat_map(u64::to_be_bytes).collect();

        let keys = ctx.worker.shared.session_keys.load();
        let Some(token) = keys.first().and_then(|key| key.seal(name(self.config), plaintext)) else { return };
        let token = URL_SAFE_NO_PAD.encode(token);

        match &self.config.carrier {
            SessionCarrier::Header(name) => response.fields.set(name.as_str().as_bytes(), token.as_bytes()),
            SessionCarrier::Cookie { name, path, permanent } => {
                // Only a permanent cookie outlives the browser's session.
                let time_left = if *permanent { entry.time_left(self.config) } else { None };
                let max_age = time_left.map(|left| format!("; Max-Age={}", millis(left).div_ceil(1000)));
                let secure = if ctx.client.scheme == Scheme::Https { "; Secure" } else { "" };
                let cookie = format!(
                    "{name}=\"{token}\"{}; Path={path}; HttpOnly{secure}",
                    max_age.unwrap_or_default()
                );
                // The name and path come from the configuration. A line break in them would inject another header.
                if !cookie.contains(char::is_control) {
                    response.fields.push(b"set-cookie", cookie.as_bytes());
                }
            }
        }
    }
}

impl SessionEntry {
    /// How long the entry is still valid; zero if it has expired. `None` if sessions have no absolute timeout.
    fn time_left(&self, config: &SessionPersistence) -> Option<Duration> {
        let timeout = config.absolute_timeout.filter(|timeout| !timeout.is_zero())?;
        let age = Duration::from_millis(unix_millis().saturating_sub(self.started));
        Some(timeout.saturating_sub(age))
    }
}

#[derive(Default)]
struct DecryptedToken {
    plaintext: Vec<u8>,
    has_old_key: bool,
}

/// Decrypts a token with the first key that fits. The first of `keys` is the current one, and the others are old.
fn decrypt(token: &[u8], name: &str, keys: &[SessionKey]) -> Option<DecryptedToken> {
    let ciphertext = URL_SAFE_NO_PAD.decode(token).ok()?;
    for (index, key) in keys.iter().enumerate() {
        if let Some(plaintext) = key.open(name, &ciphertext) {
            return Some(DecryptedToken { plaintext, has_old_key: index > 0 });
        }
    }
    None
}

/// The name of the cookie or header that carries the token.
fn name(config: &SessionPersistence) -> &str {
    match &config.carrier {
        SessionCarrier::Cookie { name, .. } => name,
        SessionCarrier::Header(name) => name.as_str(),
    }
}

/// The current time in milliseconds since the Unix epoch. Tokens use wall-clock time, because other proxies read them.
fn unix_millis() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, millis)
}
