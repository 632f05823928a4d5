//! Finds the idle UDP flows that can be evicted, that is, ended early to make room for new flows.
//!
//! A flow is the proxy's state for one client address. UDP has no close, so we cannot know when a client is done. In front
//! of a DNS server, for example, most flows are finished and only wait for their idle timeout.

use std::cmp::Reverse;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use super::flow::Flow;

/// A flow is not evicted before it has been idle for this long, unless it looks like a DNS query that has its answer.
const MIN_IDLE_TIME: Duration = Duration::from_secs(1);

/// After a search that finds nothing, the next search waits this many times as long as the search took. That bounds the
/// share of CPU time that futile searches take.
const SEARCH_BACKOFF_FACTOR: u32 = 20;

/// The candidates that the last search has found. A search visits every flow, so its result is kept for many evictions.
#[derive(Default)]
pub(super) struct IdleFlows {
    /// The candidates for eviction, with the time of their last datagram. The one that has been idle longest is last.
    candidates: Vec<(Instant, Weak<Flow>)>,
    /// No search starts before this.
    next_search: Option<Instant>,
}

impl IdleFlows {
    /// Takes the flow that has been idle longest, searching `all_flows` if no candidate is left. `None` if all may be
    /// in use.
    pub(super) fn take<'f>(&mut self, all_flows: impl Iterator<Item = &'f Rc<Flow>>) -> Option<Rc<Flow>> {
        if let Some(flow) = self.take_candidate() {
            return Some(flow);
        }
        let start = Instant::now();
        if self.next_search.is_some_and(|next_search| start < next_search) {
            return None;
        }

        self.search(all_flows, start);
        if self.candidates.is_empty() {
            self.next_search = Some(start + start.elapsed() * SEARCH_BACKOFF_FACTOR);
        }
        self.take_candidate()
    }

    /// Takes the next candidate of the last search that still exists and has had no datagram since.
    fn take_candidate(&mut self) -> Option<Rc<Flow>> {
        while let Some((last_active, flow)) = self.candidates.pop() {
            if let Some(flow) = flow.upgrade()
                && flow.last_active() == last_active
            {
                return Some(flow);
            }
        }
        None
    }

    /// Replaces the candidates with the flows that may be evicted now.
    fn search<'f>(&mut self, all_flows: impl Iterator<Item = &'f Rc<Flow>>, now: Instant) {
        // Only a flow that has its socket to the endpoint is a candidate.
        let mut flows: Vec<_> = all_flows.filter(|flow| flow.has_socket()).collect();

        // A flood from spoofed addresses creates many flows that get no reply. It must not push out the flows of real
        // clients, which do get replies. So if at least half of the flows have no reply, only the flows without a reply
        // are candidates.
        let unreplied = flows.iter().filter(|flow| !flow.has_reply()).count();
        if 2 * unreplied >= flows.len() {
            flows.retain(|flow| !flow.has_reply());
        }

        // A DNS query that has its answer is finished, so it need not have been idle for long.
        flows.retain(|flow| {
            flow.is_answered_query() || now.duration_since(flow.last_active()) >= MIN_IDLE_TIME
        });

        flows.sort_unstable_by_key(|flow| Reverse(flow.last_active()));
        self.candidates = flows.into_iter().map(|flow| (flow.last_active(), Rc::downgrade(flow))).collect();
    }
}
