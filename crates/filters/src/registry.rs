//! The list of all filters, and the two enums that dispatch to them without trait objects: `CompiledFilter` holds a
//! filter's configuration, and `FilterState` what it keeps for one request.
//!
//! Header modifiers, rewrites and mirrors are not listed. They make up the *router's step* (`RouterStep`), which is
//! applied after all other filters, when the request is forwarded. Sessions are left to the proxy.

use std::net::IpAddr;
use std::task::{Context, Poll};

use portcullis_http1::RequestHead;
use portcullis_model::{Filter, FilterKind};

use crate::active::FilterStates;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::host::Host;

/// Generates `CompiledFilter`, `FilterState` and their dispatch from two lists of `Variant(Implementation)`:
///
/// - `model` has each variant of [`Filter`] that runs before the router's step.
/// - `options` has each filter that a listener's options enable.
///
/// The macro's only use, with both lists, follows it.
macro_rules! register {
    (model: { $($variant:ident($filter:ty),)* } options: { $($other:ident($other_filter:ty),)* }) => {
        register!(dispatch: $($variant($filter),)* $($other($other_filter),)*);

        impl CompiledFilter {
            /// The filter's kind in the model. `None` for the filters that a listener's options enable.
            pub(crate) fn model_kind(&self) -> Option<FilterKind> {
                match self {
                    $(Self::$variant(_) => Some(FilterKind::$variant),)*
                    $(Self::$other(_) => None,)*
                }
            }

            /// Compiles a filter of the model. `None` for the filters of the router's step, and for sessions.
            pub(crate) fn compile(filter: &Filter, context: &mut CompileContext<'_>) -> Result<Option<Self>, CompileError> {
                Ok(Some(match filter {
                    $(Filter::$variant(config) => Self::$variant(Box::new(<$filter>::compile(config, context)?)),)*
                    Filter::RequestHeaders(_)
                    | Filter::ResponseHeaders(_)
                    | Filter::Rewrite(_)
                    | Filter::DynamicRewrite(_)
                    | Filter::Mirror(_)
                    | Filter::Session(_) => return Ok(None),
                    Filter::Wasm(_) | Filter::DynamicModule(_) | Filter::GrpcJsonTranscoder(_) => return Err(CompileError::EnvoyOnly(filter.kind())),
                }))
            }
        }
    };
    (dispatch: $($variant:ident($filter:ty),)*) => {
        #[derive(Debug)]
        pub(crate) enum CompiledFilter {
            $($variant(Box<$filter>),)*
        }

        pub(crate) enum FilterState {
            $($variant(<$filter as HttpFilter>::State),)*
            #[cfg(test)]
            Probe(crate::tests::Probe),
        }

        impl CompiledFilter {
            pub(crate) fn redirects_internally(&self) -> bool {
                match self {
                    $(Self::$variant(filter) => filter.redirects_internally(),)*
                }
            }

            pub(crate) fn handles_preflight(&self) -> bool {
                match self {
                    $(Self::$variant(_) => <$filter>::HANDLES_PREFLIGHT,)*
                }
            }

            pub(crate) fn passes_unchanged(&self, request: &RequestHead) -> bool {
                match self {
                    $(Self::$variant(filter) => filter.passes_unchanged(request),)*
                }
            }

            pub(crate) fn try_on_request_head(&self, request: &mut RequestHead, client: IpAddr) -> bool {
                match self {
                    $(Self::$variant(filter) => filter.try_on_request_head(request, client),)*
                }
            }

            pub(crate) fn on_local_reply(&self, host: &mut impl Host, is_own: bool) -> Option<FilterState> {
                match self {
                    $(Self::$variant(filter) => filter.on_local_reply(host, is_own).map(FilterState::$variant),)*
                }
            }

            pub(crate) async fn on_request(&self, host: &mut impl Host, states: &mut FilterStates) -> Result<(), Stop> {
                match self {
                    $(Self::$variant(filter) => run_request_hooks(&**filter, host, states, FilterState::$variant).await,)*
                }
            }
        }

        impl ResponseHooks for FilterState {
            fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
                match self {
                    $(Self::$variant(state) => state.poll_request_progress(cx, received),)*
                    #[cfg(test)]
                    Self::Probe(state) => state.poll_request_progress(cx, received),
                }
            }

            fn poll_interrupted(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
                match self {
                    $(Self::$variant(state) => state.poll_interrupted(cx),)*
                    #[cfg(test)]
                    Self::Probe(state) => state.poll_interrupted(cx),
                }
            }

            fn poll_response_head(&mut self, cx: &mut Context<'_>, response: &mut Response<'_>) -> Poll<Result<(), Stop>> {
                match self {
                    $(Self::$variant(state) => state.poll_response_head(cx, response),)*
                    #[cfg(test)]
                    Self::Probe(state) => state.poll_response_head(cx, response),
                }
            }

            fn poll_response_body(&mut self, cx: &mut Context<'_>, chunk: &mut BodyChunk) -> Poll<Result<(), Stop>> {
                match self {
                    $(Self::$variant(state) => state.poll_response_body(cx, chunk),)*
                    #[cfg(test)]
                    Self::Probe(state) => state.poll_response_body(cx, chunk),
                }
            }

            fn on_complete(&mut self, status: Option<u16>) {
                match self {
                    $(Self::$variant(state) => state.on_complete(status),)*
                    #[cfg(test)]
                    Self::Probe(state) => state.on_complete(status),
                }
            }
        }
    };
}

