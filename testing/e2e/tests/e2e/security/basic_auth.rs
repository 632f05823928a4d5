//! Basic authentication.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;
use std::thread;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_e2e::manifests::{route, secret, secured_route};
use portcullis_e2e::{Case, Engine, Engines, echo, manifests};
use portcullis_testkit::wait_for;

use super::assert_not_disclosed;

pub(super) const BASIC_AUTH: &str = "basicAuth: {users: {name: users}, forwardUsernameHeader: X-User}";

/// The SHA-1 of `password`, and of `pass:word`.
const ANN: &str = "W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
const BOB: &str = "JfOwpCDy5ASLqp0M24rdutzyYk8=";
/// The bcrypt hash of `secret`, with the lowest cost.
const BCRYPT: &str = "$2y$04$oRe47ybltVzZSpSnTjKk0O1SIvNri9V9rVJP4cqBbwLuTA43uNBhC";

/// The Secret `users`, with `ann:password` and `bob:pass:word`.
pub(super) fn users() -> String {
    secret("users", &[(".htpasswd", &format!("# staff\r\nbob:{{SHA}}{BOB}\r\nann:{{SHA}}{ANN}\r\n"))])
}

/// A request with the credentials `user:password`.
pub(super) fn login(name: &str, path: &str, credentials: &str) -> Case {
    Case::get(name, path).header("authorization", &format!("Basic {}", BASE64_STANDARD.encode(credentials)))
}

#[test]
fn a_request_needs_a_user_and_password_of_the_secret() {
    let plain = secured_route("plain", "basicAuth: {users: {name: users}}");
    let Some(engines) =
        Engines::start(&[secured_route("a", BASIC_AUTH), plain, route("open", ""), users()].concat())
    else {
        return;
    };
    let denied = |case: Case, why: &str| {
        case.status(401).response_body(&format!("User authentication failed. {why}."))
    };
    let with_header = |name, value| Case::get(name, "/a").header("authorization", value);
    let (mismatch, malformed) = ("Invalid username/password combination", "Invalid basic credential format");
    engines.check(&[
        login("the user is named, and Authorization forwarded", "/a", "ann:password")
            .header("x-user", "root")
            .header("x_user", "root")
            .backend_header("x-user", "ann")
            .no_backend_header("x_user")
            .no_backend_header("x-portcullis-identity")
            .backend_header("authorization", "Basic YW5uOnBhc3N3b3Jk"),
        login("a password may have a colon", "/a", "bob:pass:word").backend_header("x-user", "bob"),
        login("no header unless asked", "/plain", "ann:password").no_backend_header("x-user"),
        denied(Case::get("no credentials", "/a?q=\"1"), "Missing username and password")
            .response_header("www-authenticate", r#"Basic realm="Restricted b27e""#),
        denied(login("another user's password", "/a", "bob:password"), mismatch),
        denied(login("an unknown user with the first one's password", "/a", "eve:password"), mismatch),
        denied(login("the hash is no password", "/a", &format!("ann:{ANN}")), mismatch),
        denied(login("no colon", "/a", "ann"), malformed),
        denied(
            login("two headers", "/a", "ann:password").header("authorization", "Basic ZXZlOg=="),
            malformed,
        ),
        denied(with_header("not base64", "Basic !"), malformed),
        denied(
            with_header("another scheme", "Bearer YW5uOnBhc3N3b3Jk"),
            "Expected 'Basic' authentication scheme",
        ),
        with_header("the scheme in any case", "bASIC YW5uOnBhc3N3b3Jk").backend_header("x-user", "ann"),
        Case::get("other routes are open", "/open").backend("app"),
    ]);
    assert_not_disclosed(&engines, &[ANN, BOB, "YW5uOnBhc3N3b3Jk"]);

    engines.replace_in_manifests("ann:{SHA}", "amy:{SHA}");
    engines.eventually(&login("a removed user is locked out", "/a", "ann:password").status(401));
}

#[test]
fn bcrypt_is_verified_natively_and_its_user_is_excluded_on_envoy() {
    let users = secret("users", &[(".htpasswd", &format!("ann:{BCRYPT}\nbob:{{SHA}}{BOB}"))]);
    let Some(engines) = Engines::start(&(secured_route("a", BASIC_AUTH) + &users)) else { return };
    let native = |name, credentials| login(name, "/a", credentials).only(Engine::Native);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| engines.check(&[native("first logins wait their turn", "ann:secret")]));
        }
    });
    engines.check(&[
        native("a cached login", "ann:secret").backend_header("x-user", "ann"),
        native("the cache admits no other password", "ann:secret2").status(401),
        native("nor another user", "eve:secret").status(401),
        login("SHA-1 beside bcrypt", "/a", "bob:pass:word"),
        login("Envoy cannot verify it", "/a", "ann:secret").only(Engine::Envoy).status(401),
    ]);
    let log = engines.log(Engine::Envoy);
    assert!(log.contains("line 1 has a hash that Envoy cannot verify"), "{log}");

    engines.replace_in_manifests(BCRYPT, &format!("{{SHA}}{ANN}"));
    engines.eventually(&login("a new password works", "/a", "ann:password"));
    engines.check(&[login("and the cached one no longer does", "/a", "ann:secret").status(401)]);
}

