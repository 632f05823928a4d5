//! Runs `explain` inside a running process, against the configuration that it serves. The dashboard and the admin
//! endpoint use this.

use serde_json::Value;

use super::{Query, Report};
use crate::overview::Overview;
use crate::render::Paint;
use crate::trace::Mesh;

impl Overview {
    /// What `portcullis explain` says about this configuration, with the port offset and the live states of endpoints.
    pub fn explain(&self, query: &Query) -> Report {
        let snapshot = self.snapshot();
        let explainer = self.explainer();
        let mesh = Mesh { store: &snapshot.store, sources: &snapshot.sources, model: explainer.model() };
        if let Some(report) = query.explain_call(mesh, self.live_endpoints()) {
            return report;
        }

        let query = query.with_proxy_offset(self.port_offset, explainer.model());
        let report = query.explain_with(explainer, self.live_endpoints());
        query.with_diagnostics(report, &snapshot.store, &snapshot.resolved)
    }

    /// The body of [`RunningView::Explain`](crate::RunningView::Explain).
    pub fn explain_view(&self, query: &Query, format: &str) -> Value {
        let report = self.explain(query);
        if format == "text" {
            report.text(Paint::PLAIN).into()
        } else {
            serde_json::to_value(&report).unwrap_or_default()
        }
    }
}
