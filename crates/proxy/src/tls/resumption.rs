//! What a listener keeps so that TLS sessions can resume: a ticket issuer, a session cache, both or neither.
//!
//! With *stateless* resumption, the client keeps the session in an encrypted ticket. With *stateful* resumption, we keep it
//! in a cache.

use std::sync::Arc;

use portcullis_model::SessionResumption;
use rustls::server::{
    NoServerSessionStorage, ProducesTickets, ServerConfig, ServerSessionMemoryCache, StoresServerSessions,
};

/// The sessions in a listener's cache. The oldest is evicted first.
const CACHED_SESSIONS: usize = 4096;

/// Tickets need no memory per session, so they are the default.
const DEFAULT_KINDS: SessionResumption = SessionResumption { stateful: false, stateless: true };

/// A listener's resumption state, shared by all workers. With the default value, no session resumes.
#[derive(Clone, Default)]
pub(super) struct ResumptionState {
    tickets: Option<Arc<dyn ProducesTickets>>,
    cache: Option<Arc<dyn StoresServerSessions>>,
}

impl ResumptionState {
    /// The state for these kinds of resumption, or for tickets alone if `kinds` is `None`. `new_issuer` is only called
    /// if tickets are wanted.
    pub(super) fn new(
        kinds: Option<SessionResumption>,
        new_issuer: impl FnOnce() -> Result<Arc<dyn ProducesTickets>, rustls::Error>,
    ) -> Result<ResumptionState, rustls::Error> {
        let SessionResumption { stateful, stateless } = kinds.unwrap_or(DEFAULT_KINDS);
        let tickets = if stateless { Some(new_issuer()?) } else { None };
        let cache = if stateful { Some(ServerSessionMemoryCache::new(CACHED_SESSIONS) as _) } else { None };
        Ok(ResumptionState { tickets, cache })
    }

    /// Makes a rustls configuration use this state.
    pub(super) fn install(&self, config: &mut ServerConfig) {
        config.session_storage = self.cache.clone().unwrap_or_else(|| Arc::new(NoServerSessionStorage {}));
        match &self.tickets {
            Some(issuer) => config.ticketer = Arc::clone(issuer),
            None if self.cache.is_none() => config.send_tls13_tickets = 0,
            // With only a cache, TLS 1.3 still sends tickets. Each is then just the lookup key of a session in that cache.
            None => {}
        }
    }
}
