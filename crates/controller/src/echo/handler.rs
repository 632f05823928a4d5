//! The echo backend's request handler.

use std::collections::BTreeMap;

use http::HeaderMap;
use http::header::HOST;
use portcullis_http_server::{Handler, Request, Response, response};
use serde::Serialize;

use super::query::EchoQuery;

/// The Service port that an echo backend stands in for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ServiceIdentity {
    /// `namespace/name`.
    pub(crate) service: String,
    /// The Service's port.
    pub(crate) port: u16,
}

/// Responds to each request with a description of it.
#[derive(Debug, Default)]
pub(crate) struct EchoHandler {
    /// The Service that this backend stands in for, if any.
    pub(crate) identity: Option<ServiceIdentity>,
}

/// A request as it was received.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct EchoResponse<'a> {
    #[serde(flatten)]
    identity: Option<&'a ServiceIdentity>,
    method: String,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    query: Option<String>,
    host: String,
    headers: BTreeMap<String, Values>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_bytes: Option<u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    trailers: BTreeMap<String, Values>,
    remote: String,
}

/// The values of a header: a list only if the header was repeated.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
enum Values {
    One(String),
    Many(Vec<String>),
}

impl Handler for EchoHandler {
    async fn handle(&self, request: Request) -> Response {
        let query = EchoQuery::parse(request.head.uri.query().unwrap_or_default());
        if !query.delay.is_zero() {
            tokio::time::sleep(query.delay).await;
        }

        let mut body = serde_json::to_vec_pretty(&self.echo(&request)).unwrap_or_default();
        body.push(b'\n');
        response(query.status, "application/json", body)
    }
}

impl EchoHandler {
    fn echo(&self, request: &Request) -> EchoResponse<'_> {
        let Request { head, body, body_bytes, trailers, remote } = request;
        let host_header = || head.headers.get(HOST).map(|host| text(host.as_bytes()));
        let has_body = *body_bytes > 0;
        EchoResponse {
            identity: self.identity.as_ref(),
            method: head.method.to_string(),
            path: head.uri.path().to_owned(),
            query: head.uri.query().map(str::to_owned),
            host: head.uri.authority().map(ToString::to_string).or_else(host_header).unwrap_or_default(),
            headers: by_name(&head.headers),
            body: has_body.then(|| text(body)),
            body_bytes: has_body.then_some(*body_bytes),
            trailers: by_name(trailers),
            remote: remote.to_string(),
        }
    }
}

/// Converts bytes to text. Invalid UTF-8 becomes U+FFFD, since the output is only for reading.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Groups the values of headers or trailers by name.
fn by_name(fields: &HeaderMap) -> BTreeMap<String, Values> {
    let mut grouped: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in fields {
        grouped.entry(name.to_string()).or_default().push(text(value.as_bytes()));
    }
    grouped.into_iter().map(|(name, values)| (name, Values::new(values))).collect()
}

impl Values {
    fn new(values: Vec<String>) -> Values {
        match <[String; 1]>::try_from(values) {
            Ok([only]) => Values::One(only),
            Err(values) => Values::Many(values),
        }
    }
}

#[cfg(test)]
mod tests {

    use serde_json::json;

    use super::*;

    fn request(head: http::request::Builder, body: &[u8]) -> Request {
        Request {
            head: head.body(()).unwrap().into_parts().0,
            body: body.to_vec(),
            body_bytes: body.len() as u64,
            trailers: HeaderMap::new(),
            remote: "192.0.2.1:5555".parse().unwrap(),
        }
    }

    #[test]
    fn the_response_describes_the_request() {
        let echo = EchoHandler { identity: Some(ServiceIdentity { service: "shop/cart".into(), port: 80 }) };
        let received = request(
            http::Request::post("/a%20b?x=1&x=2")
                .header("Host", "shop.test:81")
                .header("Accept", "a")
                .header("X-Two", "1")
                .header("x-two", "2"),
            b"hi",
        );
        assert_eq!(
            serde_json::to_value(echo.echo(&received)).unwrap(),
            json!({
                "service": "shop/cart", "port": 80,
                "method": "POST", "path": "/a%20b", "query": "x=1&x=2", "host": "shop.test:81",
                "headers": {"host": "shop.test:81", "accept": "a", "x-two": ["1", "2"]},
                "body": "hi", "bodyBytes": 2, "remote": "192.0.2.1:5555",
            })
        );
    }

    #[test]
    fn a_standalone_echo_names_no_service() {
        let plain = request(http::Request::get("/").header("Host", "a"), b"");
        assert_eq!(
            serde_json::to_value(EchoHandler::default().echo(&plain)).unwrap(),
            json!({"method": "GET", "path": "/", "host": "a", "headers": {"host": "a"}, "remote": "192.0.2.1:5555"})
        );
    }
}
