//! Remembers NACKs across streams, so that reconnecting and new Envoys are not sent what will be rejected.
//!
//! An Envoy that reconnects gets back its own record. A new Envoy has no record, so it starts with the dropped rules of
//! its group. A *group* is the Envoys with the same `node.cluster` and software version. A *dropped rule* is a routing
//! rule that was left out of a route table so that an Envoy would accept the table.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::event::Node;
use super::session::RejectedState;
use crate::limits;
use crate::recovery::DroppedRulesReport;

/// The NACKs of disconnected Envoys, and the dropped rules of each group.
#[derive(Default)]
pub(crate) struct NackHistory {
    /// What each disconnected Envoy rejected. The key includes the Envoy's software version, since the same Envoy may
    /// accept more after an upgrade.
    nodes: Mutex<HashMap<Arc<Node>, RejectedState>>,
    /// The dropped rules of each group, by the name of their route table.
    groups: Mutex<HashMap<ProxyGroup, HashMap<Arc<str>, DroppedRulesReport>>>,
}

/// Envoys that probably reject the same things: those with equal `node.cluster` and version.
type ProxyGroup = (Arc<str>, Arc<str>);

impl NackHistory {
    /// What a node rejected on its last stream. A node without a record first gets its route tables without the rules that
    /// its group rejected. Once it is serving, it is sent those rules too, in case it accepts them.
    pub(crate) fn restore(&self, node: &Node) -> RejectedState {
        if let Some(rejected) = lock(&self.nodes).remove(node) {
            return rejected;
        }

        let group_reports = lock(&self.groups).get(&group_key(node)).cloned().unwrap_or_default();
        let tables = group_reports.into_iter().map(|(table, report)| (table, (report.for_new_proxy)()));
        RejectedState { tables: tables.collect(), ..RejectedState::default() }
    }

    /// Stores what a node rejected, for its next stream.
    pub(crate) fn save(&self, node: &Arc<Node>, rejected: RejectedState) {
        if rejected.quarantined.is_empty() && rejected.tables.is_empty() {
            return;
        }
        let mut nodes = lock(&self.nodes);
        clear_if_full(&mut nodes);
        nodes.insert(Arc::clone(node), rejected);
    }

    /// Records a table's dropped rules for the node's group. A report without rules removes the table's record.
    pub(crate) fn record_dropped_rules(&self, node: &Node, table: &Arc<str>, report: &DroppedRulesReport) {
        let mut group_reports = lock(&self.groups);
        if report.rules.is_empty() {
            if let Some(tables) = group_reports.get_mut(&group_key(node)) {
                tables.remove(table);
            }
            return;
        }

        clear_if_full(&mut group_reports);
        let tables = group_reports.entry(group_key(node)).or_default();
        clear_if_full(tables);
        tables.insert(Arc::clone(table), report.clone());
    }
}

fn group_key(node: &Node) -> ProxyGroup {
    (Arc::clone(&node.cluster), Arc::clone(&node.version))
}

/// Bounds a map by clearing it. Forgetting is harmless: at worst, an Envoy is sent a bad resource and rejects it again.
fn clear_if_full<K, V>(map: &mut HashMap<K, V>) {
    if map.len() >= limits::MAX_NACK_HISTORY {
        map.clear();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
