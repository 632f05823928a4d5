//! What a running process responds to `status`.

use std::net::SocketAddr;

use portcullis_cluster::CHANGE_WAITS;
use portcullis_controller_core::conditions;
use portcullis_files::rules::{IO_FAILING, NOT_WATCHED, UNREADABLE};
use serde_json::Value;

use super::{StatusList, status_table};
use crate::overview::{Overview, traffic};
use crate::render::{Paint, diagnostics_text};
use crate::{EffectivePolicies, RunningView};

impl Overview {
    /// The body of [`RunningView::Status`].
    pub fn status_view(&self, format: &str) -> Value {
        let resolved = self.resolved();
        let items = conditions::snapshot(resolved);
        let policies = || EffectivePolicies::of(&resolved.model);
        match format {
            "table" => status_table(&items, self, Paint::PLAIN).into(),
            "text" => StatusList::new(&items).policies(&policies()).text(Paint::PLAIN).into(),
            RunningView::IO_FAILURES_FORMAT => self.io_failures_text().into(),
            RunningView::TRAFFIC_FORMAT => traffic::json(self.traffic_problems()),
            _ => StatusList::new(&items).policies(&policies()).json(),
        }
    }

    /// The reads, writes and watches that fail or wait, as diagnostics.
    fn io_failures_text(&self) -> String {
        let rules = [&IO_FAILING, &UNREADABLE, &NOT_WATCHED, &CHANGE_WAITS];
        let failures = self.admission().iter().filter(|diagnostic| rules.contains(&diagnostic.rule));
        diagnostics_text(&Vec::from_iter(failures.cloned()), Paint::PLAIN)
    }
}

/// The problems that the traffic of a running process shows, as `check` prints diagnostics. Conditions say nothing of them.
pub fn traffic_problems_text(admin: SocketAddr, paint: Paint) -> String {
    diagnostics_text(&traffic::diagnostics(admin), paint)
}
