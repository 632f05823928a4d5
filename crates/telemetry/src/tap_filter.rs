//! Selects the requests that a *tap* shows. A tap is a live view of the requests that pass through the proxy, served
//! at `/tap`. The user narrows it down with the URL's query, which this file parses and evaluates.

use std::ops::RangeInclusive;

use portcullis_model::{HostPattern, Origin, Reason};
use portcullis_routing::Authority;

use crate::{RequestEntry, RequestSummary, SeriesKey};

/// Selects requests by host, route, backend, path, status and reason code. A request must match every parameter that is
/// given. If a parameter has several values, one of them is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TapFilter {
    hosts: Vec<HostPattern>,
    routes: Vec<String>,
    backends: Vec<BackendName>,
    path_prefixes: Vec<String>,
    statuses: Vec<RangeInclusive<u16>>,
    reasons: Vec<Reason>,
}

/// A value of the parameter `backend`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct BackendName {
    name: String,
    /// `None` matches any port.
    port: Option<u16>,
}

/// Why a query is not a [`TapFilter`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TapFilterError {
    /// There is no such parameter.
    #[error("unknown parameter {0:?}: expected host, route, backend, path, status or reason")]
    UnknownParameter(String),
    /// A value can match no request.
    #[error("invalid {parameter} {value:?}: expected {expected}")]
    InvalidValue {
        /// The parameter's name.
        parameter: String,
        /// The value given.
        value: String,
        /// A description of valid values.
        expected: &'static str,
    },
}

impl TapFilter {
    /// Parses a URL query such as `host=*.example.com&status=429,5xx`. A parameter may be repeated, and all but `path`
    /// take comma-separated lists. Empty values are ignored, because an HTML form sends them for its blank fields.
    ///
    /// # Errors
    /// If a parameter is unknown or a value is malformed.
    pub fn parse(query: &str) -> Result<TapFilter, TapFilterError> {
        let mut filter = TapFilter::default();
        for (name, values) in form_urlencoded::parse(query.as_bytes()) {
            let is_list = name != "path";
            for value in values.split(|character| is_list && character == ',') {
                filter.add(&name, value.trim())?;
            }
        }
        Ok(filter)
    }

    /// Like [`parse`](Self::parse), for a filter on the requests that are still waiting for their response.
    ///
    /// # Errors
    /// As for `parse`, and also if the query has a status or a reason, which a waiting request does not have yet.
    pub fn parse_waiting(query: &str) -> Result<TapFilter, TapFilterError> {
        let filter = TapFilter::parse(query)?;
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        match parameters.find(|(name, value)| matches!(&**name, "status" | "reason") && !value.is_empty()) {
            Some((parameter, value)) => Err(TapFilterError::InvalidValue {
                parameter: parameter.into(),
                value: value.into(),
                expected: "none, because a waiting request has not ended",
            }),
            None => Ok(filter),
        }
    }

    /// Adds one value of the parameter `name`.
    fn add(&mut self, name: &str, value: &str) -> Result<(), TapFilterError> {
        let invalid =
            |expected| TapFilterError::InvalidValue { parameter: name.into(), value: value.into(), expected };
        match name {
            "host" | "route" | "backend" | "path" | "status" | "reason" if value.is_empty() => {}
            "host" => {
                let host = parse_host(value)
                    .ok_or_else(|| invalid("a name such as app.example.com or *.example.com"))?;
                self.hosts.push(host);
            }
            "route" if is_object_name(value) => self.routes.push(value.into()),
            "route" => return Err(invalid("NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME")),
            "backend" => {
                let backend =
                    BackendName::parse(value).ok_or_else(|| invalid("[[KIND/]NAMESPACE/]NAME[:PORT]"))?;
                self.backends.push(backend);
            }
            "reason" => {
                let reason = parse_reason(value).ok_or_else(|| invalid("a code such as connect_refused"))?;
                self.reasons.push(reason);
            }
            // A request's query may hold credentials, so the filter never looks at it. A prefix with a `?` could
            // therefore match nothing.
            "path" if value.starts_with('/') && !value.contains('?') => self.path_prefixes.push(value.into()),
            "path" => return Err(invalid("a prefix that starts with / and has no query")),
            "status" => {
                let statuses = parse_statuses(value)
                    .ok_or_else(|| invalid("a code such as 404, a class such as 5xx, or 0"))?;
                self.statuses.push(statuses);
            }
            _ => return Err(TapFilterError::UnknownParameter(name.into())),
        }
        Ok(())
    }

