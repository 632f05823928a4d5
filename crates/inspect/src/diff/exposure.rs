//! Requests that a backend got only behind a protection, and now gets without it, on whatever host or path.
//!
//! A sample is exposed if the old configuration protected the path that its backend gets, and had no way as open to
//! that path. A site's open `/healthz` thus says nothing about its `/admin`.

mod old_access;
pub(super) mod repeated_slash;
mod service_names;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use portcullis_model::ProtectionComparer;

use super::renames::{Reference, is_equivalent};
use super::treatment::Treatment;
use super::{Both, Configuration};
use crate::backend_access::{PathMapping, is_wider};
use old_access::{OldAccess, OldOutcome};

/// Finds the backends that the new side exposes.
pub(super) struct Exposure<'c> {
    configurations: Both<&'c Configuration>,
    /// The ways by which the old side let requests reach each backend. Built at first use.
    old_access: OnceCell<OldAccess<'c>>,
    comparer: ProtectionComparer,
}

/// A request to examine after a sample, for the same host.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FurtherRequest {
    /// `None` to keep the sample's method.
    pub(super) method: Option<String>,
    pub(super) path: String,
}

/// A backend that a sample reaches, and the path that the backend gets. The path is `None` for a connection, which can
/// carry any path.
pub(super) type Arrival<'t> = (Reference<'t>, Option<&'t str>);

impl<'c> Exposure<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Exposure<'c> {
        Exposure { configurations, old_access: OnceCell::new(), comparer: ProtectionComparer::default() }
    }

    /// The names of the backends that a sample exposes, among its `new_arrivals`.
    pub(super) fn exposed(
        &mut self,
        treatments: &Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
    ) -> Vec<String> {
        let mut names = Vec::new();
        let is_opened = repeated_slash::is_opened(treatments);
        for &(backend, path) in new_arrivals {
            if is_opened || self.is_exposed(backend, path, &treatments.new) {
                names.push(backend.to_string());
            }
        }
        names
    }

    /// The requests by which the new rule of a sample would bring its backends a path that used to be protected. The rule's
    /// own samples need not have those paths.
    pub(super) fn further_requests(
        &self,
        treatments: &Both<Treatment<'_>>,
        new_arrivals: &[Arrival<'_>],
    ) -> BTreeSet<FurtherRequest> {
        let mut requests = BTreeSet::new();
        let Some(rule) = treatments.new.rule else { return requests };
        let Some((_, explanation)) = treatments.new.request else { return requests };

        for &(backend, backend_path) in new_arrivals {
            let mapping = PathMapping::between(&explanation.request.path, backend_path.unwrap_or_default());
            for protected in self.old_access().protected_requests(backend, self.configurations.new) {
                let Some(path) = mapping.client_path(&protected.path) else { continue };
                if rule.matches.iter().any(|matcher| matcher.path.matches(&path)) {
                    requests.insert(FurtherRequest { method: protected.method.clone(), path });
                }
            }
        }
        requests
    }

    fn old_access(&self) -> &OldAccess<'c> {
        self.old_access.get_or_init(|| OldAccess::new(self.configurations.old))
    }

    /// The sample's arrivals on the new side, without those that it already had on the old side.
    pub(super) fn new_arrivals<'t>(&self, treatments: &Both<Treatment<'t>>) -> Vec<Arrival<'t>> {
        let Both { old, mut new } = treatments.map(Treatment::arrivals);
        new.retain(|(backend, path)| {
            !old.iter().any(|(old_backend, old_path)| {
                let references = Both { old: *old_backend, new: *backend };
                old_path == path && is_equivalent(references, self.configurations)
            })
        });
        new
    }

    /// Whether the new treatment gives more clients access to this path of the backend than the old side did.
    fn is_exposed(&mut self, backend: Reference<'_>, path: Option<&str>, new: &Treatment<'_>) -> bool {
        let old_access = self.old_access.get_or_init(|| OldAccess::new(self.configurations.old));
        let request = new.request.map(|(query, _)| query).zip(path);

        let mut was_protected = false;
        for outcome in old_access.outcomes(backend, self.configurations.new, request) {
            match outcome {
                // The old side already had a way to this path that was as open.
                OldOutcome::Reached(old) if !is_wider(&mut self.comparer, &old, &new.protections) => {
                    return false;
                }
                OldOutcome::Reached(_) => was_protected = true,
                OldOutcome::Other(old) => {
                    was_protected |= is_wider(&mut self.comparer, &old, &new.protections);
                }
            }
        }
        // A path that no old rule led to is exposed if it is more open than every old way to the backend.
        let widest = old_access.widest(backend, self.configurations.new);
        was_protected || widest.is_some_and(|old| new.protections.access() < old)
    }
}
