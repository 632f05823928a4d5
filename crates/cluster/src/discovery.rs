//! API discovery: tracks which kinds the API server serves, and in which versions.
//!
//! The discovery API says what is served. We ask it periodically, and whenever the watch in [`crds`] sees a CRD change.
//!
//! A starting API server responds to discovery before it has loaded the CRDs. If we believed it, we would drop all objects of
//! those kinds. So a kind that is missing in the response counts as *absent* only once [`absence`] has confirmed that. Until
//! then it is *in doubt*: a kind that was served keeps its version, and any other kind is reported as *unknown*.

mod absence;
mod crds;
mod probe;

use crate::backoff::Backoff;
use crate::kinds::{is_built_in, resource};
use crate::limits::{DISCOVERY_AFTER_CHANGE, DISCOVERY_INTERVAL, INITIAL_BACKOFF, UNSERVED_GRACE};
use crate::message::{Availability, DiscoveredKinds, ReadError, WatcherMessage};
use crate::scope::NamespaceScope;
use crds::InstalledCrds;
use kube::Client;
use kube::core::discovery::v2::APIGroupDiscoveryList;
use portcullis_api::Kind;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// Reports the served kinds, and the Gateway API release (bundle version) of each CRD, at the start and on every change.
/// Notifying `refresh` triggers a new discovery request.
pub(crate) async fn run(
    client: Client,
    scope: NamespaceScope,
    messages: Sender<WatcherMessage>,
    refresh: Arc<Notify>,
) {
    let (crds_sender, crds) = watch::channel(InstalledCrds::Unknown);
    let crd_watch = crds::run(client.clone(), &messages, &refresh, crds_sender);
    let discovery = Discovery {
        client,
        scope,
        crds,
        known_crds: InstalledCrds::Unknown,
        reported: DiscoveredKinds::new(),
        has_failed: false,
        in_doubt_since: None,
    };
    // The polling fails only when the watcher is dropped, so there is nobody to tell.
    let _ = tokio::join!(crd_watch, discovery.poll(&messages, &refresh));
}

/// The task that polls the discovery API and reports changes to the cache.
struct Discovery {
    client: Client,
    scope: NamespaceScope,
    crds: watch::Receiver<InstalledCrds>,
    /// The CRDs when the last request began.
    known_crds: InstalledCrds,
    /// The availability of each kind, as last reported. Empty before the first report.
    reported: DiscoveredKinds,
    /// Whether the last message was a failure.
    has_failed: bool,
    /// Since when some kind has been in doubt. `None` while none is.
    in_doubt_since: Option<Instant>,
}

/// The result of one round of requests.
struct Round {
    kinds: DiscoveredKinds,
    /// Why some kind is in doubt, if one is.
    doubt: Option<ReadError>,
}

/// A message could not be sent, because the watcher is dropped.
struct WatcherDropped;

type SendResult = Result<(), WatcherDropped>;

impl Discovery {
    /// Requests discovery periodically and on `refresh`, and with backoff while it fails or a kind is in doubt.
    async fn poll(mut self, messages: &Sender<WatcherMessage>, refresh: &Notify) -> SendResult {
        let mut backoff = Backoff::new(INITIAL_BACKOFF);
        // Discovery may lag behind a CRD change, so a refresh starts a series of requests with these delays.
        let mut delays_after_change = [].iter();
        loop {
            self.report_new_crds(messages).await?;
            let round = match self.discover().await {
                Ok(round) => round,
                Err(failure) => {
                    self.report_failure(failure.clone(), messages).await?;
                    backoff.wait_after(&failure).await;
                    continue;
                }
            };

            let is_in_doubt = self.report(round, messages).await?;
            if is_in_doubt {
                tokio::select! {
                    () = backoff.wait() => {}
                    Ok(()) = self.crds.changed() => {}
                }
                continue;
            }

            backoff.reset();
            let wait = delays_after_change.next().copied().unwrap_or(DISCOVERY_INTERVAL);
            let is_refresh_requested = timeout(wait, refresh.notified()).await.is_ok();
            if is_refresh_requested {
                delays_after_change = DISCOVERY_AFTER_CHANGE.iter();
                let first_delay = delays_after_change.next().copied().unwrap_or(Duration::ZERO);
                tokio::time::sleep(first_delay).await;
            }
        }
    }

