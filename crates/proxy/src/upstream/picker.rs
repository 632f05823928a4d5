//! Load balancing for one request: selects its first endpoint, and the endpoints of its retries.
//!
//! The load balancer's choice can be *overridden* by a list of endpoints. That list comes from a request header, if the
//! policy allows that, or from an *external endpoint picker*: a service that chooses among the model servers of an
//! inference pool. That service is always called "external" here. `EndpointPicker` is the proxy's own type.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{EndpointAddress, HeaderName, LoadBalancer};

use super::balancer::{self, DefaultAlgorithm, PickContext, Random};
use super::cluster::Target;
use super::hash::{BalancerInput, RequestHash};
use super::health::{Health, RoundRobin};
use super::policy::{ClusterPolicy, PolicyRequest};
use super::pool::{ClusterVersion, LocalCluster, LocalTarget};
use crate::clock::Clock;
use crate::reason::Reason;

/// The most endpoints that a request's headers may name as overrides.
const MAX_OVERRIDES: usize = 8;

/// Without a retry policy, the most endpoints that a request or connection tries to connect to. The same as in
/// ingress-nginx.
const MAX_CONNECT_TRIES: usize = 3;

/// Selects the endpoints of one request. The request counts against the cluster's request limit until this is dropped.
pub(crate) struct EndpointPicker {
    cluster: Rc<LocalCluster>,
    /// The cluster's endpoints as this request sees them.
    version: Rc<ClusterVersion>,
    clock: Clock,
    /// The index of the current endpoint among the version's targets.
    index: usize,
    /// The IDs of the endpoints already tried.
    tried: Vec<u64>,
    /// Set if the cluster has a traffic policy.
    policy: Option<Rc<PolicyRequest>>,
    /// Whether this request is counted among its endpoint's active requests. All workers write that counter, which is
    /// costly, so it is kept only if the load balancer or preconnecting reads it.
    counts_active: bool,
}

/// Counts a request as active at its endpoint until it is dropped.
pub(crate) struct ActiveRequest(Rc<LocalTarget>);

impl ActiveRequest {
    fn new(endpoint: &Rc<LocalTarget>) -> ActiveRequest {
        endpoint.active.set(endpoint.active.get() + 1);
        endpoint.target.health.active.increment();
        ActiveRequest(Rc::clone(endpoint))
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.active.set(self.0.active.get() - 1);
        self.0.target.health.active.decrement();
    }
}

impl Drop for EndpointPicker {
    fn drop(&mut self) {
        self.cluster.requests.set(self.cluster.requests.get().saturating_sub(1));
    }
}

impl EndpointPicker {
    /// Selects the first endpoint for a cluster without a policy. `None` if there is no endpoint.
    pub(super) fn new(
        cluster: Rc<LocalCluster>,
        algorithm: DefaultAlgorithm,
        random: &Random,
        clock: &Clock,
    ) -> Option<EndpointPicker> {
        // The index 0 is a placeholder, which round robin replaces.
        let mut picker = EndpointPicker::starting_at(0, cluster, clock, None);
        let endpoints = &*picker.version.targets;
        picker.index = RoundRobin { endpoints, clock }.pick(picker.cluster.next_turn())?;

        if algorithm == DefaultAlgorithm::LeastRequest && endpoints.len() > 1 {
            picker.counts_active = true;

            // `least_request` takes a function that builds the test, hence the closure within a closure.
            let usable = || |health: &Health| health.is_available(clock.now());
            picker.index = balancer::least_request(endpoints, picker.index, random, usable)?;
        }
        Some(picker)
    }

