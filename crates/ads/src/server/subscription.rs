//! What one Envoy wants of one type, what it was told, and what it said to that.

mod answers;
mod interest;
mod sending;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::suspects::Suspects;
use crate::limits;
use crate::recovery::{DroppedRulesReport, RuleIsolation};
use crate::resource::Resource;

pub(crate) use answers::Quarantined;

/// A response, by its number on the stream.
pub(crate) type Nonce = u64;

/// What there is under a name.
pub(crate) enum Found {
    /// This.
    Is(Arc<Resource>),
    /// Nothing.
    Absent,
    /// Nothing yet; the next round has it.
    Later,
}

/// Which changes are to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// What is new or different, and the answer to who asks for what does not exist.
    Additions,
    /// What is no more.
    Removals,
    /// Both, for a type whose removals are part of what makes room for its additions.
    Both,
}

/// The content of a response.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) resources: Vec<Arc<Resource>>,
    pub(crate) removed: Vec<Arc<str>>,
}

/// More names than one Envoy may subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("more than {} names of one type are subscribed to", limits::NAMES)]
pub(crate) struct TooManyNames;

/// What an Envoy was told under a name.
#[derive(Default)]
struct Told {
    /// The version that it has taken.
    has: Option<Arc<str>>,
    /// What it has taken, unless it brought that along from an earlier stream.
    good: Option<Arc<Resource>>,
    /// What it was sent and has not answered yet: a resource, or that there is none.
    sent: Option<(Nonce, Option<Arc<Resource>>)>,
}

impl Told {
    /// The version that it has, or will have if it takes what it was sent.
    fn latest(&self) -> Option<&Arc<str>> {
        match &self.sent {
            Some((_, resource)) => resource.as_ref().map(|resource| &resource.version),
            None => self.has.as_ref(),
        }
    }
}

/// One type on one stream.
#[derive(Default)]
pub(crate) struct Subscription {
    started: bool,
    wildcard: bool,
    /// Whether an answer is owed even if there is nothing to say: an Envoy that starts waits for it.
    owed: bool,
    names: HashSet<Arc<str>>,
    /// Names that are to be answered although nothing has changed: who subscribes again may have forgotten.
    asked: HashSet<Arc<str>>,
    told: HashMap<Arc<str>, Told>,
    /// Names that may have something to be said about.
    pending: BTreeSet<Arc<str>>,
    unanswered: BTreeMap<Nonce, Vec<Arc<str>>>,
    quarantined: Quarantined,
    suspects: Suspects,
    /// What the Envoy said of the rules of route tables.
    tables: Tables,
    /// Tables whose dropped rules are others than before.
    news: Vec<(Arc<str>, DroppedRulesReport)>,
}

/// Route tables by name.
pub(crate) type Tables = HashMap<Arc<str>, Box<dyn RuleIsolation>>;

impl Subscription {
    /// Whether the Envoy has subscribed to this type at all.
    pub(crate) fn started(&self) -> bool {
        self.started
    }

    /// Says that something may have changed under these names.
    pub(crate) fn touch(&mut self, names: impl IntoIterator<Item = Arc<str>>) {
        self.pending.extend(names);
    }

    /// Sends a resource once more, if the Envoy subscribes to it.
    pub(crate) fn repeat(&mut self, name: &str) {
        if let Some(name) = self.names.get(name) {
            self.asked.insert(Arc::clone(name));
            self.pending.insert(Arc::clone(name));
        }
    }

    /// What is quarantined, to give to the subscription of the Envoy's next stream.
    pub(crate) fn quarantined(&mut self) -> &mut Quarantined {
        &mut self.quarantined
    }

    /// What is known of rules, to give to that as well.
    pub(crate) fn tables(&mut self) -> &mut Tables {
        &mut self.tables
    }

    /// Tables whose dropped rules are others than when this was last asked.
    pub(crate) fn news(&mut self) -> Vec<(Arc<str>, DroppedRulesReport)> {
        std::mem::take(&mut self.news)
    }

    /// Whether the Envoy subscribes to this name and has been told what there is under it.
    pub(crate) fn is_answered(&self, name: &str) -> bool {
        (self.wildcard || self.names.contains(name)) && !self.pending.contains(name)
    }
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.resources.is_empty() && self.removed.is_empty()
    }
}
