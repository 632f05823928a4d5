//! A session of a site that `portcullis site` wrote, with tokens that last for seconds and single-use refresh tokens.

use std::collections::BTreeSet;
use std::time::Duration;

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Browser, Engine, echo};
use portcullis_testkit::{wait_for, wait_within};
use serde_json::{Value, json};

use super::browser_login::{CLIENT_ID, CLIENT_SECRET, PASSWORD, Site, USER, log_in};

pub(super) const REALM: &str = "sites";
const HOST: &str = "one.app.test";
const HOME: &str = "https://one.app.test/";
const CALLBACK: &str = "https://one.app.test/oauth2/callback";
const ALIAS: &str = "two.app.test";
const GROUP: &str = "staff";
const TOKEN_SECONDS: u64 = 4;

pub(super) fn realm() -> Value {
    json!({
        "realm": REALM,
        "enabled": true,
        "accessTokenLifespan": TOKEN_SECONDS,
        "revokeRefreshToken": true,
        "groups": [{"name": GROUP}],
        "users": [{
            "username": USER,
            "enabled": true,
            "email": "ada@example.test",
            "emailVerified": true,
            "firstName": "Ada",
            "lastName": "Lovelace",
            "groups": [GROUP],
            "credentials": [{"type": "password", "value": PASSWORD}],
        }],
        "clients": [{
            "clientId": CLIENT_ID,
            "secret": CLIENT_SECRET,
            "redirectUris": [CALLBACK, CALLBACK.replace(HOST, ALIAS)],
            "attributes": {"pkce.code.challenge.method": "S256", "post.logout.redirect.uris": HOME},
            "protocolMappers": [{
                "name": "groups",
                "protocol": "openid-connect",
                "protocolMapper": "oidc-group-membership-mapper",
                "config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"},
            }],
        }],
    })
}

/// An application whose `/poll` has the ID token.
fn application() -> u16 {
    echo::spawn(|request| {
        if request.target == "/poll" {
            return echo::response(
                200,
                "cache-control: no-store\r\n",
                &request.header("x-id-token").unwrap(),
            );
        }
        // The browser would request an icon at any time, and on Envoy race with a poll for the refresh token.
        let page = "<link rel=icon href='data:,'><body>the application";
        echo::response(200, "content-type: text/html\r\ncache-control: no-store\r\n", page)
    })
}

/// Runs the whole scenario against a running Keycloak. Does nothing if Envoy is needed and unavailable.
pub(super) fn check(site: &Site, engine: Engine) {
    let Some(sites) = Sites::new(engine) else { return };
    let issuer = format!("https://localhost:{}/realms/{REALM}", site.provider_port);
    sites.write("cas.pem", &site.ca.pem());
    sites.write("site.pem", &format!("{}{}", site.certificate.certificate, site.certificate.key));
    sites.ok(&format!(
        "echo {CLIENT_SECRET} | site add {HOST} --to 127.0.0.1:{} --cert site.pem --key site.pem \
         --oidc {issuer} --oidc-client-id {CLIENT_ID} --oidc-allow group:{GROUP} \
         --no-login /api --allow /admin=127.0.0.2 --alias {ALIAS}",
        application()
    ));
    let _gateway = sites.run("");
    sites.expect(HOME, 302, "");
    sites.expect(&format!("{HOME}api"), 200, "the application");

    let resolver_rules = format!("MAP *.app.test 127.0.0.1:{}, MAP localhost 127.0.0.1", sites.https_port());
    let mut browser = Browser::start(&resolver_rules, &site.certificate, &[]);
    browser.navigate(HOME);
    browser.wait_for_page(&issuer);
    log_in(&mut browser);
    assert_eq!(browser.wait_for_page(HOME), "the application", "{engine:?}");

    a_polling_tab_stays_logged_in_over_three_token_lifetimes(&mut browser, engine);
    the_second_name_has_the_same_login(&mut browser, engine);
    each_kind_of_entry_admits_only_its_users(&sites, &mut browser);
    a_member_needs_an_allowed_address_for_a_path_with_an_allow_list(&sites, &mut browser);
    without_a_session_background_requests_start_no_login(&mut browser, engine);

    // The provider's own session is still there, so this login needs no password.
    browser.navigate(HOME);
    assert_eq!(browser.wait_for_page(HOME), "the application", "{engine:?}");
    a_logout_also_ends_the_providers_session(&mut browser, engine);
}

