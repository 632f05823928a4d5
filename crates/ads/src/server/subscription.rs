//! One proxy's subscription to one type: what it wants, what it was sent, and how it replied.
//!
//! A name that may need an update is *pending* until the stream's session builds the next response. The name is then
//! *unacknowledged* until the proxy replies. A version that the proxy rejects is *quarantined*: a fallback, such as the
//! last accepted version, is served in its place. It is sent again only to retry an error that may be temporary.
//!
//! A rejected route table is not quarantined at once. The server first searches for the routing rules that are at
//! fault, and *drops* only those from the table.

mod acks;
mod sending;
mod subscribe;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use super::nack_candidates::NackCandidates;
use crate::limits;
use crate::recovery::{DroppedRulesReport, RuleIsolation};
use crate::resource::Resource;

pub(crate) use acks::Quarantined;

/// The sequence number of a response on its stream.
pub(crate) type Nonce = u64;

/// The result of looking up a name.
pub(crate) enum Lookup {
    /// The resource.
    Found(Arc<Resource>),
    /// The resource does not exist.
    Absent,
    /// The resource is not in the snapshot that is being sent (the current *round*), but is in a newer snapshot.
    NextRound,
}

/// Which changes are to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    /// New and changed resources, and replies to subscriptions for names that do not exist.
    Additions,
    /// Removed resources.
    Removals,
    /// Both in one response, because an addition may need what a removal frees, such as a listener's address.
    AdditionsAndRemovals,
}

/// The content of a response.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) resources: Vec<Arc<Resource>>,
    pub(crate) removed: Vec<Arc<str>>,
}

/// A proxy subscribed to more names than allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("subscribed to more than {} names of one type", limits::MAX_NAMES)]
pub(crate) struct TooManyNames;

/// What a proxy was sent for one name.
#[derive(Default)]
struct SentVersion {
    /// The version that the proxy has accepted.
    accepted_version: Option<Arc<str>>,
    /// The accepted resource, unless it was accepted on an earlier stream.
    last_good: Option<Arc<Resource>>,
    /// The last update that was sent, until the proxy replies to it.
    in_flight: Option<InFlight>,
}

/// An update of one name that awaits its ACK or NACK.
struct InFlight {
    /// The response that carries the update.
    nonce: Nonce,
    update: SentUpdate,
}

/// What a response says about one name.
enum SentUpdate {
    Resource(Arc<Resource>),
    Removal,
}

impl SentVersion {
    /// The version that the proxy will have if it accepts what is in flight. `None` if it will not have the resource.
    fn latest(&self) -> Option<&Arc<str>> {
        let Some(in_flight) = &self.in_flight else { return self.accepted_version.as_ref() };
        match &in_flight.update {
            SentUpdate::Resource(resource) => Some(&resource.version),
            SentUpdate::Removal => None,
        }
    }
}

/// The state of one resource type on one stream.
#[derive(Default)]
pub(crate) struct Subscription {
    /// Whether the proxy has sent a request for this type.
    started: bool,
    /// Whether the proxy subscribes to every resource of the type.
    wildcard: bool,
    /// Whether a response is due even if it is empty, because a starting proxy waits for it.
    response_due: bool,
    /// The names that the proxy subscribes to explicitly.
    names: HashSet<Arc<str>>,
    /// Names to send even if unchanged, because a proxy that subscribes again may have discarded them.
    resend: HashSet<Arc<str>>,
    /// What the proxy has or was sent, by name.
    sent_versions: HashMap<Arc<str>, SentVersion>,
    /// Names that may need an update.
    pending: BTreeSet<Arc<str>>,
    /// The names in each response that has no reply yet.
    unacked: BTreeMap<Nonce, Vec<Arc<str>>>,
    quarantined: Quarantined,
    /// The names that are resent in ever smaller groups, to find the cause of a NACK that named no resource.
    candidates: NackCandidates,
    /// The search for rejected rules in each route table.
    tables: Tables,
    /// When to retry the rules that were dropped for a temporary reason.
    rule_retry: Option<Instant>,
    /// The route tables whose dropped rules have changed, by name, until the session takes and reports them.
    reports: Vec<(Arc<str>, DroppedRulesReport)>,
}

/// The search for rejected rules in each route table, by the table's name.
pub(crate) type Tables = HashMap<Arc<str>, Box<dyn RuleIsolation>>;

impl Subscription {
    /// Whether the proxy has subscribed to this type at all.
    pub(crate) fn started(&self) -> bool {
        self.started
    }

    /// Whether the proxy has accepted some version of this resource, on this stream or on an earlier one.
    pub(crate) fn has_accepted(&self, name: &str) -> bool {
        self.sent_versions.get(name).is_some_and(|sent| sent.accepted_version.is_some())
    }

    /// Marks names as possibly changed.
    pub(crate) fn mark_changed(&mut self, names: impl IntoIterator<Item = Arc<str>>) {
        self.pending.extend(names);
    }

    /// Makes the next response carry a resource even if it is unchanged, provided that the proxy subscribes to it or
    /// may be about to.
    pub(crate) fn force_resend(&mut self, name: &str) {
        if let Some(name) = self.names.get(name) {
            self.resend.insert(Arc::clone(name));
            self.pending.insert(Arc::clone(name));
        } else if !self.started {
            // A reconnecting proxy renews its subscriptions one type at a time, and has not reached this type yet. It may
            // then report that it has this version, so remember that the resource must be sent all the same.
            self.resend.insert(name.into());
        }
    }

    /// The quarantined resources, which carry over to the next stream.
    pub(crate) fn quarantined_mut(&mut self) -> &mut Quarantined {
        &mut self.quarantined
    }

    /// The search for rejected rules in each route table, which carries over to the next stream.
    pub(crate) fn tables_mut(&mut self) -> &mut Tables {
        &mut self.tables
    }

    /// Takes the tables whose dropped rules have changed.
    pub(crate) fn take_reports(&mut self) -> Vec<(Arc<str>, DroppedRulesReport)> {
        std::mem::take(&mut self.reports)
    }

    /// Whether the proxy subscribes to this name and has been sent its current state.
    pub(crate) fn is_up_to_date(&self, name: &str) -> bool {
        (self.wildcard || self.names.contains(name)) && !self.pending.contains(name)
    }
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.resources.is_empty() && self.removed.is_empty()
    }
}
