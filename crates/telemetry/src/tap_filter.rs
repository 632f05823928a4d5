//! Which requests a tap selects: the query of `/tap`.

use std::ops::RangeInclusive;

use portcullis_model::{HostPattern, Origin};
use portcullis_routing::Authority;

use crate::RequestEntry;

/// Selects requests by host, route, path and status. A request must match one value of each parameter that has any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TapFilter {
    hosts: Vec<HostPattern>,
    routes: Vec<String>,
    path_prefixes: Vec<String>,
    statuses: Vec<RangeInclusive<u16>>,
}

/// Why a query is not a [`TapFilter`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TapFilterError {
    /// There is no such parameter.
    #[error("unknown parameter {0:?}: expected host, route, path or status")]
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
    /// take comma-separated lists. Empty values are ignored, as a form sends them.
    ///
    /// # Errors
    /// If a parameter is unknown or a value is malformed.
    pub fn parse(query: &str) -> Result<TapFilter, TapFilterError> {
        let mut filter = TapFilter::default();
        for (name, values) in form_urlencoded::parse(query.as_bytes()) {
            let is_list = name != "path";
            for value in values.split(|char| is_list && char == ',') {
                filter.add(&name, value.trim())?;
            }
        }
        Ok(filter)
    }

    fn add(&mut self, name: &str, value: &str) -> Result<(), TapFilterError> {
        let invalid =
            |expected| TapFilterError::InvalidValue { parameter: name.into(), value: value.into(), expected };
        match name {
            "host" | "route" | "path" | "status" if value.is_empty() => {}
            "host" => self
                .hosts
                .push(host(value).ok_or_else(|| invalid("a name such as app.example.com or *.example.com"))?),
            "route" if value.split('/').count() <= 3 && !value.split('/').any(str::is_empty) => {
                self.routes.push(value.into());
            }
            "route" => return Err(invalid("NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME")),
            // The query is never matched: it may hold credentials.
            "path" if value.starts_with('/') && !value.contains('?') => self.path_prefixes.push(value.into()),
            "path" => return Err(invalid("a prefix that starts with / and has no query")),
            "status" => self.statuses.push(
                statuses(value).ok_or_else(|| invalid("a code such as 404, a class such as 5xx, or 0"))?,
            ),
            _ => return Err(TapFilterError::UnknownParameter(name.into())),
        }
        Ok(())
    }

    /// Whether the filter selects this request.
    pub fn matches(&self, entry: &RequestEntry<'_>) -> bool {
        let has_host = |pattern: &HostPattern| {
            let authority = entry.summary.and_then(|summary| Authority::parse(summary.authority()).ok());
            authority.is_some_and(|authority| pattern.matches(&authority.host))
        };
        let has_prefix =
            |prefix: &String| entry.summary.is_some_and(|summary| summary.path().starts_with(prefix));
        is_empty_or_any(&self.statuses, |statuses| statuses.contains(&entry.status))
            && is_empty_or_any(&self.path_prefixes, has_prefix)
            && is_empty_or_any(&self.routes, |name| entry.route.is_some_and(|route| is_named(route, name)))
            && is_empty_or_any(&self.hosts, has_host)
    }
}

fn is_empty_or_any<T>(values: &[T], matches: impl FnMut(&T) -> bool) -> bool {
    values.is_empty() || values.iter().any(matches)
}

/// Read as a request's authority is, so that case, a port and a trailing dot make no difference.
fn host(text: &str) -> Option<HostPattern> {
    let (wildcard, name) = text.strip_prefix("*.").map_or(("", text), |name| ("*.", name));
    let authority = Authority::parse(name).ok().filter(|_| !name.contains('*'))?;
    Some(HostPattern::parse(&format!("{wildcard}{}", authority.host)))
        .filter(|host| *host != HostPattern::Any)
}

/// 0 is the status of a request that got no response.
fn statuses(text: &str) -> Option<RangeInclusive<u16>> {
    if let [class @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] = text.as_bytes() {
        let first = u16::from(class - b'0') * 100;
        return Some(first..=first + 99);
    }
    text.parse().ok().filter(|status| matches!(status, 0 | 100..=999)).map(|status| status..=status)
}

/// Whether `name` is the route's `NAME`, `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
fn is_named(route: &Origin, name: &str) -> bool {
    let parts = [&route.name, &route.namespace, &route.kind];
    name.rsplit('/').zip(parts).all(|(given, part)| given.eq_ignore_ascii_case(part))
}
