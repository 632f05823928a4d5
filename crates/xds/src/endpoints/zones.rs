//! Zone-aware routing as locality weights.
//!
//! Envoy's own zone-aware routing needs a cluster that lists the proxies themselves, to learn how many are in each zone.
//! We do not use it. The controller knows each proxy's zone, and sends the proxy locality weights that have the same
//! effect. It assumes that the proxies are spread evenly over the zones that have endpoints.

use std::collections::BTreeMap;

use portcullis_model::{Endpoint, ZoneAwareness};

/// The sum of the weights that shares of the traffic are scaled to.
const TOTAL_WEIGHT: f64 = 10_000.0;

/// The endpoints of one zone, with their share of the traffic.
pub(super) struct WeightedZone<'e> {
    /// Empty for the endpoints that have no zone.
    pub(super) name: &'e str,
    pub(super) endpoints: Vec<&'e Endpoint>,
    /// The zone's locality weight, which is at least 1.
    pub(super) weight: u32,
    /// Whether the zone gets requests only when the other zones lack healthy endpoints.
    pub(super) is_standby: bool,
}

type Zones<'e> = BTreeMap<&'e str, Vec<&'e Endpoint>>;

/// The zones that a proxy in `local_zone` uses, sorted by name.
pub(super) fn weighted<'e>(
    endpoints: &[&'e Endpoint],
    awareness: &ZoneAwareness,
    local_zone: Option<&str>,
) -> Vec<WeightedZone<'e>> {
    let mut zones = Zones::new();
    for endpoint in endpoints {
        zones.entry(endpoint.zone.as_deref().unwrap_or_default()).or_default().push(endpoint);
    }

    let weights: Vec<u32> = match awareness {
        ZoneAwareness::Weighted(weights) => {
            // A zone with weight 0 is left out, and a zone that the policy does not list has weight 1.
            zones.retain(|name, _| weights.get(*name) != Some(&0));
            zones.keys().map(|name| weights.get(*name).copied().unwrap_or(1)).collect()
        }
        ZoneAwareness::PreferLocal { min_endpoints, percent, force_from } => {
            let sizes: Vec<usize> = zones.values().map(Vec::len).collect();
            let has_enough_endpoints = endpoints.len() as u64 >= *min_endpoints;
            let local_index = if has_enough_endpoints {
                zones.keys().position(|name| Some(*name) == local_zone)
            } else {
                None
            };
            prefer_local(&sizes, local_index, f64::from(*percent) / 100.0, *force_from)
        }
    };

    let mut weighted_zones = Vec::with_capacity(zones.len());
    for ((name, endpoints), weight) in zones.into_iter().zip(weights) {
        // A zone without a share of the traffic is a standby. Among the standbys, its size is its weight.
        let is_standby = weight == 0;
        let size = u32::try_from(endpoints.len()).unwrap_or(u32::MAX);
        weighted_zones.push(WeightedZone {
            name,
            endpoints,
            weight: if is_standby { size } else { weight },
            is_standby,
        });
    }
    weighted_zones
}

/// The weight of each zone, given the number of endpoints in each zone. Without a local zone, a zone's weight is
/// proportional to its size.
///
/// With a local zone, only `preferring_fraction` of the requests prefer it, and the other requests are spread by size.
/// The local zone gets as many of the preferring requests as it can take without loading its endpoints more than the
/// average. If it has at least `force_from` endpoints, it gets all of them. The remainder goes to the zones with spare
/// capacity.
fn prefer_local(
    sizes: &[usize],
    local_index: Option<usize>,
    preferring_fraction: f64,
    force_from: Option<u32>,
) -> Vec<u32> {
    let total = sizes.iter().sum::<usize>() as f64;
    let endpoint_shares = sizes.iter().map(|size| *size as f64 / total);
    let Some(&local_size) = local_index.and_then(|index| sizes.get(index)) else {
        return endpoint_shares.map(to_weight).collect();
    };

    // Each zone has this share of the proxies, and so of the requests.
    let proxy_share = 1.0 / sizes.len() as f64;

    // The fraction of the local requests that stays in the zone.
    let is_forced = force_from.is_some_and(|min| local_size as u64 >= u64::from(min));
    let local_endpoint_share = local_size as f64 / total;
    let kept_fraction = if is_forced { 1.0 } else { (local_endpoint_share / proxy_share).min(1.0) };

    // A zone has spare capacity as far as its share of the endpoints exceeds its share of the requests.
    let spare_capacity = |endpoint_share: f64| (endpoint_share - proxy_share).max(0.0);
    let total_spare_capacity = endpoint_shares.clone().map(spare_capacity).sum::<f64>().max(f64::EPSILON);

    let mut weights = Vec::with_capacity(sizes.len());
    for (index, endpoint_share) in endpoint_shares.enumerate() {
        let preferred_share = if Some(index) == local_index {
            kept_fraction
        } else {
            (1.0 - kept_fraction) * spare_capacity(endpoint_share) / total_spare_capacity
        };
        weights.push(to_weight(
            preferring_fraction * preferred_share + (1.0 - preferring_fraction) * endpoint_share,
        ));
    }
    weights
}

/// Converts a share of the traffic, from 0 to 1, to a locality weight.
fn to_weight(share: f64) -> u32 {
    (share * TOTAL_WEIGHT).round() as u32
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
