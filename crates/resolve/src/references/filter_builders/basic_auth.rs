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

/// Builds the filter from the htpasswd file under `key` of a Secret. The caller has checked that the field at `path` may
/// refer to that Secret.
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

/// Builds the filter from the content of an htpasswd file. `secret` and `key` say where the file came from, for messages.
/// Unusable lines are skipped with a warning. Returns `None`, with an error, if no user is left.
pub(crate) fn from_file(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    (secret, key): (&ObjectKey, &str),
    file: &[u8],
    username_header: Option<HeaderName>,
) -> Option<Filter> {
    let secret = origin(secret);
    let only_sha1 = !validator.view.engine().has(Capability::SlowPasswordHashes);
    let Htpasswd { users, errors } = htpasswd::parse(file, only_sha1);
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
