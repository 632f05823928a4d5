//! JWT authentication, as Envoy's `jwt_authn` filter.

use portcullis_model::JwtAuthentication;

use super::Translate;

impl Translate for &JwtAuthentication {}
