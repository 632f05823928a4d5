//! Basic authentication, as Envoy's `basic_auth` filter.
//!
//! A filter may move a request to another route after the request's filters were created, and a route cannot switch
//! `basic_auth` off at that point. Where this can happen, `basic_auth` must therefore run on the unprotected routes of the
//! virtual host too. Their requests pass it by means of a placeholder credential in a private header. `Authentication`
//! adds the filters that set and remove that header.

use envoy_types::pb::envoy::config::core::v3::DataSource;
use envoy_types::pb::envoy::extensions::filters::http::basic_auth::v3::BasicAuth;
use portcullis_model::{BasicAuthentication, PasswordHash, Rule};

use super::Translate;
use super::authentication::{Authentication, CREDENTIAL_HEADER, IDENTITY_HEADER};
use super::chain::{EnvoyFilter, is_route_final};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, encoded_as, text};

/// An htpasswd file without users. Envoy rejects an empty one.
const NO_USERS: &str = "#\n";
/// The placeholder credential, `none:password`. Requests of unprotected routes are given it, so that they pass the
/// filter.
const PLACEHOLDER: &str = "Basic bm9uZTpwYXNzd29yZA==";
/// The htpasswd entry that accepts the placeholder.
const PLACEHOLDER_USER: &str = "none:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

/// Envoy's `BasicAuthPerRoute`. It is declared here, because the generated type lacks `realm`.
#[derive(Clone, PartialEq, prost::Message)]
struct BasicAuthPerRoute {
    #[prost(message, optional, tag = "1")]
    users: Option<DataSource>,
    #[prost(string, tag = "2")]
    realm: String,
}

encoded_as!(BasicAuthPerRoute, "envoy.extensions.filters.http.basic_auth.v3", "BasicAuthPerRoute");

impl Translate for &BasicAuthentication {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let realm = self.challenge_realm(&context.extras.get(rule)).to_string();
        let authentication = Authentication {
            // A rule has two of these filters if both its Ingress and a policy ask for a password. They need distinct names.
            kind: if index == 0 { "basic_auth" } else { "basic_auth_2" },
            key: names::digest(&(&self.secret, &self.username_header, &realm)),
            idle: any(&idle(self, context)),
            settings: any(&BasicAuthPerRoute { users: Some(text(htpasswd(self))), realm }),
            placeholder: PLACEHOLDER,
            credential_source: Some("authorization"),
            scheme: Some("Basic"),
            sanitizer: None,
            identity_header: self.username_header.as_ref(),
        };
        authentication.filters(context)
    }
}

/// The filter's own configuration, which applies to routes without basic authentication. A route can override only
/// `users` and `realm`. So the header names that are set here apply to the protected routes as well.
fn idle(config: &BasicAuthentication, context: &RuleContext<'_>) -> BasicAuth {
    // If the route may change, the filter runs for every request, and must let the placeholder pass.
    if !is_route_final(context) {
        return BasicAuth {
            users: Some(text(PLACEHOLDER_USER.to_owned())),
            authentication_header: CREDENTIAL_HEADER.to_owned(),
            forward_username_header: IDENTITY_HEADER.to_owned(),
            ..BasicAuth::default()
        };
    }

    let username_header = if config.username_header.is_some() { IDENTITY_HEADER } else { "" };
    BasicAuth {
        users: Some(text(NO_USERS.to_owned())),
        forward_username_header: username_header.to_owned(),
        ..BasicAuth::default()
    }
}

/// The users as an htpasswd file. Envoy supports only SHA-1 hashes. Other hashes are gone from a configuration for Envoy
/// before it is translated, so no user is left out here.
fn htpasswd(config: &BasicAuthentication) -> String {
    let lines = config.users.iter().filter_map(|user| match &user.hash {
        PasswordHash::Sha1(hash) => Some(format!("{}:{{SHA}}{}\n", user.name.expose(), hash.expose())),
        PasswordHash::Bcrypt(_) | PasswordHash::Md5Crypt(_) | PasswordHash::ShaCrypt(_) => None,
    });

    let mut file = NO_USERS.to_owned();
    file.extend(lines);
    file
}
