//! The names of the cookies, and tokens that are too large for one.

use portcullis_e2e::Engine;
use serde_json::{Value, json};

use super::client::{Client, Parameters, attributes, claims, tokens};
use super::flow::received_cookies;
use super::{API, Fixture, NAMED, NAMESAKE, PLAIN};

#[test]
fn cookies_have_the_configured_names_and_fit_into_a_browser() {
    let Some(fixture) = Fixture::start() else { return };
    fixture.check(&[
        every_cookie_can_be_named,
        the_same_names_do_not_share_a_session,
        large_tokens_are_split,
        a_refresh_deletes_stale_chunks,
    ]);
}

fn count(client: &Client<'_>, prefix: &str) -> usize {
    client.cookies.keys().filter(|name| name.starts_with(prefix)).count()
}

fn every_cookie_can_be_named(fixture: &Fixture, engine: Engine) {
    let response = fixture.client(engine, NAMED).get("/");
    for (name, seconds) in [("once.", 600), ("verifier.", 90)] {
        let expected = format!("domain=example.test httponly max-age={seconds} path=/oauth2/callback secure");
        assert_eq!(attributes(&response, name), expected);
    }
    let mut client = fixture.client(engine, NAMED).logged_in();
    let names = client.cookies.keys().filter(|name| *name != "seal'.1");
    assert_eq!(Vec::from_iter(names), ["AccessToken-it's", "IdToken-it's", "renewal", "seal'", "until"]);
    let received = received_cookies(&client.get("/"));
    assert_eq!((received.len(), &*received[0]), (2, "AccessToken-it's=the-access-token"));
}

/// The two policies also have the same provider, client and cookie domain, and the provider would accept the refresh token.
fn the_same_names_do_not_share_a_session(fixture: &Fixture, engine: Engine) {
    let client = fixture.client(engine, NAMED).logged_in();
    fixture.provider.grant("the-refresh-token", tokens(&claims(&Parameters::new())));
    assert_eq!(Client { host: NAMESAKE, ..client }.get("/").status, 302);
}

fn large_tokens_are_split(fixture: &Fixture, engine: Engine) {
    // Natively, 3,800 unencrypted bytes fill one cookie exactly. Envoy has one more cookie with the number of chunks.
    let (sizes, too_large, status) = match engine {
        Engine::Native => {
            (&[(PLAIN, 16_384, 6), (API, 3_799, 1), (API, 3_800, 2), (API, 7_601, 3)][..], 16_385, 401)
        }
        Engine::Envoy => (&[(PLAIN, 16_384, 7), (API, 3_800, 1), (API, 7_601, 3)][..], 25_000, 503),
    };
    for &(host, bytes, cookies) in sizes {
        let (mut client, token) = (fixture.client(engine, host), "t".repeat(bytes));
        client.log_in_with(|tokens| tokens["access_token"] = token.clone().into());
        assert!(client.cookies.iter().all(|(name, value)| name.len() + value.len() <= 4096));
        assert_eq!(count(&client, "AccessToken"), cookies, "{bytes} bytes");
        let cookies = received_cookies(&client.get("/"));
        assert_eq!((cookies.len(), cookies[0].split_once('=').unwrap().1), (2, &*token));
        client.get("/logout");
        assert_eq!(client.cookies, [].into());
    }
    let enlarge = |tokens: &mut Value| tokens["access_token"] = "t".repeat(too_large).into();
    assert_eq!(fixture.client(engine, PLAIN).log_in_with(enlarge).status, status);
}

fn a_refresh_deletes_stale_chunks(fixture: &Fixture, engine: Engine) {
    let (mut client, large) = (fixture.client(engine, PLAIN), "r".repeat(8_000));
    client.log_in_with(|tokens| {
        tokens["access_token"] = "t".repeat(8_000).into();
        tokens["refresh_token"] = large.clone().into();
    });
    client.cookies.insert("cart_0".into(), "1".into());
    let names = |cookies: Vec<String>| {
        Vec::from_iter(cookies.iter().map(|it| it.split('=').next().unwrap().to_owned()))
    };
    let forwarded = ["AccessToken-5107eaa5", "IdToken-5107eaa5", "cart_0"];
    assert_eq!(names(received_cookies(&client.get("/"))), forwarded, "no chunk reaches the backend");

    let mut response = tokens(&claims(&Parameters::new()));
    response["access_token"] = json!("small");
    fixture.provider.grant(&large, response);
    client.remove_cookies("OauthExpires");
    assert_eq!(names(received_cookies(&client.get("/"))), forwarded);
    assert_eq!([count(&client, "AccessToken"), count(&client, "RefreshToken")], [1, 1]);
    assert_eq!(received_cookies(&client.get("/"))[0], "AccessToken-5107eaa5=small");
}
