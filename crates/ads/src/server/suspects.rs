//! Bisects a response whose NACK names no resource.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::subscription::Nonce;

/// The resources of such responses.
#[derive(Default)]
pub(crate) struct Suspects {
    /// The groups, which are sent one at a time.
    groups: VecDeque<Vec<Arc<str>>>,
    /// The names in all groups.
    names: HashSet<Arc<str>>,
    /// The response that is testing a group.
    trial: Option<Nonce>,
    /// When that test times out.
    until: Option<Instant>,
}

impl Suspects {
    /// Whether the bisection is over.
    pub(crate) fn are_none(&self) -> bool {
        self.groups.is_empty() && self.trial.is_none()
    }

    /// Whether a name must be kept out of ordinary responses.
    pub(crate) fn withhold(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Adds names of which at least one is faulty, as two groups.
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

    /// The group to test in response `nonce`. `None` while another test is running.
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

    /// Records the reply to a response.
    pub(crate) fn answered(&mut self, nonce: Nonce) {
        if self.trial == Some(nonce) {
            self.acquit();
        }
    }

    /// Sets a deadline for the current test, unless it has one.
    pub(crate) fn limit(&mut self, until: Instant) {
        self.until = self.trial.and(self.until.or(Some(until)));
    }

    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Ends the current test.
    pub(crate) fn acquit(&mut self) {
        (self.trial, self.until) = (None, None);
    }
}
