//! Watches the metadata of CRDs. The watch serves three purposes:
//!
//! - A change to the CRD of one of our kinds triggers API discovery, so that we soon start or stop watching that kind.
//! - It tells which CRDs exist, which helps to confirm that a kind is really absent.
//! - It tells which release of the Gateway API (the *bundle version*) each CRD comes from.

use super::known_versions;
use crate::collection::Collection;
use crate::kinds;
use crate::message::{BundleVersions, Event, WatcherMessage};
use crate::raw::RawObject;
use crate::watch;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Client;
use kube::core::ApiResource;
use portcullis_api::Kind;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::sync::mpsc::{Sender, channel};

/// The Gateway API's own group.
const GROUP: &str = "gateway.networking.k8s.io";

/// The annotation that names a CRD's Gateway API release.
///
/// Source: Gateway API, "Versioning", the section on CRDs.
const BUNDLE_VERSION: &str = "gateway.networking.k8s.io/bundle-version";

/// The CRDs of our kinds that exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum InstalledCrds {
    /// The CRDs have not been listed yet.
    Unknown,
    /// We may not list the CRDs.
    Forbidden,
    /// The names of the CRDs.
    Listed(BTreeSet<String>),
}

impl InstalledCrds {
    /// Whether a CRD of this kind is known to exist. If the kind was renamed, a CRD with its former name counts too.
    pub(super) fn has(&self, kind: Kind) -> bool {
        known_versions(kind).any(|version| self.has_crd_of(kind, version))
    }

    /// Whether the CRD for this version of a kind is known to exist. The version matters because a renamed kind has two CRDs.
    pub(super) fn has_crd_of(&self, kind: Kind, version: &str) -> bool {
        matches!(self, Self::Listed(names) if names.contains(&name(kind, version)))
    }
}

/// The API resource of CRDs.
pub(super) fn resource() -> ApiResource {
    ApiResource::erase::<CustomResourceDefinition>(&())
}

/// The name of the CRD that would have this version of a kind.
pub(super) fn name(kind: Kind, version: &str) -> String {
    let names = kinds::resource(kind, version);
    format!("{}.{}", names.plural, names.group)
}

/// Triggers discovery whenever the CRD of one of our kinds changes, and reports the CRDs and their bundle versions.
pub(super) async fn run(
    client: Client,
    messages: &Sender<WatcherMessage>,
    refresh: &Notify,
    installed: tokio::sync::watch::Sender<InstalledCrds>,
) {
    let (sender, mut events) = channel(1);
    let crds = Collection::new(client, None, &resource()).metadata_only();
    let handle_events = async {
        let mut crd_watch = CrdWatch::default();
        while let Some(event) = events.recv().await {
            let mut has_changed = crd_watch.handle(event);
            if let Some(current) = crd_watch.installed()
                && current != *installed.borrow()
            {
                installed.send_replace(current);
                has_changed = true;
            }
            if has_changed {
                refresh.notify_one();
            }

            if let Some(versions) = crd_watch.take_changed_versions() {
                let sent = messages.send(WatcherMessage::CrdVersions(versions)).await;
                if sent.is_err() {
                    return; // the watcher was dropped
                }
            }
        }
    };
    tokio::join!(watch::run(crds, sender, |event: Event| event), handle_events);
}

/// The state of the CRD watch.
#[derive(Default)]
struct CrdWatch {
    versions: BundleVersions,
    /// The names of the CRDs of our kinds. `None` if listing them is forbidden.
    names: Option<BTreeSet<String>>,
    /// Whether `versions` is final: the list completed, or listing is forbidden.
    is_complete: bool,
    /// The bundle versions as last reported. `None` before the first report.
    reported: Option<BundleVersions>,
    is_denial_logged: bool,
}

impl CrdWatch {
    /// Handles an event. Returns whether it concerns one of our kinds.
    fn handle(&mut self, event: Event) -> bool {
        match event {
            Event::Listing => {
                self.versions.clear();
                self.names = Some(BTreeSet::new());
                self.is_complete = false;
                false
            }
            Event::Listed(crd) | Event::Applied(crd) => self.record(&crd),
            Event::Deleted(crd) => {
                if let Some(names) = &mut self.names {
                    names.remove(crd.name());
                }
                let Some(kind) = kind_of(&crd) else { return false };
                self.versions.remove(&kind);
                true
            }
            Event::Complete => {
                self.is_complete = true;
                self.is_denial_logged = false;
                false
            }
            Event::Failed(failure) => {
                if failure.is_denied() && !self.is_denial_logged {
                    self.is_denial_logged = true;
                    tracing::warn!(cause = %failure.message, "cannot watch CRDs; changes to them will be detected late");
                    self.handle_denial();
                }
                false
            }
        }
    }

