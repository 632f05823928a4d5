//! The URLs that browsers are redirected to during an OIDC login and logout.

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{FormatString, OidcAuthentication, Operator, Part, PostLogoutRedirect};

use super::login::Login;

/// The request's own URL. It is absolute, so that a path such as `//example.com` cannot lead to another host.
pub(super) fn requested(request: &RequestHead) -> String {
    origin(request) + &String::from_utf8_lossy(&request.path_and_query())
}

fn origin(request: &RequestHead) -> String {
    format!("{}://{}", scheme(request), String::from_utf8_lossy(request.authority().unwrap_or_default()))
}

/// The scheme that the client used, from `X-Forwarded-Proto`. A trusted proxy may have set that header to anything that
/// its own client sent, so every value but `http` counts as `https`.
fn scheme(request: &RequestHead) -> &'static str {
    let is_plaintext = |scheme: &[u8]| scheme.eq_ignore_ascii_case(b"http");
    if request.fields.known_value(Known::XForwardedProto).is_some_and(is_plaintext) {
        "http"
    } else {
        "https"
    }
}

/// The policy's redirect URL for a request.
pub(super) fn redirect_uri(config: &OidcAuthentication, request: &RequestHead) -> String {
    expand(&config.redirect_url, request)
}

/// Fills in a URL template: each operator such as `%REQ(:authority)%` is replaced by that header of the request.
fn expand(url: &FormatString, request: &RequestHead) -> String {
    let header = |name: &str| match name {
        ":authority" | "host" => request.authority(),
        ":scheme" => Some(scheme(request).as_bytes()),
        _ => request.fields.get(name.as_bytes()),
    };

    let mut uri = String::new();
    for part in url.parts() {
        match part {
            Part::Literal(text) => uri.push_str(text),
            Part::Operator { operator: Operator::Request(field), .. } => {
                let value = header(&field.name).or_else(|| header(field.otherwise.as_deref()?));
                let value = value.unwrap_or_default();
                let room = FormatString::MAX_EXPANSION_BYTES.saturating_sub(uri.len());
                uri.push_str(&String::from_utf8_lossy(value.get(..room).unwrap_or(value)));
            }
            Part::Operator { .. } => {} // the model has no other operators here
        }
    }
    uri
}

/// The authentication request (OpenID Connect Core 1.0 §3.1.2.1).
pub(super) fn authorization(
    config: &OidcAuthentication,
    request: &RequestHead,
    login: &Login,
    state: &str,
) -> String {
    let uri = redirect_uri(config, request);
    let scope = config.scopes.join(" ");
    let challenge = login.code_challenge();
    let mut parameters = vec![
        ("client_id", &*config.client_id),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
        ("nonce", &login.nonce),
        ("redirect_uri", &uri),
        ("response_type", "code"),
        ("scope", &scope),
        ("state", state),
    ];
    parameters.extend(config.resources.iter().map(|resource| ("resource", &**resource)));
    with_parameters(&config.provider.authorization_endpoint, &parameters)
}

/// The provider's logout page (OpenID Connect RP-Initiated Logout 1.0 §2), or else the root of the request's host.
pub(super) fn after_logout(
    config: &OidcAuthentication,
    request: &RequestHead,
    id_token: Option<&str>,
) -> String {
    let root = origin(request) + "/";
    let Some(endpoint) = &config.provider.end_session_endpoint else { return root };
    let return_url = match &config.post_logout_redirect {
        None => Some(root),
        Some(PostLogoutRedirect::Url(url)) => Some(expand(url, request)),
        Some(PostLogoutRedirect::Disabled) => None,
    };

    let mut parameters = Vec::new();
    if let Some(token) = id_token {
        parameters.push(("id_token_hint", token));
    }
    parameters.push(("client_id", &config.client_id));
    if let Some(url) = &return_url {
        parameters.push(("post_logout_redirect_uri", url));
    }
    with_parameters(endpoint, &parameters)
}

/// Adds parameters to a URL. They replace any parameters of the same names in the URL.
fn with_parameters(url: &str, parameters: &[(&str, &str)]) -> String {
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    let is_replaced = |name: &str| parameters.iter().any(|(other, _)| *other == name);
    let kept = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| !is_replaced(name));
    let query =
        form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).extend_pairs(parameters).finish();
    format!("{base}?{query}")
}
