//! What a listener keeps so that TLS sessions can resume: a ticket issuer, a session cache, both or neither.

use std::sync::Arc;

use portcullis_model::SessionResumption;
use rustls::server::{
    NoServerSessionStorage, ProducesTickets, ServerConfig, ServerSessionMemoryCache, StoresServerSessions,
};

/// The sessions in a listener's cache. The oldest is evicted first.
const CACHED_SESSIONS: usize = 4096;

/// Tickets need no memory per session, so they are the default.
const DEFAULT_KINDS: SessionResumption = SessionResumption { stateful: false, stateless: true };

/// A listener's resumption state, shared by all workers. By default nothing resumes.
#[derive(Clone, Default)]
pub(super) struct ResumptionState {
    tickets: Option<Arc<dyn ProducesTickets>>,
    cache: Option<Arc<dyn StoresServerSessions>>,
}

impl ResumptionState {
    pub(super) fn new(
        kinds: Option<SessionResumption>,
        new_issuer: impl FnOnce() -> Result<Arc<dyn ProducesTickets>, rustls::Error>,
    ) -> Result<ResumptionState, rustls::Error> {
        let SessionResumption { stateful, stateless } = kinds.unwrap_or(DEFAULT_KINDS);
        Ok(ResumptionState {
            tickets: stateless.then(new_issuer).transpose()?,
            cache: stateful.then(|| ServerSessionMemoryCache::new(CACHED_SESSIONS) as _),
        })
    }

    pub(super) fn install(&self, config: &mut ServerConfig) {
        config.session_storage = self.cache.clone().unwrap_or_else(|| Arc::new(NoServerSessionStorage {}));
        match &self.tickets {
            Some(issuer) => config.ticketer = Arc::clone(issuer),
            None if self.cache.is_none() => config.send_tls13_tickets = 0,
            None => {}
        }
    }
}
