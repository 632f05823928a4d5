//! Compares a source's complete set of reports with its previous set, and computes the changes that the store needs.
//!
//! A report is a fact that the store holds besides objects, such as the result of binding a port. The store takes single additions and
//! retractions, but a source of reports finds it easier to recompute its whole set each time.

use std::collections::BTreeMap;

use portcullis_store::{Change, Report, ReportKey};

/// The current reports of one source.
#[derive(Debug, Default)]
pub(crate) struct ActiveReports {
    reports: BTreeMap<ReportKey, Report>,
}

impl ActiveReports {
    /// The report with this key.
    pub(crate) fn get(&self, key: &ReportKey) -> Option<&Report> {
        self.reports.get(key)
    }

    /// Replaces all reports. Returns the differences as store changes.
    pub(crate) fn replace(&mut self, reports: impl IntoIterator<Item = Report>) -> Vec<Change> {
        let reports: BTreeMap<ReportKey, Report> =
            reports.into_iter().map(|report| (report.key(), report)).collect();

        let mut changes = Vec::new();
        for key in self.reports.keys() {
            if !reports.contains_key(key) {
                changes.push(Change::Retract(key.clone()));
            }
        }
        for (key, report) in &reports {
            if self.reports.get(key) != Some(report) {
                changes.push(Change::Report(report.clone()));
            }
        }

        self.reports = reports;
        changes
    }
}
