//! API key authentication, as Envoy's `api_key_auth` filter.

use portcullis_model::ApiKeyAuthentication;

use super::Translate;

impl Translate for &ApiKeyAuthentication {}
