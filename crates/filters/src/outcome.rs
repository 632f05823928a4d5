//! What each filter decided about a request, and which policy configured that filter.
//!
//! These outcomes are recorded only while the request is *tapped*, which means that someone is watching live requests
//! to debug them. `SkippedFilters` is the exception: it is kept for every request.

use std::cell::Cell;
use std::rc::Rc;

use portcullis_model::{Filter, FilterKind, FilterKinds, Origin, Reason, Rule};

use crate::host::Host;

/// How a request left a filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The request continued.
    #[default]
    Passed,
    /// The request continued unchecked, because the filter's service failed.
    FailedOpen,
    /// The request continued only because the filter is in shadow mode, in which it reports denials without enforcing.
    ShadowDenied,
    /// The filter responded to the request, or made it fail.
    Ended,
}

impl Verdict {
    /// The verdict's stable name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Verdict::Passed => "passed",
            Verdict::FailedOpen => "failed_open",
            Verdict::ShadowDenied => "shadow_denied",
            Verdict::Ended => "ended",
        }
    }

    /// Reports this verdict for the running filter, in place of [`Verdict::Passed`].
    pub(crate) fn report(self, host: &mut impl Host) {
        if let Some(outcomes) = host.outcomes() {
            outcomes.reported = self;
        }
    }
}

/// The filters that a request has passed unchecked, because their services failed. The set is kept whether or not the
/// request is tapped. Clones share the set, because an external processor (ext_proc) may fail long after its filter's
/// request hooks have returned, and must still be able to add itself.
#[derive(Clone, Debug, Default)]
pub struct SkippedFilters(Rc<Cell<FilterKinds>>);

impl SkippedFilters {
    pub(crate) fn add(&self, kind: FilterKind) {
        self.0.set(self.0.get().with(kind));
    }

    /// The kinds of the filters that have been skipped so far.
    #[must_use]
    pub fn kinds(&self) -> FilterKinds {
        self.0.get()
    }
}

/// Reports that the running filter lets the request pass, because its service has failed.
pub(crate) fn fail_open(host: &mut impl Host, kind: FilterKind) {
    Verdict::FailedOpen.report(host);
    host.skipped_filters().add(kind);
}

/// One filter's decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterOutcome {
    /// The filter.
    pub kind: FilterKind,
    /// What the filter decided.
    pub verdict: Verdict,
    /// The policy that configured the filter. `None` for a filter of the route or the listener itself.
    pub policy: Option<Origin>,
}

/// The decisions about one request, in the order in which its filters ran.
#[derive(Debug, Default)]
pub struct FilterOutcomes {
    finished: Vec<FilterOutcome>,
    /// The verdict of the running filter, unless it ends the request.
    reported: Verdict,
}

impl FilterOutcomes {
    /// Adds the filter whose request hooks have just returned. `config` is `None` for a filter that is not one of a rule's,
    /// such as a listener's. `has_ended` says that the filter has ended the request.
    #[cold]
    pub(crate) fn push(&mut self, kind: FilterKind, config: Option<(&Rule, &Filter)>, has_ended: bool) {
        let reported = std::mem::take(&mut self.reported);
        let policy = config.and_then(|(rule, filter)| policy_of(rule, filter)).cloned();
        self.finished.push(FilterOutcome {
            kind,
            verdict: if has_ended { Verdict::Ended } else { reported },
            policy,
        });
    }

    /// The decisions about a request that has ended for `reason`.
    #[must_use]
    pub fn at_end(&self, reason: Reason) -> Vec<FilterOutcome> {
        let mut outcomes = self.finished.clone();
        if reason == Reason::ClientClosed {
            // The last filter was interrupted, and decided nothing.
            outcomes.pop_if(|last| last.verdict == Verdict::Ended);
        }

        // If no request hook has ended the request, a filter that it had passed may have done so later.
        if let Some(kind) = late_ending_filter(reason)
            && outcomes.last().is_some_and(|last| last.verdict != Verdict::Ended)
            && let Some(passed) = outcomes.iter().rfind(|outcome| outcome.kind == kind).cloned()
        {
            outcomes.push(FilterOutcome { verdict: Verdict::Ended, ..passed });
        }
        outcomes
    }
}

/// The kind of filter that ends requests with this reason, for the kinds that can also do so from their body and
/// response hooks. Those hooks record no outcome, so the reason is the only trace of which filter ended the request.
fn late_ending_filter(reason: Reason) -> Option<FilterKind> {
    match reason {
        Reason::LuaResponse | Reason::LuaFailed | Reason::LuaOverflow | Reason::LuaSuspended => {
            Some(FilterKind::Lua)
        }
        Reason::ExtProcResponse | Reason::ExtProcFailed | Reason::ExtProcTimeout => Some(FilterKind::ExtProc),
        Reason::PickerResponse | Reason::PickerFailed | Reason::PickerTimeout => {
            Some(FilterKind::EndpointPicker)
        }
        _ => None,
    }
}

/// The most specific of the rule's policies that sets a field of this filter.
fn policy_of<'r>(rule: &'r Rule, filter: &Filter) -> Option<&'r Origin> {
    let prefix = filter.policy_field()?;
    rule.options.as_ref()?.effective_policies().find_map(|effective| {
        let fields = effective.fields.iter().filter(|field| field.path.starts_with(prefix));
        effective.policies.iter().find(|policy| fields.clone().any(|field| field.origin == **policy))
    })
}
