//! The tokens that a worker has accepted, so that it neither parses nor verifies them again.
//!
//! An entry is found only for the same token text and the same [`CacheScope`]. The caller still checks on every use that the token
//! has not expired. Only verified tokens are inserted, so a client without credentials cannot evict any.

use std::cell::RefCell;
use std::hash::BuildHasher;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use foldhash::quality::RandomState;
use hashbrown::HashTable;

use super::accepted::AcceptedToken;
use super::error::TokenError;
use crate::limits::{MAX_CACHED_TOKEN_BYTES, TOKEN_CACHE_BYTES};

/// The time between two searches for expired tokens, in seconds.
const EXPIRY_INTERVAL: u64 = 10;

/// The age from which an entry is removed even if its token has not expired, in seconds. Otherwise the entries for a policy or key
/// set that no longer exists would stay.
const MAX_AGE: u64 = 300;

thread_local! {
    static CACHE: RefCell<TokenCache> = RefCell::default();
}

/// Identifies the settings and keys under which a token was accepted. Apart from the current time, nothing else decides whether a
/// token is accepted, or which of its claims are passed on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct CacheScope {
    /// The [`unique_id`] of the provider's settings.
    pub(super) settings: u64,
    /// The [`unique_id`] of the provider's key set.
    pub(super) keys: u64,
}

/// A number that is not 0, and that this process never gets again.
pub(super) fn unique_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The token with this text, if the worker has accepted it in a scope for which `applies` is true.
pub(super) fn find(text: &[u8], applies: impl Fn(CacheScope) -> bool) -> Option<Rc<AcceptedToken>> {
    CACHE.with_borrow(|cache| cache.find(text, applies))
}

/// Adds a token that is not cached in this scope. `now` is in seconds since the epoch.
pub(super) fn insert(text: &[u8], scope: CacheScope, token: Rc<AcceptedToken>, now: u64) {
    CACHE.with_borrow_mut(|cache| cache.insert(text, scope, token, now));
}

/// Removes the worker's expired and old tokens. `now` is in seconds since the epoch.
pub(super) fn remove_expired(now: u64) {
    CACHE.with_borrow_mut(|cache| cache.remove_expired(now));
}

#[derive(Default)]
struct TokenCache {
    entries: HashTable<CacheEntry>,
    hasher: RandomState,
    /// The sum of the entries' `bytes`.
    bytes: usize,
    /// A counter that is hashed to get a random bucket to evict.
    eviction_attempts: u64,
    /// When expired tokens were last removed, in seconds since the epoch.
    last_sweep: u64,
}

struct CacheEntry {
    text: Box<[u8]>,
    scope: CacheScope,
    token: Rc<AcceptedToken>,
    /// An estimate of the entry's memory.
    bytes: usize,
    /// When the entry was inserted, in seconds since the epoch.
    inserted: u64,
}

impl TokenCache {
    fn find(&self, text: &[u8], applies: impl Fn(CacheScope) -> bool) -> Option<Rc<AcceptedToken>> {
        // The texts are compared in constant time, because the entry may be another client's credential.
        let matches =
            |entry: &CacheEntry| applies(entry.scope) && verify_slices_are_equal(&entry.text, text).is_ok();
        self.entries.find(self.hasher.hash_one(text), matches).map(|entry| Rc::clone(&entry.token))
    }

    fn insert(&mut self, text: &[u8], scope: CacheScope, token: Rc<AcceptedToken>, now: u64) {
        // An entry is counted twice, because about half of a hash table's buckets are empty.
        let bytes = 2 * size_of::<CacheEntry>() + text.len() + token.estimated_bytes();
        if bytes > MAX_CACHED_TOKEN_BYTES {
            return;
        }
        // Evict at random. With LRU, if more tokens than fit were used in rotation, each would be evicted just before its next use,
        // and every lookup would miss.
        while self.bytes + bytes > TOKEN_CACHE_BYTES {
            self.evict_random();
        }

        self.bytes += bytes;
        let entry = CacheEntry { text: text.into(), scope, token, bytes, inserted: now };
        let hash = |entry: &CacheEntry| self.hasher.hash_one(&*entry.text);
        self.entries.insert_unique(hash(&entry), entry, hash);
    }

    /// Evicts the entry of a random bucket, unless that is empty.
    fn evict_random(&mut self) {
        self.eviction_attempts += 1;
        let bucket =
            self.hasher.hash_one(self.eviction_attempts) as usize % self.entries.num_buckets().max(1);
        if let Ok(entry) = self.entries.get_bucket_entry(bucket) {
            let (evicted, _) = entry.remove();
            self.bytes -= evicted.bytes;
        }
    }

