//! Limits on the size of route tables.

/// Up to this many routes in a virtual host, Envoy's linear search is as fast as a match tree.
pub(crate) const MAX_LIST_ROUTES: usize = 32;

/// Matches inherited from broader hostnames that a virtual host may copy beyond the number of its own.
pub(crate) const INHERITED_PER_HOST: usize = 8;

/// Inherited matches that a listener may copy before its hostnames start to share virtual hosts.
pub(crate) const INHERITED_PER_LISTENER: usize = 256;

/// Matches that one listener may copy into virtual hosts that cannot be match trees: about 20 MB of configuration.
pub const LIST_COPIES: usize = 100_000;

/// Pairs of a catch-all and a later match of its namespace, on a hostname that another namespace uses too. Each may need a
/// route. The namespace's further matches respond 500.
pub(crate) const CATCH_ALL_COPIES: usize = 4096;

/// The number of route tables that the TLS listeners of a port share. More tables make each update smaller but the
/// total configuration larger.
pub(crate) const TLS_TABLES: u8 = 16;

/// The buckets of one local rate limit with a `Distinct` selector, as in Envoy Gateway. Beyond that, the least recently used
/// is dropped.
pub(crate) const DISTINCT_BUCKETS: u32 = 10_000;

/// The attempts of a request whose retries alternate between primary and fallback backends. Its cluster lists each of them.
pub(crate) const MAX_FAILOVER_ATTEMPTS: usize = 256;
