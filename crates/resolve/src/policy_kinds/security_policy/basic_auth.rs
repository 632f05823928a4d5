//! Converts a SecurityPolicy's `basicAuth`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::basic_auth as api;
use portcullis_model::Filter;

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::filter_builders::basic_auth;

/// The key of the Secret that holds the users. Source: `BasicAuth.users` field documentation.
const SECRET_KEY: &str = ".htpasswd";

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::BasicAuth,
) -> Option<Filter> {
    let api::BasicAuth { users, forward_username_header } = source;
    let username_header =
        cx.identity_header(&path.field("forwardUsernameHeader"), forward_username_header.as_deref());

    let path = path.field("users");
    let secret = cx.permitted_secret(&path, users)?;
    basic_auth::filter(cx, &path, &secret, SECRET_KEY, username_header)
}
