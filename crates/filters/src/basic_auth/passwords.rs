//! Verifies passwords against the hashes of an htpasswd file.
//!
//! All hashes except SHA-1 are slow by design, and anyone can make the proxy compute one by sending a password. So they are
//! computed on blocking threads, not on the workers: one at a time for each file, and only a few at once in all. An attacker who
//! guesses passwords for one file then delays the logins for another file by one verification at most.
//!
//! Accepted passwords are cached, so their users are not delayed at all.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_model::{BasicAuthentication, PasswordHash, Reason, SecretText};
use sha_crypt::{PasswordVerifier as _, ShaCrypt};
use tokio::sync::Semaphore;

use super::{Login, md5_crypt};
use crate::filter::Stop;
use crate::host::Host;
use crate::limits::{MAX_CRYPT_PASSWORD_BYTES, MAX_HASHING_QUEUE, MAX_HASHING_THREADS};
use crate::state::{SharedState, StateKey, StateRegistry};

const OVERFLOW: Stop = Stop::Error { status: 503, reason: Reason::BasicAuthOverflow };

/// The users of one file.
#[derive(Debug)]
pub(super) struct Passwords {
    file: Arc<SharedState<PasswordFile>>,
    threads: Arc<SharedState<HashingThreads>>,
}

/// The key under which the state registry keeps the state of a file, which all its rules share. Any change of the file
/// makes a new key, and so empties the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PasswordFile(Arc<BasicAuthentication>);

impl Hash for PasswordFile {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.secret.hash(state);
    }
}

impl StateKey for PasswordFile {
    type State = FileState;
}

struct FileState {
    /// For each user, the [`fingerprint`] of the password that has been accepted.
    verified: Box<[OnceLock<Digest>]>,
    /// Limits how many requests may wait for `turn`, or hold it. Further ones get 503.
    queue: Semaphore,
    /// Has one permit, so that only one hash of this file is computed at a time.
    turn: Arc<Semaphore>,
}

/// The key under which the state registry keeps the whole proxy's permits to compute a slow hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HashingThreads;

impl StateKey for HashingThreads {
    type State = Arc<Semaphore>;
}

impl Passwords {
    pub(super) fn new(config: &Arc<BasicAuthentication>, registry: &StateRegistry) -> Passwords {
        let state = || FileState {
            verified: config.users.iter().map(|_| OnceLock::new()).collect(),
            queue: Semaphore::new(MAX_HASHING_QUEUE),
            turn: Arc::new(Semaphore::new(1)),
        };
        Passwords {
            file: registry.get_or_insert(PasswordFile(Arc::clone(config)), state),
            threads: registry.get_or_insert(HashingThreads, || Arc::new(Semaphore::new(MAX_HASHING_THREADS))),
        }
    }

    /// Whether the user exists and has this password.
    pub(super) async fn verify(&self, host: &mut impl Host, login: &Login) -> Result<bool, Stop> {
        let users = &self.file.key().0.users;
        let index = users.binary_search_by(|user| user.name.expose().as_bytes().cmp(&login.user)).ok();

        // For an unknown user, check the password against the first user's hash and discard the result. That takes as
        // long as a wrong password of a real user, so the response time does not reveal which users exist.
        let Some(user) = users.get(index.unwrap_or(0)) else { return Ok(false) };
        let matches = match &user.hash {
            PasswordHash::Sha1(_) => password_matches(&login.password, &user.hash),
            PasswordHash::Bcrypt(text) | PasswordHash::Md5Crypt(text) | PasswordHash::ShaCrypt(text) => {
                let cache = index.and_then(|index| self.file.verified.get(index));
                let password_fingerprint = fingerprint(text, &login.password);
                // Boxed, so that other filters do not pay for the size of this future.
                Box::pin(self.verify_slowly(host, &user.hash, &login.password, password_fingerprint, cache))
                    .await?
            }
        };
        Ok(matches && index.is_some())
    }

    /// Verifies a password against a slow hash. `cache` is the user's slot for the fingerprint of an accepted password.
    /// An unknown user has none.
    async fn verify_slowly(
        &self,
        host: &mut impl Host,
        hash: &PasswordHash,
        password: &[u8],
        password_fingerprint: Digest,
        cache: Option<&OnceLock<Digest>>,
    ) -> Result<bool, Stop> {
        let is_cached = || {
            let cached = cache.and_then(OnceLock::get);
            cached.is_some_and(|cached| {
                verify_slices_are_equal(cached.as_ref(), password_fingerprint.as_ref()).is_ok()
            })
        };
        if is_cached() {
            return Ok(true);
        }

        let _queue_place = self.file.queue.try_acquire().map_err(|_| OVERFLOW)?;
        let turn = host.wait_for(Arc::clone(&self.file.turn).acquire_owned()).await?;
        // A browser sends many requests at once. While this one waited, an earlier one may have had the same password verified.
        if is_cached() {
            return Ok(true);
        }
        let thread = host.wait_for(Arc::clone(&**self.threads).acquire_owned()).await?;

        // The closure owns the permits. If the client disconnects, the hashing goes on, and must keep them until it is done.
        let hash = hash.clone();
        let password = password.to_vec();
        let work = move || (password_matches(&password, &hash), turn, thread);
        let (matches, _turn, _thread) = host.run_blocking(work).await?;

        if matches && let Some(cache) = cache {
            cache.get_or_init(|| password_fingerprint);
        }
        Ok(matches)
    }
}

/// Whether `hash` is the hash of this password. It blocks for as long as the hash takes.
fn password_matches(password: &[u8], hash: &PasswordHash) -> bool {
    match hash {
        PasswordHash::Sha1(hash) => {
            let actual = BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, password));
            verify_slices_are_equal(actual.as_bytes(), hash.expose().as_bytes()).is_ok()
        }
        PasswordHash::Bcrypt(hash) => bcrypt::verify(password, hash.expose()).unwrap_or(false),
        // The time of MD5-crypt and SHA-crypt grows with the password's length, so a very long password is refused outright.
        _ if password.len() > MAX_CRYPT_PASSWORD_BYTES => false,
        PasswordHash::Md5Crypt(hash) => md5_crypt::verify(password, hash.expose()),
        PasswordHash::ShaCrypt(hash) => ShaCrypt::default().verify_password(password, hash.expose()).is_ok(),
    }
}

/// What the cache keeps in place of a password: a fast digest, salted with the user's hash.
fn fingerprint(hash: &SecretText, password: &[u8]) -> Digest {
    digest(&SHA256, &[hash.expose().as_bytes(), password].concat())
}
