//! The part of an overview that depends only on the configuration.
//!
//! It is costly to compute, while overviews are requested often. So it is cached until the configuration changes, or
//! until the passing of time changes a certificate's health.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use portcullis_api::Diagnostic;
use portcullis_controller_core::Snapshot;
use portcullis_model::{Listener, ListenerId, Origin};
use portcullis_resolve::Source;

use super::aborts::{self, AbortPurpose};
use super::backends::{self, BackendUses};
use super::hosts::HostIndex;
use super::services::{self, NeededServices};
use super::{
    BackendId, CertificateSummary, GatewaySummary, PolicyUse, Problem, RouteSummary, certificates, gateways,
    problems, routes,
};
use crate::acknowledged::{self, Acknowledged};
use crate::trace::Explainer;
use crate::{EffectivePolicies, lint, offline};

/// The listeners that are served, each once, however many addresses it has.
pub(super) type ServedListeners<'m> = BTreeMap<&'m ListenerId, &'m Arc<Listener>>;

/// A warning that the user has accepted with an annotation on its object, and that is therefore not listed as a
/// problem.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AcknowledgedWarning {
    /// The problem that the warning would otherwise be.
    pub warning: Problem,
    /// The reason in the object's annotation.
    pub reason: String,
}

impl AcknowledgedWarning {
    fn new(acknowledged: &Acknowledged) -> AcknowledgedWarning {
        AcknowledgedWarning {
            warning: Problem::from_diagnostic(&acknowledged.warning),
            reason: acknowledged.reason.clone(),
        }
    }
}

/// Everything in an overview that follows from one snapshot of the configuration.
pub(super) struct Configuration {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) gateways: Arc<[GatewaySummary]>,
    pub(super) routes: Arc<[RouteSummary]>,
    pub(super) policies: Vec<PolicyUse>,
    pub(super) backend_uses: BackendUses,
    /// For each InferencePool, the endpoint picker without which its requests fail.
    pub(super) required_pickers: HashMap<BackendId, BackendId>,
    pub(super) needed_services: NeededServices,
    pub(super) aborting_routes: HashMap<Origin, AbortPurpose>,
    pub(super) certificates: Vec<CertificateSummary>,
    /// The period in which no certificate's health changes, in seconds since the Unix epoch.
    stable_period: Range<i64>,
    /// The problems that `check` reports (of its lints, only those in the function `diagnostics`), plus those that only a
    /// running process finds, such as a port that cannot be bound.
    pub(super) problems: Vec<Problem>,
    pub(super) acknowledged: Vec<AcknowledgedWarning>,
    pub(super) explainer: Explainer,
    /// Made on first use, since only the dashboard's first page needs it.
    pub(super) hosts: OnceLock<HostIndex>,
}

impl Configuration {
    pub(super) fn new(snapshot: Arc<Snapshot>, now: Timestamp) -> Configuration {
        let model = &snapshot.resolved.model;
        let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
        let listeners: ServedListeners<'_> =
            ports.flat_map(|port| &port.listeners).map(|listener| (&listener.id, listener)).collect();

        let mut diagnostics = diagnostics(&snapshot, now);
        let acknowledged = acknowledged::take(&mut diagnostics, &snapshot.store, &snapshot.resolved);
        let mut problems = problems::from_diagnostics(&diagnostics);
        if snapshot.engine.source == Source::Files {
            problems::mark_missing_classes(&mut problems);
        }

        let policies = EffectivePolicies::of(model);
        Configuration {
            gateways: gateways::summaries(&snapshot, &listeners, &policies, now).into(),
            routes: routes::summaries(&snapshot, &listeners, &policies).into(),
            policies: super::policies::summaries(&snapshot, &policies),
            backend_uses: backends::uses(&listeners),
            required_pickers: backends::required_pickers(&listeners),
            needed_services: services::needed(&listeners),
            aborting_routes: aborts::by_route(&listeners),
            certificates: certificates::summaries(&listeners, now),
            stable_period: certificates::stable_period(&listeners, now),
            problems,
            acknowledged: acknowledged.iter().map(AcknowledgedWarning::new).collect(),
            explainer: Explainer::new(model).for_engine(&snapshot.engine),
            hosts: OnceLock::new(),
            snapshot,
        }
    }

    /// Whether [`Self::new`] would give the same result for this snapshot and time, so that this one can be kept.
    pub(super) fn is_current(&self, snapshot: &Arc<Snapshot>, now: Timestamp) -> bool {
        Arc::ptr_eq(&self.snapshot, snapshot) && self.stable_period.contains(&now.as_second())
    }
}

/// The diagnostics of loading and resolution, and the warnings of the lints that matter to a running gateway.
fn diagnostics(snapshot: &Snapshot, now: Timestamp) -> Vec<Diagnostic> {
    let Snapshot { store, sources, admission, resolved, engine, .. } = snapshot;
    let model = &resolved.model;
    let mut diagnostics = offline::diagnostics(store, sources, admission, resolved, engine);

    let distinct_ports = lint::distinct_ports(model);
    let mut warnings = lint::lint_ports(&distinct_ports, store, now.as_second(), &mut diagnostics);
    warnings.extend(lint::lint_host_certificates(&distinct_ports, store, resolved));
    warnings.extend(lint::lint_tenants(&distinct_ports, model, store));
    warnings.extend(lint::path_aliases::lint(model, &engine.source));
    diagnostics.extend(warnings.into_iter().map(|warning| sources.with_position(warning)));

    // A cluster may have Gateways of other controllers, which are no problem of this one.
    if engine.source != Source::Files {
        offline::remove_findings_of_other_controllers(store, &mut diagnostics);
    }
    diagnostics
}
