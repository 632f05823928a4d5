//! The native proxy bounds the cookies of logins that never reach the callback.

use portcullis_e2e::Engine;

use super::client::{callback, claims, tokens};
use super::{Fixture, PLAIN};

#[test]
fn unfinished_logins_leave_a_bounded_number_of_cookies() {
    let Some(fixture) = Fixture::start() else { return };
    a_polling_page_has_one_login_and_disturbs_no_other(&fixture);
    the_seventeenth_navigation_replaces_the_first(&fixture);
    the_cookies_of_a_slot_are_valid_only_for_their_own_login(&fixture);
}

fn a_polling_page_has_one_login_and_disturbs_no_other(fixture: &Fixture) {
    let mut client = fixture.client(Engine::Native, PLAIN);
    let login = client.start_login("/");
    for header in [("sec-fetch-mode", "cors"), ("sec-websocket-version", "13")].repeat(20) {
        assert_eq!(client.get_with("/poll", &[header]).status, 302);
    }
    assert_eq!(client.cookies.len(), 4);
    assert_eq!(client.finish_login(&login, tokens(&claims(&login))).status, 302);
}

fn the_seventeenth_navigation_replaces_the_first(fixture: &Fixture) {
    let mut client = fixture.client(Engine::Native, PLAIN);
    let logins: Vec<_> = (0..17).map(|_| client.start_login("/")).collect();
    assert_eq!(client.cookies.len(), 32);

    let statuses =
        [0, 1, 16].map(|index| client.finish_login(&logins[index], tokens(&claims(&logins[index]))).status);
    assert_eq!(statuses, [401, 302, 302]);
}

fn the_cookies_of_a_slot_are_valid_only_for_their_own_login(fixture: &Fixture) {
    let mut in_every_slot = fixture.client(Engine::Native, PLAIN);
    for _ in 0..16 {
        in_every_slot.start_login("/");
    }
    let foreign = fixture.client(Engine::Native, PLAIN).start_login("/");

    fixture.provider.take_requests();
    assert_eq!(in_every_slot.get(&callback(&foreign, &foreign["state"])).status, 401);
    assert_eq!(fixture.provider.take_requests(), []);
}
