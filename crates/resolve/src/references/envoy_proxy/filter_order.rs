//! Resolves and validates `filterOrder`.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::filter_order::{FilterName, FilterPosition};
use portcullis_model::{FilterMove, FilterPlace};

use crate::base::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::base::finding::Finding;

/// The moves, in the order in which they are applied.
pub(super) fn resolve(spec: &EnvoyProxySpec) -> Vec<FilterMove> {
    spec.filter_order.iter().filter_map(filter_move).collect()
}

fn filter_move(position: &FilterPosition) -> Option<FilterMove> {
    let place = match (&position.before, &position.after) {
        (Some(other), _) => FilterPlace::Before(other.as_str().into()),
        (None, Some(other)) => FilterPlace::After(other.as_str().into()),
        (None, None) => return None,
    };
    Some(FilterMove { filter: position.name.as_str().into(), place })
}

/// Reports a cycle in the ordering constraints, regardless of which move is applied last.
pub(super) fn finding(spec: &EnvoyProxySpec) -> Option<Finding> {
    let cycle = cycle(&spec.filter_order)?;
    let path = FieldPath::of("spec").field("filterOrder");
    let names: Vec<&str> = cycle.iter().map(|name| name.as_str()).collect();
    let message = format!("{path}: the order has a cycle: {}", names.join(", "));
    Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
}

/// A cycle: each filter must precede the next, and the last is the same as the first.
fn cycle(positions: &[FilterPosition]) -> Option<Vec<&FilterName>> {
    let mut successors: BTreeMap<&FilterName, BTreeSet<&FilterName>> = BTreeMap::new();
    for position in positions {
        if let Some(other) = &position.before {
            successors.entry(&position.name).or_default().insert(other);
        } else if let Some(other) = &position.after {
            successors.entry(other).or_default().insert(&position.name);
        }
    }
    let starts: Vec<&FilterName> = successors.keys().copied().collect();
    starts.into_iter().find_map(|start| cycle_through(&successors, start))
}

/// The shortest cycle through `start`, by breadth-first search.
fn cycle_through<'p>(
    successors: &BTreeMap<&'p FilterName, BTreeSet<&'p FilterName>>,
    start: &'p FilterName,
) -> Option<Vec<&'p FilterName>> {
    let mut seen = BTreeSet::new();
    let mut paths = vec![vec![start]];
    while !paths.is_empty() {
        let mut longer = Vec::new();
        for path in paths {
            for next in path.last().and_then(|last| successors.get(last)).into_iter().flatten() {
                let path: Vec<_> = path.iter().copied().chain([*next]).collect();
                if *next == start {
                    return Some(path);
                }
                if seen.insert(*next) {
                    longer.push(path);
                }
            }
        }
        paths = longer;
    }
    None
}
