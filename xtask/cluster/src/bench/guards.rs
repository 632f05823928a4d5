//! The guards of [`Policy::Guards`](super::site::Policy::Guards): their settings, the tokens that pass them, and a
//! check that a proxy enforces them.

use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::LazyLock;

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrIn};
use portcullis_testkit::jwt::{self, Algorithm, SigningKey};
use xtask::process::Failure;

use super::server::exchange;
use super::site::HOST;

pub(super) const ISSUER: &str = "https://idp.example";
pub(super) const AUDIENCE: &str = "bench";
/// Addresses and prefix lengths. The client's is last, so that all are tried.
pub(super) const ALLOW_LIST: [(&str, u8); 4] =
    [("192.0.2.0", 24), ("198.51.100.0", 24), ("203.0.113.0", 24), ("127.0.0.1", 32)];
/// Requests per hour. It is never reached, and `x-ratelimit-remaining` keeps its length, so all responses have one size.
pub(super) const RATE_LIMIT: u32 = 2_000_000_000;

const TOKEN_COUNT: usize = 1000;
const TOKEN_LIFETIME_SECONDS: i64 = 24 * 3600;
const KEY_ID: &str = "bench";
/// A loopback address that is not on the allow list.
const OUTSIDER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate(Algorithm::Rs256, KEY_ID));
/// Valid tokens, each of another user.
pub(super) static TOKENS: LazyLock<Vec<String>> =
    LazyLock::new(|| (0..TOKEN_COUNT).map(|user| valid_token(user, TOKEN_LIFETIME_SECONDS)).collect());

pub(super) fn jwks() -> String {
    jwt::jwks(&[&KEY])
}

pub(super) fn valid_token(user: usize, lifetime_seconds: i64) -> String {
    token(&KEY, user, lifetime_seconds)
}

fn token(key: &SigningKey, user: usize, lifetime_seconds: i64) -> String {
    let now = jwt::unix_time();
    key.sign(&serde_json::json!({
        "iss": ISSUER, "aud": AUDIENCE, "sub": format!("user-{user:05}"), "scope": "openid profile orders:read",
        "iat": now, "exp": now + lifetime_seconds,
    }))
}

/// Fails unless the proxy rejects a token of another key and a client that is not on the allow list.
pub(super) fn check_rejections(port: u16) -> Result<(), Failure> {
    let wrong_key = SigningKey::generate(Algorithm::Rs256, KEY_ID);
    let cases = [
        ("a token of another key", Ipv4Addr::LOCALHOST, &wrong_key, "HTTP/1.1 401 "),
        ("a client outside the allow list", OUTSIDER, &KEY, "HTTP/1.1 403 "),
    ];
    cases.into_iter().try_for_each(|(what, source, key, status)| expect(what, source, port, key, status))
}

/// Fails unless the proxy counts a request against the rate limit.
pub(super) fn check_rate_limit(port: u16) -> Result<(), Failure> {
    expect("a valid request", Ipv4Addr::LOCALHOST, port, &KEY, &format!("x-ratelimit-limit: {RATE_LIMIT}"))
}

fn expect(what: &str, source: Ipv4Addr, port: u16, key: &SigningKey, wanted: &str) -> Result<(), Failure> {
    let stream = connect_from(source, port).map_err(Failure::other)?;
    let fields = format!("Host: {HOST}\r\nAuthorization: Bearer {}", token(key, 0, TOKEN_LIFETIME_SECONDS));
    match exchange(stream, "/", &fields).map_err(Failure::other)? {
        response if response.contains(wanted) => Ok(()),
        response => Err(Failure::Other(format!("{what} did not get `{wanted}`: {response}"))),
    }
}

fn connect_from(source: Ipv4Addr, port: u16) -> nix::Result<TcpStream> {
    let address = |host, port| SockaddrIn::from(SocketAddrV4::new(host, port));
    let stream = socket::socket(AddressFamily::Inet, SockType::Stream, SockFlag::empty(), None)?;
    socket::bind(stream.as_raw_fd(), &address(source, 0))?;
    socket::connect(stream.as_raw_fd(), &address(Ipv4Addr::LOCALHOST, port))?;
    Ok(stream.into())
}
