//! Adapts a SecurityPolicy's `oidc` settings to well-known OpenID providers, which differ in how a client gets refresh
//! tokens and a user's groups.
//!
//! `portcullis site` contacts no server, so it recognizes the provider by the form of the issuer's URL.

use serde_json::Value;

use crate::site::fields::Fields;

const OFFLINE_SCOPE: &str = "offline_access";
const GROUPS_SCOPE: &str = "groups";

const AUTHORIZATION_ENDPOINT: &str = "/provider/authorizationEndpoint";
/// Google issues a refresh token only for these parameters, and only at a login that asks for consent.
const GOOGLE_OFFLINE_ENDPOINT: &str =
    "https://accounts.google.com/o/oauth2/v2/auth?access_type=offline&prompt=consent";

const ENTRA_HOSTS: [&str; 4] =
    ["login.microsoftonline.com", "login.microsoftonline.us", "login.windows.net", "sts.windows.net"];

/// The OpenID providers that need special settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provider {
    Authentik,
    Cognito,
    Entra,
    GitLab,
    Google,
    Keycloak,
    /// A custom authorization server of Okta.
    OktaCustom,
    /// Any other provider. It is assumed to follow OpenID Connect Core 1.0 §11, as Authelia, Auth0, Dex and Okta's own
    /// server do.
    Other,
}

impl Provider {
    /// The provider of a policy's `oidc`.
    pub(super) fn detect(oidc: &Value) -> Provider {
        let issuer = oidc.text("/provider/issuer").unwrap_or_default().to_ascii_lowercase();
        let location = issuer.split_once("://").map_or(&*issuer, |(_, location)| location);
        let (host, path) = location.split_once('/').unwrap_or((location, ""));
        let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();

        if host == "accounts.google.com" {
            return Provider::Google;
        }
        if host.contains("cognito-idp.") {
            return Provider::Cognito;
        }
        if ENTRA_HOSTS.contains(&host) || host.ends_with(".ciamlogin.com") {
            return Provider::Entra;
        }

        // These can run on any host, so they are mostly recognized by the path of the issuer.
        match segments.as_slice() {
            [.., "realms", _] => Provider::Keycloak,
            [.., "application", "o", _] => Provider::Authentik,
            ["oauth2", _] => Provider::OktaCustom,
            [] if host.starts_with("gitlab.") => Provider::GitLab,
            _ => Provider::Other,
        }
    }

    /// Whether the client must ask for the scope `offline_access` to get a refresh token.
    ///
    /// With that scope, Keycloak would issue a token that outlives a logout. Cognito, GitLab and Google reject the scope.
    pub(super) fn needs_offline_scope(self) -> bool {
        !matches!(self, Provider::Cognito | Provider::GitLab | Provider::Google | Provider::Keycloak)
    }

    /// The claim of the ID token that lists a user's groups.
    pub(super) fn groups_claim(self) -> &'static str {
        match self {
            Provider::Cognito => "cognito:groups",
            Provider::GitLab => "groups_direct",
            _ => "groups",
        }
    }

    /// Makes `oidc` ask this provider for a refresh token, and removes what only the `previous` provider needed for that.
    pub(super) fn ask_for_refresh_token(self, oidc: &mut Value, previous: Provider) {
        // If neither provider needs the scope, it is left alone. It can then only be there because the user added it.
        if self.needs_offline_scope() || previous.needs_offline_scope() {
            set_scope(oidc, OFFLINE_SCOPE, self.needs_offline_scope());
        }

        if self == Provider::Google {
            if !oidc.has(AUTHORIZATION_ENDPOINT) {
                oidc.set(AUTHORIZATION_ENDPOINT, GOOGLE_OFFLINE_ENDPOINT.into());
            }
        } else if oidc.text(AUTHORIZATION_ENDPOINT) == Some(GOOGLE_OFFLINE_ENDPOINT) {
            oidc.unset(AUTHORIZATION_ENDPOINT);
        }
    }

    /// Makes `oidc` ask for groups, by adding the scope `groups` for `Provider::Other`. The providers with a variant of
    /// their own have no such scope, and most of them reject an unknown scope.
    pub(super) fn ask_for_groups(self, oidc: &mut Value) {
        if self == Provider::Other {
            set_scope(oidc, GROUPS_SCOPE, true);
        }
    }

    /// Undoes [`Self::ask_for_groups`].
    pub(super) fn stop_asking_for_groups(self, oidc: &mut Value) {
        if self == Provider::Other {
            set_scope(oidc, GROUPS_SCOPE, false);
        }
    }
}

/// Adds a scope to `oidc`, or removes it.
fn set_scope(oidc: &mut Value, scope: &str, is_wanted: bool) {
    if !is_wanted {
        oidc.remove_items("/scopes", |listed| listed == scope);
    } else if !oidc.items("/scopes").iter().any(|listed| listed == scope) {
        oidc.push("/scopes", scope.into());
    }
}
