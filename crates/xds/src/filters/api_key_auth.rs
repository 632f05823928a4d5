//! API key authentication, as Envoy's `api_key_auth` filter.
//!
//! A filter may move a request to another route after the request's filters were created, and a route cannot switch
//! `api_key_auth` off at that point. Where this can happen, `api_key_auth` must therefore run on the unprotected routes of
//! the virtual host too. Their requests pass it by means of a placeholder key in a private header. `Authentication` adds
//! the filters that set and remove that header.

use envoy_types::pb::envoy::extensions::filters::http::api_key_auth::v3::{
    ApiKeyAuth, ApiKeyAuthPerRoute, Credential, Forwarding, KeySource,
};
use portcullis_model::{ApiKeyAuthentication, ApiKeySource, Rule};

use super::Translate;
use super::authentication::{Authentication, CREDENTIAL_HEADER, IDENTITY_HEADER};
use super::chain::{EnvoyFilter, is_route_final};
use crate::names;
use crate::routes::RuleContext;
use crate::values::any;

/// The key that requests of unprotected routes are given, so that they pass the filter. No protected route accepts it.
const PLACEHOLDER: &str = "none";
const SANITIZE_SCRIPT: &str = include_str!("api_key_auth/sanitize.lua");

impl Translate for &ApiKeyAuthentication {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // When Envoy's own filters remove a query parameter, they forward the others percent-decoded. When they remove
        // a cookie, the others lose their quotes. So a script removes keys that are not in a header.
        let needs_script =
            self.sanitize && self.sources.iter().any(|source| !matches!(source, ApiKeySource::Header(_)));

        let header = if self.client_id_header.is_some() { IDENTITY_HEADER.to_owned() } else { String::new() };
        let settings = ApiKeyAuthPerRoute {
            credentials: self
                .keys
                .iter()
                .map(|entry| credential(&entry.client, entry.key.expose()))
                .collect(),
            key_sources: self.sources.iter().map(key_source).collect(),
            forwarding: Some(Forwarding { header, hide_credentials: self.sanitize && !needs_script }),
            ..ApiKeyAuthPerRoute::default()
        };

        let authentication = Authentication {
            kind: "api_key_auth",
            key: names::digest(&(&self.secrets, &self.sources, &self.client_id_header, self.sanitize)),
            idle: any(&idle(context)),
            settings: any(&settings),
            placeholder: PLACEHOLDER,
            credential_source: None,
            // Envoy accepts a key in `Authorization` after the scheme `Bearer`.
            scheme: self.sources.iter().any(is_authorization_header).then_some("Bearer"),
            sanitizer: needs_script.then(|| sanitizer(&self.sources)),
            identity_header: self.client_id_header.as_ref(),
        };
        authentication.filters(context)
    }
}

/// The *idle* configuration: that of the filter itself, which applies on routes without API key authentication. It accepts
/// only the placeholder. If requests cannot change their route, the filter never runs on such routes, so an empty
/// configuration is enough.
fn idle(context: &RuleContext<'_>) -> ApiKeyAuth {
    if is_route_final(context) {
        return ApiKeyAuth::default();
    }
    ApiKeyAuth {
        credentials: vec![credential(PLACEHOLDER, PLACEHOLDER)],
        key_sources: vec![KeySource { header: CREDENTIAL_HEADER.to_owned(), ..KeySource::default() }],
        forwarding: None,
    }
}

fn is_authorization_header(source: &ApiKeySource) -> bool {
    matches!(source, ApiKeySource::Header(name) if name.as_str() == "authorization")
}

fn credential(client: &str, key: &str) -> Credential {
    Credential { client: client.to_owned(), key: key.to_owned() }
}

fn key_source(source: &ApiKeySource) -> KeySource {
    match source {
        ApiKeySource::Header(name) => KeySource { header: name.as_str().to_owned(), ..KeySource::default() },
        ApiKeySource::Query(name) => KeySource { query: name.to_string(), ..KeySource::default() },
        ApiKeySource::Cookie(name) => KeySource { cookie: name.to_string(), ..KeySource::default() },
    }
}

/// The Lua script that removes the API key from a request. It is preceded by the names of the headers, query parameters
/// and cookies that may hold the key.
fn sanitizer(sources: &[ApiKeySource]) -> String {
    let entries: String = sources.iter().map(sanitizer_entry).collect();
    format!("local HEADERS, PARAMETERS, COOKIES = {{}}, {{}}, {{}}\n{entries}{SANITIZE_SCRIPT}")
}

/// The Lua statement that adds a source's name to the set for its kind.
fn sanitizer_entry(source: &ApiKeySource) -> String {
    let (set, name) = match source {
        ApiKeySource::Header(name) => ("HEADERS", name.as_str()),
        ApiKeySource::Query(name) => ("PARAMETERS", &**name),
        ApiKeySource::Cookie(name) => ("COOKIES", &**name),
    };
    // Quotes, backslashes and all other unprintable bytes get escapes that Lua reads too.
    format!("{set}[\"{}\"] = true\n", name.as_bytes().escape_ascii())
}
