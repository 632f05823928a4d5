//! Connects the dashboard to the running process.

use std::sync::Arc;

use portcullis_controller::{PageRenderer, ProcessReader};
use portcullis_dashboard::Dashboard;
use portcullis_inspect::overview::Observer;

/// Returns the function that renders the pages below `/ui/`, for `run` and `controller`.
pub(crate) fn pages(process: ProcessReader) -> Arc<PageRenderer> {
    let dashboard = Dashboard::new(Observer::new(process));
    Arc::new(move |path, query| dashboard.respond(path, query))
}
