//! Resource names. Proxies of other releases rely on them, so they never change.

use std::sync::Arc;

pub(crate) use portcullis_ads::names::{address_of, certificate, endpoints, listener, listener_id};
use portcullis_model::Origin;

use crate::references::RouteKey;

/// The name of an object's CA bundle.
pub(crate) fn authorities(origin: &Origin) -> Arc<str> {
    format!("authorities:{origin}").into()
}

/// The name of a route's resource.
///
/// One route object may resolve differently on different listeners, and is then sent as several resources. `variant`
/// numbers them from 0, and is written as `form` in the name. It has nothing to do with cluster variants. `host` tells
/// apart the routes of an Ingress, which has a separate route for each hostname.
pub(crate) fn route((origin, host): &RouteKey, variant: usize) -> Arc<str> {
    match host {
        None if variant == 0 => origin.to_string().into(),
        None => format!("{origin}?form={variant}").into(),
        Some(host) => format!("{origin}?host={host}&form={variant}").into(),
    }
}

/// The name of a rule, made of its route's name and its index in the route.
pub(crate) fn rule(route: &str, index: usize) -> Arc<str> {
    format!("{route}#{index}").into()
}

/// The inverse of [`rule`]: the route's name and the rule's index.
pub(crate) fn route_of(rule: &str) -> Option<(&str, usize)> {
    let (route, index) = rule.rsplit_once('#')?;
    Some((route, index.parse().ok()?))
}
