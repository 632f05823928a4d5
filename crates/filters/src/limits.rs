//! The fixed limits of the filters.

use std::time::Duration;

/// The most token buckets that a local rate limit rule keeps for `Distinct` values, about 100 bytes each. It is the
/// number that Envoy Gateway configures. When another is needed, the bucket with the most tokens left is dropped.
pub(crate) const MAX_DISTINCT_BUCKETS: usize = 10_000;

/// The `Distinct` buckets that all rules of a namespace may have together. Beyond this number, a rule may add buckets only while it
/// has less than an equal share of it.
pub const NAMESPACE_BUCKETS: usize = 500_000;

/// The longest path or host that a regular expression rewrite may produce, in bytes. Backends accept no longer request line.
pub(crate) const MAX_REWRITE_BYTES: usize = 64 << 10;

/// The largest `application/grpc-web-text` request body, in bytes: the base64 of gRPC's default message limit of 4 MiB,
/// rounded up.
pub(crate) const MAX_GRPC_WEB_TEXT_BYTES: usize = 6 << 20;

/// Parts of a response body that have already arrived are joined into one batch, up to this many bytes, for compression or
/// an endpoint picker. Compressing that much keeps a worker busy for about a millisecond.
pub(crate) const RESPONSE_BATCH_BYTES: usize = 64 << 10;

/// The most bytes that are compressed before other requests may run. It is a whole batch, plus the one read by which a batch can
/// exceed its size.
pub(crate) const MAX_COMPRESSION_STEP_BYTES: usize = RESPONSE_BATCH_BYTES + (16 << 10);

/// The memory that a namespace must have left for a Lua script to be loaded, in bytes. The sandbox needs a part of it.
pub(crate) const MIN_SCRIPT_BYTES: usize = 1 << 20;

/// A Lua script is suspended after this many calls in a row have exceeded a limit. A call that succeeds resets the count, so one
/// client with an unusual request cannot get a script suspended that works for others.
pub(crate) const SCRIPT_VIOLATIONS: u32 = 3;

/// The first suspension of a Lua script. It doubles each time that the script exceeds a limit again.
pub(crate) const SCRIPT_SUSPENSION: Duration = Duration::from_secs(10);

/// The longest suspension of a Lua script.
pub(crate) const MAX_SCRIPT_SUSPENSION: Duration = Duration::from_secs(300);

/// The encoders of each coding that a worker keeps for later responses: 0.4 MB each for gzip, up to 1.3 MB for Zstandard.
/// Most responses need one only for a moment.
pub(crate) const MAX_IDLE_ENCODERS: usize = 2;

/// How often a bandwidth limit releases a part of a body. It is the default `fill_interval` of Envoy's filter.
pub(crate) const BANDWIDTH_INTERVAL: Duration = Duration::from_millis(50);

/// How often a GeoIP database's file is checked for a new version, while requests use it.
pub(crate) const GEO_IP_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The largest GeoIP database, in bytes. It is held in memory.
pub(crate) const MAX_GEO_IP_BYTES: u64 = 1 << 30;

/// The largest message of an external processor is twice the buffer limit, but at least this many bytes. It is gRPC's
/// default.
pub(crate) const MIN_PROCESSOR_MESSAGE_LIMIT: usize = 4 << 20;

/// The bytes of an external processor's message besides its body. It has room for the most metadata, and for headers.
pub const MAX_PROCESSOR_FIELD_BYTES: usize = 384 << 10;

/// The bytes of a full-duplex body that may wait for their recipient before no more is read from the processor.
pub(crate) const PROCESSOR_BACKLOG_BYTES: usize = 64 << 10;

/// The encoded size of the dynamic metadata that an external processor may write for one request, in bytes.
pub(crate) const MAX_PROCESSOR_METADATA_BYTES: usize = 256 << 10;

/// The headers that one message of an external processor may set or remove. Each change scans all headers.
pub(crate) const MAX_HEADER_MUTATIONS: usize = 1000;

/// A body in `Streamed` mode whose Content-Length is at most this is sent in one message, while its head waits.
pub(crate) const SMALL_STREAMED_BODY_BYTES: usize = 16 << 10;

/// How long a full-duplex processor may be silent once it has been sent everything. It is the default
/// `stream_idle_timeout` of Envoy.
pub(crate) const DUPLEX_TIMEOUT: Duration = Duration::from_secs(300);

