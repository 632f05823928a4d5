//! OIDC authentication, as Envoy's `oauth2` filter.

use portcullis_model::OidcAuthentication;

use super::Translate;

impl Translate for &OidcAuthentication {}