/// The status and the body of the response to a script's request. A redirect has the status 0.
fn poll(browser: &mut Browser) -> (u64, String) {
    let script = "fetch('/poll', {redirect: 'manual'}).then(async (it) => [it.status, await it.text()])";
    let response = browser.evaluate(script).unwrap();
    (response[0].as_u64().unwrap(), response[1].as_str().unwrap().to_owned())
}

fn a_polling_tab_stays_logged_in_over_three_token_lifetimes(browser: &mut Browser, engine: Engine) {
    let mut id_tokens = BTreeSet::new();
    wait_within(Duration::from_secs(30 * TOKEN_SECONDS), "three tokens have expired", || {
        let (status, body) = poll(browser);
        assert_eq!(status, 200, "{engine:?} after {} tokens: {body}", id_tokens.len());
        id_tokens.insert(body);
        id_tokens.len() == 4
    });
}

fn the_second_name_has_the_same_login(browser: &mut Browser, engine: Engine) {
    let second_home = HOME.replace(HOST, ALIAS);
    browser.navigate(&second_home);
    assert_eq!(browser.wait_for_page(&second_home), "the application", "{engine:?}");
    assert_eq!(poll(browser).0, 200, "{engine:?}");

    browser.navigate(HOME);
    browser.wait_for_page(HOME);
}

#[track_caller]
fn wait_for_status(browser: &mut Browser, path: &str, status: u16) {
    let script = format!("fetch('{path}', {{redirect: 'manual'}}).then((it) => it.status)");
    wait_for(&format!("{status} for {path}"), || match browser.evaluate(&script) {
        Ok(got) if got == status => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

fn each_kind_of_entry_admits_only_its_users(sites: &Sites, browser: &mut Browser) {
    for (users, status) in [
        ("group:others", 403),
        ("ada@example.test", 200),
        ("eve@example.test", 403),
        ("@example.test", 200),
        ("@ample.test", 403),
        ("group:others,group:staff", 200),
    ] {
        sites.ok(&format!("site set {HOST} --oidc-allow {users}"));
        wait_for_status(browser, "/", status);
    }
}

fn a_member_needs_an_allowed_address_for_a_path_with_an_allow_list(sites: &Sites, browser: &mut Browser) {
    wait_for_status(browser, "/admin", 403);
    sites.ok(&format!("site set {HOST} --allow /admin=127.0.0.1"));
    wait_for_status(browser, "/admin", 200);
}

fn without_a_session_background_requests_start_no_login(browser: &mut Browser, engine: Engine) {
    for name in browser.cookie_names(HOME) {
        browser.delete_cookie(HOST, &name);
    }

    assert_eq!(poll(browser).0, 401, "{engine:?}");
    let others = "Promise.all([
        new Promise((failed) => Object.assign(new Image(), {onerror: failed, src: '/image'})),
        new Promise((failed) => new WebSocket(`wss://${location.host}/socket`).onerror = failed),
    ]).then(() => null)";
    browser.evaluate(others).unwrap();
    assert_eq!(browser.cookie_names(CALLBACK), [""; 0], "{engine:?}");
}

fn a_logout_also_ends_the_providers_session(browser: &mut Browser, engine: Engine) {
    browser.navigate(&format!("{HOME}oauth2/logout"));
    // Keycloak asks for a confirmation if the ID token's cookie has just expired.
    let has_login_form = "document.getElementById('kc-logout')?.click(); !!document.forms[0].password";
    wait_for("the login page", || browser.evaluate(has_login_form) == Ok(json!(true)));
    assert_eq!(browser.cookie_names(HOME), [""; 0], "{engine:?}");
}
