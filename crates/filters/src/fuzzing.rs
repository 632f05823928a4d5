//! The entry point for fuzzing the parsers of credentials and origins.

use portcullis_http1::RequestHead;

use crate::request_values::{cookie, query_parameter, remove_cookie, remove_query_parameter};
use crate::{basic_auth, csrf};

/// Parses a request's credentials and origin, and removes its cookie and query parameter `a`. Returns whether the results are
/// consistent: a user name has no colon, and only `a` is gone.
#[doc(hidden)]
#[must_use]
pub fn credentials_are_consistent(request: &mut RequestHead) -> bool {
    let others =
        |request: &RequestHead| (cookie(request, "b").map(<[u8]>::to_vec), query_parameter(request, "b"));
    let before = others(request);
    remove_cookie(request, "a");
    remove_query_parameter(request, "a");
    let has_valid_user = !basic_auth::login(request).is_ok_and(|login| login.user.contains(&b':'));
    let has_valid_source = csrf::source_host(request).is_none_or(|host| !host.is_empty());
    let is_removed = cookie(request, "a").is_none() && query_parameter(request, "a").is_none();
    has_valid_user && has_valid_source && is_removed && others(request) == before
}
