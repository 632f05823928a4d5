//! The fixed limits of the filters.

use std::time::Duration;

/// The token buckets that a local rate limit rule keeps for `Distinct` values, about 100 bytes each. It is the number that
/// Envoy Gateway configures. Beyond it, the fullest bucket is dropped.
pub(crate) const MAX_DISTINCT_BUCKETS: usize = 10_000;

/// The longest path or host that a regular expression rewrite may produce, in bytes. Backends accept no longer request line.
pub(crate) const MAX_REWRITE_BYTES: usize = 64 << 10;

/// The largest `application/grpc-web-text` request body, in bytes: the base64 of gRPC's default message limit of 4 MiB,
/// rounded up.
pub(crate) const MAX_GRPC_WEB_TEXT_BYTES: usize = 6 << 20;

/// How often a bandwidth limit releases a part of a body. It is the default `fill_interval` of Envoy's filter.
pub(crate) const BANDWIDTH_INTERVAL: Duration = Duration::from_millis(50);

/// How often a GeoIP database's file is checked for a new version, while requests use it.
pub(crate) const GEO_IP_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The largest GeoIP database, in bytes. It is held in memory.
pub(crate) const MAX_GEO_IP_BYTES: u64 = 1 << 30;
