//! The `diff` command, which reports how requests are treated differently by an old and a new configuration.
//!
//! A textual diff of manifests does not show that, for example, a new route takes requests away from a protected route.
//! So this module does not compare manifests. It makes up requests, called *samples*, traces each through both
//! configurations (as `explain` does), and reports the differences. Wherever an old rule and a new rule can both match
//! some request, a sample is made for that pair of rules, unless both rules are unchanged.
//!
//! Terms:
//! - A *side* is the old or the new configuration.
//! - An *entry* is a port of a Gateway or Service, paired across both sides.
//! - A *treatment* is what one side does with a sample.
//! - A *protection* is a setting that guards a backend, such as authentication or an IP restriction.
//!
//! Read in this order:
//! 1. `input` loads the two sides, and `entries` pairs their ports.
//! 2. `changes` traces the samples, each of which gives a `treatment` on each side.
//! 3. `verdict` judges two treatments, using `weakening`, `outages` and `exposure`.
//! 4. `settings` compares the settings of two treatments, using `values` and `renames`.
//! 5. `undecided` lists the rules that are too costly to sample.
//! 6. `groups`, `output`, `requests` and `history` present the result.
//!
//! Some changes cannot be shown by a sample of the real routes. `absent_targets` compares the policies whose target is
//! not in the manifests. `not_compared` lists the files and objects whose effect is unknown, and `acceptance` lets a
//! repository name those of them that should not fail the command. `load_errors` finds the errors that only one side has.

mod absent_targets;
mod acceptance;
mod acknowledgements;
mod changes;
mod entries;
mod exposure;
mod files;
mod git;
mod groups;
mod history;
mod host_owners;
mod input;
mod load_errors;
mod losses;
mod not_compared;
mod outages;
mod output;
mod ports;
mod renames;
mod requests;
mod restrictions;
mod settings;
#[cfg(test)]
mod tests;
mod treatment;
mod undecided;
mod values;
mod verdict;
mod weakening;

use portcullis_api::Diagnostic;
use portcullis_controller_core::FatalError;
use portcullis_model::Origin;
use serde::Serialize;

use crate::samples::{Both, Matches, Side};
pub use acceptance::Acceptance;
use acknowledgements::NewAcknowledgement;
use changes::Collector;
pub use groups::Group;
pub use input::{Configuration, Input, ReadOptions};
use load_errors::{ExistingError, LoadErrors};
use not_compared::{Accepted, NotCompared};
use outages::Outage;
pub(crate) use requests::ChangedRequest;

/// The changes from one configuration to another. It serializes to the output of `diff -o json`, whose keys are a stable
/// interface.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Diff {
    /// The changes, in the order of their groups.
    changes: Vec<Change>,
    /// The rules for which not every request could be examined.
    may_change: Vec<UndecidedRule>,
    /// The files and objects that differ, but whose effect on requests is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_compared: Vec<NotCompared>,
    /// The warnings that the new side silences with an annotation, and the old side did not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    new_acknowledgements: Vec<NewAcknowledgement>,
    /// The differences that would be in `not_compared`, but that the user has declared harmless.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accepted: Vec<Accepted>,
    /// The errors in loading the manifests that the change did not introduce.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    existing_errors: Vec<ExistingError>,
    /// The errors in loading the manifests that only one side has.
    #[serde(skip)]
    own_errors: Both<Vec<Diagnostic>>,
}

/// A changed rule for which not every request could be examined.
#[derive(Debug, Serialize)]
struct UndecidedRule {
    #[serde(flatten)]
    source: Source,
    /// Whether the rule has a protection, or may take requests from a rule that has one.
    #[serde(rename = "protected")]
    is_protected: bool,
}

/// The requests that change in the same way.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    /// The group (a heading of the output) under which the change is listed. If the change belongs to several groups,
    /// this is the most serious of them.
    group: Group,
    #[serde(flatten)]
    difference: Difference,
    requests: Vec<Requests>,
}

/// How the treatment of a request differs between the two sides.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
struct Difference {
    kind: ChangeKind,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lost_protections: Vec<&'static str>,
    /// The kinds of protection that stay, but let more requests pass.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    weakened_protections: Vec<&'static str>,
    /// The kinds of protection whose settings differ in any other way.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed_protections: Vec<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outage: Option<Outage>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exposed_backends: Vec<String>,
    /// The facts about the request that are true on the old side only.
    old: Vec<Statement>,
    /// The facts about the request that are true on the new side only.
    new: Vec<Statement>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum ChangeKind {
    LostProtection,
    Removed,
    Changed,
    Added,
}

/// One fact about the treatment of a request, in words.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Statement {
    aspect: &'static str,
    value: String,
}

/// A set of requests that all match one rule on the old side, and all match one rule on the new side.
#[derive(Debug, Serialize)]
struct Requests {
    /// Describes the requests in words.
    scope: String,
    sample: Sample,
    /// Where to look for the cause: the two rules, and the policies and certificates that differ.
    sources: Vec<Source>,
    /// The route that gets the requests on each side.
    #[serde(skip)]
    routes: Both<Option<Origin>>,
}

