//! Converts `Oidc`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::oidc::Oidc;
use portcullis_model::Filter;

use crate::policies::PolicyContext;

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    _source: &Oidc,
    _jwt: Option<&portcullis_api::security_policy::jwt::Jwt>,
) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}
