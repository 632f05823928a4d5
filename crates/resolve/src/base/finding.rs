//! A *finding* is a problem or remark about one field of an object. It is shown in two ways: as a diagnostic (in logs and
//! by `check`), and as part of a condition in the object's status.
//!
//! Each finding has a [`Cause`], which is its kind of problem. The cause's `reason` is the reason for conditions, and is
//! empty if it affects no condition. Its `rule` describes the diagnostic: the code, summary and hint.

use std::borrow::Cow;
use std::sync::Arc;

use portcullis_api::intern::intern;
use portcullis_api::status::{Condition, ConditionReason, ConditionStatus, ConditionType};
use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Severity};

use crate::base::causes::Cause;

/// A problem or remark about one field of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) cause: &'static Cause,
    pub(crate) path: FieldPath,
    pub(crate) message: Arc<str>,
    /// Overrides the cause's hint with a more specific one.
    pub(crate) hint: Option<Cow<'static, str>>,
}

impl Finding {
    pub(crate) fn new(cause: &'static Cause, path: FieldPath, message: impl Into<Arc<str>>) -> Finding {
        Finding { cause, path, message: message.into(), hint: None }
    }

    /// A finding whose message is the cause's summary.
    pub(crate) fn from_cause(cause: &'static Cause, path: FieldPath) -> Finding {
        Finding::new(cause, path, cause.rule.summary)
    }

    pub(crate) fn is_error(&self) -> bool {
        self.cause.rule.severity == Severity::Error
    }

    /// The finding as a diagnostic about `object`.
    pub(crate) fn diagnostic(&self, object: &ObjectKey) -> Diagnostic {
        let diagnostic =
            Diagnostic::new(&self.cause.rule, self.path.clone(), &*self.message).about(object.clone());
        match &self.hint {
            Some(hint) => diagnostic.with_hint(&**hint),
            None => diagnostic,
        }
    }
}

/// Joins the distinct messages of findings into one line.
pub(crate) fn messages<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let mut seen: Vec<&str> = Vec::new();
    for finding in findings {
        if !seen.contains(&&*finding.message) {
            seen.push(&finding.message);
        }
    }
    seen.join("; ")
}

/// Builds the conditions of an object, or of a part of it, for one generation.
#[derive(Clone, Debug)]
pub(crate) struct Conditions {
    generation: i64,
    list: Vec<Condition>,
}

impl Conditions {
    pub(crate) fn for_generation(generation: i64) -> Conditions {
        Conditions { generation, list: Vec::with_capacity(2) } // a healthy route has two
    }

    /// Adds a condition. Types and reasons are our own constants, and a test checks that they are valid.
    pub(crate) fn add(
        &mut self,
        condition_type: &'static str,
        status: ConditionStatus,
        reason: &str,
        message: impl Into<Arc<str>>,
    ) {
        let (Ok(condition_type), Ok(reason)) =
            (ConditionType::new(intern(condition_type)), ConditionReason::new(intern(reason)))
        else {
            debug_assert!(false, "{condition_type} or {reason} is no valid name");
            return;
        };
        self.list.push(Condition {
            condition_type,
            status,
            observed_generation: Some(self.generation),
            last_transition_time: None,
            reason,
            message: intern(&message.into()),
        });
    }

    pub(crate) fn set_true(
        &mut self,
        condition_type: &'static str,
        reason: &str,
        message: impl Into<Arc<str>>,
    ) {
        self.add(condition_type, ConditionStatus::True, reason, message);
    }

    pub(crate) fn set_false(
        &mut self,
        condition_type: &'static str,
        reason: &str,
        message: impl Into<Arc<str>>,
    ) {
        self.add(condition_type, ConditionStatus::False, reason, message);
    }

    /// Adds a condition whose status is Unknown, with the reason `Pending`.
    pub(crate) fn set_pending(&mut self, condition_type: &'static str, message: impl Into<Arc<str>>) {
        self.add(condition_type, ConditionStatus::Unknown, "Pending", message);
    }

    /// Adds a condition that is True if there are no findings. Otherwise it is False, with the first finding's
    /// reason and all messages.
    pub(crate) fn set_true_unless<'a>(
        &mut self,
        condition_type: &'static str,
        reason: &str,
        message: &str,
        findings: impl IntoIterator<Item = &'a Finding> + Clone,
    ) {
        match findings.clone().into_iter().next() {
            Some(first) => self.set_false(condition_type, first.cause.reason, messages(findings)),
            None => self.set_true(condition_type, reason, message),
        }
    }

    pub(crate) fn finish(self) -> Vec<Condition> {
        self.list
    }
}

/// Condition types.
pub(crate) mod condition {
    pub(crate) const ACCEPTED: &str = "Accepted";
    pub(crate) const PROGRAMMED: &str = "Programmed";
    pub(crate) const RESOLVED_REFS: &str = "ResolvedRefs";
    pub(crate) const CONFLICTED: &str = "Conflicted";
    pub(crate) const OVERLAPPING_TLS: &str = "OverlappingTLSConfig";
    pub(crate) const PARTIALLY_INVALID: &str = "PartiallyInvalid";
    pub(crate) const ROUTE_RULES_OVERLAP: &str = "RouteRulesOverlap";
    pub(crate) const SUPPORTED_VERSION: &str = "SupportedVersion";
    pub(crate) const OVERRIDDEN: &str = "Overridden";
    pub(crate) const MERGED: &str = "Merged";
    pub(crate) const AGGREGATED: &str = "Aggregated";
    pub(crate) const DEFAULT_GATEWAY: &str = "DefaultGateway";
    pub(crate) const WARNING: &str = "Warning";
    pub(crate) const ADDRESSES_ASSIGNED: &str = "AddressesAssigned";
    /// Our own type, since the Gateway API has none for this.
    pub(crate) const POLICY_NOT_APPLIED: &str = "portcullis.dev/PolicyNotApplied";
    /// Our own type, for a route or listener that host ownership keeps from some of its hosts.
    pub(crate) const HOSTS_EXCLUDED: &str = "portcullis.dev/HostsExcluded";
    /// Our own type, for configuration that the proxy rejected.
    pub(crate) const REFUSED: &str = "portcullis.dev/Refused";
    /// Our own type, for errors of the load balancer in front of a fleet.
    pub(crate) const LOAD_BALANCER_ERROR: &str = "portcullis.dev/LoadBalancerError";
    /// Our own type, for a fleet whose objects are not what its settings say.
    pub(crate) const FLEET_NOT_UPDATED: &str = "portcullis.dev/FleetNotUpdated";
    /// Our own type. It is set to False for a fleet whose rollout has stalled.
    pub(crate) const FLEET_PROGRESSING: &str = "portcullis.dev/FleetProgressing";
    pub(crate) const INSECURE_FRONTEND: &str = "InsecureFrontendValidationMode";
}

/// The status message for an object that failed schema validation (*admission*): all its errors, each with its field path.
pub(crate) fn admission_message(diagnostics: &[Diagnostic]) -> String {
    let mut errors = Vec::new();
    for error in diagnostics.iter().filter(|diagnostic| diagnostic.is_error()) {
        if error.path.is_root() {
            errors.push(error.message.clone());
        } else {
            errors.push(format!("{}: {}", error.path, error.message));
        }
    }
    format!("the object is invalid: {}", errors.join("; "))
}
