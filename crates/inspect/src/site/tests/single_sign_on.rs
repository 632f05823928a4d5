//! What `--oidc` asks each provider for, and the check of the ID token.

use serde_json::json;

use super::*;
use crate::site::logins::{ID_TOKEN_PROVIDER, IdTokenCheck, groups_claim, set_id_token_check};
use crate::site::manifest::SECURITY_POLICY;

const GENERIC: &str = "https://id.example.com";
const GOOGLE: &str = "https://accounts.google.com";
const KEYCLOAK: &str = "https://id.example.com/realms/main";

impl Sites {
    fn apply(&self, edit: Edit) {
        let host = HOST.parse().unwrap();
        let settings = Settings::default();
        let plan = Plan::with_edits(self.root(), Request::Set(&host, &settings), &[edit]).unwrap();
        plan.write(Paint::PLAIN).unwrap();
    }

    fn set_issuer(&self, issuer: &str, client_id: &str) {
        let oidc = Oidc { issuer: issuer.into(), client_id: client_id.into(), client_secret: "s".into() };
        self.apply(Edit::Oidc(Some(oidc)));
    }

    /// Returns the claim of groups, or the error.
    fn check_id_token(&self, check: IdTokenCheck) -> Result<&'static str, String> {
        let mut folder = Folder::read(self.root()).unwrap();
        let mut site = Scope::find(&mut folder, &HOST.parse().unwrap()).unwrap();
        set_id_token_check(&mut site, check).map_err(|error| error.to_string())?;
        let claim = groups_claim(&site);

        let served = Served::of(&folder);
        let diff = Diff::between(&served.configuration, &served.configuration);
        let files = commit::changes(&folder, GatewayOrder::First);
        Plan { root: self.root().to_owned(), files, diff, output: Output::default() }
            .write(Paint::PLAIN)
            .unwrap();
        Ok(claim)
    }

    /// The `spec` of the site's SecurityPolicy, in a folder that has no error and no warning.
    fn access_spec(&self) -> Value {
        self.gateway().folder.of_kind(SECURITY_POLICY).next().unwrap().value.at("/spec").clone()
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
        (GOOGLE, "email profile", "", "groups"),
    ] {
        sites.set_issuer(issuer, "wiki");
        assert_eq!(sites.scopes(), scopes, "{issuer}");
        assert_eq!(sites.check_id_token(IdTokenCheck::ClaimsWithGroups), Ok(claim), "{issuer}");
        assert_eq!(sites.scopes(), format!("{scopes}{scope_for_groups}"), "{issuer}");
        sites.check_id_token(IdTokenCheck::Claims).unwrap();
        assert_eq!(sites.scopes(), scopes, "{issuer}");
    }
}

#[test]
fn only_google_gets_its_parameters_for_a_refresh_token() {
    let sites = Sites::new();
    sites.set_issuer(GOOGLE, "wiki");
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
    sites.check_id_token(IdTokenCheck::ClaimsWithGroups).unwrap();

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

    sites.check_id_token(IdTokenCheck::ClaimsWithGroups).unwrap();
    sites.check_id_token(IdTokenCheck::Off).unwrap();
    assert_eq!(sites.files(), without_check);

    sites.check_id_token(IdTokenCheck::ClaimsWithGroups).unwrap();
    sites.apply(Edit::Oidc(None));
    assert_eq!(sites.files(), without_login);
}

#[test]
fn the_check_of_the_id_token_needs_a_login_and_never_joins_the_users_own_jwt() {
    let sites = Sites::new();
    assert!(sites.check_id_token(IdTokenCheck::Claims).unwrap_err().contains("has no single sign-on"));

    sites.set_issuer(GENERIC, "wiki");
    let jwt = "  jwt: {providers: [{name: own, remoteJWKS: {uri: 'https://id.example.com/keys'}}]}\n";
    sites.edit("gateway.yaml", |text| text.replace("  oidc:\n", &format!("{jwt}  oidc:\n")));
    let error = sites.check_id_token(IdTokenCheck::Claims).unwrap_err();
    assert!(error.contains("has JWT authentication written by hand"), "{error}");

    sites.set_issuer(KEYCLOAK, "wiki");
    assert_eq!(sites.access_spec()["jwt"]["providers"][0]["name"], "own");
}