    /// Admits the request under the cluster's traffic policy, and selects its first endpoint. An override takes precedence
    /// over the load balancer's choice. Fails if the request is not admitted, or has no endpoint to go to.
    #[inline(never)]
    pub(super) fn with_policy(
        cluster: Rc<LocalCluster>,
        policy: &Arc<ClusterPolicy>,
        input: BalancerInput<'_>,
        random: &Random,
        clock: &Clock,
    ) -> Result<EndpointPicker, Reason> {
        let traffic = &*policy.traffic;
        let mut request = PolicyRequest::new(Arc::clone(policy), clock);

        // L4 connections have no request, and the limits on requests do not apply to them.
        if let Some(head) = input.request {
            request.admit(random)?;
            let version = cluster.current();
            if let Some(picked) = input.picked {
                request.overrides = endpoint_ids(picked.addresses.iter().copied(), &version.targets);
                request.is_exclusive = picked.is_exclusive;
            } else if !traffic.is_picked {
                // A cluster with an external endpoint picker takes no overrides from headers.
                request.overrides = named_endpoints(&traffic.endpoint_override, head, &version.targets);
            }
        }

        let RequestHash { key, set_cookie } = match &traffic.load_balancer {
            LoadBalancer::ConsistentHash(config) => RequestHash::new(&config.keys, input, random),
            _ => RequestHash::default(),
        };
        request.set_cookie = set_cookie;

        let turn = cluster.next_turn();
        let BalancerInput { has_fallback, default_algorithm, .. } = input;
        let index = policy.balancer.pick(&PickContext {
            policy: traffic,
            default_algorithm,
            key,
            turn,
            has_fallback,
            random,
            clock,
        });
        let index = index.ok_or(Reason::NoEndpoint)?;

        let mut picker = EndpointPicker::starting_at(index, cluster, clock, Some(Rc::new(request)));
        picker.counts_active = policy.counts_active_requests(default_algorithm);
        match picker.next_override() {
            Some(index) => picker.index = index,
            None if picker.is_exclusive() => return Err(Reason::PickerNoEndpoint),
            None => {}
        }
        Ok(picker)
    }

    /// A picker whose current endpoint is that at `index`. It counts the request against the cluster's limit.
    fn starting_at(
        index: usize,
        cluster: Rc<LocalCluster>,
        clock: &Clock,
        policy: Option<Rc<PolicyRequest>>,
    ) -> EndpointPicker {
        let version = cluster.current();
        cluster.requests.set(cluster.requests.get() + 1);
        EndpointPicker {
            cluster,
            version,
            clock: clock.clone(),
            index,
            tried: Vec::new(),
            policy,
            counts_active: false,
        }
    }

    fn targets(&self) -> &[Arc<Target>] {
        &self.version.targets
    }

    /// The index of the target with this ID.
    fn position(&self, target_id: u64) -> Option<usize> {
        self.targets().iter().position(|candidate| candidate.id == target_id)
    }

    /// Counts an attempt as active at its endpoint, if a feature needs that number.
    #[inline]
    pub(crate) fn start_attempt(&self, endpoint: &Rc<LocalTarget>) -> Option<ActiveRequest> {
        self.counts_active.then(|| ActiveRequest::new(endpoint))
    }

    /// The request's state under the cluster's traffic policy, if that has one.
    pub(crate) fn policy(&self) -> Option<&Rc<PolicyRequest>> {
        self.policy.as_ref()
    }

