//! A lower bound for the congestion window, from what the path has been seen to deliver.
//!
//! CUBIC takes every loss for congestion, so 0.5 % of random loss leaves it a few Mbit/s on a distant link. The floor keeps
//! the window from collapsing like that.
//!
//! We measure the *delivery*: the bytes that were acknowledged within the last minimum round-trip time. The floor is a
//! multiple of the highest recent delivery. While the path has room, a larger window raises the delivery, and so the floor
//! keeps growing. Once the path is full, more data only waits in a queue, and the delivery stays at the path's
//! bandwidth-delay product.
//!
//! Heavy loss does mean congestion, and takes the floor down to the current delivery. This is the model of BBR, with the
//! loss threshold of its later versions. The floor can only raise CUBIC's window, so it needs none of BBR's probing phases.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The *gain* is the factor between the floor and the bandwidth-delay product. It is counted in 32nds, so this is a gain
/// of 1.
const GAIN_UNIT: u64 = 32;
/// The highest gain, which doubles the window in each round trip, as slow start does.
const MAX_GAIN: u64 = 2 * GAIN_UNIT;

/// A round trip (or *round*) is congested if it loses more than this percentage of the window, and more than
/// `CONGESTED_LOSS_BYTES`.
const CONGESTED_LOSS_PERCENT: u64 = 3;
/// The loss that a round trip may always have without being congested: about three packets.
const CONGESTED_LOSS_BYTES: u64 = 4500;

/// The length of a *period*, in round trips. We keep the highest delivery of the current period and of the previous one,
/// so a peak is forgotten after one to two periods.
const ROUNDS_PER_PERIOD: u32 = 4;

/// Acknowledgements within 1/16 of a round trip share one entry of `acknowledged`, which bounds its length.
const SAMPLES_PER_ROUND_TRIP: u32 = 16;

/// The floor of one connection.
#[derive(Clone)]
pub(super) struct WindowFloor {
    /// When bytes were acknowledged within the last round trip, oldest first.
    acknowledged: VecDeque<(Instant, u64)>,
    /// The sum of the bytes in `acknowledged`.
    delivered: u64,
    /// The highest `delivered` of this period, and of the previous one.
    peak_deliveries: [u64; 2],
    rounds_in_period: u32,
    /// The factor by which the floor exceeds the highest delivery, in `GAIN_UNIT`s.
    gain: u64,
    /// When the current round trip started. It ends when a packet is acknowledged that was sent after this.
    round_start: Instant,
    lost_in_round: u64,
    is_round_congested: bool,
}

impl WindowFloor {
    pub(super) fn new(now: Instant) -> WindowFloor {
        WindowFloor {
            acknowledged: VecDeque::new(),
            delivered: 0,
            peak_deliveries: [0; 2],
            rounds_in_period: 0,
            gain: MAX_GAIN,
            round_start: now,
            lost_in_round: 0,
            is_round_congested: false,
        }
    }

    /// The floor's current size, in bytes.
    pub(super) fn size(&self) -> u64 {
        let [current, previous] = self.peak_deliveries;
        current.max(previous) * self.gain / GAIN_UNIT
    }

