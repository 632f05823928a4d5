//! One row of a test's table: a request, and what the client and the backend must see. [`Engines`](crate::Engines) runs it.

use std::fmt::Write as _;

use crate::http::{Response, joined_header};
use crate::{Engine, echo};

/// A request and its expected outcome, which is status 200 unless stated otherwise. Repeated headers are compared joined by
/// commas. Expectations about the backend need an [`echo`] backend.
#[derive(Clone, Debug)]
#[must_use]
pub struct Case {
    pub(crate) name: String,
    pub(crate) method: String,
    target: String,
    headers: Vec<(String, String)>,
    body: Option<String>,
    engine: Option<Engine>,
    status: u16,
    /// `None` expects the part to be absent.
    expected: Vec<(Part, Option<String>)>,
}

/// A part of the response, or of the request that the backend received.
#[derive(Clone, Debug)]
enum Part {
    ResponseHeader(String),
    ResponseBody,
    BackendHeader(String),
    BackendTarget,
    BackendBody,
}

impl Case {
    /// A request. `name` states the rule that it checks.
    pub fn new(name: &str, method: &str, target: &str) -> Case {
        Case {
            name: name.to_owned(),
            method: method.to_owned(),
            target: target.to_owned(),
            headers: Vec::new(),
            body: None,
            engine: None,
            status: 200,
            expected: Vec::new(),
        }
    }

    /// A GET request.
    pub fn get(name: &str, target: &str) -> Case {
        Case::new(name, "GET", target)
    }

    /// Adds a request header. Host is `a.test` unless it is added.
    pub fn header(mut self, name: &str, value: &str) -> Case {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the request body, and its Content-Length.
    pub fn body(self, body: &str) -> Case {
        Case { body: Some(body.to_owned()), ..self }
    }

    /// Runs the case on this engine only.
    pub fn only(self, engine: Engine) -> Case {
        Case { engine: Some(engine), ..self }
    }

    /// Expects this status.
    pub fn status(self, status: u16) -> Case {
        Case { status, ..self }
    }

    /// Expects this response header.
    pub fn response_header(self, name: &str, value: &str) -> Case {
        self.expect(Part::ResponseHeader(name.to_owned()), Some(value))
    }

    /// Expects the response to lack this header.
    pub fn no_response_header(self, name: &str) -> Case {
        self.expect(Part::ResponseHeader(name.to_owned()), None)
    }

    /// Expects this response body.
    pub fn response_body(self, body: &str) -> Case {
        self.expect(Part::ResponseBody, Some(body))
    }

    /// Expects the backend of this Service to respond.
    pub fn backend(self, service: &str) -> Case {
        self.response_header(echo::BACKEND_HEADER, service)
    }

    /// Expects the backend to receive this header.
    pub fn backend_header(self, name: &str, value: &str) -> Case {
        self.expect(Part::BackendHeader(name.to_owned()), Some(value))
    }

    /// Expects the backend to receive the request without this header.
    pub fn no_backend_header(self, name: &str) -> Case {
        self.expect(Part::BackendHeader(name.to_owned()), None)
    }

    /// Expects the backend to receive this path and query.
    pub fn backend_target(self, target: &str) -> Case {
        self.expect(Part::BackendTarget, Some(target))
    }

    /// Expects the backend to receive this body.
    pub fn backend_body(self, body: &str) -> Case {
        self.expect(Part::BackendBody, Some(body))
    }

    fn expect(mut self, part: Part, value: Option<&str>) -> Case {
        self.expected.push((part, value.map(str::to_owned)));
        self
    }

    pub(crate) fn applies_to(&self, engine: Engine) -> bool {
        self.engine.is_none_or(|only| only == engine)
    }

    /// The request in HTTP/1.1.
    pub(crate) fn request(&self) -> String {
        let mut head = format!("{} {} HTTP/1.1\r\n", self.method, self.target);
        if !self.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host")) {
            head.push_str("host: a.test\r\n");
        }
        let length = self.body.as_ref().map(|body| ("content-length".to_owned(), body.len().to_string()));
        for (name, value) in self.headers.iter().chain(&length) {
            let _ = write!(head, "{name}: {value}\r\n");
        }
        format!("{head}\r\n{}", self.body.as_deref().unwrap_or_default())
    }

    /// Compares a response with the expectations. The error lists the mismatches.
    pub(crate) fn compare(&self, response: &Response) -> Result<(), String> {
        if response.status != self.status {
            return Err(format!(
                "status {}, expected {}; body {:?}",
                response.status,
                self.status,
                response.text()
            ));
        }
        let received = || echo::received(response).ok_or("no echo backend responded");
        let mut mismatches = Vec::new();
        for (part, expected) in &self.expected {
            let actual = match part {
                Part::ResponseHeader(name) => joined_header(&response.head, name),
                Part::ResponseBody => Some(response.text()),
                Part::BackendHeader(name) => received()?.header(name),
                Part::BackendTarget => Some(received()?.target),
                Part::BackendBody => Some(received()?.body),
            };
            if actual != *expected {
                mismatches.push(format!("{part:?} is {actual:?}, expected {expected:?}"));
            }
        }
        if mismatches.is_empty() { Ok(()) } else { Err(mismatches.join("; ")) }
    }
}
