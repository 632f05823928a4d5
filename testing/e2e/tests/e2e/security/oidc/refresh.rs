//! Refreshes as real providers handle them, and as browsers cause them.

use std::thread;

use portcullis_e2e::http::Response;
use portcullis_e2e::{Engine, echo};
use portcullis_testkit::jwt::unix_time;
use serde_json::json;

use super::client::{Client, claims, location, tokens};
use super::{FULL, Fixture, PLAIN};

const LOGIN: &str = "https://login.test/start";

#[test]
fn a_refresh_keeps_the_session_whole_or_starts_a_login() {
    let Some(fixture) = Fixture::start() else { return };
    fixture.check(&[
        a_valid_id_token_is_kept_natively,
        an_expired_or_foreign_id_token_is_not_kept,
        an_id_token_that_nothing_reads_needs_no_login,
        parallel_requests_share_one_refresh_natively,
        a_failure_is_retried_and_logged,
        the_applications_cookies_pass_unchanged,
    ]);
}

fn received(response: &Response, name: &str) -> Option<String> {
    echo::received(response)?.header(name)
}

/// Has the session expire, and the provider refresh it without an ID token.
fn refresh(client: &mut Client<'_>) -> Response {
    client.remove_cookies("OauthExpires");
    client.provider.grant("the-refresh-token", json!({"access_token": "new", "expires_in": 300}));
    client.get("/")
}

fn a_valid_id_token_is_kept_natively(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, FULL).logged_in();
    let id_token = received(&client.get("/"), "x-id-token").unwrap();
    if engine == Engine::Envoy {
        return assert_eq!(location(&refresh(&mut client)).0, LOGIN);
    }
    for response in [refresh(&mut client), client.get("/"), refresh(&mut client)] {
        assert_eq!(received(&response, "authorization").as_deref(), Some("Bearer new"));
        assert_eq!(received(&response, "x-id-token").as_ref(), Some(&id_token));
    }
}

fn an_expired_or_foreign_id_token_is_not_kept(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, FULL);
    let login = client.start_login("/");
    let mut claims = claims(&login);
    claims["exp"] = (unix_time() - 1).into();
    assert_eq!(client.finish_login(&login, tokens(&claims)).status, 302);
    assert_eq!(location(&refresh(&mut client)).0, LOGIN);
    client
        .cookies
        .insert("identity".to_owned(), fixture.client(engine, FULL).logged_in().cookie("identity").clone());
    assert_eq!(location(&refresh(&mut client)).0, LOGIN);
}

fn an_id_token_that_nothing_reads_needs_no_login(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN).logged_in();
    client.remove_cookies("IdToken");
    assert_eq!([refresh(&mut client).status, client.get("/").status], [200, 200]);
}

fn parallel_requests_share_one_refresh_natively(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, PLAIN).logged_in();
    client.remove_cookies("OauthExpires");
    fixture.provider.grant(
        "the-refresh-token",
        json!({"access_token": "new", "refresh_token": "next", "expires_in": 300}),
    );
    fixture.provider.take_requests();
    let get = || client.clone().get("/").status;
    let mut statuses =
        thread::scope(|scope| [get; 5].map(|get| scope.spawn(get)).map(|it| it.join().unwrap()));
    statuses.sort_unstable();
    let expected = match engine {
        Engine::Native => ([200; 5], 200, 1),
        Engine::Envoy => ([200, 302, 302, 302, 302], 302, 6),
    };
    assert_eq!((statuses, get(), fixture.provider.take_requests().len()), expected);
}

fn a_failure_is_retried_and_logged(fixture: &Fixture, engine: Engine) {
    let mut client = fixture.client(engine, FULL).logged_in();
    client.remove_cookies("OauthExpires");
    fixture.provider.take_requests();
    fixture.provider.fail_next(1);
    assert_eq!(location(&client.get("/")).0, LOGIN);
    let sent: Vec<_> =
        fixture.provider.take_requests().iter().map(|it| format!("{} {}", it.target, it.body)).collect();
    assert_eq!(
        sent,
        ["/issue?v=2 grant_type=refresh_token&refresh_token=the-refresh-token&scope=email+openid"; 2]
    );
    fixture.engines.wait_for_log(engine, "policy=SecurityPolicy/default/full status=400 error=invalid_grant");
}

fn the_applications_cookies_pass_unchanged(fixture: &Fixture, engine: Engine) {
    let cookies = r#"z="quoted value"; a=1; a=2; flag; json={"k":[1,2]}; empty="#;
    let response = fixture.client(engine, PLAIN).logged_in().get_with("/", &[("cookie", cookies)]);
    let all = received(&response, "cookie").unwrap();
    assert_eq!(all.split("; ").filter(|it| !it.contains("Token-")).collect::<Vec<_>>().join("; "), cookies);
}
