//! [`Batch`]: the cluster's changes since the previous batch. The watcher sends batches to the control loop, which applies
//! them to the store, its in-memory copy of the configuration.

use crate::PackedJson;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::Change;
use serde_json::Value;
use std::fmt;
use std::sync::Arc;

/// The cluster's changes since the previous batch, to be applied atomically.
#[derive(Debug, Default)]
pub struct Batch {
    /// Changes for the store, in order.
    pub changes: Vec<Change>,
    /// The live state of objects whose status we write, in order.
    pub seen: Vec<Observation>,
    /// Read errors that began or ended.
    pub problems: Vec<ReadProblem>,
    /// Whether the initial sync is complete: every kind that the API server serves was listed, and every referenced object was
    /// read. The batches so far then form a complete configuration. Once true, it stays true.
    pub synced: bool,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.seen.is_empty() && self.problems.is_empty()
    }
}

/// The live state of an object whose status we write.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// The object.
    pub key: ObjectKey,
    /// The object's live state, or `None` if it was deleted.
    pub held: Option<ObservedObject>,
}

/// The parts of a live object that the status writer needs.
#[derive(Clone, Debug, PartialEq)]
pub struct ObservedObject {
    /// The API version that the object was read in, such as `v1`. Its status is written in the same version.
    pub version: &'static str,
    /// Distinguishes the object from an earlier one with the same name.
    pub uid: Arc<str>,
    /// Sent with a write as its precondition, so that the write fails if the object has changed since we saw it.
    pub resource_version: Arc<str>,
    /// The object's `metadata.generation`.
    pub generation: i64,
    /// The object's status as stored, including other controllers' parts.
    pub status: Option<PackedJson>,
}

impl ObservedObject {
    /// The object's status, or null if it has none.
    pub(crate) fn status(&self) -> Value {
        self.status.as_ref().map_or_default(PackedJson::value)
    }
}

/// The start or end of an error in reading the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadProblem {
    /// What cannot be read.
    pub subject: ProblemSubject,
    /// The cause, in one line. `None` once the error has cleared.
    pub message: Option<String>,
}

/// What cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProblemSubject {
    /// API discovery: the kinds and versions that the API server serves.
    Discovery,
    /// The objects of a kind.
    Kind(Kind),
    /// A single referenced object.
    Object(ObjectKey),
    /// The objects of a kind in one namespace. This is used when the controller watches only some namespaces.
    InNamespace(Kind, Arc<str>),
}

impl fmt::Display for ProblemSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Discovery => f.write_str("API discovery"),
            Self::Kind(kind) => kind.fmt(f),
            Self::Object(object) => object.fmt(f),
            Self::InNamespace(kind, namespace) => write!(f, "{kind} in {namespace}"),
        }
    }
}
