//! Resolves HTTP filters to the model's filters, for HTTPRoute and GRPCRoute rules, their backendRefs, and listeners.
//!
//! Each filter has a module with a [`FilterDefinition`] and one line in [`Filters::resolve_one`]. What all filters have
//! in common is checked here: that the filter is allowed where it is used, and that the engine supports it.

mod combination;
mod cors;
pub(crate) mod extension_ref;
pub(crate) mod external_auth;
mod headers;
mod mirror;
mod redirect;
mod url_rewrite;

use std::fmt::Display;
use std::sync::Arc;

use portcullis_api::http_filter::{HttpFilter, HttpFilterType};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    CookieMatch, CustomResponse, FailureReason, Filter, FilterKind, PathRewrite, Redirect,
};

use crate::base::causes::{Cause, INCOMPATIBLE_RULE_FILTERS, UNSUPPORTED_RULE_VALUE};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;
use crate::base::view::View;
use crate::references::backends::UnresolvedBackend;
use crate::references::http_route_filter::{MirrorHost, RouteFilter};
pub(crate) use combination::rewrite_conflict;

/// Where in a route a list of filters is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Rule,
    Backend,
}

/// How to resolve a filter whose configuration has type `C`.
struct FilterDefinition<C> {
    /// The field of the Gateway API's filter object that holds the configuration, such as `requestMirror`.
    field: &'static str,
    /// Where the filter is supported.
    scopes: &'static [Scope],
    resolve: fn(&mut Context<'_>, &C) -> Result<ResolvedFilter, FilterError>,
}

/// What a filter resolves to.
enum ResolvedFilter {
    Filter(Filter),
    /// A redirect is the rule's action and not part of its filter chain.
    Redirect(Redirect),
    /// Envoy Gateway's HTTPRouteFilter resource, named by an `ExtensionRef`. It may set several things at once.
    RouteFilter(Arc<RouteFilter>),
}

/// Why a filter cannot be used. The variant decides what happens to the traffic.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FilterError {
    /// The filter is invalid or unsupported, and so is its rule.
    #[error("{1}")]
    Invalid(&'static Cause, String),
    /// The filter refers to an object that cannot be resolved. Requests that reach it fail.
    #[error("{1}")]
    Unresolved(&'static Cause, String),
    /// A backend that the filter depends on cannot be used. Requests that reach the filter fail.
    #[error("{}", .0.message)]
    RequiredBackend(UnresolvedBackend),
    /// A backend that requests do not depend on cannot be used. The filter is skipped.
    #[error("{}", .0.message)]
    OptionalBackend(UnresolvedBackend),
}

impl FilterError {
    /// An invalid or unsupported value.
    fn invalid_value(message: String) -> FilterError {
        FilterError::Invalid(&UNSUPPORTED_RULE_VALUE, message)
    }
}

/// What a filter's module can read and report.
struct Context<'a> {
    view: &'a View<'a>,
    /// The object that has the filter. References resolve from its kind and namespace.
    owner: &'a ObjectKey,
    scope: Scope,
    filter_type: &'a HttpFilterType,
    /// The path of the filter in its list.
    path: FieldPath,
    /// The [`FilterDefinition::field`] of the filter. Empty until `resolve` sets it.
    field: &'static str,
    /// Where warnings about the filter go.
    notes: &'a mut Vec<Finding>,
}

impl Context<'_> {
    /// Resolves one filter by its definition, with the checks that all filters share: that it is allowed in this scope,
    /// has its configuration, and is supported by the engine.
    fn resolve<C>(
        &mut self,
        definition: &FilterDefinition<C>,
        config: Option<&C>,
    ) -> Result<ResolvedFilter, FilterError> {
        if !definition.scopes.contains(&self.scope) {
            return Err(self.unsupported());
        }
        let Some(config) = config else {
            return Err(FilterError::invalid_value(format!(
                "filter {} has no configuration",
                self.filter_type
            )));
        };

        self.field = definition.field;
        let step = (definition.resolve)(self, config)?;
        if let ResolvedFilter::Filter(filter) = &step {
            check_supported(&self.view.engine().capabilities, filter.kind(), self.filter_type)?;
        }
        Ok(step)
    }

    fn unsupported(&self) -> FilterError {
        let place = if self.scope == Scope::Backend { " on a backend" } else { "" };
        FilterError::invalid_value(format!("filter {} is not supported{place}", self.filter_type))
    }

    /// Reports something about the filter's configuration that does not make it invalid.
    fn note(&mut self, cause: &'static Cause, message: String) {
        self.notes.push(Finding::new(cause, self.path.field(self.field), message));
    }
}

/// Fails for a filter that the engine does not implement, so that it never reaches the model. The message calls the
/// filter `name`.
pub(crate) fn check_supported(
    engine: &Capabilities,
    kind: FilterKind,
    name: &dyn Display,
) -> Result<(), FilterError> {
    if !engine.filters.contains(kind) {
        return Err(FilterError::invalid_value(format!("filter {name} is not supported by this engine")));
    }
    Ok(())
}

