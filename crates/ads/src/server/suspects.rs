//! Finding which resource of a refused response was at fault when nobody says: by halves.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::subscription::Nonce;

/// The resources of responses that were refused without a name.
#[derive(Default)]
pub(crate) struct Suspects {
    /// Each is sent alone, one after the other.
    groups: VecDeque<Vec<Arc<str>>>,
    /// Who is in them.
    names: HashSet<Arc<str>>,
    /// The response in which a group is on trial.
    trial: Option<Nonce>,
    /// When that ends without a verdict.
    until: Option<Instant>,
}

impl Suspects {
    /// Whether nobody is suspected any more.
    pub(crate) fn are_none(&self) -> bool {
        self.groups.is_empty() && self.trial.is_none()
    }

    /// Whether a name must not be sent with others.
    pub(crate) fn withhold(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Takes those one of whom is at fault.
    pub(crate) fn accuse(&mut self, mut names: Vec<Arc<str>>) {
        if names.is_empty() {
            return;
        }
        self.names.extend(names.iter().cloned());
        let rest = names.split_off(names.len() / 2);
        for half in [rest, names] {
            if !half.is_empty() {
                self.groups.push_front(half);
            }
        }
    }

    /// Who is sent in response `nonce`: nobody while others are on trial.
    pub(crate) fn next_group(&mut self, nonce: Nonce) -> Option<Vec<Arc<str>>> {
        if self.trial.is_some() {
            return None;
        }
        let group = self.groups.pop_front()?;
        for name in &group {
            self.names.remove(name);
        }
        self.trial = Some(nonce);
        Some(group)
    }

    /// Says that a response was answered.
    pub(crate) fn answered(&mut self, nonce: Nonce) {
        if self.trial == Some(nonce) {
            self.acquit();
        }
    }

    /// Sets an end to the trial, if there is one that has none.
    pub(crate) fn limit(&mut self, until: Instant) {
        self.until = self.trial.and(self.until.or(Some(until)));
    }

    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Ends the trial.
    pub(crate) fn acquit(&mut self) {
        (self.trial, self.until) = (None, None);
    }
}
