//! The in-memory store from which the configuration and all statuses are computed.
//!
//! It holds Kubernetes objects and *reports*, which are facts from outside those objects, such as whether a port could
//! be bound. It indexes the objects in *buckets*, such as "the HTTPRoutes that attach to this Gateway", but never
//! interprets them. The cost of changing one object is logarithmic in the sizes of its buckets.
//!
//! One thread owns the store. A `&Store` between two calls of [`Store::apply`] is a consistent snapshot.
//!
//! Read in this order: [`Store`] (the queries), [`Change`] and [`ChangeSet`] (updates and their net effect),
//! [`Bucket`] (the indexes), [`Report`] (feedback from engines).
//!
//! To know when to recompute, a reader records what it read: an [`ObjectKey`] (found *or* missing), a [`Bucket`] or
//! a [`ReportKey`]. Its result is stale if and only if a later [`ChangeSet`] names one of them.
#![forbid(unsafe_code)]

mod acme;
mod bucket;
mod change;
mod deprecated;
mod download;
mod index;
mod references;
mod report;
mod store;
#[cfg(test)]
mod tests;

pub use acme::{
    AcmeChallenge, AcmeKey, AcmeRequest, AcmeState, DnsChallenge, DnsChallenges, DnsProvider,
    ExternalAccount, HttpChallenge, KeyedChain,
};
pub use bucket::{Bucket, By};
pub use change::{Change, ChangeSet};
pub use deprecated::*;
pub use download::{
    Content, DownloadKey, DownloadOutcome, DownloadRequest, DownloadSource, ImageReference, RegistryLogin,
    ServerTrust,
};
pub use references::{
    CONTROLLER_ANNOTATION, PARAMETERS_NAMESPACE, SERVICE_NAME, any_default_gateway, each_reference,
    each_regular_expression, each_target,
};
pub use report::{
    AdmissionError, AncestorEntry, BindFailure, BindOutcome, BindPoint, OidcKey, PublishedAddress, Report,
    ReportKey, Transport, listener_key, rollout_key,
};
pub use store::Store;

pub use portcullis_api::{Kind, Object, ObjectKey};
