//! The origins, methods and headers of a CORS filter. `*` stands for all.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_model::{HeaderName, ListOrWildcard, OriginGlob, Origins};

use crate::base::validator::Validator;

pub(crate) fn origins<'s>(globs: impl Iterator<Item = &'s str>) -> Origins {
    Origins::Globs(globs.map(OriginGlob::new).collect())
}

pub(crate) fn methods(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    names: &[Arc<str>],
) -> ListOrWildcard<Arc<str>> {
    if has_wildcard(names) {
        return ListOrWildcard::All;
    }
    ListOrWildcard::Only(validator.each(path, names, method))
}

pub(crate) fn headers(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    names: &[Arc<str>],
) -> ListOrWildcard<HeaderName> {
    if has_wildcard(names) {
        return ListOrWildcard::All;
    }
    ListOrWildcard::Only(validator.header_names(path, names))
}

fn has_wildcard(names: &[Arc<str>]) -> bool {
    names.iter().any(|name| &**name == "*")
}

/// Validates a method. It allows the same characters as a header name, so `HeaderName` does the check. The text is kept as
/// written, because a method is case-sensitive (RFC 9110 §9.1).
fn method(validator: &mut Validator<'_>, path: &FieldPath, name: &Arc<str>) -> Option<Arc<str>> {
    if HeaderName::new(name).is_none() {
        return validator.invalid(path, format_args!("{name:?} is not a valid method"));
    }
    Some(Arc::clone(name))
}
