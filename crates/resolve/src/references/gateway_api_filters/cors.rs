//! The CORS filter.

use std::sync::Arc;

use portcullis_api::cors::{Cors, CorsMethod, CorsOrigin};
use portcullis_api::header::HeaderName as ApiHeaderName;
use portcullis_model::{self as model, Filter, ListOrWildcard, OriginPattern, Origins};

use super::headers::header_name;
use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope};

pub(super) const FILTER: FilterDefinition<Cors> =
    FilterDefinition { field: "cors", scopes: &[Scope::Rule], resolve };

/// Resolves the filter as Gateway API's `HTTPCORSFilter` specifies it.
fn resolve(_: &mut Context<'_>, source: &Cors) -> Result<ResolvedFilter, FilterError> {
    Ok(ResolvedFilter::Filter(Filter::Cors(model::Cors {
        origins: origins(&source.allow_origins)?,
        credentials: source.allow_credentials.unwrap_or(false),
        methods: methods(&source.allow_methods)?,
        request_headers: headers(&source.allow_headers)?,
        exposed_headers: headers(&source.expose_headers)?,
        max_age: Some(source.max_age),
    })))
}

fn origins(source: &[CorsOrigin]) -> Result<Origins, FilterError> {
    if source.iter().any(|origin| origin.as_str() == "*") {
        return Ok(Origins::Any);
    }
    let pattern = |origin: &CorsOrigin| {
        OriginPattern::new(origin.as_str())
            .ok_or_else(|| FilterError::invalid_value(format!("CORS origin {origin} is invalid")))
    };
    source.iter().map(pattern).collect::<Result<_, _>>().map(Origins::Matching)
}

fn methods(source: &[CorsMethod]) -> Result<ListOrWildcard<Arc<str>>, FilterError> {
    if source.contains(&CorsMethod::Any) {
        return Ok(ListOrWildcard::All);
    }
    let method = |method: &CorsMethod| match method {
        CorsMethod::Other(other) => {
            Err(FilterError::invalid_value(format!("CORS method {other} is not supported")))
        }
        supported => Ok(supported.as_str().into()),
    };
    source.iter().map(method).collect::<Result<_, _>>().map(ListOrWildcard::Only)
}

fn headers(source: &[ApiHeaderName]) -> Result<ListOrWildcard<model::HeaderName>, FilterError> {
    if source.iter().any(|name| name.as_str() == "*") {
        return Ok(ListOrWildcard::All);
    }
    source.iter().map(|name| header_name(name.as_str())).collect::<Result<_, _>>().map(ListOrWildcard::Only)
}
