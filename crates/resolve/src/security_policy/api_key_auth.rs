//! Converts `ApiKeyAuth`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::api_key_auth::ApiKeyAuth;
use portcullis_model::Filter;

use crate::policies::PolicyContext;

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, _source: &ApiKeyAuth) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}
