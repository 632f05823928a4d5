//! Filter kinds, and sets of them.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The kind of a [`Filter`](crate::Filter), without its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FilterKind {
    /// RequestHeaderModifier.
    RequestHeaders,
    /// ResponseHeaderModifier.
    ResponseHeaders,
    /// URLRewrite.
    Rewrite,
    /// CORS.
    Cors,
    /// RequestMirror.
    Mirror,
    /// ExternalAuth.
    Auth,
    /// Response compression.
    Compression,
    /// Response override.
    ResponseOverride,
    /// Fault injection.
    Fault,
    /// Session persistence.
    Session,
    /// Request buffering.
    RequestBuffer,
    /// Local rate limits.
    LocalRateLimit,
    /// Global rate limits.
    GlobalRateLimit,
    /// Bandwidth limits.
    BandwidthLimit,
    /// Credential injection.
    Credential,
    /// HTTPRouteFilter's rewrites.
    DynamicRewrite,
    /// CSRF protection.
    Csrf,
    /// API key authentication.
    ApiKeyAuth,
    /// Basic authentication.
    BasicAuth,
    /// OIDC authentication.
    Oidc,
    /// JWT authentication.
    Jwt,
    /// Lua scripts.
    Lua,
    /// External processing.
    ExtProc,
    /// Wasm modules.
    Wasm,
    /// Dynamic modules.
    DynamicModule,
    /// Authorization rules.
    Authorization,
}

impl FilterKind {
    /// Every kind.
    pub const ALL: [FilterKind; 26] = [
        FilterKind::RequestHeaders,
        FilterKind::ResponseHeaders,
        FilterKind::Rewrite,
        FilterKind::Cors,
        FilterKind::Mirror,
        FilterKind::Auth,
        FilterKind::Compression,
        FilterKind::ResponseOverride,
        FilterKind::Fault,
        FilterKind::Session,
        FilterKind::RequestBuffer,
        FilterKind::LocalRateLimit,
        FilterKind::GlobalRateLimit,
        FilterKind::BandwidthLimit,
        FilterKind::Credential,
        FilterKind::DynamicRewrite,
        FilterKind::Csrf,
        FilterKind::ApiKeyAuth,
        FilterKind::BasicAuth,
        FilterKind::Oidc,
        FilterKind::Jwt,
        FilterKind::Lua,
        FilterKind::ExtProc,
        FilterKind::Wasm,
        FilterKind::DynamicModule,
        FilterKind::Authorization,
    ];

