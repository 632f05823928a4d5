//! Resolves and validates an EnvoyProxy's `filterOrder`. Each of its entries moves one HTTP filter before or after another.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::filter_order::{FilterName, FilterPosition};
use portcullis_model::{FilterMove, FilterPlace};

use crate::base::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::base::finding::Finding;

/// Converts `filterOrder` into moves of filters, in the order in which they are applied.
pub(super) fn resolve(spec: &EnvoyProxySpec) -> Vec<FilterMove> {
    spec.filter_order.iter().filter_map(filter_move).collect()
}

fn filter_move(position: &FilterPosition) -> Option<FilterMove> {
    let place = match (&position.before, &position.after) {
        (Some(anchor), _) => FilterPlace::Before(anchor.as_str().into()),
        (None, Some(anchor)) => FilterPlace::After(anchor.as_str().into()),
        (None, None) => return None,
    };
    Some(FilterMove { filter: position.name.as_str().into(), place })
}

/// Reports entries that contradict each other, such as "A before B" and "B before A". Applying the moves in turn would
/// still give some order, but that would break one of the entries.
pub(super) fn finding(spec: &EnvoyProxySpec) -> Option<Finding> {
    let cycle = cycle(&spec.filter_order)?;
    let path = FieldPath::of("spec").field("filterOrder");
    let names: Vec<&str> = cycle.iter().map(|name| name.as_str()).collect();
    let message = format!("{path}: the order has a cycle: {}", names.join(", "));
    Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
}

/// Finds a cycle in the constraints. Each filter in the result must precede the next, and the last equals the first.
fn cycle(positions: &[FilterPosition]) -> Option<Vec<&FilterName>> {
    // For each filter, the filters that must come after it.
    let mut successors: BTreeMap<&FilterName, BTreeSet<&FilterName>> = BTreeMap::new();
    for position in positions {
        if let Some(anchor) = &position.before {
            successors.entry(&position.name).or_default().insert(anchor);
        } else if let Some(anchor) = &position.after {
            successors.entry(anchor).or_default().insert(&position.name);
        }
    }

    successors.keys().find_map(|start| cycle_through(&successors, start))
}

/// The shortest cycle through `start`, by breadth-first search.
fn cycle_through<'p>(
    successors: &BTreeMap<&'p FilterName, BTreeSet<&'p FilterName>>,
    start: &'p FilterName,
) -> Option<Vec<&'p FilterName>> {
    let mut seen = BTreeSet::new();
    let mut paths = vec![vec![start]];
    while !paths.is_empty() {
        let mut longer_paths = Vec::new();
        for path in paths {
            let Some(next_filters) = path.last().and_then(|last| successors.get(last)) else { continue };
            for next in next_filters {
                let longer_path: Vec<_> = path.iter().copied().chain([*next]).collect();
                if *next == start {
                    return Some(longer_path);
                }
                if seen.insert(*next) {
                    longer_paths.push(longer_path);
                }
            }
        }
        paths = longer_paths;
    }
    None
}
