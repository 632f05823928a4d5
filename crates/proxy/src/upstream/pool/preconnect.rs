//! Preconnecting, as in Envoy's `preconnect_policy`: opening connections before requests need them.
//!
//! A request tops up the spare connections of its own endpoint (`perEndpointPercent`), and opens one to the endpoints
//! that come next in round robin order (`predictivePercent`). Each worker does so for its own requests.
//!
//! A connect that its request has abandoned is repeated in the same way, to learn whether the endpoint is there.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::{LocalTarget, Pools, ProtocolRequirement, UpstreamConnection};
use crate::budget::Reservation;
use crate::overload::ReceiveBuffer;
use crate::timer::Timer;
use crate::upstream::connection::UpstreamStream;
use crate::upstream::picker::EndpointPicker;
use crate::upstream::policy::ConnectionPermit;

/// The most connections that one request opens ahead to its own endpoint, and again to others. The same as Envoy's.
const MAX_PER_REQUEST: usize = 3;

/// The most abandoned connects that a worker repeats at once for a namespace. It is the default of `ejection-failures`.
pub(super) const MAX_REPEATED_CONNECTS: usize = 5;

/// A connection that is being opened ahead of demand.
pub(crate) struct Preconnection {
    endpoint: Rc<LocalTarget>,
    permit: Option<ConnectionPermit>,
    /// Set if it repeats an abandoned connect.
    repetition: Option<Reservation>,
}

impl Preconnection {
    /// `None` at a circuit breaker's limit.
    fn new(picker: &EndpointPicker, endpoint: Rc<LocalTarget>) -> Option<Preconnection> {
        let permit = endpoint.try_reserve(picker.policy().map(Rc::as_ref)).ok()?;
        endpoint.preconnecting.set(endpoint.preconnecting.get() + 1);
        Some(Preconnection { endpoint, permit, repetition: None })
    }
}

impl Pools {
    /// The connections to open beside that of a request to `endpoint`.
    pub(crate) fn plan_preconnections(
        &self,
        picker: &EndpointPicker,
        endpoint: &Rc<LocalTarget>,
    ) -> Vec<Preconnection> {
        let Some(request) = picker.policy() else { return Vec::new() };
        let config = request.traffic().connection.preconnect;
        if request.traffic().connection.proxy_protocol.is_some() && endpoint.client.is_none() {
            return Vec::new(); // the header needs a client
        }
        // At 150 %, two active requests call for one spare connection.
        let spares = |active: usize, percent: Option<u32>| {
            (active * percent.unwrap_or(0) as usize).div_ceil(100).saturating_sub(active)
        };
        let missing =
            spares(endpoint.active.get(), config.per_endpoint_percent).saturating_sub(endpoint.spares());
        let own = std::iter::repeat_n(Rc::clone(endpoint), missing.min(MAX_PER_REQUEST));
        let upcoming = picker.upcoming().take(spares(picker.active_requests(), config.predictive_percent));
        let upcoming =
            upcoming.filter(|next| next.spares() == 0 && next.has_own_pool()).take(MAX_PER_REQUEST);
        let wanted = own.chain(upcoming).filter(|one| one.target.health.is_healthy() && !one.is_wanted());
        wanted.filter_map(|endpoint| Preconnection::new(picker, endpoint)).collect()
    }

    /// The connection to open in place of one that a request did not wait for. If all clients give up before the connect
    /// timeout, nothing else would count against an endpoint that has vanished.
    pub(crate) fn plan_repeated_connect(
        &self,
        picker: &EndpointPicker,
        endpoint: &Rc<LocalTarget>,
        namespace: &str,
    ) -> Option<Preconnection> {
        let repetition = Reservation::of(&self.repeated_connects.share(namespace), 1)?;
        let mut planned = Preconnection::new(picker, Rc::clone(endpoint))?;
        planned.repetition = Some(repetition);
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
        let (permit, endpoint) = (planned.permit.take(), &planned.endpoint);
        let connected =
            self.connect(endpoint, requirement, permit, ReceiveBuffer::Default, timer, timeout).await;
        match connected {
            Ok(UpstreamConnection::Http1(upstream)) => {
                endpoint.idle.push(upstream.stream, Instant::now(), self.max_idle);
            }
            Ok(UpstreamConnection::Http2(slot)) => slot.release_unused(),
            Err(error) if planned.repetition.is_some() => endpoint.target.health.note_failure(&error),
            Err(_) => {} // a request will find that
        }
    }
}

impl LocalTarget {
    /// A connection that was opened ahead for an L4 client. It may have data already: in some protocols the server is first.
    pub(super) fn take_preconnected(&self) -> Option<UpstreamStream> {
        let now = Instant::now();
        std::iter::from_fn(|| self.idle.pop(now, Duration::MAX)).find(UpstreamStream::is_open)
    }

    /// How many more requests would find a connection, open or opening.
    fn spares(&self) -> usize {
        self.idle.len() + self.preconnecting.get() + self.h2_pool.free_streams()
    }

    /// Whether requests use this pool, rather than an on-demand one for their host or their client.
    fn has_own_pool(&self) -> bool {
        let settings = self.target.settings.as_ref();
        settings.is_none_or(|settings| !settings.is_per_host && settings.options.proxy_protocol.is_none())
    }
}

impl Drop for Preconnection {
    fn drop(&mut self) {
        self.endpoint.preconnecting.set(self.endpoint.preconnecting.get() - 1);
    }
}
