//! [`WatcherMessage`]: messages from the watch, read and discovery tasks to the watcher.

use crate::batch::ProblemSubject;
use crate::connect::THROTTLED_REASON;
use crate::raw::RawObject;
use crate::reads::Dependency;
use crate::watch::Update;
use portcullis_api::{Kind, ObjectKey};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The HTTP client wraps an error in several layers, each with a message that only names the layer. Such messages begin with these
/// prefixes, and are left out of what we report.
const LAYER_PREFIXES: [&str; 4] =
    ["ServiceError", "HyperError", "client error (", "Error reading events stream"];

/// What discovery has found for each of our kinds.
pub(crate) type DiscoveredKinds = BTreeMap<Kind, Availability>;

/// Whether the API server serves a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Availability {
    /// The kind is served, and is read in this version.
    Served(&'static str),
    /// A ready API server has confirmed that the kind is not served.
    Absent,
    /// The kind is served, but we may not list it. That happens if our RBAC roles are still those of an older release of Portcullis.
    NotPermitted,
    /// Discovery does not list the kind, but its absence is not confirmed.
    Unknown,
}

impl Availability {
    /// The version in which the kind is read, if it is.
    pub(crate) const fn version(self) -> Option<&'static str> {
        match self {
            Self::Served(version) => Some(version),
            Self::Absent | Self::NotPermitted | Self::Unknown => None,
        }
    }
}

/// The Gateway API release that each CRD comes from, according to its `bundle-version` annotation. `None` if it lacks the annotation.
pub(crate) type BundleVersions = BTreeMap<Kind, Option<Arc<str>>>;

/// What one watch covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WatchKey {
    pub(crate) kind: Kind,
    /// `None` for the whole cluster.
    pub(crate) namespace: Option<Arc<str>>,
}

impl WatchKey {
    /// Whether the watch covers this object.
    pub(crate) fn covers(&self, key: &ObjectKey) -> bool {
        key.kind == self.kind && self.namespace.as_ref().is_none_or(|namespace| *namespace == key.namespace)
    }

    /// The subject under which the watch's errors are reported.
    pub(crate) fn subject(&self) -> ProblemSubject {
        match &self.namespace {
            Some(namespace) => ProblemSubject::InNamespace(self.kind, Arc::clone(namespace)),
            None => ProblemSubject::Kind(self.kind),
        }
    }
}

/// A message from a task to the watcher.
#[derive(Debug)]
pub(crate) enum WatcherMessage {
    /// The result of discovery.
    Discovered(DiscoveredKinds),
    /// Discovery failed.
    DiscoveryFailed(ReadError),
    /// The installed Gateway API CRDs. Empty if listing CRDs is forbidden.
    CrdVersions(BundleVersions),
    /// An update from a watch. `task_id` distinguishes that watch from earlier ones with this key.
    Watch { key: WatchKey, task_id: u64, update: Update<RawObject> },
    /// A read completed. `task_id` distinguishes it from earlier reads of the same dependency.
    Read { dependency: Dependency, task_id: u64, found: Vec<RawObject> },
    /// A read failed and will be retried.
    ReadFailed { dependency: Dependency, task_id: u64, failure: ReadError },
}

/// An event from a watch.
#[derive(Debug)]
pub(crate) enum Event<O = RawObject> {
    /// A list begins. Objects that are not in it when it ends were deleted.
    Listing,
    /// An item of the list.
    Listed(O),
    /// The list is complete.
    Complete,
    /// An object was added or modified.
    Applied(O),
    /// An object was deleted.
    Deleted(O),
    /// The request failed and will be retried.
    Failed(ReadError),
}

impl<K> Event<K> {
    /// Converts the event's object.
    pub(crate) fn convert<O>(self) -> Event<O>
    where
        K: Into<O>,
    {
        match self {
            Self::Listing => Event::Listing,
            Self::Listed(object) => Event::Listed(object.into()),
            Self::Complete => Event::Complete,
            Self::Applied(object) => Event::Applied(object.into()),
            Self::Deleted(object) => Event::Deleted(object.into()),
            Self::Failed(failure) => Event::Failed(failure),
        }
    }
}

