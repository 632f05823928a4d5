//! JWT key sets (JWKS) that are fetched from a URL in the background. The last good one stays in use until another replaces it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use portcullis_http1::{HeadError, HeadLimits, PseudoFields, RequestHead, Version};
use portcullis_model::{ClusterKey, KeySet, RemoteJwks};
use tokio::sync::{Notify, watch};

use super::verifier::{SharedCache, SignatureCache, Verifier};
use crate::background::{BackgroundFetch, FetchSettings};
use crate::chain::CompileError;
use crate::limits::MAX_JWKS_BYTES;
use crate::state::{SharedState, StateKey, StateRegistry};

/// The background job that fetches a key set again and again, on one schedule.
pub(super) struct JwksFetch {
    settings: FetchSettings,
    keys: Arc<SharedState<JwksAddress>>,
}

/// Identifies a [`JwksFetch`] in the registry of shared state. It includes the policy's namespace. Each namespace has
/// its own limit on running fetches, so with separate fetches, one namespace never waits behind another's.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FetchKey {
    remote: RemoteJwks,
    namespace: Arc<str>,
}

pub(super) type SharedFetch = Arc<SharedState<FetchKey>>;

impl StateKey for FetchKey {
    type State = JwksFetch;
}

/// Identifies a fetched key set in the registry of shared state. It leaves out the schedule and timeouts. So if someone
/// edits those while the key server is down, the keys that were already fetched are not lost.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct JwksAddress {
    cluster: ClusterKey,
    authority: Arc<str>,
    target: Arc<str>,
}

impl StateKey for JwksAddress {
    type State = RemoteKeys;
}

/// The keys that were last fetched from an address.
pub(super) struct RemoteKeys {
    state: watch::Sender<KeysState>,
    /// The id of the verifier in `state`, or 0. Requests with a cached token read only this, and take no lock.
    verifier_id: AtomicU64,
    /// Notified to have the next fetch start early.
    wanted: Notify,
    cache: SharedCache,
}

struct KeysState {
    verifier: Option<Arc<Verifier>>,
    /// Whether a fetch is under way that requests without a matching key should wait for. That is the very first fetch, or one
    /// that such a request has asked for.
    is_awaited: bool,
    /// When a request last asked for a fetch.
    requested_at: Option<Instant>,
}

/// The fetches for these settings, which all of a namespace's policies share.
pub(super) fn shared_fetch(
    remote: &RemoteJwks,
    namespace: &Arc<str>,
    registry: &StateRegistry,
) -> Result<SharedFetch, CompileError> {
    let RemoteJwks { cluster, authority, target, .. } = remote.clone();
    // The query is left out of the log, because it may hold a key.
    let description = format!("JWKS {authority}{}", target.split('?').next().unwrap_or_default());
    let settings = FetchSettings {
        description,
        head: request(remote).map_err(|_| CompileError::Url)?,
        timeout: remote.timeout,
        max_bytes: MAX_JWKS_BYTES,
        interval: remote.cache_duration,
        failure_interval: remote.failed_refetch_duration,
    };

    let cache = SignatureCache::shared(registry);
    let keys = registry.get_or_insert(JwksAddress { cluster, authority, target }, || RemoteKeys {
        state: watch::Sender::new(KeysState { verifier: None, is_awaited: true, requested_at: None }),
        verifier_id: AtomicU64::new(0),
        wanted: Notify::new(),
        cache,
    });

    let key = FetchKey { remote: remote.clone(), namespace: Arc::clone(namespace) };
    Ok(registry.get_or_insert(key, || JwksFetch { settings, keys }))
}

/// The request that fetches a key set.
fn request(remote: &RemoteJwks) -> Result<RequestHead, HeadError> {
    let pseudo = PseudoFields {
        method: b"GET",
        scheme: Some(b"http"),
        authority: Some(remote.authority.as_bytes()),
        path: Some(remote.target.as_bytes()),
    };
    let mut head = RequestHead::new();
    head.start_multiplexed(Version::Http11, pseudo)?;
    // Some providers' firewalls reject requests without a User-Agent.
    head.fields.push(b"user-agent", b"portcullis");

    let no_limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let is_bodiless = true;
    head.finish_multiplexed(no_limits, is_bodiless)?;
    Ok(head)
}

impl JwksFetch {
    pub(super) fn keys(&self) -> &RemoteKeys {
        &self.keys
    }
}

impl RemoteKeys {
    /// The verifier with the keys of the last good fetch. `None` until a fetch has succeeded.
    pub(super) fn verifier(&self) -> Option<Arc<Verifier>> {
        self.state.borrow().verifier.clone()
    }

    /// The id of the current [`verifier`](Self::verifier), or 0.
    pub(super) fn verifier_id(&self) -> u64 {
        self.verifier_id.load(Ordering::Acquire)
    }

    /// Asks for an early fetch because a token's key is unknown, and returns whether there is a fetch to wait for.
    ///
    /// Anyone can send such tokens, so early fetches are rate-limited. None is started while there are no keys at all, because
    /// failed fetches are being repeated anyway.
    pub(super) fn request_fetch(&self) -> bool {
        self.state.send_if_modified(|state| {
            let is_due = state.requested_at.is_none_or(|at| at.elapsed() >= RemoteJwks::UNKNOWN_KEY_INTERVAL);
            if is_due && state.verifier.is_some() {
                state.is_awaited = true;
                state.requested_at = Some(Instant::now());
                self.wanted.notify_one();
            }
            false // wakes nobody: waiting requests care only about the end of the fetch
        });
        self.state.borrow().is_awaited
    }

    /// Completes when the awaited fetch has ended.
    pub(super) async fn fetched(&self) {
        let _ = self.state.subscribe().wait_for(|state| !state.is_awaited).await; // `self` keeps the channel open
    }
}

impl BackgroundFetch for SharedState<FetchKey> {
    fn settings(&self) -> &FetchSettings {
        &self.settings
    }

    fn namespace(&self) -> &str {
        &self.key().namespace
    }

    fn wanted(&self) -> &Notify {
        &self.keys.wanted
    }

    fn on_success(&self, body: &[u8]) -> Result<(), String> {
        let keys = KeySet::parse(body).map_err(|error| error.to_string())?;
        self.keys.state.send_modify(|state| {
            state.is_awaited = false;
            // The verifier is replaced only if the keys have changed, so that cached tokens stay valid otherwise.
            if state.verifier.as_ref().is_none_or(|current| current.keys != keys) {
                let verifier = Verifier::new(keys, Arc::clone(&self.keys.cache));
                self.keys.verifier_id.store(verifier.id, Ordering::Release);
                state.verifier = Some(Arc::new(verifier));
            }
        });
        Ok(())
    }

    fn on_failure(&self) {
        self.keys.state.send_modify(|state| state.is_awaited = false);
    }
}