    /// Changes a kind from absent to unknown as soon as its CRD is created.
    ///
    /// Discovery shows a new kind only after a delay, and objects of that kind may be created meanwhile. If the kind still counted as
    /// absent, we would assume that it has no objects.
    async fn report_new_crds(&mut self, messages: &Sender<WatcherMessage>) -> SendResult {
        let installed = self.crds.borrow_and_update().clone();
        let mut kinds = self.reported.clone();
        for (kind, availability) in &mut kinds {
            let is_new = installed.has(*kind) && !self.known_crds.has(*kind);
            if is_new && *availability == Availability::Absent {
                *availability = Availability::Unknown;
            }
        }

        self.known_crds = installed;
        if kinds == self.reported {
            return Ok(());
        }
        self.report_kinds(kinds, messages).await
    }

    /// Reports a result if it is new or ends a failure. Returns whether a kind is in doubt.
    async fn report(
        &mut self,
        Round { kinds, doubt }: Round,
        messages: &Sender<WatcherMessage>,
    ) -> Result<bool, WatcherDropped> {
        if doubt.is_some() {
            self.in_doubt_since.get_or_insert_with(Instant::now);
        } else {
            self.in_doubt_since = None;
        }
        let is_doubt_lasting = self.in_doubt_since.is_some_and(|since| since.elapsed() >= UNSERVED_GRACE);

        let has_recovered = self.has_failed && doubt.is_none();
        if kinds != self.reported || has_recovered {
            self.report_kinds(kinds, messages).await?;
        }
        // A kind is often in doubt for a moment while its CRD is created or deleted. So only a lasting doubt is a failure.
        if is_doubt_lasting && let Some(doubt) = doubt {
            self.report_failure(doubt, messages).await?;
        }
        Ok(self.in_doubt_since.is_some())
    }

    async fn report_kinds(
        &mut self,
        kinds: DiscoveredKinds,
        messages: &Sender<WatcherMessage>,
    ) -> SendResult {
        self.has_failed = false;
        self.reported = kinds.clone();
        messages.send(WatcherMessage::Discovered(kinds)).await.map_err(|_| WatcherDropped)
    }

    async fn report_failure(&mut self, failure: ReadError, messages: &Sender<WatcherMessage>) -> SendResult {
        self.has_failed = true;
        messages.send(WatcherMessage::DiscoveryFailed(failure)).await.map_err(|_| WatcherDropped)
    }

    /// Finds the availability of every kind. A kind that was served stays so unless its removal is confirmed.
    async fn discover(&self) -> Result<Round, ReadError> {
        let mut document = self.document().await?;
        let mut readiness = Ok(());
        if Kind::ALL.iter().any(|kind| self.is_newly_missing(&document, *kind)) {
            readiness = absence::check_readiness(&self.client).await;
            // The first document may date from before the API server became ready, and so be incomplete. Fetch it again.
            document = self.document().await?;
        }

        let mut round = Round { kinds: DiscoveredKinds::new(), doubt: None };
        for kind in Kind::ALL.iter().copied() {
            let availability = match preferred_version(&document, kind) {
                Some(version) => self.check_permission(kind, version).await?,
                None => match self.confirm_absence(kind, &readiness).await {
                    Ok(()) => Availability::Absent,
                    Err(doubt) => {
                        round.doubt.get_or_insert(doubt);

                        // Until the doubt is cleared, a kind that was served keeps its version.
                        self.reported_version(kind).map_or(Availability::Unknown, Availability::Served)
                    }
                },
            };
            round.kinds.insert(kind, availability);
        }
        Ok(round)
    }

