//! External processing, as Envoy's `ext_proc` filter.

use portcullis_model::ExternalProcessor;

use super::Translate;

impl Translate for &ExternalProcessor {}
