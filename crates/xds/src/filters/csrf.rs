//! CSRF protection, as Envoy's `csrf` filter.

use portcullis_model::CsrfProtection;

use super::Translate;

impl Translate for &CsrfProtection {}
