//! Limits on the size of route tables.
//!
//! In the Gateway API, a request that no route of its own hostname matches falls through to the routes of broader
//! hostnames, such as a wildcard. Envoy looks in only one virtual host, so each virtual host *inherits* copies of the
//! broader hostnames' matches. Those copies can make a table very large.
//!
//! A virtual host's routes are either a list, which Envoy searches linearly, or a *match tree*, which looks up the path.

/// Up to this many routes in a virtual host, Envoy's linear search is as fast as a match tree.
pub(crate) const MAX_LIST_ROUTES: usize = 32;

/// How many inherited matches a virtual host may copy beyond the number of its own.
pub(crate) const INHERITED_PER_HOST: usize = 8;

/// How many inherited matches a listener may copy in all. Beyond that, its hostnames start to share virtual hosts, which
/// saves the copies.
pub(crate) const INHERITED_PER_LISTENER: usize = 256;

/// How many matches one listener may copy into virtual hosts that cannot be match trees: about 20 MB of configuration.
pub const LIST_COPIES: usize = 100_000;

/// The most copies of one namespace's catch-all matches (such as `/(.*)`) on one hostname.
///
/// If several namespaces share a hostname, a catch-all is moved behind the other namespaces' matches. To keep its
/// precedence within its own namespace, it is copied before each later match of that namespace. Beyond this limit, those
/// later matches respond 500.
pub(crate) const CATCH_ALL_COPIES: usize = 4096;

/// The number of route tables that the TLS listeners of a port share. More tables make each update smaller but the
/// total configuration larger.
pub(crate) const TLS_TABLES: u8 = 16;

/// The most buckets of one local rate limit that has a bucket for each value (a `Distinct` selector), as in Envoy Gateway.
/// Beyond that, the least recently used bucket is dropped.
pub(crate) const DISTINCT_BUCKETS: u32 = 10_000;

/// The most attempts of a request whose retries alternate between primary and fallback backends. Its cluster lists a
/// member for each attempt.
pub(crate) const MAX_FAILOVER_ATTEMPTS: usize = 256;
