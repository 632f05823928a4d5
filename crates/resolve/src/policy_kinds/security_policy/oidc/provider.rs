//! The endpoints of an OpenID provider: those that the policy names, and the rest from its discovery document.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::security_policy::oidc as api;
use portcullis_model::OidcProvider;
use serde_json::Value;
use url::Url;

use crate::base::route_kinds::RouteProtocol;
use crate::policy_kinds::conversion::PolicyContext;
use crate::policy_kinds::security_policy::discovery;
use crate::references::cluster_settings::service_retry;

/// Envoy Gateway's time limit for a token request.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Microsoft Entra ID's discovery documents for several tenants have this placeholder in their issuer. No token has
/// such an issuer, so for those providers the issuer of tokens is not checked.
const TENANT_PLACEHOLDER: &str = "{tenantid}";

/// Converts `oidc.provider`. The discovery document is fetched only if the policy lacks the authorization or the token
/// endpoint.
pub(super) fn provider(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::OidcProvider,
) -> Option<OidcProvider> {
    let api::OidcProvider { issuer, authorization_endpoint, token_endpoint, end_session_endpoint, backend } =
        source;
    let referenced_service = if backend.backend_refs.is_empty() {
        None
    } else {
        Some(cx.service(path, backend, RouteProtocol::Http)?)
    };

    let authorization_url = non_empty(authorization_endpoint.as_deref());
    let token_url = non_empty(token_endpoint.as_deref());
    let end_session_url = non_empty(end_session_endpoint.as_deref());
    let document = if authorization_url.is_some() && token_url.is_some() {
        Value::Null
    } else {
        discovery::document(cx, &path.field("issuer"), issuer.as_str(), referenced_service.as_ref())?
    };
    let discovered = |name: &str| document.get(name).and_then(Value::as_str);
    let token_path = path.field("tokenEndpoint");
    let token_endpoint = endpoint(cx, &token_path, token_url.or(discovered("token_endpoint")))?;
    // Without `backendRefs`, token requests go to the host of the token endpoint.
    let service = match referenced_service {
        Some(service) => service,
        None => cx.url_service(path, backend, &token_path, &token_endpoint)?,
    };
    let authorization_url = authorization_url.or(discovered("authorization_endpoint"));
    let end_session_url = end_session_url.or(discovered("end_session_endpoint"));

    let settings = backend.backend_settings.as_ref();
    let retry = settings.and_then(|settings| settings.retry.as_ref());
    let timeout = settings.and_then(|settings| settings.timeout.as_ref()?.http.as_ref()?.request_timeout);
    Some(OidcProvider {
        issuer: discovered("issuer").filter(|issuer| !issuer.contains(TENANT_PLACEHOLDER)).map(Arc::from),
        authorization_endpoint: endpoint(cx, &path.field("authorizationEndpoint"), authorization_url)?,
        token_endpoint,
        end_session_endpoint: end_session_url
            .and_then(|url| endpoint(cx, &path.field("endSessionEndpoint"), Some(url))),
        cluster: service.cluster,
        timeout: cx
            .period(&path.fields("backendSettings.timeout.http.requestTimeout"), timeout)
            .unwrap_or(DEFAULT_TIMEOUT),
        retry: retry.map(|retry| service_retry(cx, &path.fields("backendSettings.retry"), retry)),
    })
}

/// An empty URL counts as absent.
fn non_empty(url: Option<&str>) -> Option<&str> {
    url.filter(|url| !url.is_empty())
}

/// An endpoint's URL in normal form, which has a path and only visible ASCII.
fn endpoint(cx: &mut PolicyContext<'_>, path: &FieldPath, text: Option<&str>) -> Option<Arc<str>> {
    let Some(text) = text else {
        return cx.invalid(path, "the field is required, because the discovery document lacks this endpoint");
    };
    match Url::parse(text) {
        Ok(url) if is_plain_web_url(&url) => Some(url.as_str().into()),
        _ => cx.invalid(path, "must be an http or https URL without a user name or a fragment"),
    }
}

fn is_plain_web_url(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https") && !url.authority().contains('@') && url.fragment().is_none()
}
