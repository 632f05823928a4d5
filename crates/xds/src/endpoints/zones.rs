//! Zone-aware routing as locality weights.
//!
//! Envoy's own zone-aware routing needs a cluster of the proxies themselves. The controller knows each proxy's zone instead, and
//! assumes that the proxies are spread evenly over the zones that have endpoints.

use std::collections::BTreeMap;

use portcullis_model::{Endpoint, ZoneAwareness};

/// The sum of the weights that shares of the traffic are scaled to.
const TOTAL_WEIGHT: f64 = 10_000.0;

/// The endpoints of one zone. Those without a zone have the empty name.
pub(super) struct WeightedZone<'e> {
    pub(super) name: &'e str,
    pub(super) endpoints: Vec<&'e Endpoint>,
    /// At least 1.
    pub(super) weight: u32,
    /// Whether it gets requests only when the other zones lack healthy endpoints.
    pub(super) is_standby: bool,
}

type Zones<'e> = BTreeMap<&'e str, Vec<&'e Endpoint>>;

/// The zones that a proxy in the zone `local` uses, sorted by name.
pub(super) fn weighted<'e>(
    endpoints: &[&'e Endpoint],
    awareness: &ZoneAwareness,
    local: Option<&str>,
) -> Vec<WeightedZone<'e>> {
    let mut zones = Zones::new();
    for endpoint in endpoints {
        zones.entry(endpoint.zone.as_deref().unwrap_or_default()).or_default().push(endpoint);
    }
    let weights: Vec<u32> = match awareness {
        ZoneAwareness::Weighted(weights) => {
            zones.retain(|name, _| weights.get(*name) != Some(&0));
            zones.keys().map(|name| weights.get(*name).copied().unwrap_or(1)).collect()
        }
        ZoneAwareness::PreferLocal { min_endpoints, percent, force_from } => {
            let sizes: Vec<usize> = zones.values().map(Vec::len).collect();
            let local = zones.keys().position(|name| Some(*name) == local);
            let local = local.filter(|_| endpoints.len() as u64 >= *min_endpoints);
            prefer_local(&sizes, local, f64::from(*percent) / 100.0, *force_from)
        }
    };
    let zone = |((name, endpoints), weight): ((&'e str, Vec<&'e Endpoint>), u32)| {
        let size = u32::try_from(endpoints.len()).unwrap_or(u32::MAX);
        WeightedZone {
            name,
            endpoints,
            weight: if weight == 0 { size } else { weight },
            is_standby: weight == 0,
        }
    };
    zones.into_iter().zip(weights).map(zone).collect()
}

/// The weights of zones with these numbers of endpoints, if `fraction` of the requests prefer the zone at the index `local`.
///
/// That zone gets as much as keeps the load of all endpoints even. The rest goes to the zones with spare capacity.
fn prefer_local(sizes: &[usize], local: Option<usize>, fraction: f64, force_from: Option<u32>) -> Vec<u32> {
    let total = sizes.iter().sum::<usize>() as f64;
    let even_shares = || sizes.iter().map(|size| *size as f64 / total);
    let weight = |share: f64| (share * TOTAL_WEIGHT).round() as u32;
    let Some((local, &local_size)) = local.and_then(|index| Some((index, sizes.get(index)?))) else {
        return even_shares().map(weight).collect();
    };
    // `proxy_share` is each zone's share of the proxies, and so of the requests. `kept` is the fraction of the local
    // requests that stays in the zone. `spare` is how far a share of the endpoints exceeds `proxy_share`.
    let proxy_share = 1.0 / sizes.len() as f64;
    let is_forced = force_from.is_some_and(|min| local_size as u64 >= u64::from(min));
    let kept = if is_forced { 1.0 } else { (local_size as f64 / total / proxy_share).min(1.0) };
    let spare = |share: f64| (share - proxy_share).max(0.0);
    let all_spare = even_shares().map(spare).sum::<f64>().max(f64::EPSILON);
    let mixed = |(index, even): (usize, f64)| {
        let preferred = if index == local { kept } else { (1.0 - kept) * spare(even) / all_spare };
        weight(fraction * preferred + (1.0 - fraction) * even)
    };
    even_shares().enumerate().map(mixed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_zone_gets_as_much_as_keeps_the_load_even() {
        for (sizes, local, fraction, force_from, expected) in [
            ([2, 2, 2], Some(0), 1.0, None, [10_000, 0, 0]),
            ([1, 2, 3], Some(2), 1.0, None, [0, 0, 10_000]),
            ([1, 2, 3], Some(0), 1.0, None, [5000, 0, 5000]),
            ([1, 2, 3], Some(0), 1.0, Some(1), [10_000, 0, 0]),
            ([1, 2, 3], Some(0), 1.0, Some(2), [5000, 0, 5000]),
            ([2, 1, 1], Some(0), 0.5, None, [7500, 1250, 1250]),
            ([2, 1, 1], None, 1.0, Some(1), [5000, 2500, 2500]),
        ] {
            assert_eq!(prefer_local(&sizes, local, fraction, force_from), expected, "{sizes:?} {local:?}");
        }
    }
}
