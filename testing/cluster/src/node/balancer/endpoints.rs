//! The endpoints of a Service port.

use std::{net::SocketAddr, str::FromStr};

use k8s_openapi::api::discovery::v1::{EndpointConditions, EndpointSlice};
use kube::ResourceExt;

use super::frontends::Target;

/// The ready endpoints, or else those that are terminating but still serving (KEP-1669).
pub(super) fn for_target<'a>(
    target: &Target,
    slices: impl Iterator<Item = &'a EndpointSlice> + Clone,
) -> Vec<SocketAddr> {
    let slices = slices.filter(|slice| {
        slice.namespace().as_deref() == Some(&*target.namespace)
            && slice.labels().get("kubernetes.io/service-name") == Some(&target.service)
    });
    let matching = |predicate: fn(&EndpointConditions) -> bool| {
        let found = slices.clone().flat_map(|slice| addresses(slice, target, predicate));
        found.collect::<Vec<_>>()
    };
    let ready = matching(|conditions| conditions.ready != Some(false));
    if ready.is_empty() { matching(|conditions| conditions.serving == Some(true)) } else { ready }
}

fn addresses(
    slice: &EndpointSlice,
    target: &Target,
    predicate: fn(&EndpointConditions) -> bool,
) -> Vec<SocketAddr> {
    let ports = slice.ports.as_deref().unwrap_or_default();
    let port = ports.iter().find(|port| port.name.as_deref().unwrap_or_default() == target.port);
    let Some(port) = port.and_then(|port| u16::try_from(port.port?).ok()) else { return Vec::new() };
    let endpoints = slice
        .endpoints
        .iter()
        .flatten()
        .filter(|endpoint| endpoint.conditions.as_ref().is_none_or(predicate));
    let ips = endpoints.filter_map(|endpoint| std::net::IpAddr::from_str(endpoint.addresses.first()?).ok());
    ips.map(|ip| SocketAddr::new(ip, port)).collect()
}
