//! Converts `Authorization`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::authorization::Authorization;
use portcullis_model::Filter;

use crate::policies::PolicyContext;

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    _source: &Authorization,
    _jwt: Option<&portcullis_api::security_policy::jwt::Jwt>,
) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}

pub(super) fn l4_filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    _source: &Authorization,
    _route_kind: portcullis_api::Kind,
) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}

pub(super) fn apply_to_l4(_route: &mut portcullis_model::L4Route, _filter: &Filter) {}
