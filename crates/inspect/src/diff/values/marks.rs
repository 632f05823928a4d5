//! The table of exceptions for `diff`'s comparison of the *model* (the proxy's configuration).
//!
//! `diff` compares the model's values field by field, and prints each field that differs. Some fields must be ignored,
//! and some must not be printed. A *mark* in this table says so. A field without a mark is compared and printed.
//!
//! The types `Origin` and `ClusterKey` need no marks. They are always ignored, because they only name objects, and
//! renaming an object changes no request. The content of the named object is compared through other fields, and the
//! cluster behind a `ClusterKey` is compared by `settings::backends`.

/// How a field, or the content of a variant, is treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The field is not compared, because it makes no difference to a request that has reached its rule.
    LeftOut,
    /// The field is not compared here, because a module of `settings` does that.
    Separate,
    /// A list whose order makes no difference.
    Unordered,
    /// The field is compared, but its values are never printed. A change is reported with this description instead.
    Hidden(&'static str, Provider),
}

/// Where the user wrote a hidden value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::diff) enum Provider {
    /// The route or policy itself.
    Inline,
    /// A Secret or ConfigMap, whose content may be unknown.
    Object,
    /// Either of them.
    Either,
}

use Mark::{Hidden, LeftOut, Separate, Unordered};
use Provider::{Either, Inline, Object};

