//! The RequestRedirect filter.

use std::sync::Arc;

use portcullis_api::http_filter::{RequestRedirect, Scheme};
use portcullis_api::port::PortNumber;
use portcullis_model::{Hostname, Redirect};

use super::url_rewrite::path_rewrite;
use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope};

pub(super) const FILTER: FilterDefinition<RequestRedirect> =
    FilterDefinition { field: "requestRedirect", scopes: &[Scope::Rule], resolve };

/// Resolves the filter as Gateway API's `HTTPRequestRedirectFilter` specifies it.
fn resolve(_: &mut Context<'_>, source: &RequestRedirect) -> Result<ResolvedFilter, FilterError> {
    let scheme: Option<Arc<str>> = match &source.scheme {
        None => None,
        Some(scheme @ (Scheme::Http | Scheme::Https)) => Some(scheme.as_str().into()),
        Some(Scheme::Other(other)) => {
            return Err(FilterError::invalid_value(format!("scheme {other} is not supported")));
        }
    };
    if !matches!(source.status_code, 301 | 302 | 303 | 307 | 308) {
        return Err(FilterError::invalid_value(format!(
            "redirect status {} is not supported",
            source.status_code
        )));
    }

    Ok(ResolvedFilter::Redirect(Redirect {
        scheme,
        hostname: source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str())),
        port: source.port.map(PortNumber::get),
        path: source.path.as_ref().map(path_rewrite).transpose()?,
        status: source.status_code,
    }))
}
