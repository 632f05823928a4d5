//! Zone-aware load balancing: selects the availability zone whose endpoints get a request. A policy either gives each zone a
//! weight, or prefers the zone that the proxy runs in.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::ZoneAwareness;

use super::random::fraction;
use super::{EndpointGroup, PickContext, pick_weighted};
use crate::upstream::cluster::{Target, capacity};
use crate::upstream::hash::mix;

/// A cluster's endpoints by zone. Those without a zone count as one further zone.
#[derive(Debug)]
pub(super) struct Zones(Vec<Zone>);

#[derive(Debug)]
struct Zone {
    endpoints: EndpointGroup,
    weight: u32,
    /// The proxy runs in this zone.
    is_local: bool,
}

impl Zones {
    pub(super) fn new(config: &ZoneAwareness, targets: &[Arc<Target>], local_zone: Option<&str>) -> Zones {
        let mut groups: BTreeMap<Option<&str>, EndpointGroup> = BTreeMap::new();
        for (index, target) in targets.iter().enumerate() {
            groups.entry(target.zone.as_deref()).or_default().push(index, target);
        }

        let mut zones = Vec::with_capacity(groups.len());
        for (name, endpoints) in groups {
            let configured_weight = match config {
                ZoneAwareness::Weighted(weights) => name.and_then(|name| weights.get(name)).copied(),
                ZoneAwareness::PreferLocal { .. } => None,
            };
            let is_local = name.is_some() && name == local_zone;
            zones.push(Zone { endpoints, weight: configured_weight.unwrap_or(1), is_local });
        }
        Zones(zones)
    }

    /// The endpoints of one zone. `None` if zones are ignored for this request.
    pub(super) fn pick(&self, ctx: &PickContext<'_>) -> Option<&EndpointGroup> {
        // With consistent hashing, requests with the same key must reach the same zone, so the key replaces the random number.
        let draw_bits = match ctx.key {
            Some(key) => mix(key),
            None => ctx.random.next(),
        };
        let now = ctx.clock.now();

        let index = match *ctx.policy.zones.as_ref()? {
            ZoneAwareness::Weighted(_) => {
                // A zone's weight shrinks when too many of its endpoints are unavailable.
                let weight = |Zone { endpoints, weight, .. }: &Zone| {
                    f64::from(*weight) * capacity(endpoints.available(now), endpoints.healths.len())
                };
                pick_weighted(self.0.iter().map(weight), fraction(draw_bits))
            }

            // Only `percent` of the requests are routed by zone.
            ZoneAwareness::PreferLocal { percent, .. } if draw_bits % 100 >= u64::from(percent) => None,
            ZoneAwareness::PreferLocal { min_endpoints, force_from, .. } => {
                self.prefer_local(min_endpoints, force_from, fraction(draw_bits), now)
            }
        };
        self.0.get(index?).map(|zone| &zone.endpoints)
    }

    /// Selects a zone, preferring the local one, and returns its index. `draw` is the random or hashed input, from 0 to
    /// below 1.
    ///
    /// We assume that each zone has an equal share of the proxies, and so of the requests. If the local zone has at least an
    /// equal share of the endpoints too, it keeps all of its requests. If it has fewer, it keeps only as many requests as
    /// leaves all endpoints evenly loaded. The rest go to the zones that have more than an equal share of the endpoints.
    /// With at least `force_from` local endpoints, every request stays local regardless.
    ///
    /// Returns `None`, to ignore zones, if no local endpoint is available, or fewer than `min_endpoints` in all zones.
    fn prefer_local(
        &self,
        min_endpoints: u64,
        force_from: Option<u32>,
        draw: f64,
        now: u64,
    ) -> Option<usize> {
        let available = || self.0.iter().map(move |zone| zone.endpoints.available(now));
        let local_index = self.0.iter().position(|zone| zone.is_local)?;
        let local_count = available().nth(local_index)?;
        let total: usize = available().sum();
        if local_count == 0 || (total as u64) < min_endpoints {
            return None;
        }

        let equal_share = total as f64 / self.0.len() as f64;

        // The fraction of its requests that the local zone keeps. From 1 on, it keeps all.
        let kept_fraction = local_count as f64 / equal_share;
        if draw < kept_fraction || force_from.is_some_and(|minimum| local_count >= minimum as usize) {
            return Some(local_index);
        }

        // The rest of the range of `draw` is rescaled, and divided among the zones with a surplus.
        let surplus = available().map(move |count| (count as f64 - equal_share).max(0.0));
        pick_weighted(surplus, (draw - kept_fraction) / (1.0 - kept_fraction))
    }
}
