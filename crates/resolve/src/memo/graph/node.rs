//! An input or a query, with its edges. There are four for a route, so a usual one allocates nothing for these.

use std::hash::{BuildHasher, Hash};
use std::sync::Arc;

use foldhash::fast::FixedState;
use smallvec::SmallVec;

use super::NodeId;
use super::readers::Readers;
use crate::memo::{Dam, Erased, Value};
use crate::view::Input;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The value is that of the present inputs.
    Clean,
    /// Something below may have changed.
    Suspect,
    /// Something that it read has changed.
    Dirty,
}

pub(super) enum Subject {
    Input(Input),
    Query(Asked),
}

/// A query, and what its last run came to.
pub(super) struct Asked {
    pub(super) query: Arc<dyn Erased>,
    pub(super) value: Option<Value>,
    /// If it revises, also some that it has forgotten since: their `readers` tell.
    pub(super) reads: SmallVec<[NodeId; 4]>,
}

pub(super) struct Node {
    pub(super) subject: Subject,
    pub(super) digest: Digest,
    pub(super) state: State,
    pub(super) pinned: bool,
    pub(super) revises: bool,
    /// Whether an input that it read has changed in this wave.
    pub(super) input_changed: bool,
    pub(super) readers: Readers,
}

impl Node {
    pub(super) fn new(subject: Subject, digest: Digest) -> Node {
        let (state, revises) = match &subject {
            Subject::Query(asked) => (State::Dirty, asked.query.revises()),
            Subject::Input(_) => (State::Clean, false),
        };
        Node { subject, digest, state, pinned: false, revises, input_changed: false, readers: Readers::NONE }
    }

    pub(super) fn asked(&self) -> Option<&Asked> {
        match &self.subject {
            Subject::Query(asked) => Some(asked),
            Subject::Input(_) => None,
        }
    }

    pub(super) fn asked_mut(&mut self) -> Option<&mut Asked> {
        match &mut self.subject {
            Subject::Query(asked) => Some(asked),
            Subject::Input(_) => None,
        }
    }

    pub(super) fn dam(&self) -> Option<Dam> {
        self.asked()?.query.as_dam()
    }
}

/// Half of the hash of a subject, which fits in a word with the flags of its node.
#[derive(Clone, Copy)]
pub(super) struct Digest(u32);

impl Digest {
    pub(super) fn of(subject: impl Hash) -> Digest {
        Digest((FixedState::default().hash_one(subject) >> 32) as u32)
    }

    /// A table looks at both ends of a hash.
    pub(super) fn hash(self) -> u64 {
        u64::from(self.0) << 32 | u64::from(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word more is 2 MB among 40,000 routes.
    #[test]
    fn a_node_takes_ten_words() {
        assert!(size_of::<Option<Node>>() <= 80, "{}", size_of::<Option<Node>>());
    }
}
