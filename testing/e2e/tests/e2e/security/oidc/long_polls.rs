//! On the native proxy, a refresh token that is rotated during a long poll is not lost.

use std::io::Read;
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use portcullis_e2e::{Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::unix_time;
use portcullis_testkit::wait_within;
use serde_json::{Value, json};

use super::client::{Client, parameters};
use super::{MockProvider, PLAIN, plain_settings, protected_hosts};

/// For how long a rotation is shared once its cookies have been sent, in seconds.
const REUSE_SECONDS: i64 = 10;
/// For any one event, including the end of that time.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A backend that responds with the request's `Authorization`, and holds requests for `/poll`.
struct PolledBackend {
    port: u16,
    arrivals: Receiver<()>,
    release: Sender<()>,
}

impl PolledBackend {
    fn start() -> PolledBackend {
        let (arrived, arrivals) = mpsc::channel();
        let (release, released) = mpsc::channel();
        let released = Mutex::new(released);
        let port = echo::spawn(move |request| {
            if request.target == "/poll" {
                arrived.send(()).unwrap();
                let _ = released.lock().unwrap().recv();
            }
            echo::response(200, "set-cookie: own=1\r\n", &request.header("authorization").unwrap())
        });
        PolledBackend { port, arrivals, release }
    }

    /// Runs `meanwhile` during a long poll of this client. Returns the client with the cookies of the poll's response.
    fn during_poll<'t>(&self, mut client: Client<'t>, meanwhile: impl FnOnce()) -> Client<'t> {
        thread::scope(|scope| {
            let poll = scope.spawn(move || {
                assert_eq!(client.get("/poll").status, 200);
                client
            });
            self.arrivals.recv_timeout(TIMEOUT).unwrap();
            meanwhile();
            self.release.send(()).unwrap();
            poll.join().unwrap()
        })
    }
}

/// Runs a scenario with a client whose session has expired.
fn with_expired_session(scenario: impl FnOnce(&PolledBackend, Client<'_>)) {
    let provider = MockProvider::start();
    let backend = PolledBackend::start();
    let state = tempfile::tempdir().unwrap();
    let mut oidc = plain_settings(&provider);
    oidc["forwardAccessToken"] = true.into();
    let yaml = [
        manifests::service("app", backend.port),
        manifests::secret("client", &[("client-secret", "secret")]),
        provider.manifests.clone(),
        protected_hosts("r", &[PLAIN], &json!({"oidc": oidc})),
    ];
    let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
    let all_manifests = |_, port| manifests::http_gateway(port) + &yaml.concat();
    let Some(engines) = Engines::start_each(&[Engine::Native], options, all_manifests) else { return };

    let client = Client {
        engines: &engines,
        provider: &provider,
        engine: Engine::Native,
        host: PLAIN,
        cookies: [].into(),
    };
    let mut client = client.logged_in();
    client.remove_cookies("OauthExpires");
    provider.take_requests();
    scenario(&backend, client);
}

/// A token response in which both tokens have this value.
fn rotation(value: &str, expires_in: u64) -> Value {
    json!({"access_token": value, "refresh_token": value, "expires_in": expires_in})
}

fn used_refresh_tokens(provider: &MockProvider) -> Vec<String> {
    provider
        .take_requests()
        .iter()
        .map(|request| parameters(&request.body)["refresh_token"].clone())
        .collect()
}

/// The proxy reads the system's clock.
fn wait_until(time: i64) {
    wait_within(TIMEOUT, "the time has come", || unix_time() >= time);
}

#[test]
fn a_rotation_is_shared_until_its_cookies_have_been_sent() {
    with_expired_session(|backend, client| {
        client.provider.grant("the-refresh-token", rotation("second", 300));
        let mut poll = client.begin_get("/poll");
        backend.arrivals.recv_timeout(TIMEOUT).unwrap();
        wait_until(unix_time() + REUSE_SECONDS + 1);

        assert_eq!(client.clone().get("/").text(), "Bearer second");
        assert_eq!(used_refresh_tokens(client.provider), ["the-refresh-token"]);

        // That response had the cookies, so a copy of the old ones is soon useless, although the poll goes on.
        wait_until(unix_time() + REUSE_SECONDS);
        assert_eq!(client.clone().get("/").status, 302);
        backend.release.send(()).unwrap();
        poll.set_read_timeout(Some(TIMEOUT)).unwrap();
        poll.read_exact(&mut [0]).unwrap();
    });
}

#[test]
fn a_poll_that_outlasts_the_new_tokens_neither_loses_nor_restores_a_refresh_token() {
    with_expired_session(|backend, client| {
        client.provider.grant("the-refresh-token", rotation("second", 1));
        client.provider.grant("second", rotation("third", 300));
        let polled = backend.during_poll(client.clone(), || {
            wait_until(unix_time() + 1);
            let mut other_tab = client.clone();
            assert_eq!(other_tab.get("/").text(), "Bearer third");

            other_tab.remove_cookies("OauthExpires");
            client.provider.grant("third", rotation("fourth", 300));
            assert_eq!(other_tab.get("/").text(), "Bearer fourth");
        });
        assert_eq!(used_refresh_tokens(client.provider), ["the-refresh-token", "second", "third"]);

        let mut expected = client.cookies.clone();
        expected.insert("own".to_owned(), "1".to_owned());
        assert_eq!(polled.cookies, expected, "the late response sets only the backend's cookie");
    });
}
