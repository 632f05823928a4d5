//! What `--oidc` asks each provider for, and the check of the ID token.

use serde_json::json;

use super::*;
use crate::site::logins::ID_TOKEN_PROVIDER;
use crate::site::manifest::SECURITY_POLICY;

const GENERIC: &str = "https://id.example.com";
const GOOGLE: &str = "https://accounts.google.com";
const KEYCLOAK: &str = "https://id.example.com/realms/main";
const GROUP: &[&str] = &["group:staff"];
const DOMAIN: &[&str] = &["@example.com"];

impl Sites {
    fn set_issuer(&self, issuer: &str, client_id: &str) {
        let oidc = Oidc { issuer: issuer.into(), client_id: client_id.into(), client_secret: "s".into() };
        self.change(&[Edit::Oidc(Some(oidc))]).unwrap();
    }

    fn admit(&self, users: &[&str]) -> Result<String, String> {
        self.change(&[Edit::OidcUsers(users.iter().map(|users| users.parse().unwrap()).collect())])
    }

    /// The `spec` of the site's SecurityPolicy, in a folder that has no error and no warning.
    fn access_spec(&self) -> Value {
        self.gateway().folder.manifests_of_kind(SECURITY_POLICY).next().unwrap().value.at("/spec").clone()
    }

    fn scopes(&self) -> String {
        let spec = self.access_spec();
        spec.items("/oidc/scopes").iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn each_provider_is_asked_only_for_the_scopes_that_it_has() {
    let sites = Sites::new();
    // Each issuer replaces the one before it.
    for (issuer, scopes, scope_for_groups, claim) in [
        (GENERIC, "email profile offline_access", " groups", "groups"),
        (KEYCLOAK, "email profile", "", "groups"),
        ("https://id.example.com/application/o/wiki/", "email profile offline_access", "", "groups"),
        ("https://cognito-idp.eu-west-1.amazonaws.com/pool", "email profile", "", "cognito:groups"),
        ("https://login.microsoftonline.com/tenant/v2.0", "email profile offline_access", "", "groups"),
        ("https://gitlab.example.com", "email profile", "", "groups_direct"),
        ("https://example.okta.com/oauth2/default", "email profile offline_access", "", "groups"),
    ] {
        sites.set_issuer(issuer, "wiki");
        assert_eq!(sites.scopes(), scopes, "{issuer}");
        sites.admit(GROUP).unwrap();
        let checked_claim = "/authorization/rules/0/principal/jwt/claims/0/name";
        assert_eq!(sites.access_spec().text(checked_claim), Some(claim), "{issuer}");
        assert_eq!(sites.scopes(), format!("{scopes}{scope_for_groups}"), "{issuer}");
        sites.admit(DOMAIN).unwrap();
        assert_eq!(sites.scopes(), scopes, "{issuer}");
    }
}

#[test]
fn only_google_gets_its_parameters_for_a_refresh_token() {
    let sites = Sites::new();
    sites.set_issuer(GOOGLE, "wiki");
    assert_eq!(sites.scopes(), "email profile");
    let endpoint = "https://accounts.google.com/o/oauth2/v2/auth?access_type=offline&prompt=consent";
    assert_eq!(
        sites.access_spec()["oidc"]["provider"],
        json!({"issuer": GOOGLE, "authorizationEndpoint": endpoint})
    );

    sites.set_issuer(GENERIC, "wiki");
    assert_eq!(sites.access_spec()["oidc"]["provider"], json!({"issuer": GENERIC}));
}

#[test]
fn the_check_of_the_id_token_follows_the_issuer_and_the_client() {
    let sites = Sites::new();
    sites.set_issuer(KEYCLOAK, "wiki");
    sites.admit(GROUP).unwrap();

    sites.set_issuer("https://other.example.com/", "blog");
    let spec = sites.access_spec();
    let expected = json!({"providers": [{
        "name": ID_TOKEN_PROVIDER,
        "issuer": "https://other.example.com/",
        "audiences": ["blog"],
        "remoteJWKS": {"uri": "https://other.example.com/.well-known/openid-configuration"},
        "extractFrom": {"cookies": ["IdToken-web"]},
    }]});
    assert_eq!(spec["jwt"], expected);
    assert_eq!(spec["oidc"]["cookieNames"], json!({"idToken": "IdToken-web"}));
    assert_eq!(sites.scopes(), "email profile offline_access groups");

    sites.set_issuer(KEYCLOAK, "wiki");
    assert_eq!(sites.scopes(), "email profile");
}

#[test]
fn the_check_of_the_id_token_leaves_nothing_behind() {
    let sites = Sites::new();
    sites.set(&allow("10.0.0.0/8")).unwrap();
    let without_login = sites.files();
    sites.set_issuer(GENERIC, "wiki");
    let without_check = sites.files();

    sites.admit(GROUP).unwrap();
    sites.admit(&[]).unwrap();
    assert_eq!(sites.files(), without_check);

    sites.admit(GROUP).unwrap();
    sites.change(&[Edit::Oidc(None)]).unwrap();
    assert_eq!(sites.files(), without_login);
}

#[test]
fn the_check_of_the_id_token_needs_a_login_and_never_joins_the_users_own_jwt() {
    let sites = Sites::new();
    assert!(sites.admit(DOMAIN).unwrap_err().contains("has no single sign-on"));

    sites.set_issuer(GENERIC, "wiki");
    let jwt = "  jwt: {providers: [{name: own, remoteJWKS: {uri: 'https://id.example.com/keys'}}]}\n";
    sites.edit("gateway.yaml", |text| text.replace("  oidc:\n", &format!("{jwt}  oidc:\n")));
    let error = sites.admit(DOMAIN).unwrap_err();
    assert!(error.contains("has JWT authentication written by hand"), "{error}");

    sites.set_issuer(KEYCLOAK, "wiki");
    assert_eq!(sites.access_spec()["jwt"]["providers"][0]["name"], "own");
}

#[test]
fn groups_are_refused_for_google_whichever_is_set_first() {
    let sites = Sites::new();
    sites.set_issuer(GOOGLE, "wiki");
    assert!(sites.admit(GROUP).unwrap_err().starts_with("Google's ID tokens have no groups"));

    sites.set_issuer(GENERIC, "wiki");
    sites.admit(GROUP).unwrap();
    let oidc = Oidc { issuer: GOOGLE.into(), client_id: "wiki".into(), client_secret: "s".into() };
    assert!(
        sites.change(&[Edit::Oidc(Some(oidc))]).unwrap_err().starts_with("Google's ID tokens have no groups")
    );
}
