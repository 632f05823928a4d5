//! Counts the outcomes that belong to no HTTP route: those of connections, TLS handshakes, L4 sessions, and requests that
//! matched no rule. They are reported to show failures that per-route metrics cannot.

use std::sync::{Mutex, MutexGuard, PoisonError};

use hashbrown::HashMap;
use portcullis_model::{BindAddress, Origin};
use portcullis_telemetry::{Outcome, OutcomeClass};

/// The number of tables. Several tables keep the workers from all competing for one lock, and a fixed number keeps memory
/// from growing with the number of workers.
const SHARDS: usize = 8;
/// A table with this many sources takes no new handshake or session source. From half as many on, it takes such a source
/// only for a failure, so that healthy sources cannot crowd out failing ones.
const MAX_SOURCES: usize = 1_024;

/// What outcomes are counted for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum OutcomeSource {
    /// The connections to a port.
    Connection(BindAddress),
    /// The TLS handshakes on a port for one hostname of the configuration.
    Handshake(BindAddress, Box<str>),
    /// The requests to a port that have matched no rule.
    Request(BindAddress),
    /// The L4 sessions of a Gateway and, if one has matched, of a route.
    Session { gateway: Origin, route: Option<Origin> },
}

type Counts = Vec<(Outcome, u64)>;
type Table = HashMap<OutcomeSource, Counts, foldhash::fast::RandomState>;

/// How often each outcome has occurred, by source.
#[derive(Default)]
pub(crate) struct OutcomeCounts([Mutex<Table>; SHARDS]);

impl OutcomeCounts {
    /// Counts an outcome in the table that `worker` uses. The outcome is not counted if its source is new and the table has
    /// no room.
    pub(crate) fn count(&self, worker: usize, source: OutcomeSource, outcome: Outcome) {
        let Some(mut table) = self.0.get(worker % SHARDS).map(lock) else { return };
        let limit = match source {
            // These sources need no limit, because there is at most one of each per port.
            OutcomeSource::Connection(_) | OutcomeSource::Request(_) => usize::MAX,
            _ if outcome.class() == OutcomeClass::Failed => MAX_SOURCES,
            _ => MAX_SOURCES / 2,
        };
        if table.len() >= limit && !table.contains_key(&source) {
            return;
        }

        let counts = table.entry(source).or_default();
        match counts.iter_mut().find(|(counted, _)| *counted == outcome) {
            Some((_, count)) => *count += 1,
            None => counts.push((outcome, 1)),
        }
    }

    /// The counts of all tables. A source may occur several times, once for each table.
    pub(crate) fn read(&self) -> Vec<(OutcomeSource, Counts)> {
        self.0.iter().flat_map(|table| lock(table).clone()).collect()
    }

    /// Whether some table is so full that even a new source with a failure would not be counted.
    pub(crate) fn is_full(&self) -> bool {
        self.0.iter().any(|table| lock(table).len() >= MAX_SOURCES)
    }

    pub(crate) fn remove(&self, source: &OutcomeSource) {
        for table in &self.0 {
            lock(table).remove(source);
        }
    }
}

fn lock(table: &Mutex<Table>) -> MutexGuard<'_, Table> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::Reason;

    #[test]
    fn only_failures_fill_a_table() {
        let counts = OutcomeCounts::default();
        for (reason, expected) in [(Reason::Ok, (512, false)), (Reason::NoEndpoint, (1_024, true))] {
            for index in 0..2_000 {
                let gateway =
                    Origin { kind: "Gateway".into(), namespace: "a".into(), name: index.to_string().into() };
                counts.count(0, OutcomeSource::Session { gateway, route: None }, reason.into());
            }
            assert_eq!((counts.read().len(), counts.is_full()), expected);
        }
    }
}
