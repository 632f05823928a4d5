//! Chooses the *fields* of sample requests: their methods, headers, cookies and query parameters.
//!
//! Several matches can apply to the same host and path, and differ only in these fields. To find every way in which
//! they compete, we need a request that satisfies each match's *requirement* (its conditions on fields), and one for
//! each pair of requirements. Only the pairs that include a *selected* match, which is one that the caller is
//! interested in, are needed.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{Match, PathMatch, Rule, ValueMatch};

use super::Sampled;
use super::classes::{VALUES, representatives};
use super::paths::regex_of;

/// The most combinations of conditions that are tried for one host and path. Beyond it, the samples are marked as
/// incomplete.
const MAX_COMBINATIONS: usize = 4096;

/// What a match can require besides the host and path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field<'m> {
    Method,
    Header(&'m str),
    Query(&'m str),
    Cookie(&'m str),
}

/// The fields that a request has.
pub(crate) type Fields<'m> = BTreeMap<Field<'m>, String>;

/// Fields as a client sends them.
#[derive(Default)]
pub(crate) struct RequestParts {
    pub(crate) method: String,
    /// Names and values.
    pub(crate) headers: Vec<(String, String)>,
    /// Percent-encoded, without `?`.
    pub(crate) query: String,
}

impl RequestParts {
    pub(crate) fn from_fields(fields: &Fields<'_>) -> RequestParts {
        let mut parts = RequestParts::default();
        let mut cookies = Vec::new();
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (field, value) in fields {
            match field {
                Field::Method => parts.method.clone_from(value),
                Field::Header(name) => parts.headers.push(((*name).to_owned(), value.clone())),
                Field::Query(name) => {
                    query.append_pair(name, value);
                }
                Field::Cookie(name) => cookies.push(format!("{name}={value}")),
            }
        }

        if !cookies.is_empty() {
            parts.headers.push(("cookie".to_owned(), cookies.join("; ")));
        }

        // The serializer writes a space as `+`, which only means a space in forms. A literal `+` has already become
        // `%2B`.
        parts.query = query.finish().replace('+', "%20");
        parts
    }
}

/// The conditions that a match has on fields. There is at least one.
pub(super) struct Requirement<'m> {
    conditions: Vec<(Field<'m>, ValueMatch)>,
    /// Whether a selected match has these conditions.
    pub(super) is_selected: bool,
}

/// A form of a requirement's conditions that can be compared and ordered.
pub(super) type RequirementKey<'m> = Vec<(Field<'m>, String)>;

impl<'m> Requirement<'m> {
    /// What a match requires besides its path. `None` if it requires nothing.
    pub(super) fn for_match(rule: &Rule, matcher: &'m Match) -> Option<Requirement<'m>> {
        let exact = |value: &str| ValueMatch::Exact(value.into());
        let mut conditions = Vec::new();

        // A gRPC match implies the method and the content type of a gRPC call.
        if matches!(matcher.path, PathMatch::Call(_)) {
            conditions.push((Field::Method, exact("POST")));
            conditions.push((Field::Header("content-type"), exact("application/grpc")));
        }
        if let Some(method) = &matcher.method {
            conditions.push((Field::Method, exact(method)));
        }

        for header in &matcher.headers {
            // An Ingress's wildcard host matches only one label, and its rules (those with a `path_rank`) enforce that
            // with a match on `host`. The sample's host has a single label there anyway, so this condition is skipped.
            let limits_wildcard = header.name.as_str() == "host" && rule.path_rank().is_some();
            if !limits_wildcard {
                conditions.push((Field::Header(header.name.as_str()), header.value.clone()));
            }
        }
        for parameter in &matcher.query {
            conditions.push((Field::Query(&parameter.name), parameter.value.clone()));
        }
        for cookie in &matcher.cookies {
            conditions.push((Field::Cookie(&cookie.name), cookie.value.clone()));
        }

        if conditions.is_empty() {
            return None;
        }
        Some(Requirement { conditions, is_selected: false })
    }

    pub(super) fn key(&self) -> RequirementKey<'m> {
        self.conditions.iter().map(|(field, value)| (field.clone(), regex_of(value))).collect()
    }
}

/// Builds the requests, as sets of fields, that satisfy single requirements and pairs of them.
pub(super) struct Combinations<'r, 'm> {
    requirements: &'r [&'r Requirement<'m>],
    /// A cache, for each field that has a regular expression: one value for each combination of the conditions on that
    /// field.
    values: BTreeMap<Field<'m>, Vec<String>>,
    /// The requests that satisfy one requirement, grouped by which fields they have. The `bool` says whether a selected
    /// match needs the request.
    singles: BTreeMap<Vec<Field<'m>>, BTreeMap<Fields<'m>, bool>>,
    /// The requests that satisfy two requirements.
    pairs: Vec<Fields<'m>>,
    is_complete: bool,
}

impl<'r, 'm> Combinations<'r, 'm> {
    /// The requests to sample for these requirements. They include one plain request that satisfies no requirement. A
    /// request for which no method is required gets a method that no match asks for.
    pub(super) fn sample(requirements: &'r [&'r Requirement<'m>]) -> Sampled<Fields<'m>> {
        let mut combinations = Combinations {
            requirements,
            values: BTreeMap::new(),
            singles: BTreeMap::new(),
            pairs: Vec::new(),
            is_complete: true,
        };
        for requirement in requirements {
            combinations.add_single(requirement);
        }
        combinations.add_pairs();

        let other_method = combinations.unmatched_method();
        let mut requests = vec![Fields::new()];
        requests.extend(combinations.singles.into_values().flat_map(BTreeMap::into_keys));
        requests.extend(combinations.pairs);
        for request in &mut requests {
            request.entry(Field::Method).or_insert_with(|| other_method.to_owned());
        }
        Sampled { samples: requests.into_iter().collect(), is_complete: combinations.is_complete }
    }

    /// Adds a request for each combination of the values that satisfy one requirement's conditions.
    fn add_single(&mut self, requirement: &Requirement<'m>) {
        let mut requests = vec![Fields::new()];
        for (field, condition) in &requirement.conditions {
            let accepted = self.accepted_values(field, condition);
            let count = requests.len() * accepted.len();
            if count == 0 || count > MAX_COMBINATIONS {
                self.is_complete = false;
            }
            requests = with_each_value(&requests, field, &accepted);
        }

        for request in requests {
            let same_fields = self.singles.entry(request.keys().cloned().collect()).or_default();
            *same_fields.entry(request).or_default() |= requirement.is_selected;
        }
    }

    /// The values to sample for a condition: one for each combination of this field's other conditions that can hold
    /// with it. Empty if the search for them is too costly.
    fn accepted_values(&mut self, field: &Field<'m>, condition: &ValueMatch) -> Vec<String> {
        if let ValueMatch::Exact(value) = condition {
            return vec![value.to_string()];
        }
        let requirements = self.requirements;
        let values = self.values.entry(field.clone()).or_insert_with(|| {
            let expressions = conditions_on(field, requirements).map(regex_of).collect();
            representatives(&[VALUES], &expressions, None).unwrap_or_default()
        });
        values.iter().filter(|value| condition.matches(value.as_bytes())).cloned().collect()
    }

    /// Combines each request of a selected match with each compatible request of another match. Two requests with the
    /// same set of fields are not tried together: they are either equal, or disagree on a field's value.
    fn add_pairs(&mut self) {
        let mut tried = 0;
        for (fields, requests) in &self.singles {
            let other_requests = self.singles.iter().filter(|(other, _)| *other != fields);
            let others = other_requests.flat_map(|(_, others)| others.keys());
            for (selected, _) in requests.iter().filter(|(_, is_selected)| **is_selected) {
                for other in others.clone() {
                    tried += 1;
                    if tried > MAX_COMBINATIONS {
                        self.is_complete = false;
                        return;
                    }

                    let is_compatible = other
                        .iter()
                        .all(|(field, value)| selected.get(field).is_none_or(|existing| existing == value));
                    if is_compatible {
                        let mut pair = selected.clone();
                        pair.extend(other.clone());
                        self.pairs.push(pair);
                    }
                }
            }
        }
    }

    /// A method that no requirement asks for, preferably a common one.
    fn unmatched_method(&self) -> &'static str {
        let required_methods: BTreeSet<&str> =
            conditions_on(&Field::Method, self.requirements).map(ValueMatch::as_str).collect();
        let mut common_methods = ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD"].into_iter();

        // `PROPFIND` is the fallback, as a method that a route is unlikely to match.
        common_methods.find(|method| !required_methods.contains(method)).unwrap_or("PROPFIND")
    }
}

/// Each request with each of the values for a field, up to `MAX_COMBINATIONS` of them.
fn with_each_value<'m>(requests: &[Fields<'m>], field: &Field<'m>, values: &[String]) -> Vec<Fields<'m>> {
    let mut extended = Vec::new();
    for request in requests {
        for value in values {
            if extended.len() == MAX_COMBINATIONS {
                return extended;
            }
            let mut request = request.clone();
            request.insert(field.clone(), value.clone());
            extended.push(request);
        }
    }
    extended
}

fn conditions_on<'r, 'm>(
    field: &'r Field<'m>,
    requirements: &'r [&'r Requirement<'m>],
) -> impl Iterator<Item = &'r ValueMatch> {
    let conditions = requirements.iter().flat_map(|requirement| &requirement.conditions);
    conditions.filter(move |(other, _)| other == field).map(|(_, condition)| condition)
}
