//! Finds the backends that a change *exposes*: requests that used to reach a backend only through a protection (such as
//! authentication) now reach it without that protection.
//!
//! `diff` traces made-up requests (*samples*) through the old and the new configuration (the two *sides*). Comparing
//! the same URL on both sides is not enough, because a new route may lead to the same backend under another host or
//! path. So this module looks at the path that the backend receives. That path is exposed if the old side protected it,
//! and had no equally open way to it. The check is per path: an open `/healthz` does not make it harmless to open
//! `/admin`.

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

/// An extra request to trace after a sample, with the same host. See `Exposure::further_requests`.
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

        // If a repeated slash now gets past a rule that blocked the path, every backend that it reaches is exposed.
        let bypasses_block = repeated_slash::bypasses_block(treatments);
        for &(backend, path) in new_arrivals {
            if bypasses_block || self.is_exposed(backend, path, &treatments.new) {
                names.push(backend.to_string());
            }
        }
        names
    }

    /// Extra requests that test whether the sample's new rule leads to a path that used to be protected.
    ///
    /// The samples of a new rule for `/` may never ask for `/admin`. So for each protected path of the rule's backends,
    /// this works out what a client would have to request, and keeps the requests whose path the rule matches.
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
            let existed_before = old.iter().any(|(old_backend, old_path)| {
                let references = Both { old: *old_backend, new: *backend };
                old_path == path && is_equivalent(references, self.configurations)
            });
            !existed_before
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
                // The old side already had an equally open way to this path, so nothing is newly exposed.
                OldOutcome::Reached(old) if !is_wider(&mut self.comparer, &old, &new.protections) => {
                    return false;
                }

                // The old way led to this path too, but let fewer clients through.
                OldOutcome::Reached(_) => was_protected = true,
                // The old way denied the request, or was a protected rule that this connection bypasses.
                OldOutcome::DeniedOrBypassed(old) => {
                    was_protected |= is_wider(&mut self.comparer, &old, &new.protections);
                }
            }
        }
        // Even if no old rule led to this path, it is exposed if the new way is more open than every old way to the
        // backend. A lower `access()` is more open, and `widest_access` is the lowest among the old ways.
        let widest_access = old_access.widest_access(backend, self.configurations.new);
        was_protected || widest_access.is_some_and(|old| new.protections.access() < old)
    }
}
