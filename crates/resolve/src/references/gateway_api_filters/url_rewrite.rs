//! The URLRewrite filter.

use portcullis_api::http_filter::{PathModifier, PathModifierType, UrlRewrite};
use portcullis_model::{Filter, Hostname, PathRewrite, ReplacementPath, RewriteUrl};

use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope};

pub(super) const FILTER: FilterDefinition<UrlRewrite> =
    FilterDefinition { field: "urlRewrite", scopes: &[Scope::Rule, Scope::Backend], resolve };

/// Resolves the filter as Gateway API's `HTTPURLRewriteFilter` specifies it.
fn resolve(_: &mut Context<'_>, source: &UrlRewrite) -> Result<ResolvedFilter, FilterError> {
    let hostname = source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str()));
    let path = source.path.as_ref().map(path_rewrite).transpose()?;
    Ok(ResolvedFilter::Filter(Filter::Rewrite(RewriteUrl { hostname, path })))
}

/// Converts an `HTTPPathModifier`, which rewrites and redirects share.
pub(super) fn path_rewrite(source: &PathModifier) -> Result<PathRewrite, FilterError> {
    let modifier_type = &source.modifier_type;
    match modifier_type {
        PathModifierType::ReplaceFullPath => {
            replacement(modifier_type, source.replace_full_path.as_deref()).map(PathRewrite::Full)
        }
        PathModifierType::ReplacePrefixMatch => {
            replacement(modifier_type, source.replace_prefix_match.as_deref()).map(PathRewrite::Prefix)
        }
        PathModifierType::Other(other) => {
            Err(FilterError::invalid_value(format!("path modifier {other} is not supported")))
        }
    }
}

/// Validates `text`, the value of the field that `modifier_type` selects.
fn replacement(modifier_type: &PathModifierType, text: Option<&str>) -> Result<ReplacementPath, FilterError> {
    let Some(text) = text else {
        return Err(FilterError::invalid_value(format!("path modifier {modifier_type} has no value")));
    };
    ReplacementPath::new(text)
        .ok_or_else(|| FilterError::invalid_value(format!("{text:?} is not a valid path")))
}
