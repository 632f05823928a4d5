//! Authorization rules, as Envoy's `rbac` filter.

use portcullis_model::AuthorizationRules;

use super::Translate;

impl Translate for &AuthorizationRules {}
