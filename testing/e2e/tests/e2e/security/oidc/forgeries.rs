//! Cookies, states and ID tokens that are changed, replayed or somebody else's.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use portcullis_e2e::Engine;
use portcullis_testkit::jwt::base64url;
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

use super::client::{Client, callback, claims, location, tokens};
use super::{ALIAS, API, FULL, Fixture, PLAIN, TWIN};

#[test]
fn forged_and_replayed_credentials_are_refused() {
    let Some(fixture) = Fixture::start() else { return };
    fixture.check(&[
        a_changed_session_is_no_session,
        a_session_opens_no_other_host_or_policy,
        an_expired_session_cannot_be_replayed,
        a_callback_needs_the_state_and_cookies_of_one_login,
        a_callback_cannot_be_replayed,
        a_login_never_returns_to_another_site,
        an_id_token_for_another_login_is_refused_natively,
    ]);
}

/// Replaces one character.
fn tamper(value: &mut String) {
    let other = if &value[8..9] == "1" { "2" } else { "1" };
    value.replace_range(8..9, other);
}

/// Asserts that the client is sent to the provider.
#[track_caller]
fn assert_has_no_session(mut client: Client<'_>, case: &str) {
    let response = client.get("/");
    assert_eq!(response.status, 302, "{case}");
    assert_eq!(location(&response).1["response_type"], "code", "{case}");
}

fn a_changed_session_is_no_session(fixture: &Fixture, engine: Engine) {
    for host in [PLAIN, API] {
        let mut session = fixture.client(engine, host).logged_in();
        let mut other_user = fixture.client(engine, host);
        other_user.log_in_with(|tokens| tokens["access_token"] = "another-users".into());
        fixture.provider.revoke_all(); // so that no refresh succeeds
        assert_eq!(session.get("/").status, 200);
        for name in ["AccessToken", "IdToken", "OauthExpires", "OauthHMAC"] {
            let (mut changed, mut incomplete) = (session.clone(), session.clone());
            tamper(changed.cookie(name));
            assert_has_no_session(changed, &format!("{host}: a changed {name}"));
            incomplete.remove_cookies(name);
            assert_has_no_session(incomplete, &format!("{host}: no {name}"));
        }
        *session.cookie("AccessToken") = other_user.cookie("AccessToken").clone();
        assert_has_no_session(session, "another session's access token");
    }
    let mut session = fixture.client(engine, PLAIN).logged_in();
    fixture.provider.grant("the-refresh-token", json!({"access_token": "new", "expires_in": 300}));
    session.remove_cookies("OauthHMAC");
    tamper(session.cookie("RefreshToken"));
    assert_has_no_session(session, "a changed refresh token");
}

fn a_session_opens_no_other_host_or_policy(fixture: &Fixture, engine: Engine) {
    let session = fixture.client(engine, PLAIN).logged_in();
    fixture.provider.revoke_all(); // so that no refresh succeeds
    assert_has_no_session(Client { host: ALIAS, ..session }, "another host");

    // The twins have the same client and cookie domain, and the provider would accept the refresh token.
    let session = fixture.client(engine, FULL).logged_in();
    fixture.provider.grant("the-refresh-token", json!({"access_token": "new", "expires_in": 300}));
    let renamed =
        session.cookies.iter().map(|(name, value)| (name.replace("23bb326e", "4cab2f09"), value.clone()));
    assert_has_no_session(Client { host: TWIN, cookies: renamed.collect(), ..session }, "another policy");
}

fn an_expired_session_cannot_be_replayed(fixture: &Fixture, engine: Engine) {
    let mut session = fixture.client(engine, API);
    assert_eq!(session.log_in_with(|tokens| tokens["expires_in"] = 1.into()).status, 302);
    wait_for("the session expires", || session.clone().get("/").status != 200);
    assert_has_no_session(session, "an expired session");
}

