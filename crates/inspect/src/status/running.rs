//! Renders the output of `portcullis status` inside a running process, which serves it on the admin address.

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

    /// The reads, writes and watches that are failing, and the changes that are waiting to be applied, rendered as
    /// diagnostics.
    fn io_failures_text(&self) -> String {
        let rules = [&IO_FAILING, &UNREADABLE, &NOT_WATCHED, &CHANGE_WAITS];
        let failures = self.admission().iter().filter(|diagnostic| rules.contains(&diagnostic.rule));
        diagnostics_text(&Vec::from_iter(failures.cloned()), Paint::PLAIN)
    }
}

/// The problems found in the request statistics of a running process, rendered as diagnostics. No status condition
/// shows these problems.
pub fn traffic_problems_text(admin: SocketAddr, paint: Paint) -> String {
    diagnostics_text(&traffic::diagnostics(admin), paint)
}
