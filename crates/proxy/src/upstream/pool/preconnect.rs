//! Preconnecting, as in Envoy's `preconnect_policy`: opening connections before requests need them.
//!
//! A request tops up the spare connections of its own endpoint (`perEndpointPercent`), and opens one to the endpoints
//! that come next in round robin order (`predictivePercent`). Each worker does so for its own requests.
//!
//! The same mechanism has a second use. If a request gives up while its connection is still being opened, we do not learn
//! whether the endpoint is reachable. Such a connect is *repeated* in the background, so that a failure can be counted.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::{LocalTarget, Pools, ProtocolRequirement, UpstreamConnection};
use crate::budget::Reservation;
use crate::overload::ReceiveBuffer;
use crate::timer::Timer;
use crate::upstream::connection::UpstreamStream;
use crate::upstream::picker::EndpointPicker;
use crate::upstream::policy::ConnectionPermit;

/// The most connections that one request opens in advance to its own endpoint. The same limit applies again to those that
/// it opens to other endpoints. The value is Envoy's.
const MAX_PER_REQUEST: usize = 3;

/// The most abandoned connects that a worker repeats at once for a Kubernetes namespace. It equals the default of the limit
/// `ejection-failures` (the consecutive failures that eject an endpoint), so that one round of them can eject it.
pub(super) const MAX_REPEATED_CONNECTS: usize = 5;

/// A connection that is being opened ahead of demand.
pub(crate) struct Preconnection {
    endpoint: Rc<LocalTarget>,
    permit: Option<ConnectionPermit>,
    /// Set if the connection repeats an abandoned connect. It counts towards the namespace's limit of those.
    repeat_reservation: Option<Reservation>,
}

impl Preconnection {
    /// Plans a connection to an endpoint. `None` at a circuit breaker's limit.
    fn new(picker: &EndpointPicker, endpoint: Rc<LocalTarget>) -> Option<Preconnection> {
        let permit = endpoint.try_reserve(picker.policy().map(Rc::as_ref)).ok()?;
        endpoint.preconnecting.set(endpoint.preconnecting.get() + 1);
        Some(Preconnection { endpoint, permit, repeat_reservation: None })
    }
}

/// How many spare connections a preconnect percentage asks for. At 150 %, two active requests call for one.
fn spare_connections(active_requests: usize, percent: Option<u32>) -> usize {
    let total = (active_requests * percent.unwrap_or(0) as usize).div_ceil(100);
    total.saturating_sub(active_requests)
}

impl Pools {
    /// The connections to open ahead of demand when a request goes to `endpoint`. Empty unless the policy asks for them.
    pub(crate) fn plan_preconnections(
        &self,
        picker: &EndpointPicker,
        endpoint: &Rc<LocalTarget>,
    ) -> Vec<Preconnection> {
        let Some(request) = picker.policy() else { return Vec::new() };
        let config = request.traffic().connection.preconnect;
        if request.traffic().connection.proxy_protocol.is_some() && endpoint.client.is_none() {
            return Vec::new(); // a PROXY protocol header must name a client, and this pool is for no particular one
        }

        let wanted_spares = spare_connections(endpoint.active.get(), config.per_endpoint_percent);
        let missing = wanted_spares.saturating_sub(endpoint.spares());
        let to_same_endpoint = std::iter::repeat_n(Rc::clone(endpoint), missing.min(MAX_PER_REQUEST));

        let predicted = spare_connections(picker.active_requests(), config.predictive_percent);
        let to_upcoming = picker
            .upcoming()
            .take(predicted)
            .filter(|next| next.spares() == 0 && next.is_used_directly())
            .take(MAX_PER_REQUEST);

        // Requests that wait at a circuit breaker's limit come before connections that nobody needs yet.
        to_same_endpoint
            .chain(to_upcoming)
            .filter(|endpoint| endpoint.target.health.is_healthy() && !endpoint.has_pending_requests())
            .filter_map(|endpoint| Preconnection::new(picker, endpoint))
            .collect()
    }

    /// Plans to repeat a connect that its request has abandoned. If all clients give up before the connect timeout, no
    /// failure would ever be counted against an endpoint that has vanished. `None` if a limit does not allow it.
    pub(crate) fn plan_repeated_connect(
        &self,
        picker: &EndpointPicker,
        endpoint: &Rc<LocalTarget>,
        namespace: &str,
    ) -> Option<Preconnection> {
        let repeat_reservation = Reservation::of(&self.repeated_connects.share(namespace), 1)?;
        let mut planned = Preconnection::new(picker, Rc::clone(endpoint))?;
        planned.repeat_reservation = Some(repeat_reservation);
        Some(planned)
    }

    /// Opens a planned connection and adds it to its pool.
    pub(crate) async fn preconnect(
        &self,
        mut planned: Preconnection,
        requirement: ProtocolRequirement,
        timer: &Timer,
        timeout: Duration,
    ) {
        let permit = planned.permit.take();
        let endpoint = &planned.endpoint;
        let connected =
            self.connect(endpoint, requirement, permit, ReceiveBuffer::Default, timer, timeout).await;
        match connected {
            Ok(UpstreamConnection::Http1(upstream)) => {
                endpoint.idle.push(&endpoint.target, upstream.stream, Instant::now(), self.max_idle);
            }
            Ok(UpstreamConnection::Http2(slot)) => slot.release_unused(),
            Err(error) if planned.repeat_reservation.is_some() => endpoint.target.health.note_failure(&error),
            Err(_) => {} // the next request to the endpoint will notice the failure itself
        }
    }
}

impl LocalTarget {
    /// Takes a connection that was opened ahead of demand, for an L4 client. Unlike a pooled HTTP connection, it may have
    /// unread data, because in some protocols the server sends first.
    pub(super) fn take_preconnected(&self) -> Option<UpstreamStream> {
        let now = Instant::now();
        loop {
            // No idle timeout is checked here. The periodic sweep closes the connections that have been idle too long.
            let stream = self.idle.pop(&self.target, now, Duration::MAX)?;
            if stream.is_open() {
                return Some(stream);
            }
        }
    }

    /// How many more requests would find a connection, open or opening.
    fn spares(&self) -> usize {
        self.idle.len() + self.preconnecting.get() + self.h2_pool.free_streams()
    }

    /// Whether requests use this pool itself, rather than an on-demand one for their host or their client.
    fn is_used_directly(&self) -> bool {
        let settings = self.target.settings.as_ref();
        settings.is_none_or(|settings| !settings.is_per_host && settings.options.proxy_protocol.is_none())
    }
}

impl Drop for Preconnection {
    fn drop(&mut self) {
        self.endpoint.preconnecting.set(self.endpoint.preconnecting.get() - 1);
    }
}
