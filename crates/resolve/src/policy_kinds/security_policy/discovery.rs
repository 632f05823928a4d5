//! The discovery document of an OpenID provider (OpenID Connect Discovery 1.0 §4), for `oidc` and `jwt`.

use portcullis_api::FieldPath;
use portcullis_model::Trust;
use serde_json::{Value, json};

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::backends::ServiceCluster;
use crate::references::downloads::{self, Download};

/// What follows the issuer in the document's URL.
pub(super) const WELL_KNOWN_PATH: &str = "/.well-known/openid-configuration";

/// The issuer's discovery document, which is `null` if it is not JSON. Commands that only inspect a configuration skip
/// the download. They get a document with placeholder endpoints instead.
///
/// `backend` is the service in `backendRefs`, if any. The document is not fetched through it, but from the issuer's own
/// address. Only the service's trusted CAs are used, to verify the issuer's certificate.
pub(super) fn document(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    issuer: &str,
    backend: Option<&ServiceCluster>,
) -> Option<Value> {
    let issuer = issuer.trim_end_matches('/');
    let trust = backend.and_then(|backend| cx.service_trust(backend)).unwrap_or(Trust::System);

    match downloads::document(cx, path, &format!("{issuer}{WELL_KNOWN_PATH}"), &trust)? {
        Download::Done(content) => Some(serde_json::from_slice(&content).unwrap_or_default()),
        Download::Skipped => {
            let placeholder = format!("{issuer}/not-discovered");
            Some(json!({
                "authorization_endpoint": placeholder,
                "token_endpoint": placeholder,
                "end_session_endpoint": placeholder,
                "jwks_uri": placeholder,
            }))
        }
    }
}
