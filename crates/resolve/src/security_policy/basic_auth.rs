//! Converts a SecurityPolicy's `basicAuth`.

mod htpasswd;

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::security_policy::basic_auth as api;
use portcullis_model::{BasicAuthentication, Filter, PasswordHash};

use crate::policy_context::PolicyContext;

/// Source: `BasicAuth.users` field documentation.
const SECRET_KEY: &str = ".htpasswd";

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::BasicAuth,
) -> Option<Filter> {
    let username_header =
        cx.identity_header(&path.field("forwardUsernameHeader"), source.forward_username_header.as_deref());
    let path = path.field("users");
    let file = cx.secret_value(&path, &source.users, SECRET_KEY)?;
    let secret = cx.secret_origin(&path, source.users.namespace.as_ref(), &source.users.name);
    let users = match htpasswd::parse(&file) {
        Ok(users) => users,
        Err(error) => return cx.invalid(&path, format_args!("{SECRET_KEY} of {secret}: {error}")),
    };
    if cx.view.engine().is_envoy() && users.iter().any(|user| matches!(user.hash, PasswordHash::Bcrypt(_))) {
        let advice = "use {SHA} (`htpasswd -s`), or the native engine";
        return cx
            .invalid(&path, format_args!("{secret} has bcrypt hashes, which Envoy cannot verify: {advice}"));
    }
    Some(Filter::BasicAuth(Arc::new(BasicAuthentication { secret, users, username_header })))
}
