//! `status` and `explain` without files: the running process renders them from its own configuration.

use std::io::{self, Read};
use std::net::SocketAddr;

use portcullis_controller_core::{FatalError, conditions};
use portcullis_files::rules::{IO_FAILING, NOT_WATCHED, UNREADABLE};
use serde_json::Value;

use crate::EffectivePolicies;
use crate::admin::{ADDRESS_HINT, AdminResponse};
use crate::explain::Query;
use crate::overview::Overview;
use crate::render::{
    Paint, diagnostics_text, status_table, statuses_json_with_policies, statuses_text_with_policies,
};

/// A view that the admin address serves. Its parameter `format` is `json`, or `text` or `table` for a JSON string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunningView {
    /// The statuses.
    Status,
    /// An explanation, for the parameters of the dashboard's form.
    Explain,
}

impl RunningView {
    /// Where [`Status`](Self::Status) is on the admin address.
    pub const STATUS_PATH: &str = "/ui/status.json";
    /// Where [`Explain`](Self::Explain) is.
    pub const EXPLAIN_PATH: &str = "/ui/explain.json";
    /// The `format` of [`Status`](Self::Status) that gives the reads, writes and watches that are being retried, as a JSON
    /// string. Earlier releases respond with the statuses, which are no string.
    pub const IO_FAILURES_FORMAT: &str = "io-failures";

    /// Asks the process with this admin address.
    ///
    /// # Errors
    /// If it cannot be reached, denies access to its dashboard, or is of a release without the view.
    pub fn fetch(self, admin: SocketAddr, parameters: &[(&str, &str)]) -> Result<Value, FatalError> {
        let path = if self == RunningView::Status { Self::STATUS_PATH } else { Self::EXPLAIN_PATH };
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
        let fetch = || -> io::Result<Value> {
            let (mut response, mut body) =
                (AdminResponse::get(admin, &format!("{path}?{query}"))?, Vec::new());
            response.read_to_end(&mut body)?;
            match response.status() {
                200 => Ok(serde_json::from_slice(&body)?),
                404 => Err(io::Error::other("it has no such view, so name its files too")),
                status => Err(io::Error::other(format!("it responds with status {status}"))),
            }
        };
        fetch().map_err(|error| FatalError::new(format!("cannot query {admin}: {error}")).hint(ADDRESS_HINT))
    }
}

impl Overview {
    /// The body of [`RunningView::Status`].
    pub fn status_view(&self, format: &str) -> Value {
        let resolved = self.resolved();
        let (items, policies) = (conditions::snapshot(resolved), || EffectivePolicies::of(&resolved.model));
        match format {
            "table" => status_table(&items, self, Paint::PLAIN).into(),
            "text" => statuses_text_with_policies(&items, &policies(), Paint::PLAIN).into(),
            RunningView::IO_FAILURES_FORMAT => self.io_failures_text().into(),
            _ => statuses_json_with_policies(&items, &policies()),
        }
    }

    fn io_failures_text(&self) -> String {
        let rules = [&IO_FAILING, &UNREADABLE, &NOT_WATCHED];
        let failures = self.admission().iter().filter(|found| rules.contains(&found.rule));
        diagnostics_text(&Vec::from_iter(failures.cloned()), Paint::PLAIN)
    }

    /// The body of [`RunningView::Explain`].
    pub fn explain_view(&self, query: &Query, format: &str) -> Value {
        let report = self.explain(query);
        if format == "text" {
            report.text(Paint::PLAIN).into()
        } else {
            serde_json::to_value(&report).unwrap_or_default()
        }
    }
}
