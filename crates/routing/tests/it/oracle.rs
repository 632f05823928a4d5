//! A naive reference implementation: every match is evaluated, and the highest-ranked one that matches wins. Both
//! engines are also checked against it over sockets (`testing/e2e/tests/e2e/differential.rs`).

use std::cmp::Reverse;
use std::net::IpAddr;

use portcullis_model::{
    Age, HostPattern, HostRank, Listener, Match, PathMatch, RouteOrder, ValueMatch, canonical_path,
};

/// A request in canonical form.
#[derive(Clone, Debug)]
pub(crate) struct TestRequest {
    pub(crate) host: String,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) method: String,
    pub(crate) headers: Vec<(String, String)>,
}

/// HTTPRouteRule.matches: exact, then longest prefix; regular expressions between (our decision).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PathRank {
    Prefix(usize),
    Pattern(usize),
    Exact,
    /// GRPCRouteRule.matches: the length of the service, then of the method. Only compared with other gRPC matches.
    Call(usize, usize),
}

/// The greater wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) host: HostRank,
    pub(crate) path: PathRank,
    pub(crate) method: bool,
    pub(crate) headers: usize,
    pub(crate) cookies: usize,
    pub(crate) query: usize,
    pub(crate) age: Reverse<Age>,
    pub(crate) name: Reverse<String>,
    pub(crate) rule: Reverse<usize>,
    pub(crate) matched: Reverse<usize>,
}

/// Identifies a match: the route's namespace and name, the rule's index and the match's index.
pub(crate) type Id = ((String, String), usize, usize);

impl Rank {
    pub(crate) fn id(&self) -> Id {
        let (namespace, name) = self.name.0.split_once('/').unwrap_or_default();
        ((namespace.to_owned(), name.to_owned()), self.rule.0, self.matched.0)
    }
}

/// Every match under a hostname that matches the request's host, highest rank first, and whether it matches. A
/// match under several such hostnames counts under the most specific.
pub(crate) fn ranked(listener: &Listener, requested: &TestRequest) -> Vec<(Rank, bool)> {
    let mut all = Vec::new();
    for route in &listener.routes {
        let hosts = route.hostnames.iter().filter(|pattern| host_fits(pattern, &requested.host));
        let Some(host) = hosts.map(HostPattern::rank).max() else { continue };
        for rule in &route.rules {
            for (index, matched) in rule.matches.iter().enumerate() {
                let specific = listener.route_order == RouteOrder::BySpecificity;
                let rank = Rank {
                    host,
                    path: if specific { path_rank(&matched.path) } else { PathRank::Exact },
                    method: specific && matched.method.is_some(),
                    headers: if specific { matched.headers.len() } else { 0 },
                    cookies: if specific { matched.cookies.len() } else { 0 },
                    query: if specific { matched.query.len() } else { 0 },
                    age: Reverse(route.age),
                    name: Reverse(format!("{}/{}", route.origin.namespace, route.origin.name)),
                    rule: Reverse(rule.id.index),
                    matched: Reverse(index),
                };
                all.push((rank, fits(matched, requested)));
            }
        }
    }
    all.sort_by(|one, two| two.0.cmp(&one.0));
    all
}

/// The winning match for a request.
pub(crate) fn best(listener: &Listener, requested: &TestRequest) -> Option<Id> {
    ranked(listener, requested).into_iter().find(|(_, fits)| *fits).map(|(rank, _)| rank.id())
}

pub(crate) fn host_fits(pattern: &HostPattern, host: &str) -> bool {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    *pattern == HostPattern::Any || (bare.parse::<IpAddr>().is_err() && pattern.matches(host))
}

fn path_rank(path: &PathMatch) -> PathRank {
    match path {
        PathMatch::Exact(_) => PathRank::Exact,
        PathMatch::Regex(pattern) => PathRank::Pattern(pattern.as_str().len()),
        PathMatch::Prefix(prefix) => {
            PathRank::Prefix(elements(&canonical_path(prefix).unwrap()).join("/").len())
        }
        PathMatch::Call(call) => {
            let length = |name: &Option<ValueMatch>| name.as_ref().map_or(0, |name| name.as_str().len());
            PathRank::Call(length(&call.service), length(&call.method))
        }
    }
}

/// The elements of a prefix; a trailing slash adds none.
fn elements(path: &str) -> Vec<&str> {
    let mut elements: Vec<&str> = path.split('/').collect();
    if elements.last() == Some(&"") {
        elements.pop();
    }
    elements
}

fn fits(matched: &Match, requested: &TestRequest) -> bool {
    let path = match &matched.path {
        PathMatch::Exact(path) => canonical_path(path).unwrap() == requested.path,
        PathMatch::Regex(pattern) => pattern.matches(requested.path.as_bytes()),
        PathMatch::Prefix(prefix) => {
            let prefix = canonical_path(prefix).unwrap();
            let (expected, given) = (elements(&prefix), requested.path.split('/').collect::<Vec<_>>());
            expected.len() <= 1 || given.starts_with(&expected)
        }
        PathMatch::Call(call) => {
            let names = requested.path[1..].rsplit_once('/');
            let names = names.filter(|(service, method)| !service.is_empty() && !method.is_empty());
            let (service, method) = names.unzip();
            [(&call.service, service), (&call.method, method)].into_iter().all(|(expected, name)| {
                expected.as_ref().is_none_or(|expected| name.is_some_and(|name| value_fits(expected, name)))
            })
        }
    };
    let method = matched.method.as_deref().is_none_or(|method| method == requested.method);
    let mut headers = matched.headers.iter().map(|header| {
        let fields = requested.headers.iter().filter(|(name, _)| *name == header.name.as_str());
        let values: Vec<&str> = fields.map(|(_, value)| value.as_str()).collect();
        !values.is_empty() && value_fits(&header.value, &values.join(","))
    });
    let mut cookies = matched.cookies.iter().map(|expected| {
        let fields = requested.headers.iter().filter(|(name, _)| name == "cookie");
        let mut pairs =
            fields.flat_map(|(_, value)| value.split("; ")).filter_map(|pair| pair.split_once('='));
        let first = pairs.find(|(name, _)| **name == *expected.name);
        first.is_some_and(|(_, value)| value_fits(&expected.value, value.trim_matches('"')))
    });
    let mut query = matched.query.iter().map(|expected| {
        let parts = requested.query.split('&').map(|part| part.split_once('=').unwrap_or((part, "")));
        let mut decoded = parts.map(|(name, value)| (decode(name), decode(value)));
        let first = decoded.find(|(name, _)| *name == *expected.name);
        first.is_some_and(|(_, value)| value_fits(&expected.value, &value))
    });
    path && method && headers.all(|fits| fits) && cookies.all(|fits| fits) && query.all(|fits| fits)
}

fn value_fits(expected: &ValueMatch, value: &str) -> bool {
    match expected {
        ValueMatch::Exact(text) => **text == *value,
        ValueMatch::Regex(pattern) => pattern.matches(value.as_bytes()),
    }
}

/// Decodes the escapes of ASCII characters, which are all that these tests have.
fn decode(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        match rest.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => {
                out.push(char::from(byte));
                rest = &rest[2..];
            }
            None => out.push('%'),
        }
    }
    out + rest
}
