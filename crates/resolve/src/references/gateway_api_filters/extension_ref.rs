//! The ExtensionRef filter. On rules and backendRefs it may name one of Envoy Gateway's HTTPRouteFilters. If it names
//! anything else, the requests that it applies to fail, because the unknown filter may be meant to restrict them.

use std::sync::Arc;

use portcullis_api::references::LocalObjectRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::FilterKind;

use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope, check_supported};
use crate::base::causes::{ROUTE_FILTER_NOT_FOUND, ROUTE_FILTER_UNUSABLE, UNSUPPORTED_EXTENSION_REF};
use crate::base::view::View;
use crate::references::http_route_filter::{RouteFilter, RouteFilterOf};

pub(super) const FILTER: FilterDefinition<LocalObjectRef> =
    FilterDefinition { field: "extensionRef", scopes: &[Scope::Rule, Scope::Backend], resolve };

fn resolve(ctx: &mut Context<'_>, reference: &LocalObjectRef) -> Result<ResolvedFilter, FilterError> {
    if Kind::of(reference.group.as_str(), reference.kind.as_str()) != Some(Kind::HttpRouteFilter) {
        return Err(unsupported(reference));
    }

    let key = ObjectKey::new(Kind::HttpRouteFilter, &ctx.owner.namespace, reference.name.shared());
    let filter = route_filter(ctx.view, &key)?;
    if let Some(problem) = misplaced_part(ctx, &filter) {
        return Err(FilterError::invalid_value(format!("{key} has {problem}")));
    }

    let parts = [
        (filter.rewrite.is_some(), FilterKind::DynamicRewrite),
        (filter.credential.is_some(), FilterKind::Credential),
        (filter.transcoder.is_some(), FilterKind::GrpcJsonTranscoder),
    ];
    for (is_present, kind) in parts {
        if is_present {
            check_supported(&ctx.view.engine().capabilities, kind, &key)?;
        }
    }
    Ok(ResolvedFilter::RouteFilter(filter))
}

/// Describes a part of the HTTPRouteFilter that is not allowed in the place that refers to it, which is a rule or a
/// backendRef. The text continues "HTTPRouteFilter NAME has ...". `None` if every part is allowed there.
fn misplaced_part(ctx: &Context<'_>, filter: &RouteFilter) -> Option<&'static str> {
    match ctx.scope {
        Scope::Backend if filter.response.is_some() || !filter.matches.is_empty() => {
            Some("directResponse or matches, which are not supported on a backend")
        }
        Scope::Backend if filter.mirror_host.is_some() || filter.transcoder.is_some() => {
            Some("requestMirror or grpcJSONTranscoder, which are not supported on a backend")
        }
        Scope::Rule if filter.priority.is_some() => Some("backendPriority, which only a backendRef can use"),
        Scope::Rule if filter.transcoder.is_some() && ctx.owner.kind != Kind::HttpRoute => {
            Some("grpcJSONTranscoder, which only an HTTPRoute can use")
        }
        Scope::Rule | Scope::Backend => None,
    }
}

/// Looks up a resolved HTTPRouteFilter. One that is missing or invalid is an error, which makes requests fail.
fn route_filter(view: &View<'_>, key: &ObjectKey) -> Result<Arc<RouteFilter>, FilterError> {
    let unusable = |why: &str| FilterError::Unresolved(&ROUTE_FILTER_UNUSABLE, format!("{key}: {why}"));
    match view.get(&RouteFilterOf { key: key.clone() }).as_ref() {
        Some(resolved) => resolved.filter.clone().map_err(|why| unusable(&why)),
        None if view.admission_error(key).is_some() => Err(unusable("the object is invalid")),
        None => Err(FilterError::Unresolved(&ROUTE_FILTER_NOT_FOUND, format!("{key} does not exist"))),
    }
}

/// The error for a reference to a kind of filter that is not supported.
pub(crate) fn unsupported(reference: &LocalObjectRef) -> FilterError {
    let message = format!("ExtensionRef: {} {} has an unsupported kind", reference.kind, reference.name);
    FilterError::Unresolved(&UNSUPPORTED_EXTENSION_REF, message)
}