    /// Records that we may not list CRDs.
    ///
    /// If we have already reported the versions, nothing changes and they stay valid. The denial may then be temporary: a restarting
    /// API server denies every request until it has loaded its RBAC roles.
    fn handle_denial(&mut self) {
        if self.reported.is_none() {
            self.versions.clear();
            self.names = None;
            self.is_complete = true;
        }
    }

    /// Records the bundle version of a Gateway API CRD. Returns whether the CRD defines one of our kinds.
    fn record(&mut self, crd: &RawObject) -> bool {
        let kind = kind_of(crd);
        if kind.is_none() && !is_former_kind(crd) {
            return false;
        }

        self.names.get_or_insert_default().insert(crd.name().to_owned());
        if let Some(kind) = kind
            && kind.group() == GROUP
        {
            let annotations = crd.content.pointer("/metadata/annotations");
            let version = annotations.and_then(|annotations| annotations.get(BUNDLE_VERSION)?.as_str());
            self.versions.insert(kind, version.map(Arc::from));
        }
        true
    }

    /// The installed CRDs. `None` during a list.
    fn installed(&self) -> Option<InstalledCrds> {
        if !self.is_complete {
            return None;
        }
        match &self.names {
            Some(names) => Some(InstalledCrds::Listed(names.clone())),
            None => Some(InstalledCrds::Forbidden),
        }
    }

    /// The bundle versions, if they changed since they were last reported.
    fn take_changed_versions(&mut self) -> Option<BundleVersions> {
        if !self.is_complete || self.reported.as_ref() == Some(&self.versions) {
            return None;
        }
        self.reported = Some(self.versions.clone());
        self.reported.clone()
    }
}

/// Whether a CRD defines one of our kinds under its former name, judging by the CRD's name.
fn is_former_kind(crd: &RawObject) -> bool {
    let name = crd.name().split_once('.');
    Kind::ALL
        .iter()
        .filter_map(|kind| kind.former())
        .any(|former| name == Some((former.plural, former.group)))
}

/// The kind that a CRD defines, judging by its name, if it is one of ours.
fn kind_of(crd: &RawObject) -> Option<Kind> {
    let (plural, group) = crd.name().split_once('.')?;
    Kind::ALL.iter().copied().find(|kind| kind.plural() == plural && kind.group() == group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::ReadError;

    fn crd(version: &str) -> RawObject {
        let metadata = serde_json::json!({"metadata": {
            "name": "httproutes.gateway.networking.k8s.io", "annotations": {BUNDLE_VERSION: version},
        }});
        serde_json::from_value(metadata).expect("valid CRD metadata")
    }

    fn reported(version: &str) -> Option<BundleVersions> {
        Some(BundleVersions::from([(Kind::HttpRoute, Some(Arc::from(version)))]))
    }

    fn denial() -> Event {
        Event::Failed(ReadError::with_status(403, "forbidden"))
    }

    #[test]
    fn no_bundle_versions_are_reported_when_crds_are_forbidden() {
        let mut definitions = CrdWatch::default();
        definitions.handle(Event::Listing);
        assert_eq!(definitions.take_changed_versions(), None);
        definitions.handle(denial());
        assert_eq!(definitions.take_changed_versions(), Some(BundleVersions::new()));
    }

    /// A starting API server denies every request until it has loaded its RBAC roles.
    #[test]
    fn a_later_denial_keeps_the_reported_versions() {
        let mut definitions = CrdWatch::default();
        for event in [Event::Listing, Event::Listed(crd("v1.6.0")), Event::Complete] {
            definitions.handle(event);
        }
        assert_eq!(definitions.take_changed_versions(), reported("v1.6.0"));
        for event in [Event::Listing, denial(), denial()] {
            definitions.handle(event);
            assert_eq!(definitions.take_changed_versions(), None);
        }
        for event in [Event::Listing, Event::Listed(crd("v1.7.0")), Event::Complete] {
            definitions.handle(event);
        }
        assert_eq!(definitions.take_changed_versions(), reported("v1.7.0"));
    }
}