/// The resolved filters of a rule or backendRef.
#[derive(Debug, Default)]
pub(crate) struct Filters {
    pub(crate) filters: Vec<Filter>,
    pub(crate) redirect: Option<Redirect>,
    /// The direct responses. A valid rule has at most one.
    pub(crate) responses: Vec<CustomResponse>,
    /// For each HTTPRouteFilter that has `matches`, its alternative sets of cookie matches. A valid rule has at most one such
    /// filter.
    pub(crate) cookie_matches: Vec<Vec<Vec<CookieMatch>>>,
    /// The `Host` that each HTTPRouteFilter with `requestMirror` sets for mirrored requests. A valid rule has at most one.
    mirror_hosts: Vec<MirrorHost>,
    /// The priorities that HTTPRouteFilters give a backendRef. A valid backendRef has at most one.
    pub(crate) priorities: Vec<u32>,
    /// Errors that make the rule invalid.
    pub(crate) invalid: Vec<Finding>,
    /// Filters that refer to an object that cannot be resolved.
    pub(crate) unresolved: Vec<Finding>,
    /// Filters that are skipped because their backend cannot be used.
    pub(crate) dropped: Vec<Finding>,
    /// Required backends that cannot be used. Every request fails.
    pub(crate) unavailable: Vec<(Finding, FailureReason)>,
    /// Warnings and informational findings.
    pub(crate) notes: Vec<Finding>,
}

impl Filters {
    /// Resolves the list of filters at `path` in `route`.
    pub(crate) fn resolve(
        view: &View<'_>,
        route: &ObjectKey,
        source: &[HttpFilter],
        scope: Scope,
        path: &FieldPath,
    ) -> Filters {
        let mut resolved = Filters::default();
        for (index, filter) in source.iter().enumerate() {
            let mut ctx = Context {
                view,
                owner: route,
                scope,
                filter_type: &filter.filter_type,
                path: path.index(index),
                field: "",
                notes: &mut resolved.notes,
            };
            let result = Self::resolve_one(&mut ctx, filter);
            let Context { path: filter_path, field, .. } = ctx;
            resolved.record(result, filter_path, field);
        }

        // These two steps need the whole list.
        mirror::set_hosts(view, &mut resolved, path);
        for why in combination::conflicts(&resolved) {
            resolved.invalid.push(Finding::new(&INCOMPATIBLE_RULE_FILTERS, path.clone(), why));
        }
        resolved
    }

    /// Resolves one filter with the definition for its type. Every supported type has a line here.
    fn resolve_one(ctx: &mut Context<'_>, filter: &HttpFilter) -> Result<ResolvedFilter, FilterError> {
        use HttpFilterType as Type;
        match &filter.filter_type {
            Type::RequestHeaderModifier => {
                ctx.resolve(&headers::REQUEST_FILTER, filter.request_header_modifier.as_ref())
            }
            Type::ResponseHeaderModifier => {
                ctx.resolve(&headers::RESPONSE_FILTER, filter.response_header_modifier.as_ref())
            }
            Type::UrlRewrite => ctx.resolve(&url_rewrite::FILTER, filter.url_rewrite.as_ref()),
            Type::RequestRedirect => ctx.resolve(&redirect::FILTER, filter.request_redirect.as_ref()),
            Type::RequestMirror => ctx.resolve(&mirror::FILTER, filter.request_mirror.as_ref()),
            Type::Cors => ctx.resolve(&cors::FILTER, filter.cors.as_ref()),
            Type::ExternalAuth => ctx.resolve(&external_auth::FILTER, filter.external_auth.as_ref()),
            Type::ExtensionRef => ctx.resolve(&extension_ref::FILTER, filter.extension_ref.as_ref()),
            Type::Other(_) => Err(ctx.unsupported()),
        }
    }

    /// Adds the result for the filter at `path`, whose configuration is in `field`, to the list where it belongs.
    fn record(&mut self, result: Result<ResolvedFilter, FilterError>, path: FieldPath, field: &'static str) {
        let backend_ref = || path.field(field).field("backendRef");
        match result {
            Ok(ResolvedFilter::Filter(filter)) => self.filters.push(filter),
            Ok(ResolvedFilter::Redirect(redirect)) => self.redirect = Some(redirect),
            Ok(ResolvedFilter::RouteFilter(filter)) => self.add_route_filter(&filter),
            Err(FilterError::Invalid(cause, message)) => {
                self.invalid.push(Finding::new(cause, path, message));
            }
            Err(FilterError::Unresolved(cause, message)) => {
                self.unresolved.push(Finding::new(cause, path, message));
            }
            Err(FilterError::RequiredBackend(UnresolvedBackend { cause, reason, message })) => {
                self.unavailable.push((Finding::new(cause, backend_ref(), message), reason));
            }
            Err(FilterError::OptionalBackend(UnresolvedBackend { cause, message, .. })) => {
                self.dropped.push(Finding::new(cause, backend_ref(), message));
            }
        }
    }

    /// Adds each part that an HTTPRouteFilter has.
    fn add_route_filter(&mut self, filter: &RouteFilter) {
        self.filters.extend(filter.rewrite.clone().map(Box::new).map(Filter::DynamicRewrite));
        self.filters.extend(filter.credential.clone().map(Filter::Credential));
        self.filters.extend(filter.transcoder.clone().map(Filter::GrpcJsonTranscoder));
        self.responses.extend(filter.response.clone());
        self.mirror_hosts.extend(filter.mirror_host.clone());
        self.priorities.extend(filter.priority);
        if !filter.matches.is_empty() {
            self.cookie_matches.push(filter.matches.clone());
        }
    }

    /// Whether a rewrite or redirect replaces the matched path prefix.
    pub(crate) fn replaces_prefix(&self) -> bool {
        self.redirect.as_ref().is_some_and(|redirect| is_prefix_rewrite(redirect.path.as_ref()))
            || replaces_prefix(&self.filters)
    }
}

/// Whether a rewrite replaces the matched path prefix.
pub(crate) fn replaces_prefix(filters: &[Filter]) -> bool {
    filters
        .iter()
        .any(|filter| matches!(filter, Filter::Rewrite(rewrite) if is_prefix_rewrite(rewrite.path.as_ref())))
}

fn is_prefix_rewrite(path: Option<&PathRewrite>) -> bool {
    matches!(path, Some(PathRewrite::Prefix(_)))
}
