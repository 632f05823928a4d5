//! Login, refresh and logout, and the effect of each setting.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_e2e::http::Response;
use portcullis_e2e::{Engine, echo};
use portcullis_testkit::jwt::base64url;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::client::{Parameters, attributes, claims, location, parameters, tokens};
use super::{API, CLAIMS, CLIENT_SECRET, FULL, Fixture, NAMED, NAMESAKE, PLAIN, STALLED};

#[test]
fn sessions_begin_are_refreshed_and_end_as_configured() {
    let Some(fixture) = Fixture::start() else { return };
    fixture.check(&[
        a_login_is_the_code_flow_with_pkce,
        settings_change_the_login_and_the_cookies,
        tokens_are_forwarded_in_place_of_the_clients_headers,
        logins_in_two_tabs_do_not_disturb_each_other,
        a_refresh_token_renews_the_session,
        logout_deletes_the_cookies,
        the_policy_says_where_the_provider_returns_after_a_logout,
        a_failed_token_request_is_retried_or_gives_401,
        bearer_tokens_and_browsers_share_a_url,
        the_id_tokens_claims_decide_who_is_admitted,
    ]);
}

/// A header of the request that the backend received.
#[track_caller]
fn received(response: &Response, name: &str) -> Option<String> {
    echo::received(response).unwrap_or_else(|| panic!("not forwarded: {}", response.head)).header(name)
}

/// The cookies that the backend received, sorted.
pub(super) fn received_cookies(response: &Response) -> Vec<String> {
    let mut cookies: Vec<String> =
        received(response, "cookie").unwrap().split("; ").map(str::to_owned).collect();
    cookies.sort();
    cookies
}

/// The parameters of an authentication request that are not random.
fn fixed(login: &Parameters) -> Value {
    let mut login = login.clone();
    login.retain(|name, _| !["code_challenge", "nonce", "state"].contains(&&**name));
    json!(login)
}

fn a_login_is_the_code_flow_with_pkce(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN);
    let response = client.get("/reports?year=2026&q=%2F");
    let (endpoint, login) = location(&response);
    assert_eq!(endpoint, "https://provider.test/authorize");
    let redirect_uri = "http://plain.test/oauth2/callback";
    let expected = json!({
        "client_id": "gateway", "code_challenge_method": "S256", "redirect_uri": redirect_uri,
        "response_type": "code", "scope": "openid",
    });
    assert_eq!(fixed(&login), expected);
    for name in ["OauthNonce-5107eaa5.", "CodeVerifier-5107eaa5."] {
        assert_eq!(attributes(&response, name), "httponly max-age=600 path=/oauth2/callback secure");
    }

    fixture.provider.take_requests();
    let tokens = tokens(&claims(&login));
    let response = client.finish_login(&login, tokens.clone());
    assert_eq!(
        (response.status, response.header("location")),
        (302, Some("http://plain.test/reports?year=2026&q=%2F"))
    );
    let [request] = &fixture.provider.take_requests()[..] else { panic!("expected one token request") };
    assert_eq!(
        (&*request.method, &*request.target, request.header("host")),
        ("POST", "/token", Some("provider.test".into()))
    );
    let credentials = BASE64_STANDARD.encode(format!("gateway:{CLIENT_SECRET}"));
    assert_eq!(request.header("authorization"), Some(format!("Basic {credentials}")));
    let mut form = parameters(&request.body);
    assert_eq!(base64url(Sha256::digest(form.remove("code_verifier").unwrap())), login["code_challenge"]);
    assert_eq!(
        json!(form),
        json!({"grant_type": "authorization_code", "code": "the/code", "redirect_uri": redirect_uri})
    );

    let names = ["AccessToken", "IdToken", "OauthExpires", "OauthHMAC", "RefreshToken"];
    let mut names = names.map(|name| format!("{name}-5107eaa5")).to_vec();
    if engine == Engine::Native {
        names.insert(4, "OauthHMAC-5107eaa5.1".to_owned());
    }
    assert_eq!(Vec::from_iter(client.cookies.keys().cloned()), names);
    assert_eq!(attributes(&response, "AccessToken"), "httponly max-age=300 path=/ secure");
    assert_eq!(attributes(&response, "RefreshToken"), "httponly max-age=604800 path=/ secure");
    assert!(!response.head.contains("-token"), "tokens are encrypted: {}", response.head);

    client.cookies.insert("theme".into(), "dark".into());
    let response = client.get_with("/", &[("authorization", "Own credentials")]);
    let id_token = format!("IdToken-5107eaa5={}", tokens["id_token"].as_str().unwrap());
    assert_eq!(
        received_cookies(&response),
        ["AccessToken-5107eaa5=the-access-token", &id_token, "theme=dark"]
    );
    assert_eq!(received(&response, "authorization").unwrap(), "Own credentials");
}

