//! Basic authentication, as Envoy's `basic_auth` filter.

use portcullis_model::BasicAuthentication;

use super::Translate;

impl Translate for &BasicAuthentication {}
