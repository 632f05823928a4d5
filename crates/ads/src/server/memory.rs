//! What Envoys refused: who comes back is not sent it again, and who is new begins without it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::event::Node;
use super::session::Refused;
use crate::limits;
use crate::recovery::DroppedRulesReport;

/// What Envoys refused.
#[derive(Default)]
pub(crate) struct Memory {
    nodes: Mutex<HashMap<Arc<Node>, Refused>>,
    kindred: Mutex<HashMap<Kindred, HashMap<Arc<str>, DroppedRulesReport>>>,
}

/// Envoys that are likely to judge alike: `node.cluster` and version.
type Kindred = (Arc<str>, Arc<str>);

impl Memory {
    /// What a node refused on its last stream. Another version of Envoy may accept it. Who is new begins without the rules
    /// that others of its kind refused, and is asked about them when it serves.
    pub(crate) fn recall(&self, node: &Node) -> Refused {
        if let Some(refused) = lock(&self.nodes).remove(node) {
            return refused;
        }
        let known = lock(&self.kindred).get(&kindred(node)).cloned().unwrap_or_default();
        let tables = known.into_iter().map(|(table, dropped)| (table, (dropped.for_new_proxy)()));
        Refused { tables: tables.collect(), ..Refused::default() }
    }

    /// Keeps what a node refused.
    pub(crate) fn keep(&self, node: &Arc<Node>, refused: Refused) {
        if refused.quarantined.is_empty() && refused.tables.is_empty() {
            return;
        }
        let mut nodes = lock(&self.nodes);
        make_room(&mut nodes);
        nodes.insert(Arc::clone(node), refused);
    }

    /// Takes note of the rules of a table without which a node serves.
    pub(crate) fn share(&self, node: &Node, table: &Arc<str>, dropped: &DroppedRulesReport) {
        let mut known = lock(&self.kindred);
        if dropped.rules.is_empty() {
            if let Some(tables) = known.get_mut(&kindred(node)) {
                tables.remove(table);
            }
            return;
        }
        make_room(&mut known);
        let tables = known.entry(kindred(node)).or_default();
        make_room(tables);
        tables.insert(Arc::clone(table), dropped.clone());
    }
}

fn kindred(node: &Node) -> Kindred {
    (Arc::clone(&node.cluster), Arc::clone(&node.version))
}

/// At worst something is refused once more.
fn make_room<K, V>(map: &mut HashMap<K, V>) {
    if map.len() >= limits::REMEMBERED {
        map.clear();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