/// The largest message with a part of a full-duplex body, in bytes. A gRPC server accepts 4 MiB by default.
pub(crate) const MAX_DUPLEX_CHUNK_BYTES: usize = 1 << 20;

/// The most bytes of a body that are kept in a copy, so that the request can go on if its endpoint picker fails.
pub(crate) const MAX_PICKER_COPY_BYTES: usize = 16 << 20;

/// The bytes of an OIDC token in one cookie. Browsers allow 4,096 for the name and the value (RFC 6265 §6.1).
pub(crate) const COOKIE_PART_BYTES: usize = 3800;

/// The longest OIDC token, in bytes.
pub(crate) const MAX_OIDC_TOKEN_BYTES: usize = 16 << 10;

/// The most cookies that one OIDC token is split over. They hold the longest one, encrypted and in base64.
pub(crate) const MAX_COOKIE_PARTS: usize = 6;

/// The longest realm of a Basic or Bearer challenge, in bytes before escaping. A Bearer challenge has the request's URL as
/// its realm.
pub(crate) const MAX_REALM_BYTES: usize = 512;

/// The verified signatures of JSON Web Tokens that a proxy remembers, 40 bytes each. They are allocated when a rule
/// first needs them.
pub(crate) const SIGNATURE_CACHE_ENTRIES: usize = 1 << 15;

/// The memory of the accepted JSON Web Tokens that a worker keeps with their claims, in bytes. A typical one takes 2 KB.
pub(crate) const TOKEN_CACHE_BYTES: usize = 8 << 20;

/// The memory that one cached JSON Web Token may take, in bytes. A larger token is parsed for every request.
pub(crate) const MAX_CACHED_TOKEN_BYTES: usize = 64 << 10;

/// The bytes of all the claims of a token that are copied to headers. A provider may list a claim any number of times.
pub const MAX_CLAIM_HEADER_BYTES: usize = 128 << 10;

/// The largest remote key set, in bytes. Those of large providers have some 15 KiB.
pub(crate) const MAX_JWKS_BYTES: usize = 1 << 20;

/// How long a request waits for a fetch of a key set that may have its token's key.
pub(crate) const JWKS_WAIT: Duration = Duration::from_secs(3);

/// The verifications of slow password hashes that a proxy runs at once. Each keeps a core busy for up to about a second.
pub(crate) const MAX_HASHING_THREADS: usize = 2;

/// The requests that may wait for the verification of a slow password hash, for each htpasswd file. Further ones get
/// 503. It is more than a browser sends at once.
pub(crate) const MAX_HASHING_QUEUE: usize = 256;

/// The longest password that MD5-crypt and SHA-crypt verify, in bytes, because their time grows with its length.
/// `htpasswd` has the same limit.
pub(crate) const MAX_CRYPT_PASSWORD_BYTES: usize = 256;

/// How many unfinished OIDC logins a browser keeps cookies for, per policy. Requests that are not page navigations
/// share one additional slot. The number is limited because each login has two cookies, and Chromium keeps only 180 for
/// all hosts of a domain.
pub(crate) const LOGIN_SLOTS: u8 = 16;

/// After an OIDC refresh, requests may still arrive with the old refresh token. For this many seconds they get the same new tokens.
/// The time counts from the first response that gave the browser the new cookies.
pub(crate) const REFRESH_REUSE_SECONDS: u64 = 10;

/// Applies instead of `REFRESH_REUSE_SECONDS` as long as no response has given the browser the new cookies, for example during a long
/// poll. It counts from the refresh.
pub(crate) const UNSENT_REFRESH_REUSE_SECONDS: u64 = 3600;

/// The token refreshes of a namespace whose results are kept for reuse. Each has up to three tokens.
pub(crate) const MAX_RECENT_REFRESHES: usize = 256;

/// The longest value of a variable in a snippet, in bytes. nginx accepts a request line or a header of half that.
pub(crate) const MAX_VARIABLE_BYTES: usize = 16 << 10;

/// How often the directives of a path may run for one request, as in nginx.
pub(crate) const MAX_REWRITE_CYCLES: usize = 10;

/// About the most bytes that `sub_filter` reads or writes in one turn of its namespace.
pub(crate) const MAX_REWRITE_STEP_BYTES: usize = 16 << 10;
