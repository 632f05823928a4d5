//! Converts `oidc.postLogoutRedirect`.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::oidc as api;
use portcullis_model::{OidcProvider, PostLogoutRedirect};

use super::url_with_operators;
use crate::policy_kinds::conversion::PolicyContext;

/// Where the provider sends the user after a logout, or `None` for the default. `path` is that of `oidc`, and `provider`
/// is `None` if it is invalid.
pub(super) fn redirect(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Oidc,
    provider: Option<&OidcProvider>,
) -> Option<PostLogoutRedirect> {
    let api::OidcPostLogoutRedirect { uri, disabled } = source.post_logout_redirect.as_ref()?;
    let path = path.field("postLogoutRedirect");
    // Merging two policies can leave both `uri` and `disabled` set. As in Envoy Gateway, `uri` then wins.
    let redirect = match uri {
        Some(uri) if is_web_url(uri) => {
            PostLogoutRedirect::Url(url_with_operators(cx, &path.field("uri"), uri)?)
        }
        Some(_) => return cx.invalid(&path.field("uri"), "must be an http or https URL of visible ASCII"),
        None if *disabled == Some(true) => PostLogoutRedirect::Disabled,
        None => return None,
    };

    if provider?.end_session_endpoint.is_none() {
        cx.ignored(&path, "the provider has no end-session endpoint");
        return None;
    }
    Some(redirect)
}

/// Whether the URL is visible ASCII, has a host, and has a scheme that is `http`, `https` or taken from the request.
fn is_web_url(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    let is_http = ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    let has_host = !rest.is_empty() && !rest.starts_with(['/', '?', '#']);
    (is_http || scheme.starts_with("%REQ(")) && has_host && url.bytes().all(|byte| byte.is_ascii_graphic())
}
