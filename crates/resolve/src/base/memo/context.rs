//! What a running query is given, and what it can read from outside resolution.

use portcullis_api::ObjectKey;
use portcullis_store::{Bucket, ReportKey, Store};

use super::Memo;
use crate::base::engine::Engine;

/// Something outside resolution that a query has read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    /// An object, or its absence.
    Object(ObjectKey),
    /// The members of a bucket: one entry of a store index, such as all objects of a kind in a namespace.
    Bucket(Bucket),
    /// The children of an object, for a query that is told which were added or removed
    /// ([`Changes`](super::Changes)).
    Children(Bucket),
    /// A report from an engine, or its absence.
    Report(ReportKey),
}

impl Input {
    /// The input by which a report is tracked. A rejection is tracked as a change of its object. That saves a graph node per
    /// route, since every route checks for a rejection and few have one.
    pub(crate) fn for_report(report: ReportKey) -> Input {
        match report {
            ReportKey::EngineRefused(object) | ReportKey::Refused(object) => Input::Object(object),
            other => Input::Report(other),
        }
    }
}

/// The only way for a query to read anything. Its methods are in [`crate::base::view`].
pub(crate) struct View<'a> {
    pub(in crate::base) store: &'a Store,
    pub(in crate::base) engine: &'a Engine,
    pub(in crate::base) memo: &'a Memo,
}
