//! A client that keeps cookies, ignoring their attributes, and goes through a login step by step.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;

use portcullis_e2e::http::Response;
use portcullis_e2e::{Case, Engine, Engines};
use portcullis_testkit::jwt::{base64url, unix_time};
use serde_json::{Value, json};

use super::mock_provider::{ISSUER, MockProvider};

pub(super) type Parameters = BTreeMap<String, String>;

#[derive(Clone)]
pub(super) struct Client<'t> {
    pub(super) engines: &'t Engines,
    pub(super) provider: &'t MockProvider,
    pub(super) engine: Engine,
    pub(super) host: &'static str,
    pub(super) cookies: BTreeMap<String, String>,
}

impl<'t> Client<'t> {
    pub(super) fn get(&mut self, target: &str) -> Response {
        self.get_with(target, &[])
    }

    pub(super) fn get_with(&mut self, target: &str, headers: &[(&str, &str)]) -> Response {
        let mut case = Case::get(target, target).header("host", self.host);
        if !self.cookies.is_empty() {
            case = case.header("cookie", &self.cookie_header());
        }
        let case = headers.iter().fold(case, |case, (name, value)| case.header(name, value));
        let response = self.engines.send(self.engine, &case);
        for line in set_cookie_lines(&response) {
            let (name, value) = line.split(';').next().unwrap().split_once('=').unwrap();
            self.cookies.insert(name.to_owned(), value.to_owned());
        }
        self.cookies.retain(|_, value| value != "deleted");
        response
    }

    /// Sends a request, and returns its connection without waiting for the response.
    pub(super) fn begin_get(&self, target: &str) -> TcpStream {
        let mut connection = TcpStream::connect(self.engines.address(self.engine)).unwrap();
        let head = format!(
            "GET {target} HTTP/1.1\r\nhost: {}\r\ncookie: {}\r\n\r\n",
            self.host,
            self.cookie_header()
        );
        connection.write_all(head.as_bytes()).unwrap();
        connection
    }

    fn cookie_header(&self) -> String {
        let pairs: Vec<String> = self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        pairs.join("; ")
    }

    /// Requests a page without a session, and returns the parameters of the authentication request.
    pub(super) fn start_login(&mut self, target: &str) -> Parameters {
        location(&self.get(target)).1
    }

    /// Returns from the provider, which responds to the code with these tokens.
    pub(super) fn finish_login(&mut self, login: &Parameters, tokens: Value) -> Response {
        self.provider.grant("the/code", tokens);
        self.get(&callback(login, &login["state"]))
    }

    /// Logs in with the default [`tokens`], as changed by `change`. Returns the response to the callback.
    pub(super) fn log_in_with(&mut self, change: impl FnOnce(&mut Value)) -> Response {
        let login = self.start_login("/");
        let mut tokens = tokens(&claims(&login));
        change(&mut tokens);
        self.finish_login(&login, tokens)
    }

    pub(super) fn logged_in(mut self) -> Client<'t> {
        assert_eq!(self.log_in_with(|_| {}).status, 302, "{:?}", self.engine);
        self
    }

    /// The value of the first cookie whose name starts with this text.
    pub(super) fn cookie(&mut self, prefix: &str) -> &mut String {
        self.cookies.iter_mut().find(|(name, _)| name.starts_with(prefix)).unwrap().1
    }

    pub(super) fn remove_cookies(&mut self, prefix: &str) {
        self.cookies.retain(|name, _| !name.starts_with(prefix));
    }
}

/// The claims of a valid ID token for a login. Envoy sends no nonce.
pub(super) fn claims(login: &Parameters) -> Value {
    json!({"iss": ISSUER, "aud": ["other", "gateway"], "exp": unix_time() + 3600, "nonce": login.get("nonce")})
}

/// A token response. Neither engine verifies the signature of a token that comes from the token endpoint.
pub(super) fn tokens(claims: &Value) -> Value {
    let id_token = [r#"{"alg":"RS256"}"#, &claims.to_string(), "signature"].map(base64url).join(".");
    json!({"access_token": "the-access-token", "id_token": id_token, "refresh_token": "the-refresh-token", "expires_in": 300})
}

/// The target of the callback for a login.
pub(super) fn callback(login: &Parameters, state: &str) -> String {
    let path = login["redirect_uri"].splitn(4, '/').last().unwrap();
    format!("/{path}?code=the%2Fcode&state={state}")
}

/// A redirect's URL without the query, and its parameters.
#[track_caller]
pub(super) fn location(response: &Response) -> (&str, Parameters) {
    assert_eq!(response.status, 302, "{}", response.text());
    let url = response.header("location").unwrap();
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    (base, parameters(query))
}

pub(super) fn parameters(query: &str) -> Parameters {
    form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

fn set_cookie_lines(response: &Response) -> impl Iterator<Item = &str> {
    let headers = response.head.lines().filter_map(|line| line.split_once(':'));
    headers.filter(|(name, _)| name.eq_ignore_ascii_case("set-cookie")).map(|(_, value)| value.trim())
}

/// The attributes with which a response first sets a cookie whose name starts with this text: sorted, and in lower case.
#[track_caller]
pub(super) fn attributes(response: &Response, prefix: &str) -> String {
    let line = set_cookie_lines(response).find(|line| line.starts_with(prefix)).expect(prefix);
    let mut attributes: Vec<String> =
        line.split(';').skip(1).map(|part| part.trim().to_lowercase()).collect();
    attributes.sort();
    attributes.join(" ")
}