/// Each entry has the name of a type, the serialized name of one of its fields or variants, and the mark.
pub(super) const MARKS: &[(&str, &str, Mark)] = &[
    // These fields only decide which rule gets a request. `diff` sees such a change when a sample request gets another
    // rule.
    ("Listener", "hostname", LeftOut),
    ("Listener", "consumerNamespace", LeftOut),
    ("Listener", "routeOrder", LeftOut),
    ("Listener", "routes", LeftOut),
    ("Listener", "grpcRoutes", LeftOut),
    ("RuleOptions", "pathRank", LeftOut),
    ("RuleOptions", "catchAll", LeftOut),
    // These fields only say which objects the settings come from.
    ("Listener", "id", LeftOut),
    ("ClientOptions", "effectivePolicy", LeftOut),
    ("RuleOptions", "effectivePolicy", LeftOut),
    ("RuleOptions", "filterPolicies", LeftOut),
    ("Failure", "message", LeftOut),
    ("RateLimitRule", "index", LeftOut),
    ("LuaScript", "name", LeftOut),
    ("WasmModule", "name", LeftOut),
    // These fields are derived from the name of a service. The service is compared by its endpoints, and not by its
    // name.
    ("ExternalAuth", "port", LeftOut),
    ("ExtAuthOptions", "authority", LeftOut),
    ("ExternalProcessor", "authority", LeftOut),
    ("EndpointPicker", "authority", LeftOut),
    ("Mirror", "port", LeftOut),
    // This field matters only with a port offset, which is an option of the process.
    ("RuleOptions", "redirectHost", LeftOut),
    // These fields are state of a running installation.
    ("Listener", "acmeChallenge", LeftOut),
    ("OidcCookies", "key", LeftOut),
    // The `settings` module compares these fields itself: either because different values can have the same effect, or
    // because it can describe them better.
    ("Listener", "protocol", Separate),
    ("Listener", "filters", Separate),
    ("RuleOptions", "streamIdleTimeout", Separate),
    ("RuleOptions", "proxying", Separate),
    ("RuleOptions", "forwarding", Separate),
    ("RuleOptions", "expandsHeaderOperators", Separate),
    ("RetryOptions", "timesOnlyResponseHead", Separate),
    ("Cluster", "tls", Separate),
    // The order of these lists has no effect.
    ("ForwardAuth", "responseHeaders", Unordered),
    ("ExternalAuth", "requestHeaders", Unordered),
    ("AuthProtocol", "response_headers", Unordered),
    ("JwtProvider", "audiences", Unordered),
    ("Retry", "codes", Unordered),
    ("ResendPolicy", "codes", Unordered),
    // These fields may hold credentials or code.
    ("BasicAuthentication", "users", Hidden("the users or their passwords", Object)),
    ("ApiKeyAuthentication", "keys", Hidden("the API keys", Object)),
    ("CredentialInjection", "credential", Hidden("the injected credential", Object)),
    ("OidcAuthentication", "clientSecret", Hidden("the OIDC client secret", Object)),
    ("ClientValidation", "authorities", Hidden("the CAs of clients", Object)),
    ("CertificateChecks", "crls", Hidden("the certificate revocation lists", Object)),
    ("Trust", "given", Hidden("the CAs of a backend", Object)),
    ("UpstreamTls", "identity", Hidden("the client certificate for a backend", Object)),
    ("Listener", "clientCertificate", Hidden("the client certificate for backends", Object)),
    ("JwksSource", "local", Hidden(JWT_KEYS, Either)),
    ("RemoteJwks", "target", Hidden(JWT_KEYS, Inline)),
    ("ContextValue", "text", Hidden(CONTEXT_EXTENSIONS, Either)),
    ("ContextValue", "value", Hidden(CONTEXT_EXTENSIONS, Object)),
    ("AuthorizationRule", "headers", Hidden(AUTHORIZATION_CONDITIONS, Inline)),
    ("AuthorizationRule", "cel", Hidden(AUTHORIZATION_CONDITIONS, Inline)),
    ("LuaScript", "source", Hidden("the Lua script", Either)),
    ("LuaScript", "context", Hidden("the Lua script", Inline)),
    ("ModuleCode", "sha256", Hidden("the code of a module, or where it is downloaded from", Inline)),
    ("GrpcJsonTranscoder", "descriptorSet", Hidden("the descriptors of a gRPC-JSON transcoder", Object)),
    ("WasmModule", "config", Hidden("the configuration of a Wasm module", Inline)),
    ("DynamicModuleFilter", "config", Hidden(MODULE_CONFIGURATION, Inline)),
    ("LoadBalancerModule", "config", Hidden(MODULE_CONFIGURATION, Inline)),
    ("Directives", "server", Hidden(DIRECTIVES, Inline)),
    ("Directives", "location", Hidden(DIRECTIVES, Inline)),
    ("ErrorPage", "directives", Hidden(DIRECTIVES, Inline)),
    ("CustomResponse", "body", Hidden("the body of a response", Either)),
    ("ForwardAuth", "headers", Hidden("the headers for an authorizer", Either)),
    ("HttpProbe", "body", Hidden(PROBE_PAYLOAD, Inline)),
    ("HttpProbe", "expectedBody", Hidden(PROBE_PAYLOAD, Inline)),
    ("Probe", "send", Hidden(PROBE_PAYLOAD, Inline)),
    ("Probe", "receive", Hidden(PROBE_PAYLOAD, Inline)),
    ("Tracer", "headers", Hidden(COLLECTOR_HEADERS, Inline)),
    ("MetricSink", "headers", Hidden(COLLECTOR_HEADERS, Inline)),
    ("LogServiceKind", "headers", Hidden(COLLECTOR_HEADERS, Inline)),
];

const JWT_KEYS: &str = "the keys of a JWT provider, or their URL";
const CONTEXT_EXTENSIONS: &str = "the context extensions of external authorization";
const AUTHORIZATION_CONDITIONS: &str = "the headers or expressions of authorization rules";
const MODULE_CONFIGURATION: &str = "the configuration of a dynamic module";
const DIRECTIVES: &str = "the directives";
const PROBE_PAYLOAD: &str = "what a health check sends or expects";
const COLLECTOR_HEADERS: &str = "the headers for a telemetry collector";

/// The mark of a type's field or variant. `None` if it has none.
pub(super) fn find(type_name: &str, name: &str) -> Option<Mark> {
    let entry =
        MARKS.iter().find(|(marked_type, marked_name, _)| *marked_name == name && *marked_type == type_name);
    entry.map(|(_, _, mark)| *mark)
}
