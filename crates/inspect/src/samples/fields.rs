//! The methods, headers, cookies and query parameters of samples.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{Match, PathMatch, Rule, ValueMatch};

use super::Sampled;
use super::classes::{VALUES, representatives};
use super::paths::regex_of;

/// The most combinations of conditions on one host and path, beyond the single ones.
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
    pub(crate) fn of(fields: &Fields<'_>) -> RequestParts {
        let mut parts = RequestParts::default();
        let mut cookies = Vec::new();
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (field, value) in fields {
            match field {
                Field::Method => parts.method.clone_from(value),
                Field::Header(name) => parts.headers.push(((*name).to_owned(), value.clone())),
                Field::Query(name) => drop(query.append_pair(name, value)),
                Field::Cookie(name) => cookies.push(format!("{name}={value}")),
            }
        }
        if !cookies.is_empty() {
            parts.headers.push(("cookie".to_owned(), cookies.join("; ")));
        }
        parts.query = query.finish().replace('+', "%20");
        parts
    }
}

/// The conditions of a match on fields. There is at least one.
pub(super) struct Requirement<'m> {
    conditions: Vec<(Field<'m>, ValueMatch)>,
    /// Whether a selected match has them.
    pub(super) is_selected: bool,
}

/// Equal for equal conditions.
pub(super) type RequirementKey<'m> = Vec<(Field<'m>, String)>;

impl<'m> Requirement<'m> {
    pub(super) fn of(rule: &Rule, matched: &'m Match) -> Option<Requirement<'m>> {
        let exact = |value: &str| ValueMatch::Exact(value.into());
        let mut conditions = Vec::new();
        if matches!(matched.path, PathMatch::Call(_)) {
            conditions.push((Field::Method, exact("POST")));
            conditions.push((Field::Header("content-type"), exact("application/grpc")));
        }
        conditions.extend(matched.method.as_deref().map(|method| (Field::Method, exact(method))));
        // An Ingress limits its wildcard to one label by this header, and the sample's host has one.
        let is_wildcard = |name: &str| name == "host" && rule.path_rank().is_some();
        let headers = matched.headers.iter().filter(|header| !is_wildcard(header.name.as_str()));
        conditions.extend(headers.map(|it| (Field::Header(it.name.as_str()), it.value.clone())));
        conditions.extend(matched.query.iter().map(|it| (Field::Query(&it.name), it.value.clone())));
        conditions.extend(matched.cookies.iter().map(|it| (Field::Cookie(&it.name), it.value.clone())));
        (!conditions.is_empty()).then_some(Requirement { conditions, is_selected: false })
    }

    pub(super) fn key(&self) -> RequirementKey<'m> {
        self.conditions.iter().map(|(field, value)| (field.clone(), regex_of(value))).collect()
    }
}

/// The fields that satisfy single requirements and pairs of them.
pub(super) struct Combinations<'r, 'm> {
    requirements: &'r [&'r Requirement<'m>],
    /// For each field with a regular expression, a value for each combination of its conditions.
    values: BTreeMap<Field<'m>, Vec<String>>,
    /// By the fields that they have, and with whether a selected match requires them.
    singles: BTreeMap<Vec<Field<'m>>, BTreeMap<Fields<'m>, bool>>,
    pairs: Vec<Fields<'m>>,
    is_complete: bool,
}

impl<'r, 'm> Combinations<'r, 'm> {
    /// Each has a method. One has nothing else, and satisfies no requirement.
    pub(super) fn of(requirements: &'r [&'r Requirement<'m>]) -> Sampled<Fields<'m>> {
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
        let Combinations { singles, pairs, is_complete, .. } = combinations;
        let singles = singles.into_values().flat_map(BTreeMap::into_keys);
        let samples = [Fields::new()].into_iter().chain(singles).chain(pairs).map(|mut fields| {
            fields.entry(Field::Method).or_insert_with(|| other_method.to_owned());
            fields
        });
        Sampled { samples: samples.collect(), is_complete }
    }

    fn add_single(&mut self, requirement: &Requirement<'m>) {
        let mut requests = vec![Fields::new()];
        for (field, condition) in &requirement.conditions {
            let accepted = self.accepted_values(field, condition);
            self.is_complete &= (1..=MAX_COMBINATIONS).contains(&(requests.len() * accepted.len()));
            let with = |request: &Fields<'m>, value: &String| {
                let mut request = request.clone();
                request.insert(field.clone(), value.clone());
                request
            };
            let product =
                requests.iter().flat_map(|request| accepted.iter().map(move |value| with(request, value)));
            requests = product.take(MAX_COMBINATIONS).collect();
        }
        for request in requests {
            let same_fields = self.singles.entry(request.keys().cloned().collect()).or_default();
            *same_fields.entry(request).or_default() |= requirement.is_selected;
        }
    }

    /// Empty if the search for them is too costly.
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

    /// Two requests with the same fields cannot be combined.
    fn add_pairs(&mut self) {
        let mut tried = 0;
        for (fields, requests) in &self.singles {
            let other_requests = self.singles.iter().filter(|(other, _)| *other != fields);
            let others = other_requests.flat_map(|(_, others)| others.keys());
            for (one, _) in requests.iter().filter(|(_, is_selected)| **is_selected) {
                for other in others.clone() {
                    tried += 1;
                    if tried > MAX_COMBINATIONS {
                        self.is_complete = false;
                        return;
                    }
                    if other.iter().all(|(field, value)| one.get(field).is_none_or(|own| own == value)) {
                        self.pairs.push(one.clone().into_iter().chain(other.clone()).collect());
                    }
                }
            }
        }
    }

    fn unmatched_method(&self) -> &'static str {
        let matched: BTreeSet<&str> =
            conditions_on(&Field::Method, self.requirements).map(ValueMatch::as_str).collect();
        let mut usual = ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD"].into_iter();
        usual.find(|method| !matched.contains(method)).unwrap_or("PROPFIND")
    }
}

fn conditions_on<'r, 'm>(
    field: &'r Field<'m>,
    requirements: &'r [&'r Requirement<'m>],
) -> impl Iterator<Item = &'r ValueMatch> {
    let conditions = requirements.iter().flat_map(|requirement| &requirement.conditions);
    conditions.filter(move |(other, _)| other == field).map(|(_, condition)| condition)
}
