//! Dynamic modules, as Envoy's `dynamic_modules` filter.

use portcullis_model::DynamicModuleFilter;

use super::Translate;

impl Translate for &DynamicModuleFilter {}
