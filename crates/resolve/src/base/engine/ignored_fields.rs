//! The fields of policies that an engine cannot honour. A policy that sets one gets a warning that names it.

use portcullis_api::Kind;

/// A field of a policy that has no effect on an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IgnoredField {
    /// The kind of the policy.
    pub kind: Kind,
    /// The field's path below `spec`. `[]` stands for every item of a list.
    pub path: &'static str,
    /// A value, as JSON, that gets no warning: either the engine behaves that way anyway, or it is the CRD's default, which is
    /// filled in even if the user has not set the field.
    pub except: Option<&'static str>,
    /// Why the engine cannot honour the field.
    pub reason: &'static str,
}

impl IgnoredField {
    const fn new(kind: Kind, path: &'static str, reason: &'static str) -> IgnoredField {
        IgnoredField { kind, path, except: None, reason }
    }

    /// Exempts one value of the field, given as JSON, from the warning.
    const fn except(self, value: &'static str) -> IgnoredField {
        IgnoredField { except: Some(value), ..self }
    }
}

const BACKEND_TRAFFIC: Kind = Kind::BackendTrafficPolicy;
const CLIENT_TRAFFIC: Kind = Kind::ClientTrafficPolicy;

const CLIENT_IDLE_PING: IgnoredField = IgnoredField::new(
    CLIENT_TRAFFIC,
    "http2.connectionKeepalive.idleInterval",
    "only connections to backends are checked before reuse",
);

const BACKEND_HTTP3: IgnoredField =
    IgnoredField::new(BACKEND_TRAFFIC, "http3", "backends are reached over TCP, with HTTP/1.1 or HTTP/2");

const NO_CHUNK_SIZE: &str = "the native proxy sizes its output by the input";
const FIXED_IN_GZIP: &str = "the native proxy's gzip library has no such setting";

/// The fields that the native proxy ignores.
pub(crate) const IGNORED_BY_NATIVE: &[IgnoredField] = &[
    IgnoredField::new(
        BACKEND_TRAFFIC,
        "loadBalancer.dynamicModule",
        "dynamic modules are plugins of Envoy, so the native proxy uses round robin",
    ),
    IgnoredField::new(
        BACKEND_TRAFFIC,
        "loadBalancer.consistentHash.tableSize",
        "the native proxy uses rendezvous hashing, which has no table",
    )
    .except("65537"),
    IgnoredField::new(BACKEND_TRAFFIC, "compression[].brotli.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compression[].gzip.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compression[].zstd.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compression[].gzip.compressionStrategy", FIXED_IN_GZIP)
        .except("\"Default\""),
    IgnoredField::new(BACKEND_TRAFFIC, "compression[].gzip.memoryLevel", FIXED_IN_GZIP),
    IgnoredField::new(BACKEND_TRAFFIC, "compressor[].brotli.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compressor[].gzip.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compressor[].zstd.chunkSize", NO_CHUNK_SIZE),
    IgnoredField::new(BACKEND_TRAFFIC, "compressor[].gzip.compressionStrategy", FIXED_IN_GZIP)
        .except("\"Default\""),
    IgnoredField::new(BACKEND_TRAFFIC, "compressor[].gzip.memoryLevel", FIXED_IN_GZIP),
    IgnoredField::new(
        BACKEND_TRAFFIC,
        "healthCheck.active.disableConnectionReuse",
        "the native proxy opens a connection for each check",
    )
    .except("true"),
    IgnoredField::new(
        BACKEND_TRAFFIC,
        "http1.enableTrailers",
        "the native proxy always exchanges trailers with backends",
    )
    .except("true"),
    IgnoredField::new(BACKEND_TRAFFIC, "http1.preserveHeaderCase", "the native proxy always keeps the case")
        .except("true"),
    BACKEND_HTTP3,
    CLIENT_IDLE_PING,
    IgnoredField::new(CLIENT_TRAFFIC, "http1.preserveHeaderCase", "the native proxy always keeps the case")
        .except("true"),
    IgnoredField::new(
        CLIENT_TRAFFIC,
        "headers.enableEnvoyHeaders",
        "the x-envoy-* headers describe Envoy's internals",
    )
    .except("false"),
    IgnoredField::new(
        CLIENT_TRAFFIC,
        "scheme",
        "the native proxy always sends the scheme of the backend connection",
    )
    .except("\"MatchBackend\""),
];

/// The fields that Envoy ignores.
pub(crate) const IGNORED_BY_ENVOY: &[IgnoredField] = &[
    BACKEND_HTTP3,
    IgnoredField::new(
        BACKEND_TRAFFIC,
        "loadBalancer.zoneAware.preferLocal.failTrafficOnPanic",
        "zones are weighted localities on Envoy, which lack it; healthCheck.panicThreshold: 0 avoids unhealthy \
         endpoints",
    )
    .except("false"),
    CLIENT_IDLE_PING,
    IgnoredField::new(
        Kind::XBackendTrafficPolicy,
        "retryConstraint.minRetryRate.interval",
        "Envoy limits concurrent retries, and returns the backend's response rather than 503 when it refuses one",
    ),
];