#[test]
fn guesses_beyond_the_bcrypt_queue_get_503_and_cached_logins_pass() {
    // The queue has 256 places. It takes many seconds to verify the others.
    const GUESSES: usize = 400;
    let users =
        secret("users", &[(".htpasswd", &format!("ann:{BCRYPT}\nbob:{}", BCRYPT.replace("$04$", "$11$")))]);
    let yaml = secured_route("a", BASIC_AUTH) + &users + &echo::service("app");
    let manifests = |_, port| manifests::http_gateway(port) + &yaml;
    let native = Engines::start_each(&[Engine::Native], |_| Vec::new(), manifests).unwrap();
    native.check(&[login("a first login", "/a", "ann:secret")]);

    let credentials = BASE64_STANDARD.encode("bob:guess");
    let request = format!("GET /a HTTP/1.1\r\nhost: a.test\r\nauthorization: Basic {credentials}\r\n\r\n");
    let guess = |_| {
        let mut client = TcpStream::connect(native.address(Engine::Native)).unwrap();
        client.write_all(request.as_bytes()).unwrap();
        client.set_nonblocking(true).unwrap();
        client
    };
    let clients: Vec<_> = (0..GUESSES).map(guess).collect();
    let is_refused = |client: &TcpStream| {
        let mut start = [0; 12];
        client.peek(&mut start).is_ok() && start == *b"HTTP/1.1 503"
    };
    wait_for("a guess is refused", || clients.iter().any(is_refused).then_some(()).ok_or("none is"));
    native.check(&[login("a cached login needs no place", "/a", "ann:secret")]);
}

#[test]
fn the_hashes_that_openssl_writes_are_verified_natively() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let (mut file, mut cases) = (String::from("damaged line\n"), Vec::new());
    let passwords = ["a", "sixteen bytes ok", "pässword: of more than thirty-two bytes"];
    for (index, scheme) in ["-apr1", "-1", "-5", "-6", "-6 -salt rounds=1000$salt"].into_iter().enumerate() {
        for password in passwords {
            let hash = Command::new("openssl")
                .arg("passwd")
                .args(scheme.split(' '))
                .arg(password)
                .output()
                .unwrap()
                .stdout;
            let user = format!("user-{index}-{}", password.len());
            file +=
                &format!("{user}:{}:a comment\n{user}:{{SHA}}{ANN}\n", String::from_utf8_lossy(&hash).trim());
            cases.push(login(scheme, "/a", &format!("{user}:password")).status(401));
            cases.push(login(scheme, "/a", &format!("{user}:{password}")).backend_header("x-user", &user));
        }
    }
    let yaml =
        secured_route("a", BASIC_AUTH) + &secret("users", &[(".htpasswd", &file)]) + &echo::service("app");
    let native = Engines::start_each(
        &[Engine::Native],
        |_| Vec::new(),
        |_, port| manifests::http_gateway(port) + &yaml,
    )
    .unwrap();
    native.check(&cases);
    native.wait_for_log(Engine::Native, "16 lines are unusable; line 1 is not of the form user:hash");
}