fn settings_change_the_login_and_the_cookies(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, FULL);
    let denied = client.get_with("/", &[("x-requested-with", "XMLHttpRequest")]);
    assert_eq!((denied.status, &*denied.text()), (401, "OAuth flow failed."));

    let response = client.get_with("/", &[("x-requested-with", "other")]);
    let (endpoint, login) = location(&response);
    assert_eq!(endpoint, "https://login.test/start");
    let expected = json!({
        "client_id": "gateway", "code_challenge_method": "S256", "prompt": "login", "resource": "https://api.test/",
        "redirect_uri": "https://full.example.test/auth/done", "response_type": "code", "scope": "email openid",
    });
    assert_eq!(fixed(&login), expected);
    let expected = |seconds, path| {
        format!("domain=example.test httponly max-age={seconds} path={path} samesite=lax secure")
    };
    assert_eq!(attributes(&response, "OauthNonce"), expected(300, "/auth/done"));
    assert_eq!(attributes(&response, "CodeVerifier"), expected(300, "/auth/done"));

    let mut tokens = tokens(&claims(&login));
    tokens.as_object_mut().unwrap().remove("expires_in");
    let response = client.finish_login(&login, tokens);
    assert_eq!(fixture.provider.take_requests().pop().unwrap().target, "/issue?v=2");
    assert_eq!(attributes(&response, "access="), expected(120, "/"));
    assert_eq!(attributes(&response, "RefreshToken"), expected(3600, "/"));
}

fn tokens_are_forwarded_in_place_of_the_clients_headers(fixture: &Fixture, engine: Engine) {
    let (mut client, mut id_token) = (fixture.client(engine, FULL), String::new());
    client.log_in_with(|tokens| id_token = tokens["id_token"].as_str().unwrap().to_owned());
    let forged = [
        ("authorization", "Bearer forged"),
        ("x-id-token", "forged"),
        ("x_id_token", "forged"),
        ("cookie", "identity=forged"),
    ];
    let response = client.get_with("/", &forged);
    assert_eq!(received(&response, "authorization").unwrap(), "Bearer the-access-token");
    assert_eq!(received(&response, "x-id-token").unwrap(), id_token);
    assert_eq!(received(&response, "x_id_token"), None);
    assert_eq!(received_cookies(&response), ["access=the-access-token", &format!("identity={id_token}")]);
}

fn logins_in_two_tabs_do_not_disturb_each_other(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN);
    let logins = ["/first", "/second"].map(|path| (path, client.start_login(path)));
    for (path, login) in logins {
        let response = client.finish_login(&login, tokens(&claims(&login)));
        assert_eq!(location(&response).0, format!("http://plain.test{path}"));
    }
}

fn a_refresh_token_renews_the_session(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, FULL).logged_in();
    // The first response has no new refresh token, so the old one is kept.
    for (used, access_token, next) in [
        ("the-refresh-token", "second", None),
        ("the-refresh-token", "third", Some("rotated")),
        ("rotated", "fourth", None),
    ] {
        let mut response = json!({"access_token": access_token, "expires_in": 300});
        response["id_token"] = tokens(&claims(&Parameters::new()))["id_token"].take();
        if let Some(next) = next {
            response["refresh_token"] = next.into();
        }
        fixture.provider.grant(used, response);
        fixture.provider.take_requests();
        client.remove_cookies("access");
        for _ in 0..2 {
            assert_eq!(received(&client.get("/"), "authorization"), Some(format!("Bearer {access_token}")));
        }
        let [request] = &fixture.provider.take_requests()[..] else { panic!("expected one token request") };
        assert_eq!(request.body, format!("grant_type=refresh_token&refresh_token={used}&scope=email+openid"));
        assert_eq!(request.header("user-agent").as_deref(), Some("portcullis"));
    }
    client.remove_cookies("access");
    assert_eq!(location(&client.get("/")).0, "https://login.test/start", "the provider refuses a used token");
}

