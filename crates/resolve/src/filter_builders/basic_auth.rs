//! HTTP Basic authentication from a Secret.

mod htpasswd;

use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{BasicAuthentication, Filter, HeaderName, PasswordHash};

use crate::object_data;
use crate::origin::origin;
use crate::validator::Validator;

/// The filter for the htpasswd file under `key` of a Secret, which the field at `path` is permitted to refer to.
pub(crate) fn filter(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    secret: &ObjectKey,
    key: &str,
    username_header: Option<HeaderName>,
) -> Option<Filter> {
    let file = object_data::value(validator, path, secret, key)?;
    let secret = origin(secret);
    let users = match htpasswd::parse(&file) {
        Ok(users) => users,
        Err(error) => return validator.invalid(path, format_args!("{key} of {secret}: {error}")),
    };
    if validator.view.engine().is_envoy()
        && users.iter().any(|user| matches!(user.hash, PasswordHash::Bcrypt(_)))
    {
        let advice = "use {SHA} (`htpasswd -s`), or the native engine";
        return validator
            .invalid(path, format_args!("{secret} has bcrypt hashes, which Envoy cannot verify: {advice}"));
    }
    Some(Filter::BasicAuth(Arc::new(BasicAuthentication { secret, users, username_header })))
}
