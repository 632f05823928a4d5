//! HTTP Basic authentication from a Secret.

pub(crate) mod htpasswd;

use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{BasicAuthentication, Filter, HeaderName};

use self::htpasswd::Htpasswd;
use crate::base::causes::HTPASSWD_LINE_SKIPPED;
use crate::base::engine::Capability;
use crate::base::origin::origin;
use crate::base::validator::Validator;
use crate::references::object_data;

/// The filter for the htpasswd file under `key` of a Secret, which the field at `path` is permitted to refer to.
pub(crate) fn filter(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    secret: &ObjectKey,
    key: &str,
    username_header: Option<HeaderName>,
) -> Option<Filter> {
    let file = object_data::value(validator, path, secret, key)?;
    from_file(validator, path, (secret, key), &file, username_header)
}

/// The filter for an htpasswd file. Messages say that it is `key` of the Secret.
pub(crate) fn from_file(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    (secret, key): (&ObjectKey, &str),
    file: &[u8],
    username_header: Option<HeaderName>,
) -> Option<Filter> {
    let secret = origin(secret);
    let Htpasswd { users, errors } =
        htpasswd::parse(file, !validator.view.engine().has(Capability::SlowPasswordHashes));
    let problem = errors.first().map(|(line, error)| match errors.len() {
        1 => format!("line {line} {error}"),
        count => format!("{count} lines are unusable; line {line} {error}"),
    });
    if users.is_empty() {
        let problem = problem.as_deref().unwrap_or("it has no users");
        return validator.invalid(path, format_args!("{key} of {secret}: {problem}"));
    }
    if let Some(problem) = problem {
        validator.report(&HTPASSWD_LINE_SKIPPED, path, format_args!("{key} of {secret}: {problem}"));
    }
    Some(Filter::BasicAuth(Arc::new(BasicAuthentication { secret, users, username_header })))
}