register! {
    model: {
        AddressFilter(crate::authorization::AuthorizationFilter),
        ApiKeyAuth(crate::api_key_auth::ApiKeyAuthFilter),
        Auth(crate::external_auth::ExternalAuthFilter),
        Authorization(crate::authorization::AuthorizationFilter),
        BandwidthLimit(crate::bandwidth_limit::BandwidthFilter),
        BasicAuth(crate::basic_auth::BasicAuthFilter),
        BodyLimit(crate::body_limit::BodyLimitFilter),
        ClientCertificate(crate::client_certificate::ClientCertificateFilter),
        ClientConcurrencyLimit(crate::rate_limit::ConcurrencyLimitFilter),
        ClientRateLimit(crate::rate_limit::ClientRateLimitFilter),
        Compression(crate::compression::CompressionFilter),
        Cors(crate::cors::CorsFilter),
        Credential(crate::credential::CredentialFilter),
        Csrf(crate::csrf::CsrfFilter),
        Directives(crate::directives::DirectivesFilter),
        EndpointPicker(crate::ext_proc::EndpointPickerFilter),
        ErrorPages(crate::error_pages::ErrorPagesFilter),
        ExtProc(crate::ext_proc::ExtProcFilter),
        Fault(crate::fault::FaultFilter),
        ForwardAuth(crate::forward_auth::ForwardAuthFilter),
        GlobalRateLimit(crate::rate_limit::GlobalRateLimitFilter),
        Jwt(crate::jwt::JwtFilter),
        LocalRateLimit(crate::rate_limit::LocalRateLimitFilter),
        Lua(crate::lua::LuaFilter),
        Oidc(crate::oidc::OidcFilter),
        ProxyHeaders(crate::proxy_headers::ProxyHeadersFilter),
        RequestBuffer(crate::request_buffer::RequestBufferFilter),
        ResponseOverride(crate::response_override::ResponseOverrideFilter),
    }
    options: {
        GrpcWeb(crate::grpc_web::GrpcWebFilter),
        HealthCheck(crate::implied::HealthCheckFilter),
        LateHeaders(crate::implied::LateHeadersFilter),
        UnsizedBody(crate::request_buffer::UnsizedBodyFilter),
    }
}

/// Runs a filter's head hook and, if that asks for the body, its body hook. If either hook returns a state, it is
/// wrapped by `wrap_state` and kept for the response hooks.
async fn run_request_hooks<F: HttpFilter>(
    filter: &F,
    host: &mut impl Host,
    states: &mut FilterStates,
    wrap_state: fn(F::State) -> FilterState,
) -> Result<(), Stop> {
    let limit = match filter.on_request_head(host, &mut states.response_edits).await? {
        Next::Continue => return Ok(()),
        Next::ContinueWith(state) => {
            states.push(wrap_state(state));
            return Ok(());
        }
        Next::BufferBody(limit) => limit,
    };

    let body = host.buffer_body(limit).await?;
    if let Some(state) = filter.on_request_body(host, &mut states.response_edits, body).await? {
        states.push(wrap_state(state));
    }
    Ok(())
}
