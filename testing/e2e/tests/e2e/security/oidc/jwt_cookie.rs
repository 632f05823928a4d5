//! JWT authentication reads a session's encrypted ID token from its cookie, also to route by a claim.

use std::path::Path;

use portcullis_e2e::{Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};

use super::client::{Client, Parameters, claims, tokens};
use super::mock_provider::ISSUER;
use super::{MockProvider, PLAIN, common_manifests, plain_settings, protected_hosts};

#[test]
fn a_claim_of_the_id_token_chooses_the_rule() {
    let (provider, state) = (MockProvider::start(), tempfile::tempdir().unwrap());
    let [key, other_key] = [(); 2].map(|()| SigningKey::generate(Algorithm::Es256, "key"));
    let mut oidc = plain_settings(&provider);
    oidc["cookieNames"] = json!({"idToken": "identity"});
    let jwt = json!({"providers": [{
        "name": "idp",
        "localJWKS": {"inline": jwks(&[&key])},
        "extractFrom": {"cookies": ["identity"]},
        "claimToHeaders": [{"claim": "sub", "header": "x-user"}],
        "recomputeRoute": true,
    }]});
    let rules = "{matches: [{headers: [{name: x-user, value: ann}]}], \
        filters: [{type: RequestRedirect, requestRedirect: {statusCode: 301}}]}, {backendRefs: [{name: app, port: 80}]}";
    let yaml = common_manifests(&provider)
        + &manifests::route_with_rules("r", rules)
        + &manifests::policy("SecurityPolicy", "HTTPRoute", "r", &format!("oidc: {oidc}, jwt: {jwt}"));
    let yaml = yaml + &other_policy(&jwt, &provider);
    let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
    let all_manifests = |_, port| manifests::http_gateway(port) + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, options, all_manifests) else { return };
    for engine in Engine::ALL {
        let response_after_login = |user: &str, key: &SigningKey| {
            let mut client =
                Client { engines: &engines, provider: &provider, engine, host: PLAIN, cookies: [].into() };
            let login = client.start_login("/");
            let mut claims = claims(&login);
            claims["sub"] = user.into();
            let mut tokens = tokens(&claims);
            tokens["id_token"] = key.sign(&claims).into();
            assert_eq!(client.finish_login(&login, tokens).status, 302, "{engine:?}");
            client.get_with("/", &[("x-user", "ann")])
        };
        assert_eq!(response_after_login("ann", &key).status, 301, "{engine:?}");
        let received = echo::received(&response_after_login("bob", &key));
        assert_eq!(
            received.and_then(|request| request.header("x-user")).as_deref(),
            Some("bob"),
            "{engine:?}"
        );
        // Natively the other policy's login starts.
        let refused = if engine == Engine::Native { 302 } else { 500 };
        assert_eq!(response_after_login("eve", &key).status, refused, "{engine:?}");
        assert_eq!(response_after_login("ann", &other_key).status, 401, "{engine:?}");
    }
}

/// A route for the user `eve`, with the same JWT settings but a session of its own.
fn other_policy(jwt: &Value, provider: &MockProvider) -> String {
    let rule = "{matches: [{headers: [{name: x-user, value: eve}]}], backendRefs: [{name: app, port: 80}]}";
    let settings = format!("oidc: {}, jwt: {jwt}", plain_settings(provider));
    manifests::route_with_rules("other", rule)
        + &manifests::policy("SecurityPolicy", "HTTPRoute", "other", &settings)
}