fn a_callback_needs_the_state_and_cookies_of_one_login(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN);
    let login = client.start_login("/");
    let valid = callback(&login, &login["state"]);
    let other_state = fixture.client(engine, PLAIN).start_login("/").remove("state").unwrap();
    let mut changed_state = login["state"].clone();
    tamper(&mut changed_state);
    let changed = |prefix: &str| {
        let mut client = client.clone();
        client
            .cookies
            .iter_mut()
            .filter(|(name, _)| name.starts_with(prefix))
            .for_each(|(_, value)| tamper(value));
        client
    };
    fixture.provider.grant("the/code", tokens(&claims(&login)));
    fixture.provider.take_requests();
    for (case, mut client, target) in [
        ("no state", client.clone(), "/oauth2/callback?code=the%2Fcode".to_owned()),
        ("no code", client.clone(), valid.replace("code=", "other=")),
        ("an error from the provider", client.clone(), format!("{valid}&error=access_denied")),
        ("a changed state", client.clone(), callback(&login, &changed_state)),
        ("another browser's state", client.clone(), callback(&login, &other_state)),
        ("no cookies", fixture.client(engine, PLAIN), valid.clone()),
        ("a changed nonce", changed("OauthNonce"), valid.clone()),
        ("a changed code verifier", changed("CodeVerifier"), valid.clone()),
    ] {
        let response = client.get(&target);
        assert_eq!((response.status, &*response.text()), (401, "OAuth flow failed."), "{case}");
        assert_eq!(fixture.provider.take_requests(), [], "{case}");
    }
    assert_eq!(client.get(&valid).status, 302);
}

fn a_callback_cannot_be_replayed(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN);
    let login = client.start_login("/");
    let mut with_copied_cookies = client.clone();
    assert_eq!(client.finish_login(&login, tokens(&claims(&login))).status, 302);
    assert_eq!(client.finish_login(&login, tokens(&claims(&login))).status, 401, "its cookies are deleted");
    with_copied_cookies.clone().get(&callback(&login, &login["state"])); // uses the code up
    assert_eq!(with_copied_cookies.get(&callback(&login, &login["state"])).status, 401, "the code is used");
}

fn a_login_never_returns_to_another_site(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN);
    let response = client.get_with(
        "//evil.test/",
        &[("x-forwarded-host", "evil.test"), ("x-forwarded-proto", "//evil.test/")],
    );
    let (_, login) = location(&response);
    assert_eq!(login["redirect_uri"], "http://plain.test/oauth2/callback");

    // Envoy's state is JSON that anybody can write. Natively it is encrypted, so that this JSON is no state at all.
    let decoded = BASE64_URL_SAFE_NO_PAD.decode(&login["state"]).unwrap();
    let mut state: Value = serde_json::from_slice(&decoded).unwrap_or_default();
    assert_eq!(state.is_object(), engine == Engine::Envoy);
    state["url"] = "https://evil.test/".into();
    fixture.provider.grant("the/code", tokens(&claims(&login)));
    assert_eq!(client.clone().get(&callback(&login, &base64url(state.to_string()))).status, 401);

    let response = client.finish_login(&login, tokens(&claims(&login)));
    assert_eq!(location(&response).0, "http://plain.test//evil.test/");
}

fn an_id_token_for_another_login_is_refused_natively(fixture: &Fixture, engine: Engine) {
    if engine == Engine::Envoy {
        return;
    }
    let cases = [
        ("nonce", json!("other")),
        ("nonce", Value::Null),
        ("aud", json!("other")),
        ("iss", json!("https://other.test")),
        ("exp", json!(1)),
    ];
    for (claim, value) in cases {
        let mut client = fixture.client(engine, PLAIN);
        let login = client.start_login("/");
        let mut claims = claims(&login);
        claims[claim] = value;
        assert_eq!(client.finish_login(&login, tokens(&claims)).status, 401, "{claims}");
        assert_eq!(client.cookies, [].into());
    }
    for (field, value) in [
        ("id_token", Value::Null),
        ("access_token", json!("a; admin=true")),
        ("access_token", json!("a\r\nx: y")),
    ] {
        assert_eq!(
            fixture.client(engine, PLAIN).log_in_with(|tokens| tokens[field] = value).status,
            401,
            "{field}"
        );
    }
}
