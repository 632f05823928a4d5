//! Session persistence (GEP-1619): a token in a cookie or header names the endpoint of a client's requests.
//!
//! The token is encrypted and authenticated, so it shows no address and a client cannot extend it. It picks an endpoint
//! within the backend that the weights chose, and remembers one for each of a few backends.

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
/// The most tokens of a request that are decrypted. Cookies of one name may exist for several paths.
const MAX_TOKENS: usize = 4;

/// The session that a request presented.
pub(super) struct Session<'r> {
    config: &'r SessionPersistence,
    /// Newest first, without expired ones.
    entries: Vec<SessionEntry>,
    /// The token has a previous key, and is to be replaced.
    needs_renewal: bool,
}

/// The endpoint of a session in one backend.
#[derive(Clone, Copy)]
struct SessionEntry {
    backend: u64,
    endpoint: u64,
    /// Milliseconds since the Unix epoch.
    started: u64,
}

impl<'r> Session<'r> {
    /// A missing, invalid or expired token is an empty session.
    pub(super) fn read(config: &'r SessionPersistence, headers: &Fields, keys: &[SessionKey]) -> Session<'r> {
        let name = name(config);
        let tokens: Vec<&[u8]> = match config.carrier {
            SessionCarrier::Cookie { .. } => cookie_values(headers, name).take(MAX_TOKENS).collect(),
            SessionCarrier::Header(_) => headers.get_all(name.as_bytes()).take(MAX_TOKENS).collect(),
        };
        // The first token that a key decrypts, and whether that key is an old one. The current key comes first.
        let opened = tokens.into_iter().find_map(|token| {
            let token = URL_SAFE_NO_PAD.decode(token).ok()?;
            keys.iter().enumerate().find_map(|(age, key)| Some((age > 0, key.open(name, &token)?)))
        });
        // The plaintext is three big-endian `u64`s per entry.
        let (needs_renewal, plaintext) = opened.unwrap_or_default();
        let words = plaintext.as_chunks().0.iter().map(|word| u64::from_be_bytes(*word)).collect::<Vec<_>>();
        let entries = words.as_chunks().0.iter().map(|&[backend, endpoint, started]| SessionEntry {
            backend,
            endpoint,
            started,
        });
        let entries =
            entries.filter(|entry| entry.time_left(config).is_none_or(|left| !left.is_zero())).collect();
        Session { config, entries, needs_renewal }
    }

    /// The [address hash](Target::address_hash) of the session's endpoint in this cluster.
    pub(super) fn endpoint_in(&self, cluster: &Cluster) -> Option<u64> {
        self.entry_of(cluster.backend_hash()).map(|entry| entry.endpoint)
    }

    fn entry_of(&self, backend: u64) -> Option<SessionEntry> {
        self.entries.iter().find(|entry| entry.backend == backend).copied()
    }

    /// Gives the client a token for the endpoint that responded, unless it has one.
    pub(super) fn write(
        &self,
        ctx: &ConnectionContext<'_>,
        cluster: &Cluster,
        target: &Target,
        response: &mut ResponseHead,
    ) {
        let (backend, endpoint) = (cluster.backend_hash(), target.address_hash());
        let entry = match self.entry_of(backend).filter(|entry| entry.endpoint == endpoint) {
            Some(_) if !self.needs_renewal => return,
            Some(entry) => entry,
            None => SessionEntry { backend, endpoint, started: unix_millis() },
        };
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
                let time_left = entry.time_left(self.config).filter(|_| *permanent);
                let max_age = time_left.map(|left| format!("; Max-Age={}", millis(left).div_ceil(1000)));
                let secure = if ctx.client.scheme == Scheme::Https { "; Secure" } else { "" };
                let cookie = format!(
                    "{name}=\"{token}\"{}; Path={path}; HttpOnly{secure}",
                    max_age.unwrap_or_default()
                );
                // A line break in a setting would start another header.
                if !cookie.contains(char::is_control) {
                    response.fields.push(b"set-cookie", cookie.as_bytes());
                }
            }
        }
    }
}

impl SessionEntry {
    /// `None` if sessions have no absolute timeout.
    fn time_left(&self, config: &SessionPersistence) -> Option<Duration> {
        let age = Duration::from_millis(unix_millis().saturating_sub(self.started));
        config
            .absolute_timeout
            .filter(|timeout| !timeout.is_zero())
            .map(|timeout| timeout.saturating_sub(age))
    }
}

fn name(config: &SessionPersistence) -> &str {
    match &config.carrier {
        SessionCarrier::Cookie { name, .. } => name,
        SessionCarrier::Header(name) => name.as_str(),
    }
}

/// Wall-clock time, because other proxies read it.
fn unix_millis() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, millis)
}