fn logout_deletes_the_cookies(fixture: &Fixture, engine: Engine) {
    let (mut client, mut id_token) = (fixture.client(engine, PLAIN), Value::Null);
    client.log_in_with(|tokens| id_token = tokens["id_token"].clone());
    let response = client.get("/logout");
    let (endpoint, logout) = location(&response);
    assert_eq!(endpoint, "https://provider.test/end-session");
    let expected = json!({"id_token_hint": id_token, "client_id": "gateway", "post_logout_redirect_uri": "http://plain.test/"});
    assert_eq!(json!(logout), expected);
    assert_eq!(client.cookies, [].into());

    let mut client = fixture.client(engine, FULL).logged_in();
    assert_eq!(client.get("/auth/exit").header("location"), Some("http://full.example.test/"));
    assert_eq!(client.cookies, [].into());
}

fn the_policy_says_where_the_provider_returns_after_a_logout(fixture: &Fixture, engine: Engine) {
    for (host, expected) in [(NAMED, Some("https://named.example.test/bye?a=1%202&b")), (NAMESAKE, None)] {
        let response = fixture.client(engine, host).logged_in().get("/logout");
        assert_eq!(location(&response).1.remove("post_logout_redirect_uri").as_deref(), expected);
    }
}

fn a_failed_token_request_is_retried_or_gives_401(fixture: &Fixture, engine: Engine) {
    for (host, failures, status) in [(PLAIN, 1, 401), (FULL, 1, 302), (FULL, 2, 401)] {
        fixture.provider.fail_next(failures);
        assert_eq!(
            fixture.client(engine, host).log_in_with(|_| {}).status,
            status,
            "{host}, {failures} failures"
        );
    }
    // The test's client gives up before the default timeout has passed.
    assert_eq!(fixture.client(engine, STALLED).log_in_with(|_| {}).status, 401);
    let without_lifetime = |tokens: &mut Value| drop(tokens.as_object_mut().unwrap().remove("expires_in"));
    assert_eq!(fixture.client(engine, PLAIN).log_in_with(without_lifetime).status, 401);
}

fn bearer_tokens_and_browsers_share_a_url(fixture: &Fixture, engine: Engine) {
    let token = fixture.signing_key.sign(&json!({"sub": "a-program"}));
    let bearer = format!("Bearer {token}");
    for (headers, status) in [
        (&[("authorization", &*bearer)][..], 200),
        (&[("x-token", &token)], 200),
        (&[("authorization", "Bearer forged")], 401),
        (&[("authorization", "Bearer ,")], 401),
        (&[("x-token", "")], 401),
        (&[("x-token", ""), ("x-token", "")], 401),
        (&[("authorization", "Basic other"), ("authorization", &bearer)], 302),
        (&[], 302),
    ] {
        assert_eq!(fixture.client(engine, API).get_with("/", headers).status, status, "{headers:?}");
    }
    let response =
        fixture.client(engine, API).get_with("/", &[("authorization", &bearer), ("x-id-token", "forged")]);
    assert_eq!(received(&response, "x-id-token"), None);

    let mut client = fixture.client(engine, API).logged_in();
    assert_eq!(client.get("/").status, 200);
    assert_eq!(client.cookie("AccessToken"), "the-access-token", "disableTokenEncryption");
    assert!(!client.cookies.keys().any(|name| name.starts_with("RefreshToken")), "refreshToken is false");
}

fn the_id_tokens_claims_decide_who_is_admitted(fixture: &Fixture, engine: Engine) {
    for (user, status) in [("ada", 200), ("eve", 403)] {
        let mut client = fixture.client(engine, CLAIMS);
        let login = client.start_login("/");
        let mut claims = claims(&login);
        claims["sub"] = user.into();
        let mut tokens = tokens(&claims);
        tokens["id_token"] = fixture.signing_key.sign(&claims).into();
        client.finish_login(&login, tokens);
        let response = client.get("/");
        assert_eq!(response.status, status, "{user}");
        let forwarded = echo::received(&response).and_then(|request| request.header("x-user"));
        assert_eq!(forwarded.as_deref(), (status == 200).then_some(user));
    }
}
