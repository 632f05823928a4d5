//! Scenarios that count, under callgrind, the instructions needed to apply a change to one Kubernetes object among
//! many. They run at several sizes to show whether the cost grows with the size of the configuration.

use portcullis_api::Object;
use portcullis_model::Filter;
use portcullis_store::Change;

use crate::counter::{self, ensure};
use crate::fleet::Fleet;
use crate::objects::{self, Layout};
use crate::product::{Product, listen};
use crate::{Outcome, lookups};

/// The number of changes to average, enough to hide the effect of random hash seeds.
const TIMES: usize = 300;
/// A prime: its multiples spread the changes over all objects.
const STRIDE: usize = 7_919;
/// The endpoints' port. No request is sent there.
const PORT: usize = 20_000;

/// Builds an object from its number and generation. Each generation has different content.
type Make<'m> = &'m dyn Fn(usize, usize) -> Outcome<Object>;

/// Counts a lookup, route changes and endpoint changes among `size` routes. The changes are built before counting.
pub(crate) fn measure_routes(layout: Layout, size: usize) -> Outcome {
    let route = |number, generation| objects::route(layout, number, generation);
    let slice = |number, generation| objects::slice(number, PORT + generation);
    let (services, layout_name) = services_and_name(layout, size);
    let mut all = (0..size).map(|number| route(number, 1)).collect::<Outcome<Vec<_>>>()?;
    for number in 0..services {
        all.extend([objects::service(number)?, slice(number, 1)?]);
    }
    let (edited, removed_and_added, endpoint_edits) =
        (edits(size, &route)?, removals_and_additions(size, &route)?, edits(services, &slice)?);
    let mut product = Product::start(all, None)?;
    let lookups = lookups::Lookups::new(product.model(), layout, size)?;
    let mut fleet = Fleet::start(product.model())?;
    counter::begin()?;
    lookups.count(&format!("lookup, {layout_name}"))?;
    if size > 1 {
        product.count(&format!("route edited, {layout_name}"), edited, Some(&mut fleet))?;
        let name = format!("route removed or added, {layout_name}");
        product.count(&name, removed_and_added, Some(&mut fleet))?;
    }
    if services > 1 {
        product.count("endpoint of a Service replaced", endpoint_edits, Some(&mut fleet))?;
    }
    exit_now()
}

/// Every route has a BackendTrafficPolicy of its own.
pub(crate) fn measure_policies(layout: Layout, size: usize) -> Outcome {
    let (services, layout_name) = services_and_name(layout, size);
    let mut all = Vec::new();
    for number in 0..size {
        all.extend([objects::route(layout, number, 1)?, objects::policy(number, 1)?]);
    }
    for number in 0..services {
        all.extend([objects::service(number)?, objects::slice(number, PORT)?]);
    }
    let edited = edits(size, &objects::policy)?;
    let mut product = Product::start(all, None)?;
    let listeners = product.model().ports.values().flat_map(|port| &port.listeners);
    let rules = listeners.flat_map(|listener| &listener.routes).flat_map(|route| &route.rules);
    let filters = rules.flat_map(|rule| &rule.filters);
    ensure(
        filters.filter(|filter| matches!(filter, Filter::LocalRateLimit(_))).count() == size,
        "not all policies apply",
    )?;
    let mut fleet = Fleet::start(product.model())?;
    counter::begin()?;
    product.count(&format!("route's policy edited, {layout_name}"), edited, Some(&mut fleet))?;
    exit_now()
}

/// The number of Services that `size` routes have, and the layout's name in reports.
fn services_and_name(layout: Layout, size: usize) -> (usize, &'static str) {
    if layout == Layout::Hosts { (size, "a host each") } else { (1, "one host") }
}

/// Counts changes among `size` HTTPS ListenerSets on one port, each with its own certificate and route.
pub(crate) fn measure_listener_sets(size: usize) -> Outcome {
    let (reserved, port) = listen()?;
    let route = |number, generation| objects::route(Layout::Sets, number, generation);
    let set = |number, generation| objects::set(port, number, generation);
    let mut all = vec![objects::service(0)?, objects::slice(0, PORT)?];
    for number in 0..size {
        all.extend([set(number, 1)?, objects::secret(number)?, route(number, 1)?]);
    }
    let (edited, removed_and_added, route_edits) =
        (edits(size, &set)?, removals_and_additions(size, &set)?, edits(size, &route)?);
    let mut product = Product::start(all, Some(reserved))?;
    let listeners = product.model().ports.values().flat_map(|port| &port.listeners);
    ensure(
        listeners.filter_map(|listener| listener.protocol.tls()).count() == size,
        "not all sets are served",
    )?;
    let mut fleet = Fleet::start(product.model())?;
    counter::begin()?;
    product.count("ListenerSet edited", edited, Some(&mut fleet))?;
    // A port's resource names all its listeners, so publishing these changes grows with their number.
    product.count("ListenerSet removed or added", removed_and_added, None)?;
    fleet.publish(product.model())?;
    product.count("ListenerSet's route edited", route_edits, Some(&mut fleet))?;
    exit_now()
}

/// Exits without running destructors, which under callgrind take longer than the measured work.
fn exit_now() -> ! {
    std::process::exit(0)
}

/// `TIMES` updates spread over `size` objects, each with a new generation so that it differs from what is stored.
fn edits(size: usize, make: Make<'_>) -> Outcome<Vec<Change>> {
    (1..=TIMES).map(|step| make(step * STRIDE % size, step + 1).map(Change::Put)).collect()
}

/// Removes objects and adds them again.
fn removals_and_additions(size: usize, make: Make<'_>) -> Outcome<Vec<Change>> {
    let mut changes = Vec::new();
    for step in 1..=TIMES / 2 {
        let object = make(step * STRIDE % size, 1)?;
        changes.extend([Change::Remove(object.key()), Change::Put(object)]);
    }
    Ok(changes)
}
