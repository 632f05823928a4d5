//! Converts `Jwt`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::jwt::Jwt;
use portcullis_model::Filter;

use crate::policies::PolicyContext;

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, _source: &Jwt) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}
