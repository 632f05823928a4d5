//! Shows how requests were affected by a change that a running process has already applied.
//!
//! The process keeps a history of the objects that each change touched, but not the configurations before and after.
//! This module rebuilds those two configurations, and compares them as `diff` does.

use std::sync::Arc;

use portcullis_controller_core::{ConfigurationChange, Snapshot};
use portcullis_resolve::Source;
use portcullis_store::Store;

use super::{Configuration, Diff};
use crate::Offline;
use crate::overview::Overview;

impl Diff {
    /// Compares the configurations before and after the change `number` of `history`,
    /// which has the newest change first.
    ///
    /// Both configurations are rebuilt from the snapshot of `overview`, and resolved.
    /// `None` if there is no such change.
    pub fn of_change(overview: &Overview, history: &[Arc<ConfigurationChange>], number: u64) -> Option<Diff> {
        let change = history.iter().find(|change| change.number == number)?;
        let snapshot = overview.snapshot();
        let mut store = snapshot.store.clone();
        // The snapshot may be older than the latest changes. So first replay the whole history, oldest first, to get
        // the current state. Then undo the changes that came after `number`, newest first.
        for change in history.iter().rev() {
            change.redo(&mut store);
        }
        for later in history.iter().take_while(|later| later.number > number) {
            later.undo(&mut store);
        }

        let new = configuration(snapshot, store.clone());
        change.undo(&mut store);
        Some(Diff::between(&configuration(snapshot, store), &new))
    }
}

/// Resolves a store as the running process would.
fn configuration(snapshot: &Snapshot, store: Store) -> Configuration {
    let offline = Offline::from_store(store, snapshot.engine.clone());
    if snapshot.engine.source == Source::Files {
        Configuration::from_files(offline)
    } else {
        Configuration::from_cluster_objects(offline)
    }
}