    /// Removes expired and old entries, at most once in `EXPIRY_INTERVAL`.
    fn remove_expired(&mut self, now: u64) {
        // `abs_diff`, because the system clock can go back. A large step in either direction starts a search.
        if now.abs_diff(self.last_sweep) < EXPIRY_INTERVAL {
            return;
        }
        self.last_sweep = now;

        self.entries.retain(|entry| {
            let is_old = now.saturating_sub(entry.inserted) > MAX_AGE;
            !is_old && entry.token.validity.check(now) != Err(TokenError::Expired)
        });
        self.bytes = self.entries.iter().map(|entry| entry.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::jwt::base64url;
    use serde_json::{Value, json};

    use super::*;
    use crate::jwt::token::Token;

    const SCOPE: CacheScope = CacheScope { settings: 1, keys: 2 };

    /// Inserts a token with typical claims and a signature as long as one of RS256.
    fn insert(cache: &mut TokenCache, subject: &Value, expires: u64, now: u64) -> String {
        let claims = json!({
            "iss": "https://idp.example.com", "aud": "api", "user": subject, "iat": 1, "exp": expires,
            "scope": "read write",
        });
        let parts = [br#"{"alg":"RS256"}"#.to_vec(), claims.to_string().into_bytes(), vec![7; 256]];
        let text = parts.map(base64url).join(".");
        let token = AcceptedToken::new("idp", &[], Token::parse(text.as_bytes()).unwrap().claims);
        cache.insert(text.as_bytes(), SCOPE, Rc::new(token), now);
        text
    }

    fn fill(cache: &mut TokenCache, subjects: std::ops::Range<u32>, expires: u64, now: u64) {
        for subject in subjects {
            insert(cache, &json!(format!("user-{subject:05}")), expires, now);
        }
    }

    #[test]
    fn four_thousand_tokens_fit_and_more_stay_within_the_budget() {
        let mut cache = TokenCache::default();
        fill(&mut cache, 0..4_000, 2_000, 1_000);
        assert_eq!(cache.entries.len(), 4_000);

        let each = cache.bytes / 4_000;
        fill(&mut cache, 4_000..10_000, 2_000, 1_000);
        assert_eq!(cache.entries.len(), TOKEN_CACHE_BYTES / each);
        assert_eq!(cache.bytes, cache.entries.len() * each);
    }

    #[test]
    fn expired_tokens_are_removed_and_return_their_budget() {
        let mut cache = TokenCache::default();
        fill(&mut cache, 0..20, 1_010, 1_000);
        fill(&mut cache, 20..30, 9_000, 1_000);
        let each = cache.bytes / 30;

        cache.remove_expired(1_200);
        assert_eq!((cache.entries.len(), cache.bytes), (10, 10 * each));
    }

    #[test]
    fn old_entries_are_removed_although_their_tokens_are_valid() {
        let left = [300, 301].map(|age| {
            let mut cache = TokenCache::default();
            fill(&mut cache, 0..20, 9_000, 1_000);
            cache.remove_expired(1_000 + age);
            cache.entries.len()
        });
        assert_eq!(left, [20, 0]);
    }

    #[test]
    fn an_oversized_token_is_not_cached() {
        let mut cache = TokenCache::default();
        let small = insert(&mut cache, &json!("ann"), 2_000, 1_000);
        let large = insert(&mut cache, &json!("a".repeat(MAX_CACHED_TOKEN_BYTES / 2)), 2_000, 1_000);
        assert_eq!([small, large].map(|text| cache.find(text.as_bytes(), |_| true).is_some()), [true, false]);
    }

    #[test]
    fn no_token_holds_more_than_its_estimate() {
        let object = |members: u32| Value::from_iter((0..members).map(|number| (format!("{number:03}"), 0)));
        let lists = [json!(vec![0; 200]), json!(vec!["a"; 100]), json!(vec![object(1); 10])];
        for subject in [json!("ann"), object(12), object(20), object(60)].iter().chain(&lists) {
            let mut cache = TokenCache::default();
            let counted = allocation_counter::measure(|| {
                (2_000..2_100).for_each(|expires| drop(insert(&mut cache, subject, expires, 1_000)));
            });
            assert_eq!(cache.entries.len(), 100, "{subject}");
            let held = usize::try_from(counted.bytes_current).unwrap();
            assert!((held..2 * held).contains(&cache.bytes), "{} for {held}: {subject}", cache.bytes);
        }
    }
}