    /// Notes an acknowledged packet. `is_app_limited` means that the connection had less to send than its window allows.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        sent_at: Instant,
        bytes: u64,
        min_rtt: Duration,
        is_app_limited: bool,
    ) {
        if sent_at >= self.round_start {
            self.end_round(now, is_app_limited);
        }

        // Forget what was acknowledged more than a round trip ago.
        let is_expired = |at: Instant| now.duration_since(at) >= min_rtt;
        while let Some((_, expired_bytes)) = self.acknowledged.pop_front_if(|(at, _)| is_expired(*at)) {
            self.delivered -= expired_bytes;
        }
        match self.acknowledged.back_mut() {
            Some((at, sum)) if now.duration_since(*at) <= min_rtt / SAMPLES_PER_ROUND_TRIP => *sum += bytes,
            _ => self.acknowledged.push_back((now, bytes)),
        }
        self.delivered += bytes;
        let [highest_of_period, _] = &mut self.peak_deliveries;
        *highest_of_period = (*highest_of_period).max(self.delivered);
    }

    /// Starts the next round trip. The gain recovers by a step after each round without congestion.
    fn end_round(&mut self, now: Instant, is_app_limited: bool) {
        self.round_start = now;
        self.lost_in_round = 0;
        let was_congested = std::mem::take(&mut self.is_round_congested);
        // If the connection had too little to send to fill its window, the round says nothing about the path's capacity.
        // So it neither raises the gain nor ages the highest delivery.
        if is_app_limited {
            return;
        }

        if !was_congested {
            self.gain = (self.gain + 1).min(MAX_GAIN);
        }
        self.rounds_in_period += 1;
        if self.rounds_in_period == ROUNDS_PER_PERIOD {
            self.rounds_in_period = 0;

            // A new period starts, and the current one becomes the previous one.
            self.peak_deliveries = [0, self.peak_deliveries[0]];
        }
    }

    /// Notes lost packets, while the congestion window has `window` bytes.
    pub(super) fn on_loss(&mut self, bytes: u64, window: u64) {
        self.lost_in_round += bytes;
        if self.lost_in_round > CONGESTED_LOSS_BYTES.max(window / 100 * CONGESTED_LOSS_PERCENT) {
            self.on_congestion();
        }
    }

    /// Lowers the floor to what the path delivers now.
    pub(super) fn on_congestion(&mut self) {
        self.is_round_congested = true;
        self.gain = GAIN_UNIT;
        self.peak_deliveries = [self.delivered, 0];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RTT: Duration = Duration::from_millis(80);
    const PACKET: u64 = 1000;

    /// A path with a round trip of [`RTT`], whose sender's window is the floor, or else 10 packets.
    struct Path {
        floor: WindowFloor,
        now: Instant,
        /// The packets that it delivers in a round trip, and those that its queue holds.
        capacity: u64,
        queue: u64,
    }

    impl Path {
        fn new(capacity: u64, queue: u64) -> Path {
            let now = Instant::now();
            Path { floor: WindowFloor::new(now), now, capacity, queue }
        }

        /// Sends a window, of which this many packets are lost at random. Returns its packets.
        fn round(&mut self, random_losses: u64) -> u64 {
            let window = (self.floor.size() / PACKET).max(10);
            let delivered = window.min(self.capacity + self.queue) - random_losses;
            let (sent, start) = (self.now, self.now + RTT / 1000);
            let interval = RTT / u32::try_from(delivered.min(self.capacity)).unwrap();
            for packet in 0..delivered {
                self.now = start + interval * u32::try_from(packet + 1).unwrap();
                self.floor.on_ack(self.now, sent, PACKET, RTT, false);
            }
            self.floor.on_loss((window - delivered) * PACKET, window * PACKET);
            window
        }

        fn windows(&mut self, rounds: usize, random_losses: u64) -> Vec<u64> {
            (0..rounds).map(|_| self.round(random_losses)).collect()
        }
    }

    #[test]
    fn the_floor_doubles_until_it_is_twice_what_the_path_holds_despite_random_loss() {
        for random_losses in [0, 2] {
            let windows = Path::new(400, 1000).windows(30, random_losses);
            assert!(windows[9..].iter().all(|window| (750..=810).contains(window)), "{windows:?}");
        }
    }

    #[test]
    fn a_shallow_queue_loses_little_and_the_path_stays_full() {
        let windows = Path::new(400, 40).windows(110, 0).split_off(10);
        let lost: u64 = windows.iter().map(|window| window.saturating_sub(440)).sum();
        let delivered: u64 = windows.iter().map(|window| *window.min(&400)).sum();
        assert!(lost < delivered / 50 && delivered > 38_000, "{lost} and {delivered} of {windows:?}");
    }

    #[test]
    fn the_floor_follows_a_path_that_becomes_slower() {
        for queue in [40, 10_000] {
            let mut path = Path::new(400, queue);
            path.windows(20, 0);
            path.capacity = 40;
            let windows = path.windows(20, 0);
            assert!(windows[9..].iter().all(|window| *window <= 82), "{windows:?}");
        }
    }

    #[test]
    fn rounds_with_little_to_send_leave_the_floor() {
        let mut path = Path::new(400, 1000);
        path.windows(20, 0);
        let before = path.floor.size();
        for round in 1..=20 {
            path.floor.on_ack(path.now + RTT * (round + 1), path.now + RTT * round, PACKET, RTT, true);
        }
        assert_eq!(path.floor.size(), before);
    }
}
