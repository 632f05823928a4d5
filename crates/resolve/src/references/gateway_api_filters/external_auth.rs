//! The ExternalAuth filter, on rules and on listeners.

use std::sync::Arc;

use portcullis_api::external_auth::{ExternalAuth, ExternalAuthProtocol, HttpAuth};
use portcullis_api::port::PortNumber;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{self as model, AuthProtocol, Filter};

use super::headers::header_name;
use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope};
use crate::base::causes::AUTH_COPIES_NO_HEADERS;
use crate::base::finding::Finding;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backends;

pub(super) const FILTER: FilterDefinition<ExternalAuth> =
    FilterDefinition { field: "externalAuth", scopes: &[Scope::Rule], resolve: resolve_on_rule };

/// The path of the list of copied headers, below a filter.
pub(crate) const RESPONSE_HEADERS_PATH: &str = "externalAuth.http.allowedResponseHeaders";

/// The headers that `allowedResponseHeaders` must not list, because they could be used to smuggle requests.
///
/// Source: HTTPAuthConfig.allowedResponseHeaders.
const CONTROL_HEADERS: [&str; 15] = [
    ":authority",
    "authority",
    "connection",
    "content-length",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// The longest name that `allowedResponseHeaders` may list, in bytes.
///
/// Source: the admission policy `external-auth-headers.gateway.networking.k8s.io`.
const MAX_NAME_BYTES: usize = 256;

fn resolve_on_rule(ctx: &mut Context<'_>, source: &ExternalAuth) -> Result<ResolvedFilter, FilterError> {
    let auth = resolve(ctx.view, ctx.owner, source)?;
    ctx.notes.extend(empty_list_warning(&auth, &ctx.path));
    Ok(ResolvedFilter::Filter(Filter::Auth(auth)))
}

/// Warns if the filter at `path` has an empty `allowedResponseHeaders`. Before Gateway API v1.7.1, that meant copying all
/// headers of the service's response to the request. Now it means copying none, which the user may not expect.
pub(crate) fn empty_list_warning(auth: &model::ExternalAuth, path: &FieldPath) -> Option<Finding> {
    let has_empty_list = auth.removes_returned_headers();
    if !has_empty_list {
        return None;
    }
    Some(Finding::from_cause(&AUTH_COPIES_NO_HEADERS, path.fields(RESPONSE_HEADERS_PATH)))
}

/// The protocol of check requests, and the client headers that they include.
pub(crate) struct AuthOptions {
    protocol: AuthProtocol,
    request_headers: Vec<model::HeaderName>,
    route_protocol: RouteProtocol,
}

/// Validates the part of the filter that does not depend on other objects.
///
/// Source: HTTPExternalAuthFilter, HTTPAuthConfig, GRPCAuthConfig.
pub(crate) fn options(source: &ExternalAuth) -> Result<AuthOptions, FilterError> {
    match &source.protocol {
        ExternalAuthProtocol::Http => {
            let http = source.http.as_ref();
            let allowed = http.map_or(&[][..], |http| &http.allowed_headers);
            Ok(AuthOptions {
                protocol: http_protocol(http)?,
                request_headers: header_names(allowed)?,
                route_protocol: RouteProtocol::Http,
            })
        }
        ExternalAuthProtocol::Grpc => {
            let allowed = source.grpc.as_ref().map_or(&[][..], |grpc| &grpc.allowed_headers);
            Ok(AuthOptions {
                protocol: AuthProtocol::Grpc,
                request_headers: header_names(allowed)?,
                route_protocol: RouteProtocol::Grpc,
            })
        }
        ExternalAuthProtocol::Other(other) => {
            Err(FilterError::invalid_value(format!("ExternalAuth protocol {other} is not supported")))
        }
    }
}

/// Resolves the filter of a route, Gateway or ListenerSet.
///
/// Source: HTTPExternalAuthFilter, ForwardBodyConfig.
pub(crate) fn resolve(
    view: &View<'_>,
    referrer: &ObjectKey,
    source: &ExternalAuth,
) -> Result<model::ExternalAuth, FilterError> {
    let AuthOptions { protocol, request_headers, route_protocol } = options(source)?;
    let (origin, cluster) =
        backends::resolve_as(view, referrer, &(&source.backend_ref).into(), route_protocol);
    Ok(model::ExternalAuth {
        origin,
        port: source.backend_ref.port.map(PortNumber::get),
        cluster: cluster.map_err(FilterError::RequiredBackend)?,
        protocol,
        request_headers,
        body_limit: source.forward_body.as_ref().and_then(|body| body.max_size).unwrap_or(0),
        options: None,
    })
}

fn http_protocol(source: Option<&HttpAuth>) -> Result<AuthProtocol, FilterError> {
    let path_prefix = path_prefix(source.and_then(|http| http.path.as_deref()).unwrap_or_default());
    let listed = source.map_or(&[][..], |http| &http.allowed_response_headers);
    let response_headers = listed.iter().map(|name| response_header(name)).collect::<Result<_, _>>()?;
    Ok(AuthProtocol::Http { path_prefix, response_headers })
}

/// Normalizes the configured prefix, so that it is empty or starts with exactly one slash. The path of a check request is
/// this prefix followed by the client's path.
///
/// A trailing slash is kept, although that gives a double slash: `/auth/` and `/page` make `/auth//page`. Authelia strips
/// its prefix, including the slash, and appends the rest to the host, so the rest must still begin with a slash. But a
/// lone `/` counts as no prefix, because a service may take the `page` in `//page` for a host.
fn path_prefix(written: &str) -> Arc<str> {
    match written.trim_start_matches('/') {
        "" => "".into(),
        relative => format!("/{relative}").into(),
    }
}

/// Validates an entry of `allowedResponseHeaders`. An API server rejects the same entries, but only if it has the admission
/// policy of Gateway API v1.7.1, so we cannot rely on that.
fn response_header(name: &str) -> Result<model::HeaderName, FilterError> {
    if CONTROL_HEADERS.iter().any(|control| control.eq_ignore_ascii_case(name)) {
        let message = format!("allowedResponseHeaders must not list the control header {name:?}");
        return Err(FilterError::invalid_value(message));
    }
    if name.len() > MAX_NAME_BYTES {
        let message = format!("a name in allowedResponseHeaders is longer than {MAX_NAME_BYTES} bytes");
        return Err(FilterError::invalid_value(message));
    }
    header_name(name)
}

fn header_names(source: &[Arc<str>]) -> Result<Vec<model::HeaderName>, FilterError> {
    source.iter().map(|name| header_name(name)).collect()
}
