//! Finds the faulty resources of a rejected response by bisection, when the NACK's message names no resource.
//!
//! The response's resources are split into two groups, and each group is sent again in a response of its own. If the
//! proxy rejects a group, the caller adds the group's names again, and they are split further.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::subscription::Nonce;

/// The resources that may have caused a NACK that names no resource. They are sent again in ever smaller groups;
/// sending one group is a "test".
#[derive(Default)]
pub(crate) struct NackCandidates {
    /// The groups, which are sent one at a time.
    groups: VecDeque<Vec<Arc<str>>>,
    /// The names in all groups.
    names: HashSet<Arc<str>>,
    /// The response that is testing a group.
    testing: Option<Nonce>,
    /// When the current test times out.
    deadline: Option<Instant>,
}

impl NackCandidates {
    /// Whether the bisection is over.
    pub(crate) fn is_finished(&self) -> bool {
        self.groups.is_empty() && self.testing.is_none()
    }

    /// Whether a resource is waiting to be tested. It must be kept out of ordinary responses, which it might make fail.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Adds names of which at least one is faulty. They are split into two groups, which are tested next.
    pub(crate) fn add(&mut self, mut names: Vec<Arc<str>>) {
        if names.is_empty() {
            return;
        }

        self.names.extend(names.iter().cloned());

        // The first half is pushed last, so that it ends up at the front.
        let second_half = names.split_off(names.len() / 2);
        for half in [second_half, names] {
            if !half.is_empty() {
                self.groups.push_front(half);
            }
        }
    }

    /// Starts the next test, and returns the group to send in response `nonce`. `None` while another test is running,
    /// or if no group is left.
    pub(crate) fn next_group(&mut self, nonce: Nonce) -> Option<Vec<Arc<str>>> {
        if self.testing.is_some() {
            return None;
        }
        let group = self.groups.pop_front()?;
        for name in &group {
            self.names.remove(name);
        }
        self.testing = Some(nonce);
        Some(group)
    }

    /// Records the ACK or NACK of a response, which ends the current test if that response carried it.
    pub(crate) fn record_reply(&mut self, nonce: Nonce) {
        if self.testing == Some(nonce) {
            self.end_bisection_test();
        }
    }

    /// Sets a deadline for the current test, unless it has one. If no test is running, clears the deadline.
    pub(crate) fn set_deadline(&mut self, deadline: Instant) {
        if self.testing.is_none() {
            self.deadline = None;
        } else if self.deadline.is_none() {
            self.deadline = Some(deadline);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Ends the current test.
    pub(crate) fn end_bisection_test(&mut self) {
        self.testing = None;
        self.deadline = None;
    }
}