    /// Fetches the aggregated discovery document, which lists all groups, versions and resources.
    async fn document(&self) -> Result<APIGroupDiscoveryList, ReadError> {
        let document = self.client.list_api_groups_aggregated().await;
        let document = document.map_err(|error| ReadError::from(&error))?;
        if document.items.is_empty() {
            let message = "the API server has no aggregated discovery (it needs Kubernetes 1.27 or later)";
            return Err(ReadError::without_response(message));
        }
        Ok(document)
    }

    /// Whether a kind is missing in the document, and was not already reported as absent.
    fn is_newly_missing(&self, document: &APIGroupDiscoveryList, kind: Kind) -> bool {
        preferred_version(document, kind).is_none() && !self.was_absent(kind)
    }

    fn was_absent(&self, kind: Kind) -> bool {
        self.reported.get(&kind) == Some(&Availability::Absent)
    }

    fn reported_version(&self, kind: Kind) -> Option<&'static str> {
        self.reported.get(&kind).and_then(|availability| availability.version())
    }

    /// The availability of a served kind, which is `NotPermitted` if the kind is optional and we may not list it.
    ///
    /// The optional kinds were added in later releases of Portcullis. After an upgrade, the controller may still run with the RBAC
    /// roles of an earlier release, which lack those kinds, and it must start all the same.
    async fn check_permission(&self, kind: Kind, version: &'static str) -> Result<Availability, ReadError> {
        // A kind may be served under a former name, from before it was renamed. Reading it under that name is optional too.
        let has_former_name = kind.former().is_some_and(|former| former.version == version);
        let is_optional =
            has_former_name || matches!(kind, Kind::IngressClass | Kind::Ingress | Kind::InferencePool);
        // If only some namespaces are watched, most kinds need no check. Every release that can be limited to some
        // namespaces has roles that allow all namespaced kinds, except InferencePools.
        let is_surely_permitted =
            self.scope.is_limited() && kind.is_namespaced() && kind != Kind::InferencePool;
        let was_checked = self.reported_version(kind) == Some(version);
        if !is_optional || is_surely_permitted || was_checked {
            return Ok(Availability::Served(version));
        }
        match probe::list_one(&self.client, &self.scope, kind, version).await {
            Err(error) if error.is_forbidden() => {
                if self.reported.get(&kind) != Some(&Availability::NotPermitted) {
                    let resource = resource(kind, version).plural;
                    tracing::warn!(resource, error = %error.message, "the controller may not list this kind, so it is not read");
                }
                Ok(Availability::NotPermitted)
            }
            // The API server checks permissions before it reads its storage. So these errors show that we are permitted. The
            // kind's watch will run into the same error, and report it.
            Err(error) if matches!(error.code, Some(429 | 500)) && error.throttled_for.is_none() => {
                Ok(Availability::Served(version))
            }
            result => result.map(|()| Availability::Served(version)),
        }
    }
}

/// The version in which to read a kind: the first of `known_versions` that is served. The kinds that `is_built_in` lists always
/// count as served.
fn preferred_version(document: &APIGroupDiscoveryList, kind: Kind) -> Option<&'static str> {
    known_versions(kind).find(|version| is_built_in(kind) || is_served(document, kind, version))
}

/// The versions in which we can read a kind, the preferred one first. If the kind was renamed, the version under its former name
/// comes last.
fn known_versions(kind: Kind) -> impl Iterator<Item = &'static str> {
    kind.versions().iter().copied().chain(kind.former().map(|former| former.version))
}

/// Whether the discovery document lists a kind's resource in this version.
fn is_served(document: &APIGroupDiscoveryList, kind: Kind, version: &str) -> bool {
    let names = resource(kind, version);
    let groups = document.items.iter().filter(|group| {
        let group_name = group.metadata.as_ref().and_then(|metadata| metadata.name.as_deref());
        group_name == Some(&names.group)
    });
    let versions =
        groups.flat_map(|group| &group.versions).filter(|served| served.version.as_deref() == Some(version));
    let mut resources = versions.flat_map(|served| &served.resources);
    resources.any(|resource| resource.resource.as_deref() == Some(&names.plural))
}
