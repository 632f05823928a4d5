//! The bandwidth limit filter: holds back each part of a body until its direction's limit has room for it.
//!
//! All requests of a rule share one *schedule* per direction. It is just a time, until which the bandwidth is booked.
//! Each part of a body books the time that its bytes take at the configured rate, and waits until its booking ends.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use portcullis_model::{BandwidthLimit, HeaderName};

use crate::chain::CompileError;
use crate::context::{ChainKey, CompileContext};
use crate::filter::{BodyChunk, HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{Host, Timer};
use crate::limits::BANDWIDTH_INTERVAL;
use crate::state::{SharedState, StateKey, lock};

#[derive(Debug)]
pub(crate) struct BandwidthFilter {
    request: Option<Arc<Limiter>>,
    response: Option<Arc<Limiter>>,
    /// What the names of the trailers that report the delay start with. `None` if no trailers are added.
    trailer_prefix: Option<Arc<str>>,
}

/// The limit of one direction of a rule. Its state is the schedule: the time until which the bandwidth is booked.
type Limiter = SharedState<LimiterKey>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LimiterKey {
    chain: ChainKey,
    /// `request` or `response`, as in the names of the trailers.
    direction: &'static str,
    bytes_per_second: u64,
}

impl StateKey for LimiterKey {
    type State = Mutex<Instant>;
}

/// The filter's state for one request.
pub(crate) struct Throttle {
    request: Option<Box<PacedBody>>,
    response: Option<Box<PacedBody>>,
    trailer_prefix: Option<Arc<str>>,
}

/// A body on its way through a limit.
struct PacedBody {
    limiter: Arc<Limiter>,
    timer: Box<dyn Timer>,
    /// The bytes that have passed.
    passed: u64,
    /// The bytes that are booked in the limiter's schedule.
    booked: u64,
    /// When the last of the booked bytes may pass.
    due: Instant,
    /// When the first bytes passed, and when the latest did.
    transfer: Option<(Instant, Instant)>,
    /// The total time that bytes were held back.
    delay: Duration,
}

impl HttpFilter for BandwidthFilter {
    type Config = BandwidthLimit;
    type State = Throttle;

    fn compile(config: &BandwidthLimit, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let limiter = |direction, kib_per_second: u64| {
            let bytes_per_second = kib_per_second.max(1).saturating_mul(1024);
            let key = LimiterKey { chain: context.scope.key(), direction, bytes_per_second };
            context.scope.registry.get_or_insert(key, || Mutex::new(Instant::now()))
        };
        Ok(BandwidthFilter {
            request: config.request.map(|limit| limiter("request", limit)),
            response: config.response.map(|limit| limiter("response", limit)),
            trailer_prefix: config.trailer_prefix.as_deref().map(trailer_name_prefix).transpose()?,
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Throttle>, Stop> {
        let paced = |limiter: &Arc<Limiter>| Box::new(PacedBody::new(Arc::clone(limiter), host.timer()));
        Ok(Next::ContinueWith(Throttle {
            request: self.request.as_ref().map(paced),
            response: self.response.as_ref().map(paced),
            trailer_prefix: self.trailer_prefix.clone(),
        }))
    }
}

/// What the names of the trailers start with: the configured prefix and a hyphen, or nothing if the prefix is empty.
fn trailer_name_prefix(configured: &str) -> Result<Arc<str>, CompileError> {
    if configured.is_empty() {
        return Ok(Arc::from(""));
    }
    let name = HeaderName::new(configured).ok_or_else(|| CompileError::HeaderName(configured.into()))?;
    Ok(format!("{}-", name.as_str()).into())
}

impl ResponseHooks for Throttle {
    fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
        self.request.as_mut().map_or(Poll::Ready(()), |body| body.poll_pass(cx, received))
    }

    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        if let Some(body) = &self.response {
            response.pace_body(usize::try_from(body.bytes_per_interval()).unwrap_or(usize::MAX));
        }
        if self.trailer_prefix.is_some() {
            response.filter_body(); // in HTTP/1.1, only a chunked body can have trailers
        }
        Poll::Ready(Ok(()))
    }

    fn poll_response_body(&mut self, cx: &mut Context<'_>, chunk: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        if let Some(body) = &mut self.response {
            ready!(body.poll_pass(cx, body.passed + chunk.data.len() as u64));
        }
        if chunk.is_last
            && let Some(prefix) = &self.trailer_prefix
        {
            for body in [&self.request, &self.response].into_iter().flatten() {
                body.add_trailers(prefix, chunk);
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl PacedBody {
    fn new(limiter: Arc<Limiter>, timer: Box<dyn Timer>) -> PacedBody {
        PacedBody {
            limiter,
            timer,
            passed: 0,
            booked: 0,
            due: Instant::now(),
            transfer: None,
            delay: Duration::ZERO,
        }
    }

    /// The bytes that the limit allows in one `BANDWIDTH_INTERVAL`.
    fn bytes_per_interval(&self) -> u64 {
        self.limiter.key().bytes_per_second / (1000 / u64::from(BANDWIDTH_INTERVAL.subsec_millis()))
    }

    /// Ready when the first `total` bytes of the body may pass.
    ///
    /// At most one interval's worth of bytes is booked at a time. That way concurrent bodies take turns, and a body that is
    /// cancelled leaves no long unused booking behind.
    fn poll_pass(&mut self, cx: &mut Context<'_>, total: u64) -> Poll<()> {
        while self.passed < total {
            let now = Instant::now();
            if self.due > now {
                ready!(self.timer.poll_until(cx, self.due));
            }
            let (_, latest) = self.transfer.get_or_insert((now, now));
            *latest = now;

            // Everything booked so far is now due. If that is not enough, book the next part and wait again.
            if self.booked >= total {
                self.passed = total;
            } else {
                let bytes = (total - self.booked).min(self.bytes_per_interval());
                self.due = self.book(bytes, now);
                self.delay += self.due.saturating_duration_since(now);
                self.booked += bytes;
            }
        }
        Poll::Ready(())
    }

    /// Books the time for these bytes in the shared schedule, and returns when they may pass.
    ///
    /// If the limit has been idle, the booking may start up to one interval in the past. That allows a small burst, and makes
    /// up for timers that fire late.
    fn book(&self, bytes: u64, now: Instant) -> Instant {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.limiter.key().bytes_per_second);
        let mut busy_until = lock(&**self.limiter);
        let start = (*busy_until).max(now.checked_sub(BANDWIDTH_INTERVAL).unwrap_or(now));
        *busy_until = start + Duration::from_nanos_u128(nanos);
        *busy_until
    }

    /// Adds trailers that say how long the body took and how long it was held back. Adds none if it was not held back.
    fn add_trailers(&self, prefix: &str, chunk: &mut BodyChunk) {
        if self.delay.is_zero() {
            return;
        }
        let Some((first, last)) = self.transfer else { return };

        let direction = self.limiter.key().direction;
        let trailers = chunk.trailers.get_or_insert_default();
        for (suffix, time) in [("delay-ms", last - first), ("filter-delay-ms", self.delay)] {
            let name = format!("{prefix}bandwidth-{direction}-{suffix}");
            trailers.set(name.as_bytes(), time.as_millis().to_string().as_bytes());
        }
    }
}
