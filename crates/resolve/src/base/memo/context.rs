//! The `View` that a running query is given, and the inputs that it can read through that view.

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
    /// The objects attached to a parent. Unlike with `Bucket`, the query is also told which of them were added or removed
    /// ([`Changes`](super::Changes)).
    Children(Bucket),
    /// A report from an engine, or its absence.
    Report(ReportKey),
}

impl Input {
    /// The input under which a dependency on a report is recorded.
    ///
    /// A report that an object was rejected counts as a change of that object. Every route checks for such a report, and
    /// already depends on its own object. Sharing that input saves one graph node for each route.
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