/// Both engines with a policy that admits only the user `ann`, by keys that it finds by discovery.
fn start_with_discovered_keys(provider: &MockProvider, state: &Path) -> Option<Engines> {
    let mut oidc = plain_settings(provider);
    oidc["cookieNames"] = json!({"idToken": "identity"});
    let uri = format!("https://localhost:{}/.well-known/openid-configuration", provider.tls_port);
    let jwt = json!({"providers": [{
        "name": "idp",
        // The document and the tokens have no trailing slash.
        "issuer": format!("{ISSUER}/"),
        "audiences": ["gateway"],
        "remoteJWKS": {"uri": uri, "backendRefs": oidc["provider"]["backendRefs"]},
        "extractFrom": {"cookies": ["identity"]},
    }]});
    let principal = json!({"jwt": {"provider": "idp", "claims": [{"name": "sub", "values": ["ann"]}]}});
    let authorization = json!({"rules": [{"action": "Allow", "principal": principal}]});
    let spec = json!({"oidc": oidc, "jwt": jwt, "authorization": authorization});

    let yaml = common_manifests(provider) + &protected_hosts("r", &[PLAIN], &spec);
    let options = |_| vec!["--state-dir", state.to_str().unwrap()];
    Engines::start_each(&Engine::ALL, options, |_, port| manifests::http_gateway(port) + &yaml)
}

/// A token response whose ID token is signed, and is about this user.
fn signed_tokens(login: &Parameters, user: &str, key: &SigningKey) -> Value {
    let mut claims = claims(login);
    claims["sub"] = user.into();
    let mut tokens = tokens(&claims);
    tokens["id_token"] = key.sign(&claims).into();
    tokens
}

#[test]
fn discovered_keys_verify_the_sessions_id_token_and_never_a_clients_own() {
    let provider = MockProvider::start();
    let state = tempfile::tempdir().unwrap();
    let [key, other_key] = [(); 2].map(|()| SigningKey::generate(Algorithm::Es256, "key"));
    provider.publish_keys(jwks(&[&key]));
    let Some(engines) = start_with_discovered_keys(&provider, state.path()) else { return };

    for engine in Engine::ALL {
        let anonymous =
            Client { engines: &engines, provider: &provider, engine, host: PLAIN, cookies: [].into() };
        let logged_in = |user: &str, key: &SigningKey| {
            let mut client = anonymous.clone();
            let login = client.start_login("/");
            assert_eq!(
                client.finish_login(&login, signed_tokens(&login, user, key)).status,
                302,
                "{engine:?}"
            );
            client
        };
        let expire = |client: &mut Client<'_>, user: &str| {
            client.remove_cookies("OauthExpires");
            provider.grant("the-refresh-token", signed_tokens(&Parameters::new(), user, &key));
        };

        let mut ann = logged_in("ann", &key);
        assert_eq!(ann.get("/").status, 200, "{engine:?}");
        expire(&mut ann, "ann");
        assert_eq!([ann.get("/").status, ann.get("/").status], [200, 200], "{engine:?}");
        assert_eq!(logged_in("ann", &other_key).get("/").status, 401, "{engine:?}");

        // Each of these has a valid ID token of the admitted user.
        let token = signed_tokens(&Parameters::new(), "ann", &key)["id_token"].as_str().unwrap().to_owned();
        let with_own_token: [&dyn Fn(&mut Client<'_>) -> u16; 5] = [
            &|client| client.get_with("/", &[("authorization", &format!("Bearer {token}"))]).status,
            &|client| client.get(&format!("/?access_token={token}")).status,
            &|client| client.get_with("/", &[("cookie", &format!("identity={token}"))]).status,
            &|client| client.get_with("/", &[("cookie", &format!("identity ={token}"))]).status,
            &|client| {
                client.get_with("/", &[("cookie", &format!("identity_chunks=1; identity_0={token}"))]).status
            },
        ];
        for (index, send) in with_own_token.iter().enumerate() {
            assert_eq!(send(&mut anonymous.clone()), 302, "{engine:?} {index} without a session");
            let mut bob = logged_in("bob", &key);
            provider.grant("the-refresh-token", signed_tokens(&Parameters::new(), "bob", &key));
            assert_eq!(send(&mut bob), 403, "{engine:?} {index} in a session");
            expire(&mut bob, "bob");
            assert_eq!(send(&mut bob), 403, "{engine:?} {index} during a refresh");
        }

        let mut bob = logged_in("bob", &key);
        bob.cookie("identity").clone_from(&token);
        provider.grant("the-refresh-token", signed_tokens(&Parameters::new(), "bob", &key));
        assert_eq!(bob.get("/").status, 403, "{engine:?} in place of the session's");
    }
}