/// A request, as `explain` takes it.
#[derive(Clone, Debug, Serialize)]
struct Sample {
    /// Absent for a connection or datagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    url: String,
    /// Each as `NAME: VALUE`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<String>,
    /// The Gateway that gets the request. Only set if several Gateways have the port.
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<String>,
    /// The namespace of the pod, for a call to a Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
}

/// An object, or a rule of one, and where it is defined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Source {
    side: Side,
    object: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<usize>,
    /// `FILE:LINE:COLUMN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    position: Option<String>,
}

impl Diff {
    /// Compares two configurations by tracing samples. Apart from one pass over all rules, the time taken depends on
    /// the rules that differ.
    pub fn between(old: &Configuration, new: &Configuration) -> Diff {
        let configurations = Both { old, new };
        let mut collector = Collector::new(configurations);
        let mut changed_services = renames::changed_services(configurations);
        let dns_challenges = configurations.map_with_side(|_, configuration| configuration.dns_challenges());

        for entry in entries::paired(configurations) {
            changed_services.extend(restrictions::backends_of_changed_routes(&entry, configurations));
            let matches = Matches::new(&entry.models, &changed_services);

            // Differences that concern a whole port, or whole hosts, are found without tracing a sample.
            if let Some(difference) = ports::difference(&entry, configurations, &dns_challenges) {
                collector.add_for_port(&entry, &matches, difference);
            }
            for (hosts, difference) in host_owners::differences(&entry, configurations) {
                collector.add_for_hosts(&entry, &matches, &hosts, difference);
            }
            for (hosts, difference) in restrictions::listener_differences(&entry, configurations) {
                collector.add_for_hosts(&entry, &matches, &hosts, difference);
            }
            if matches.has_changes() {
                collector.examine(&entry, &matches);
            }
        }
        collector.finish()
    }

    /// Like [`between`](Self::between), but also reports the files and objects that differ in ways that no sample
    /// shows.
    ///
    /// # Errors
    /// If no placeholder certificate can be generated.
    pub fn of_inputs(old: &Configuration, new: &Configuration) -> Result<Diff, FatalError> {
        Diff::accepting(old, new, &Acceptance::default())
    }

    /// Like [`of_inputs`](Self::of_inputs), but also accepts the differences in `also_accepted` as harmless. That list
    /// applies in addition to the one in the old side's `.portcullis-diff.yaml`, which `of_inputs` reads too.
    ///
    /// # Errors
    /// If no placeholder certificate can be generated.
    #[doc(hidden)]
    pub fn accepting(
        old: &Configuration,
        new: &Configuration,
        also_accepted: &Acceptance,
    ) -> Result<Diff, FatalError> {
        let configurations = Both { old, new };
        let mut diff = Diff::between(old, new);
        diff.changes.extend(absent_targets::changes(configurations)?);
        diff.changes.sort_by_key(|change| change.group);
        diff.new_acknowledgements = acknowledgements::find(configurations);

        let findings = not_compared::find(configurations, also_accepted);
        diff.not_compared = findings.not_compared;
        diff.accepted = findings.accepted;

        let errors = LoadErrors::new(configurations);
        diff.existing_errors = errors.existing;
        diff.existing_errors.extend(findings.list_error);
        diff.own_errors = errors.own;
        Ok(diff)
    }

    /// The errors in loading the old side that the new side does not have.
    #[doc(hidden)]
    pub fn old_errors(&self) -> &[Diagnostic] {
        &self.own_errors.old
    }

    /// The errors in loading the new side that the old side does not have.
    #[doc(hidden)]
    pub fn new_errors(&self) -> &[Diagnostic] {
        &self.own_errors.new
    }

    /// Whether a file or object differs whose effect on requests is unknown.
    pub fn has_uncompared_input(&self) -> bool {
        !self.not_compared.is_empty()
    }

    /// Whether an object acknowledges a warning that it did not acknowledge before.
    pub fn has_new_acknowledgement(&self) -> bool {
        !self.new_acknowledgements.is_empty()
    }

    /// Whether a request no longer has to pass a kind of protection, or only a clearly weaker form of it. Also true if
    /// such a loss could not be ruled out.
    pub fn loses_protection(&self) -> bool {
        self.has(Group::LostProtection) || self.may_change.iter().any(|rule| rule.is_protected)
    }

    /// Whether a change belongs to this group, even if it is listed under a more serious one.
    pub fn has(&self, group: Group) -> bool {
        self.changes.iter().any(|change| change.difference.is_in(group))
    }

    /// Whether there are changed rules for which not every request could be examined.
    pub fn is_incomplete(&self) -> bool {
        !self.may_change.is_empty()
    }

    /// Whether no request changes, and nothing was left unexamined that could change a request.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.may_change.is_empty() && self.not_compared.is_empty()
    }
}
