//! Session persistence (GEP-1619).

use portcullis_model::{
    Action, Endpoint, EndpointAddress, EndpointState, Filter, SessionCarrier, SessionPersistence,
};
use portcullis_proxy::SessionKey;

use super::*;
use crate::support::model::forward;

fn by_cookie(permanent: bool, absolute_timeout: Option<Duration>) -> Filter {
    let carrier = SessionCarrier::Cookie { name: "sid".into(), path: "/app".into(), permanent };
    Filter::Session(SessionPersistence { carrier, absolute_timeout })
}

fn sticky(filter: Filter, backends: &[Backend]) -> Gateway {
    let addresses: Vec<SocketAddr> = backends.iter().map(|backend| backend.address).collect();
    Gateway::new().http("", Rules::new().to("/", "web").filters(vec![filter])).backend("web", &addresses)
}

/// The name of the backend that responds to this cookie, and the cookie that replaces it.
fn visit(running: &TestProxy, cookie: &str) -> (String, Option<String>) {
    let response = get_with(running, &format!("Cookie: {cookie}"));
    let cookie = response.header("set-cookie").map(|cookie| cookie.split_once(';').unwrap().0.to_owned());
    (response.body, cookie)
}

fn new_session(running: &TestProxy) -> (String, String) {
    let (name, cookie) = visit(running, "other=1");
    (name, cookie.unwrap())
}

#[track_caller]
fn assert_sticks(running: &TestProxy, (name, cookie): &(String, String)) {
    assert_eq!([(); 4].map(|()| visit(running, cookie)).to_vec(), vec![(name.clone(), None); 4]);
}

#[test]
fn a_cookie_keeps_its_endpoint_and_only_a_permanent_one_has_a_max_age() {
    let backends = NAMES.map(Backend::named);
    for (permanent, expected) in [(false, "Path=/app; HttpOnly"), (true, "Max-Age=600; Path=/app; HttpOnly")]
    {
        let running =
            TestProxy::start(&sticky(by_cookie(permanent, Some(Duration::from_secs(600))), &backends));
        let sessions = [(); 3].map(|()| new_session(&running));
        assert_eq!(distinct(&sessions.clone().map(|(name, _)| name)), NAMES);
        sessions.iter().for_each(|session| assert_sticks(&running, session));
        let response = running.client().get("a", "/");
        assert_eq!(response.header("set-cookie").unwrap().split_once("; ").unwrap().1, expected);
    }
}

#[test]
fn a_header_keeps_an_endpoint_in_each_backend_without_overriding_their_weights() {
    let backends = ["a", "b", "c", "d"].map(Backend::named);
    let [a, b, c, d] = backends.each_ref().map(|backend| backend.address);
    let carrier = SessionCarrier::Header(HeaderName::new("x-session").unwrap());
    let filter = Filter::Session(SessionPersistence { carrier, absolute_timeout: None });
    let rules = Rules::new().rule("/", forward(&[("one", 1), ("two", 1)])).with_last(|rule| {
        let Action::Forward(forward) = &mut rule.action else { unreachable!() };
        forward.backends.iter_mut().for_each(|backend| backend.filters.push(filter.clone()));
    });
    let running =
        TestProxy::start(&Gateway::new().http("", rules).backend("one", &[a, b]).backend("two", &[c, d]));
    let mut token = String::new();
    let names = [(); 8].map(|()| {
        let response = get_with(&running, &format!("X-Session: {token}"));
        token = response.header("x-session").unwrap_or(&token).to_owned();
        response.body
    });
    assert_ne!(names[0], names[1]);
    assert_eq!(names.concat(), names[..2].concat().repeat(4));
}

#[test]
fn an_altered_or_expired_token_starts_a_new_session() {
    let backends = NAMES.map(Backend::named);
    let running = TestProxy::start(&sticky(by_cookie(false, None), &backends));
    let (_, cookie) = new_session(&running);
    let other_character = if &cookie[30..31] == "A" { "B" } else { "A" };
    for altered in
        [[&cookie[..30], other_character, &cookie[31..]].concat(), cookie[..20].into(), "sid=".into()]
    {
        assert!(visit(&running, &altered).1.is_some(), "{altered}");
    }
    let running = TestProxy::start(&sticky(by_cookie(false, Some(Duration::from_millis(20))), &backends));
    let (_, cookie) = new_session(&running);
    eventually(|| visit(&running, &cookie).1);
}

#[test]
fn a_session_stays_on_a_draining_endpoint_and_moves_when_that_is_gone() {
    let backends = NAMES.map(Backend::named);
    let gateway = |backends| sticky(by_cookie(false, None), backends);
    let mut running = TestProxy::start(&gateway(&backends[..1]));
    let session = new_session(&running);
    let [a, b, _] =
        backends.each_ref().map(|backend| Endpoint::ready(EndpointAddress::Socket(backend.address)));
    running.apply(
        &gateway(&[]).instances("web", vec![Endpoint { state: EndpointState::Draining, ..a }, b]).model(),
    );
    assert_sticks(&running, &session);
    assert_eq!(new_session(&running).0, "b");
    running.apply(&gateway(&backends[1..2]).model());
    let (name, cookie) = visit(&running, &session.1);
    assert_eq!((name.as_str(), cookie.is_some()), ("b", true));
}

#[test]
fn proxies_with_one_key_share_sessions_also_after_one_rotation() {
    let backends = NAMES.map(Backend::named);
    let (gateway, key) = (sticky(by_cookie(false, None), &backends), |byte| SessionKey::derive(&[byte; 32]));
    let start =
        |session_key| TestProxy::with_options(&gateway, ProxyOptions { session_key, ..TestProxy::options() });
    let (session, replica) = (new_session(&start(key(1))), start(key(1)));
    assert_sticks(&replica, &session);
    assert!(visit(&start(None), &session.1).1.is_some(), "a random key");
    replica.proxy.rotate_session_key(&key(2).unwrap());
    let (name, renewed) = visit(&replica, &session.1);
    assert_eq!(name, session.0);
    assert_sticks(&start(key(2)), &(name, renewed.unwrap()));
    assert!(SessionKey::derive(&[1; 31]).is_none());
}