    /// The name of the [`Filter`](crate::Filter) variant on the wire. It never changes.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            FilterKind::RequestHeaders => "requestHeaders",
            FilterKind::ResponseHeaders => "responseHeaders",
            FilterKind::Rewrite => "rewrite",
            FilterKind::Cors => "cors",
            FilterKind::Mirror => "mirror",
            FilterKind::Auth => "auth",
            FilterKind::Compression => "compression",
            FilterKind::ResponseOverride => "responseOverride",
            FilterKind::Fault => "fault",
            FilterKind::Session => "session",
            FilterKind::RequestBuffer => "requestBuffer",
            FilterKind::LocalRateLimit => "localRateLimit",
            FilterKind::GlobalRateLimit => "globalRateLimit",
            FilterKind::BandwidthLimit => "bandwidthLimit",
            FilterKind::Credential => "credential",
            FilterKind::DynamicRewrite => "dynamicRewrite",
            FilterKind::Csrf => "csrf",
            FilterKind::ApiKeyAuth => "apiKeyAuth",
            FilterKind::BasicAuth => "basicAuth",
            FilterKind::Oidc => "oidc",
            FilterKind::Jwt => "jwt",
            FilterKind::Lua => "lua",
            FilterKind::ExtProc => "extProc",
            FilterKind::Wasm => "wasm",
            FilterKind::DynamicModule => "dynamicModule",
            FilterKind::Authorization => "authorization",
        }
    }

    /// The kind with this [`name`](FilterKind::name), if this release knows it.
    #[must_use]
    pub fn from_name(name: &str) -> Option<FilterKind> {
        FilterKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The name that `EnvoyProxy.filterOrder` uses for it. `None` for header modifiers, rewrites and mirrors, which
    /// are applied by the router and so always run last.
    #[must_use]
    pub const fn envoy_name(self) -> Option<&'static str> {
        match self {
            FilterKind::Cors => Some("envoy.filters.http.cors"),
            FilterKind::Auth => Some("envoy.filters.http.ext_authz"),
            FilterKind::Compression => Some("envoy.filters.http.compressor"),
            FilterKind::ResponseOverride => Some("envoy.filters.http.custom_response"),
            FilterKind::Fault => Some("envoy.filters.http.fault"),
            FilterKind::Session => Some("envoy.filters.http.stateful_session"),
            FilterKind::RequestBuffer => Some("envoy.filters.http.buffer"),
            FilterKind::LocalRateLimit => Some("envoy.filters.http.local_ratelimit"),
            FilterKind::GlobalRateLimit => Some("envoy.filters.http.ratelimit"),
            FilterKind::BandwidthLimit => Some("envoy.filters.http.bandwidth_limit"),
            FilterKind::Credential => Some("envoy.filters.http.credential_injector"),
            FilterKind::Csrf => Some("envoy.filters.http.csrf"),
            FilterKind::ApiKeyAuth => Some("envoy.filters.http.api_key_auth"),
            FilterKind::BasicAuth => Some("envoy.filters.http.basic_auth"),
            FilterKind::Oidc => Some("envoy.filters.http.oauth2"),
            FilterKind::Jwt => Some("envoy.filters.http.jwt_authn"),
            FilterKind::Lua => Some("envoy.filters.http.lua"),
            FilterKind::ExtProc => Some("envoy.filters.http.ext_proc"),
            FilterKind::Wasm => Some("envoy.filters.http.wasm"),
            FilterKind::DynamicModule => Some("envoy.filters.http.dynamic_modules"),
            FilterKind::Authorization => Some("envoy.filters.http.rbac"),
            FilterKind::RequestHeaders
            | FilterKind::ResponseHeaders
            | FilterKind::Rewrite
            | FilterKind::DynamicRewrite
            | FilterKind::Mirror => None,
        }
    }
}

impl fmt::Display for FilterKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of filter kinds, such as those that an engine implements.
///
/// It is serialized as a list of names. Unknown names are skipped when it is read, because a newer peer may have more kinds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FilterKinds(u64);

impl FilterKinds {
    /// The empty set.
    pub const NONE: FilterKinds = FilterKinds(0);
    /// Every kind of this release.
    pub const ALL: FilterKinds = FilterKinds::of(&FilterKind::ALL);

    /// The set of these kinds.
    #[must_use]
    pub const fn of(mut kinds: &[FilterKind]) -> FilterKinds {
        let mut set = FilterKinds::NONE;
        while let [kind, rest @ ..] = kinds {
            set = set.with(*kind);
            kinds = rest;
        }
        set
    }

    /// This set plus one kind.
    #[must_use]
    pub const fn with(self, kind: FilterKind) -> FilterKinds {
        FilterKinds(self.0 | 1 << kind as u32)
    }

    /// This set minus one kind.
    #[must_use]
    pub const fn without(self, kind: FilterKind) -> FilterKinds {
        FilterKinds(self.0 & !(1 << kind as u32))
    }

    /// Whether the kind is in the set.
    #[must_use]
    pub const fn contains(self, kind: FilterKind) -> bool {
        self.0 & 1 << kind as u32 != 0
    }

    /// Whether every kind of `other` is in the set.
    #[must_use]
    pub const fn contains_all(self, other: FilterKinds) -> bool {
        other.0 & !self.0 == 0
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The kinds, in the order of [`FilterKind::ALL`].
    pub fn iter(self) -> impl Iterator<Item = FilterKind> {
        FilterKind::ALL.into_iter().filter(move |kind| self.contains(*kind))
    }
}

impl FromIterator<FilterKind> for FilterKinds {
    fn from_iter<I: IntoIterator<Item = FilterKind>>(kinds: I) -> FilterKinds {
        kinds.into_iter().fold(FilterKinds::NONE, FilterKinds::with)
    }
}

impl fmt::Debug for FilterKinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl Serialize for FilterKinds {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.iter().map(FilterKind::name).collect::<Vec<_>>().serialize(to)
    }
}

impl<'de> Deserialize<'de> for FilterKinds {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<FilterKinds, D::Error> {
        let names = Vec::<String>::deserialize(from)?;
        Ok(names.iter().filter_map(|name| FilterKind::from_name(name)).collect())
    }
}
