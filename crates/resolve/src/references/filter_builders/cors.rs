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
    listed(names, || validator.each(path, names, method))
}

pub(crate) fn headers(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    names: &[Arc<str>],
) -> ListOrWildcard<HeaderName> {
    listed(names, || validator.header_names(path, names))
}

fn listed<T>(names: &[Arc<str>], parse: impl FnOnce() -> Vec<T>) -> ListOrWildcard<T> {
    if names.iter().any(|name| &**name == "*") { ListOrWildcard::All } else { ListOrWildcard::Only(parse()) }
}

/// A method is a token, like a header's name, but keeps its case (RFC 9110 §9.1).
fn method(validator: &mut Validator<'_>, path: &FieldPath, name: &Arc<str>) -> Option<Arc<str>> {
    let valid = HeaderName::new(name).map(|_| Arc::clone(name));
    valid.or_else(|| validator.invalid(path, format_args!("{name:?} is not a valid method")))
}