    /// Whether the filter selects this request, leaving the backend aside. A `RequestEntry` does not name its backend,
    /// so the caller must also call `matches_backend`.
    pub fn matches(&self, entry: &RequestEntry<'_>) -> bool {
        is_empty_or_any(&self.statuses, |statuses| statuses.contains(&entry.status))
            && is_empty_or_any(&self.reasons, |reason| *reason == entry.reason)
            && self.matches_request(entry.summary, entry.route)
    }

    /// Whether the filter selects a request with this backend and port.
    #[must_use]
    pub fn matches_backend(&self, backend: Option<(&Origin, Option<u16>)>) -> bool {
        is_empty_or_any(&self.backends, |wanted| {
            let Some((object, port)) = backend else { return false };
            is_named(object, &wanted.name) && (wanted.port.is_none() || wanted.port == port)
        })
    }

    /// Whether the filter selects a waiting request, which is counted under `key`.
    #[must_use]
    pub fn matches_waiting(&self, summary: &RequestSummary, key: &SeriesKey) -> bool {
        self.matches_backend(key.backend.as_ref().map(|(object, port)| (object, *port)))
            && self.matches_request(Some(summary), key.route.as_ref())
    }

    /// Whether the filter selects a request by its path, route and host.
    fn matches_request(&self, summary: Option<&RequestSummary>, route: Option<&Origin>) -> bool {
        is_empty_or_any(&self.path_prefixes, |prefix| {
            summary.is_some_and(|summary| summary.path().starts_with(prefix))
        }) && is_empty_or_any(&self.routes, |name| route.is_some_and(|route| is_named(route, name)))
            && is_empty_or_any(&self.hosts, |pattern| {
                summary.is_some_and(|summary| has_host(summary, pattern))
            })
    }
}

impl BackendName {
    fn parse(text: &str) -> Option<BackendName> {
        let (name, port) = match text.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok()?)),
            None => (text, None),
        };
        is_object_name(name).then(|| BackendName { name: name.into(), port })
    }
}

/// Whether `text` has the form `NAME`, `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
fn is_object_name(text: &str) -> bool {
    text.split('/').count() <= 3 && !text.split('/').any(str::is_empty)
}

/// Whether the request's host matches `pattern`. False if its authority is invalid.
fn has_host(summary: &RequestSummary, pattern: &HostPattern) -> bool {
    Authority::parse(summary.authority()).is_ok_and(|authority| pattern.matches(&authority.host))
}

fn parse_reason(code: &str) -> Option<Reason> {
    Reason::ALL.iter().copied().find(|reason| reason.as_str() == code)
}

/// Whether a parameter lets a request through: either it was not given, or one of its values matches.
fn is_empty_or_any<T>(values: &[T], matches: impl FnMut(&T) -> bool) -> bool {
    values.is_empty() || values.iter().any(matches)
}

/// Parses a hostname, which may start with `*.`. It is read like a request's authority, so that case, a port and a
/// trailing dot make no difference.
fn parse_host(text: &str) -> Option<HostPattern> {
    let (wildcard, name) = match text.strip_prefix("*.") {
        Some(name) => ("*.", name),
        None => ("", text),
    };
    if name.contains('*') {
        return None;
    }

    let authority = Authority::parse(name).ok()?;
    let pattern = HostPattern::parse(&format!("{wildcard}{}", authority.host));
    (pattern != HostPattern::Any).then_some(pattern)
}

/// Parses a class such as `5xx`, or a single status. 0 is the status of a request that got no response.
fn parse_statuses(text: &str) -> Option<RangeInclusive<u16>> {
    if let [class @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] = text.as_bytes() {
        let first = u16::from(class - b'0') * 100;
        return Some(first..=first + 99);
    }
    let status: u16 = text.parse().ok()?;
    matches!(status, 0 | 100..=999).then_some(status..=status)
}

/// Whether `name` is the object's `NAME`, `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
fn is_named(object: &Origin, name: &str) -> bool {
    // Compared from the right, so that a shorter `name` leaves the kind, or also the namespace, unchecked.
    let parts = [&object.name, &object.namespace, &object.kind];
    name.rsplit('/').zip(parts).all(|(given, part)| given.eq_ignore_ascii_case(part))
}
