//! The congestion controller of QUIC connections: quinn's CUBIC, with a [`floor`] for its window.
//!
//! CUBIC slows down at every lost packet, so it is very slow on a link with random loss. The floor is a lower bound for the
//! window, derived from the rate that the path has been seen to deliver. quinn's own BBR is no alternative. It is
//! experimental, and sends so fast that up to half of its packets overflow a link's queue.

mod floor;

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use quinn::congestion::{Controller, ControllerFactory, Cubic, CubicConfig};
use quinn_proto::RttEstimator;

use self::floor::WindowFloor;

/// What a connection may send in its first round trip, in bytes: 32 packets, as in Chromium, Envoy and Caddy. With the 10
/// packets of RFC 9002 §7.2, loading a web page takes about two more round trips.
const INITIAL_WINDOW: u64 = 32 * 1200;

/// The congestion controller that all proxies of the process use.
static INSTALLED: OnceLock<CongestionControl> = OnceLock::new();

/// How an HTTP/3 connection finds the rate at which it sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CongestionControl {
    /// Like CUBIC, but keeps the rate that the path has been seen to deliver, unless it loses over 3 % of its packets.
    #[default]
    LossTolerant,
    /// Slows down at every loss (RFC 9438), as TCP does by default on Linux.
    Cubic,
}

impl CongestionControl {
    /// The name that `--quic-congestion-control` takes.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            CongestionControl::LossTolerant => "loss-tolerant",
            CongestionControl::Cubic => "cubic",
        }
    }

    /// Makes this the controller of all proxies of the process, unless another is in use already.
    pub fn install(self) {
        INSTALLED.get_or_init(|| self);
    }
}

/// Builds the congestion controllers for the connections of one quinn endpoint (one worker's socket on a port).
#[derive(Default)]
pub(super) struct Controllers {
    /// Set when the endpoint closes all of its connections.
    is_closing: Arc<AtomicBool>,
}

impl Controllers {
    /// Makes the congestion windows of all connections unlimited, when the endpoint closes them.
    ///
    /// quinn holds back a CONNECTION_CLOSE frame while the window is full. A closed connection no longer processes
    /// acknowledgements, so its window would never open, and the client would not learn of the close.
    pub(super) fn allow_close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }
}

impl ControllerFactory for Controllers {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let mut config = CubicConfig::default();
        config.initial_window(INITIAL_WINDOW);
        let floor = match INSTALLED.get_or_init(CongestionControl::default) {
            CongestionControl::LossTolerant => Some(WindowFloor::new(now)),
            CongestionControl::Cubic => None,
        };
        let cubic = Cubic::new(Arc::new(config), now, mtu);
        Box::new(ConnectionController { cubic, floor, is_closing: Arc::clone(&self.is_closing) })
    }
}

/// The controller of one connection. Its window is CUBIC's, or the floor if that is higher.
#[derive(Clone)]
struct ConnectionController {
    cubic: Cubic,
    /// `None` for plain CUBIC.
    floor: Option<WindowFloor>,
    is_closing: Arc<AtomicBool>,
}

impl Controller for ConnectionController {
    fn window(&self) -> u64 {
        if self.is_closing.load(Ordering::Relaxed) {
            return u64::MAX;
        }
        self.cubic.window().max(self.floor.as_ref().map_or(0, WindowFloor::size))
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
        if let Some(floor) = &mut self.floor {
            floor.on_ack(now, sent, bytes, rtt.min(), app_limited);
        }
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        let window = self.window();
        self.cubic.on_congestion_event(now, sent, is_persistent, lost_bytes);

        let Some(floor) = &mut self.floor else { return };
        if is_persistent {
            *floor = WindowFloor::new(now); // nothing has arrived for several round trips (RFC 9002 §7.6)
        } else if lost_bytes == 0 {
            floor.on_congestion(); // nothing was lost, so a router has signalled congestion with ECN
        } else {
            floor.on_loss(lost_bytes, window);
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
