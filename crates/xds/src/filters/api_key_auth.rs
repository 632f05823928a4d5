//! API key authentication, as Envoy's `api_key_auth` filter.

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

const PLACEHOLDER: &str = "none";
const SANITIZE: &str = include_str!("api_key_auth/sanitize.lua");

impl Translate for &ApiKeyAuthentication {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // When Envoy's own filters remove a query parameter, they forward the others percent-decoded. Other cookies lose
        // their quotes.
        let needs_script =
            self.sanitize && self.sources.iter().any(|source| !matches!(source, ApiKeySource::Header(_)));
        let header = self.client_id_header.as_ref().map_or("", |_| IDENTITY_HEADER).to_owned();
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
            scheme: self.sources.iter().any(is_authorization).then_some("Bearer"),
            sanitizer: needs_script.then(|| sanitizer(&self.sources)),
            identity_header: self.client_id_header.as_ref(),
        };
        authentication.filters(context)
    }
}

/// The configuration for routes without settings. It accepts only the placeholder, and nothing if the route is final.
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

fn is_authorization(source: &ApiKeySource) -> bool {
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

/// The script that removes the sources from a request.
fn sanitizer(sources: &[ApiKeySource]) -> String {
    let entries = sources.iter().map(|source| {
        let (set, name) = match source {
            ApiKeySource::Header(name) => ("HEADERS", name.as_str()),
            ApiKeySource::Query(name) => ("PARAMETERS", &**name),
            ApiKeySource::Cookie(name) => ("COOKIES", &**name),
        };
        // Quotes, backslashes and all other unprintable bytes get escapes that Lua reads too.
        format!("{set}[\"{}\"] = true\n", name.as_bytes().escape_ascii())
    });
    format!(
        "local HEADERS, PARAMETERS, COOKIES = {{}}, {{}}, {{}}\n{}{SANITIZE}",
        entries.collect::<String>()
    )
}
