//! Watches CRD metadata, to trigger discovery and to read the installed bundle versions.

use crate::message::{BundleVersions, Event, WatcherMessage};
use crate::raw::RawObject;
use crate::watch;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Client;
use kube::core::{ApiResource, PartialObjectMeta};
use portcullis_api::Kind;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::sync::mpsc::{Sender, channel};

/// The Gateway API's own group.
const GROUP: &str = "gateway.networking.k8s.io";

/// The annotation that names a CRD's Gateway API release.
///
/// Source: Gateway API, "Versioning", the section on CRDs.
const BUNDLE_VERSION: &str = "gateway.networking.k8s.io/bundle-version";

type CrdMetadata = PartialObjectMeta<RawObject>;

/// Triggers discovery whenever the CRD of one of our kinds changes, and reports the bundle versions.
pub(super) async fn run(client: Client, messages: &Sender<WatcherMessage>, refresh: &Notify) {
    let definitions = ApiResource::erase::<CustomResourceDefinition>(&());
    let (sender, mut events) = channel(1);
    let api = watch::objects::<CrdMetadata>(client, None, &definitions);
    let handle = async {
        let mut definitions = CrdWatch::default();
        while let Some(event) = events.recv().await {
            if definitions.handle(event) {
                refresh.notify_one();
            }
            if let Some(versions) = definitions.take_update()
                && messages.send(WatcherMessage::CrdVersions(versions)).await.is_err()
            {
                return;
            }
        }
    };
    tokio::join!(
        watch::run(api, watch::Selector::default(), sender, |event: Event<CrdMetadata>| event),
        handle
    );
}

/// The state of the CRD watch.
#[derive(Default)]
struct CrdWatch {
    versions: BundleVersions,
    /// Whether `versions` is final: the list completed, or listing is forbidden.
    is_complete: bool,
    reported: Option<BundleVersions>,
    is_denial_logged: bool,
}

impl CrdWatch {
    /// Handles an event. Returns whether it concerns one of our kinds.
    fn handle(&mut self, event: Event<CrdMetadata>) -> bool {
        match event {
            Event::Listing => {
                self.versions.clear();
                self.is_complete = false;
                false
            }
            Event::Listed(crd) | Event::Applied(crd) => self.record(&crd),
            Event::Deleted(crd) => {
                let kind = kind_of(&crd);
                kind.inspect(|kind| drop(self.versions.remove(kind))).is_some()
            }
            Event::Complete => {
                self.is_complete = true;
                self.is_denial_logged = false;
                false
            }
            Event::Failed(failure) => {
                if failure.is_denied() && !std::mem::replace(&mut self.is_denial_logged, true) {
                    tracing::warn!(cause = %failure.message, "cannot watch CRDs; changes to them will be detected late");
                    self.handle_denial();
                }
                false
            }
        }
    }

    /// Versions already reported stay valid: a starting API server denies every request until it has loaded its
    /// RBAC roles.
    fn handle_denial(&mut self) {
        if self.reported.is_none() {
            self.versions.clear();
            self.is_complete = true;
        }
    }

    /// Records the bundle version of a Gateway API CRD. Returns whether the CRD defines one of our kinds.
    fn record(&mut self, crd: &CrdMetadata) -> bool {
        let Some(kind) = kind_of(crd) else { return is_former_kind(crd) };
        if kind.group() == GROUP {
            let annotations = crd.metadata.annotations.as_ref();
            let version = annotations.and_then(|annotations| annotations.get(BUNDLE_VERSION));
            self.versions.insert(kind, version.map(|version| Arc::from(version.as_str())));
        }
        true
    }

    /// The bundle versions, if they changed since they were last reported.
    fn take_update(&mut self) -> Option<BundleVersions> {
        if !self.is_complete || self.reported.as_ref() == Some(&self.versions) {
            return None;
        }
        self.reported = Some(self.versions.clone());
        self.reported.clone()
    }
}

fn is_former_kind(crd: &CrdMetadata) -> bool {
    let name = crd.metadata.name.as_deref().and_then(|name| name.split_once('.'));
    Kind::ALL
        .iter()
        .filter_map(|kind| kind.former())
        .any(|former| name == Some((former.plural, former.group)))
}

/// The kind that a CRD defines, judging by its name, if it is one of ours.
fn kind_of(crd: &CrdMetadata) -> Option<Kind> {
    let (plural, group) = crd.metadata.name.as_deref()?.split_once('.')?;
    Kind::ALL.iter().copied().find(|kind| kind.plural() == plural && kind.group() == group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::ReadError;

    fn crd(version: &str) -> CrdMetadata {
        let metadata = serde_json::json!({"metadata": {
            "name": "httproutes.gateway.networking.k8s.io", "annotations": {BUNDLE_VERSION: version},
        }});
        serde_json::from_value(metadata).expect("valid CRD metadata")
    }

    fn reported(version: &str) -> Option<BundleVersions> {
        Some(BundleVersions::from([(Kind::HttpRoute, Some(Arc::from(version)))]))
    }

    fn denial() -> Event<CrdMetadata> {
        Event::Failed(ReadError { message: "forbidden".to_owned(), code: Some(403) })
    }

    #[test]
    fn no_bundle_versions_are_reported_when_crds_are_forbidden() {
        let mut definitions = CrdWatch::default();
        definitions.handle(Event::Listing);
        assert_eq!(definitions.take_update(), None);
        definitions.handle(denial());
        assert_eq!(definitions.take_update(), Some(BundleVersions::new()));
    }

    /// A starting API server denies every request until it has loaded its RBAC roles.
    #[test]
    fn a_later_denial_keeps_the_reported_versions() {
        let mut definitions = CrdWatch::default();
        for event in [Event::Listing, Event::Listed(crd("v1.6.0")), Event::Complete] {
            definitions.handle(event);
        }
        assert_eq!(definitions.take_update(), reported("v1.6.0"));
        for event in [Event::Listing, denial(), denial()] {
            definitions.handle(event);
            assert_eq!(definitions.take_update(), None);
        }
        for event in [Event::Listing, Event::Listed(crd("v1.7.0")), Event::Complete] {
            definitions.handle(event);
        }
        assert_eq!(definitions.take_update(), reported("v1.7.0"));
    }
}