/// Why a watch, list or read failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadError {
    /// The cause, in one line.
    pub(crate) message: String,
    /// The HTTP status, if there was a response.
    pub(crate) code: Option<u16>,
    /// How long the API server asks us to wait, if it has throttled the request.
    pub(crate) throttled_for: Option<Duration>,
}

impl ReadError {
    /// An error response with this HTTP status.
    pub(crate) fn with_status(code: u16, message: impl Display) -> Self {
        Self { message: message.to_string(), code: Some(code), throttled_for: None }
    }

    /// A failure with no response, or none that could be used.
    pub(crate) fn without_response(message: impl Display) -> Self {
        Self { message: message.to_string(), code: None, throttled_for: None }
    }

    /// Whether access was denied, for invalid credentials (401) or a missing permission (403).
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self.code, Some(401 | 403))
    }

    /// Whether the credentials are valid, but their roles do not allow the request.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.code == Some(403)
    }

    /// Whether the API server gave no response, or it or a load balancer said that it cannot serve now.
    pub(crate) fn is_outage(&self) -> bool {
        matches!(self.code, None | Some(429 | 502..=504))
    }

    /// Whether the resource version has expired (410 Gone). A new list follows.
    pub(crate) fn is_expired(&self) -> bool {
        self.code == Some(410)
    }

    /// Whether a watch that failed like this must list its objects again, rather than resume from its last resource version.
    ///
    /// That is obvious for an expired version (410). It is also needed after no response or a status from 502 to 504, because
    /// etcd may have been restored from a backup meanwhile. Other writes may then have brought etcd back up to our resource
    /// version, and a watch that resumed from that version would miss them.
    pub(crate) fn needs_new_list(&self) -> bool {
        matches!(self.code, None | Some(410 | 502..=504))
    }

    /// Whether the resource does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code == Some(404)
    }
}

impl From<&kube::Error> for ReadError {
    fn from(error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if status.reason == THROTTLED_REASON => {
                let seconds = status.details.as_ref().map_or(0, |details| details.retry_after_seconds);
                let throttled_for = Some(Duration::from_secs(seconds.into()));
                Self { throttled_for, ..Self::with_status(status.code, &status.message) }
            }
            kube::Error::Api(status) => Self::with_status(status.code, &status.message),
            // An I/O error among the causes means that the connection failed.
            other if causes(other).any(<dyn Error>::is::<io::Error>) => {
                Self::without_response(format!("no connection to the API server: {}", error_chain(other)))
            }
            other => Self::without_response(error_chain(other)),
        }
    }
}

/// An error and its causes, outermost first.
fn causes(error: &kube::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(Some::<&(dyn Error + 'static)>(error), |error| (*error).source())
}

/// An error and its causes in one line, without the layers of the HTTP client that only name themselves.
pub(crate) fn error_chain(error: &kube::Error) -> String {
    let mut parts: Vec<String> = Vec::new();
    for cause in causes(error) {
        let text = portcullis_io::error_text(cause);
        let is_layer = LAYER_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
        let only_wraps = is_layer && cause.source().is_some();
        let is_repeated = parts.iter().any(|part| part.contains(&text));
        if !is_repeated && !only_wraps {
            parts.push(text);
        }
    }
    parts.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_names_the_cause_and_no_layer_of_the_client() {
        let wrapped = |cause: tower::BoxError| kube::Error::Service(Box::new(kube::Error::Service(cause)));
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        for (error, expected) in [
            (wrapped(refused.into()), "no connection to the API server: connection refused"),
            (wrapped("the plugin failed".into()), "the plugin failed"),
        ] {
            assert_eq!(ReadError::from(&error).message, expected);
        }
    }
}
