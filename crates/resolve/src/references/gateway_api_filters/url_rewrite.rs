//! The URLRewrite filter.

use std::sync::Arc;

use portcullis_api::http_filter::{PathModifier, PathModifierType, UrlRewrite};
use portcullis_model::{Filter, Hostname, PathRewrite, ReplacementPath, RewriteUrl};

use super::{Context, FilterDefinition, FilterError, Scope, Step};

pub(super) const FILTER: FilterDefinition<UrlRewrite> =
    FilterDefinition { field: "urlRewrite", scopes: &[Scope::Rule, Scope::Backend], resolve };

/// Source: HTTPURLRewriteFilter.
fn resolve(_: &mut Context<'_>, source: &UrlRewrite) -> Result<Step, FilterError> {
    let hostname = source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str()));
    let path = source.path.as_ref().map(path_rewrite).transpose()?;
    Ok(Step::Filter(Filter::Rewrite(RewriteUrl { hostname, path })))
}

/// Source: HTTPPathModifier.
pub(super) fn path_rewrite(source: &PathModifier) -> Result<PathRewrite, FilterError> {
    let missing = || FilterError::value(format!("path modifier {} has no value", source.modifier_type));
    let read = |text: &Option<Arc<str>>| {
        let text = text.as_deref().ok_or_else(missing)?;
        ReplacementPath::new(text).ok_or_else(|| FilterError::value(format!("{text:?} is not a valid path")))
    };
    match &source.modifier_type {
        PathModifierType::ReplaceFullPath => read(&source.replace_full_path).map(PathRewrite::Full),
        PathModifierType::ReplacePrefixMatch => read(&source.replace_prefix_match).map(PathRewrite::Prefix),
        PathModifierType::Other(other) => {
            Err(FilterError::value(format!("path modifier {other} is not supported")))
        }
    }
}
