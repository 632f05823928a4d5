//! Converts `DynamicModule`.

use portcullis_api::FieldPath;
use portcullis_api::extension_policy::dynamic_module::DynamicModule;
use portcullis_model::Filter;

use crate::policies::PolicyContext;

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    _source: &DynamicModule,
) -> Option<Filter> {
    cx.invalid(path, "this is not supported yet")
}
