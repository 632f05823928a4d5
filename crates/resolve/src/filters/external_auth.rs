//! The ExternalAuth filter, on rules and on listeners.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::external_auth::{ExternalAuth, ExternalAuthProtocol, HttpAuth};
use portcullis_api::port::PortNumber;
use portcullis_model::{self as model, AuthProtocol, Filter};

use super::headers::header_name;
use super::{FilterDefinition, FilterError, Scope, Step};
use crate::backends;
use crate::route_kinds::RouteProtocol;
use crate::view::View;

pub(super) const FILTER: FilterDefinition<ExternalAuth> = FilterDefinition {
    field: "externalAuth",
    scopes: &[Scope::Rule],
    resolve: |ctx, source| Ok(Step::Filter(Filter::Auth(resolve(ctx.view, ctx.owner, source)?))),
};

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
    let (protocol, allowed, route_protocol) = match &source.protocol {
        ExternalAuthProtocol::Http => {
            let http = source.http.as_ref();
            let allowed = http.map_or(&[][..], |http| &http.allowed_headers);
            (http_protocol(http)?, allowed, RouteProtocol::Http)
        }
        ExternalAuthProtocol::Grpc => {
            let allowed = source.grpc.as_ref().map_or(&[][..], |grpc| &grpc.allowed_headers);
            (AuthProtocol::Grpc, allowed, RouteProtocol::Grpc)
        }
        ExternalAuthProtocol::Other(other) => {
            return Err(FilterError::value(format!("ExternalAuth protocol {other} is not supported")));
        }
    };
    Ok(AuthOptions { protocol, request_headers: names(allowed)?, route_protocol })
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
    let path = source.and_then(|http| http.path.as_ref()).map(|path| path.trim_matches('/'));
    let path_prefix =
        path.filter(|path| !path.is_empty()).map_or_else(|| "".into(), |path| format!("/{path}").into());
    let response_headers = names(source.map_or(&[][..], |http| &http.allowed_response_headers))?;
    Ok(AuthProtocol::Http { path_prefix, response_headers })
}

fn names(source: &[Arc<str>]) -> Result<Vec<model::HeaderName>, FilterError> {
    source.iter().map(|name| header_name(name)).collect()
}