    /// Whether the request may only go to its overrides, and never to an endpoint that the load balancer chooses.
    fn is_exclusive(&self) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.is_exclusive)
    }

    /// The indexes of the request's overrides that are available, in order.
    ///
    /// An external endpoint picker knows the model servers better than our outlier detection does. So if the overrides
    /// come from such a picker, all of them follow once more as a last resort, available or not.
    fn overrides(&self) -> impl Iterator<Item = usize> {
        let (named_ids, last_resort_ids): (&[u64], &[u64]) = match &self.policy {
            Some(policy) if policy.traffic().is_picked => (&policy.overrides, &policy.overrides),
            Some(policy) => (&policy.overrides, &[]),
            None => (&[], &[]),
        };

        let round_robin = RoundRobin { endpoints: self.targets(), clock: &self.clock };
        let named = named_ids.iter().filter_map(|id| self.position(*id));
        let available = named.filter(move |index| !round_robin.is_unavailable(*index, self.clock.now()));
        available.chain(last_resort_ids.iter().filter_map(|id| self.position(*id)))
    }

    /// The first of the [`overrides`](Self::overrides) that has not been tried.
    fn next_override(&self) -> Option<usize> {
        self.overrides().find(|index| !self.was_tried(*index))
    }

    /// Selects this endpoint, even if it takes no new requests. Session persistence needs that for a terminating endpoint.
    pub(super) fn select(&mut self, target: &Arc<Target>) {
        if let Some(index) = self.position(target.id) {
            self.index = index;
            return;
        }

        // The list has only the endpoints that take new requests. This one is appended to a copy for this request alone.
        self.index = self.targets().len();
        let targets = self.targets().iter().chain([target]).cloned().collect();
        Rc::make_mut(&mut self.version).targets = targets;
    }

    /// The worker's pools for the other endpoints, in the order in which round robin will reach them.
    pub(super) fn upcoming(&self) -> impl Iterator<Item = Rc<LocalTarget>> {
        let others =
            self.targets().iter().cycle().skip(self.index + 1).take(self.targets().len().saturating_sub(1));
        others.map(|target| self.cluster.pool(target))
    }

    /// The worker's requests to the cluster, this one included.
    pub(super) fn active_requests(&self) -> usize {
        self.cluster.requests.get()
    }

    /// The endpoint for the current attempt.
    pub(crate) fn target(&self) -> Option<&Arc<Target>> {
        self.targets().get(self.index)
    }

    /// The worker's connections to the endpoint of the current attempt.
    #[inline]
    pub(crate) fn endpoint(&self) -> Option<Rc<LocalTarget>> {
        self.target().map(|target| self.cluster.pool(target))
    }

    /// Selects the endpoint with this ID, if it still takes requests.
    pub(crate) fn prefer(&mut self, target_id: u64) {
        self.index = self.position(target_id).unwrap_or(self.index);
    }

    /// Moves on to the endpoint for a retry: the next untried one, or simply the next if all were tried. Unavailable
    /// endpoints (ejected, or failing their health check) are skipped. But if the previous endpoint `was_unreachable`, an
    /// untried unavailable one is preferred to a repeat.
    pub(crate) fn next(&mut self, was_unreachable: bool) {
        if let Some(target) = self.target() {
            self.tried.push(target.id);
        }
        self.index = self.pick_for_retry(was_unreachable);
    }

    /// The index of the endpoint for the next attempt. With `allows_unavailable`, an untried endpoint that is unavailable is
    /// preferred to one that was tried.
    ///
    /// If the request may only go to its overrides, the least tried of them is next, so that the list starts over when it
    /// is used up. If none of them can be used, the index is out of range, and `target` returns `None`.
    fn pick_for_retry(&self, allows_unavailable: bool) -> usize {
        if self.is_exclusive() {
            return self.overrides().min_by_key(|index| self.tries(*index)).unwrap_or(self.targets().len());
        }
        if let Some(index) = self.next_override() {
            return index;
        }
        let round_robin = RoundRobin { endpoints: self.targets(), clock: &self.clock };
        round_robin.pick_for_retry(self.index, |index| self.was_tried(index), allows_unavailable)
    }

    fn was_tried(&self, index: usize) -> bool {
        self.tries(index) > 0
    }

    /// How often this request has tried the endpoint at `index`.
    fn tries(&self, index: usize) -> usize {
        let Some(endpoint) = self.targets().get(index) else { return 0 };
        self.tried.iter().filter(|id| **id == endpoint.id).count()
    }

    /// Switches to a new list of endpoints. The current endpoint is kept if it is still listed and was not tried.
    pub(super) fn refresh(&mut self, version: Rc<ClusterVersion>) {
        if Rc::ptr_eq(&version, &self.version) {
            return;
        }

        let current = self.target().map(|target| target.id);
        self.version = version;
        let position = current.and_then(|current| self.position(current));
        self.index = position.unwrap_or(self.index);
        if position.is_none() || self.was_tried(self.index) {
            let allows_unavailable = false;
            self.index = self.pick_for_retry(allows_unavailable);
        }
    }

    /// How many endpoints to try to connect to, if no retry policy says.
    pub(crate) fn connect_tries(&self) -> usize {
        self.targets().len().min(MAX_CONNECT_TRIES)
    }
}

/// The IDs of the endpoints that these headers name, as comma-separated addresses with ports.
fn named_endpoints(headers: &[HeaderName], request: &RequestHead, targets: &[Arc<Target>]) -> Vec<u64> {
    let lists = headers.iter().flat_map(|name| request.fields.get_all(name.as_str().as_bytes()));
    let items = lists.filter_map(|list| std::str::from_utf8(list).ok()).flat_map(|list| list.split(','));
    let addresses = items.take(MAX_OVERRIDES).filter_map(|item| item.trim().parse::<SocketAddr>().ok());
    endpoint_ids(addresses, targets)
}

/// The IDs of the endpoints with these addresses. Those outside the cluster are ignored.
fn endpoint_ids(addresses: impl Iterator<Item = SocketAddr>, targets: &[Arc<Target>]) -> Vec<u64> {
    let find = |address| targets.iter().find(|target| target.address == EndpointAddress::Socket(address));
    addresses.filter_map(find).map(|target| target.id).collect()
}
