//! The bounded table of UDP flows, and its eviction policy. A *flow* is the proxy's state for one client address.

use std::collections::VecDeque;
use std::hash::Hash;

use hashbrown::HashMap;

/// The flows of a socket by client, up to a limit.
///
/// A flood from spoofed addresses must neither keep new clients out nor end established flows. Such a flood's flows
/// typically get no reply from the endpoint. So when the table is full, the oldest flow without a reply is evicted.
#[derive(Debug)]
pub struct FlowTable<K, F> {
    limit: usize,
    flows: HashMap<K, NumberedFlow<F>, foldhash::fast::RandomState>,
    /// Candidates for eviction, as clients with the number of their flow, oldest first. Some may since have ended or
    /// received a reply.
    unreplied: VecDeque<(K, u64)>,
    /// How many flows have ever been inserted, which is the number of the newest.
    inserted: u64,
}

/// A flow with a sequence number, which distinguishes it from other flows of the same client.
#[derive(Debug)]
struct NumberedFlow<F> {
    number: u64,
    flow: F,
}

/// The result of inserting a flow.
#[derive(Debug)]
pub struct FlowInsertion<F> {
    /// The new flow.
    pub flow: F,
    /// The flow that it evicted or replaced, which the caller must end.
    pub displaced: Option<F>,
}

/// The table is full, and no flow can be evicted because all have had replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the flow table is full")]
pub struct FlowsFull;

impl<K: Copy + Eq + Hash, F: Clone> FlowTable<K, F> {
    /// A table for this many flows.
    #[must_use]
    pub fn new(limit: usize) -> FlowTable<K, F> {
        FlowTable { limit, flows: HashMap::default(), unreplied: VecDeque::new(), inserted: 0 }
    }

    /// The flow of a client.
    #[must_use]
    pub fn get(&self, client: &K) -> Option<&F> {
        self.flows.get(client).map(|numbered| &numbered.flow)
    }

    /// All flows, in no order.
    pub fn iter(&self) -> impl Iterator<Item = &F> {
        self.flows.values().map(|numbered| &numbered.flow)
    }

    /// How many flows there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.flows.len()
    }

    /// Whether there is no flow.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    /// Inserts the flow that `make` creates for a client, replacing the client's previous flow if there is one.
    /// `has_reply` tells whether a flow has had a reply. Once it is true for a flow, it must stay true.
    ///
    /// Fails if the table is full and no flow can be evicted.
    pub fn begin(
        &mut self,
        client: K,
        make: impl FnOnce() -> F,
        has_reply: impl Fn(&F) -> bool,
    ) -> Result<FlowInsertion<F>, FlowsFull> {
        let previous = self.flows.remove(&client).map(|previous| previous.flow);
        let displaced = if previous.is_none() { self.evict_if_full(&has_reply)? } else { previous };

        let flow = make();
        self.inserted += 1;
        self.flows.insert(client, NumberedFlow { number: self.inserted, flow: flow.clone() });
        self.unreplied.push_back((client, self.inserted));

        // `unreplied` keeps the entries of flows that have ended or got a reply. `evict_if_full` removes those, but only
        // when the table is full. So we also clean up here, or the queue would grow without bound.
        if self.unreplied.len() > self.limit.saturating_mul(2) {
            self.unreplied.retain(|(client, number)| is_unreplied(&self.flows, client, *number, &has_reply));
        }
        Ok(FlowInsertion { flow, displaced })
    }

    /// Removes a client's flow if `matches` matches it, and returns whether it did.
    pub fn end(&mut self, client: &K, matches: impl Fn(&F) -> bool) -> bool {
        let is_match = self.get(client).is_some_and(matches);
        if is_match {
            self.flows.remove(client);
        }
        is_match
    }

    /// If the table is full, removes and returns the oldest flow without a reply. Fails if there is none.
    fn evict_if_full(&mut self, has_reply: impl Fn(&F) -> bool) -> Result<Option<F>, FlowsFull> {
        if self.flows.len() < self.limit {
            return Ok(None);
        }

        while let Some((client, number)) = self.unreplied.pop_front() {
            if is_unreplied(&self.flows, &client, number, &has_reply) {
                return Ok(self.flows.remove(&client).map(|oldest| oldest.flow));
            }
        }
        Err(FlowsFull)
    }
}

/// Whether the client's flow still has this number and has had no reply.
fn is_unreplied<K: Eq + Hash, F>(
    flows: &HashMap<K, NumberedFlow<F>, foldhash::fast::RandomState>,
    client: &K,
    number: u64,
    has_reply: impl Fn(&F) -> bool,
) -> bool {
    flows.get(client).is_some_and(|numbered| numbered.number == number && !has_reply(&numbered.flow))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Inserts a client's flow while the flows in `replied` have had a reply. Returns the displaced flow.
    fn insert(table: &mut FlowTable<u8, u8>, client: u8, replied: &[u8]) -> Result<Option<u8>, FlowsFull> {
        let inserted = table.begin(client, || client, |flow| replied.contains(flow));
        inserted.map(|inserted| inserted.displaced)
    }

    #[test]
    fn the_oldest_flow_without_a_reply_is_evicted() {
        let mut table = FlowTable::new(3);
        for client in [1, 2, 3] {
            assert_eq!(insert(&mut table, client, &[]), Ok(None));
        }
        assert_eq!(insert(&mut table, 4, &[1]), Ok(Some(2)));
        assert!(table.end(&3, |flow| *flow == 3));
        assert_eq!(insert(&mut table, 5, &[1]), Ok(None));
        assert_eq!(insert(&mut table, 6, &[1, 4, 5]), Err(FlowsFull));
        assert_eq!((table.len(), table.get(&6)), (3, None));
    }

    #[test]
    fn ending_a_replaced_flow_keeps_its_replacement() {
        let mut table = FlowTable::new(1);
        table.begin("client", || 1, |_| false).unwrap();
        assert_eq!(table.begin("client", || 2, |_| false).unwrap().displaced, Some(1));
        assert!(!table.end(&"client", |flow| *flow == 1));
        assert_eq!(table.get(&"client"), Some(&2));
    }
}
