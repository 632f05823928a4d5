//! [`Reflector`]: lists a resource and follows its changes, like client-go's type of that name.

use std::convert::Infallible;
use std::future::pending;

use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, timeout};

use super::event_stream::{EventStream, StreamEnd, WatchEvent};
use crate::backoff::Backoff;
use crate::collection::Collection;
use crate::decoding::DecodedObject;
use crate::freshness::WatchTracker;
use crate::limits::{
    BOOKMARK_TIMEOUT, INITIAL_BACKOFF, LIST_PAGE_SIZE, MIN_WATCH_DURATION, QUIET_WATCH_TIMEOUT,
    STREAMING_LIST_IDLE_TIMEOUT,
};
use crate::message::{Event, ReadError};
use crate::resource_version::ResourceVersion;

/// A *streaming list* is a watch that begins by sending all existing objects. A bookmark event with this annotation marks their end. The
/// constant is a JSON pointer, in which `~1` stands for `/`.
const INITIAL_EVENTS_END: &str = "/metadata/annotations/k8s.io~1initial-events-end";

/// What a reflector reports.
#[derive(Debug)]
pub(crate) enum Update<O> {
    /// Any event except [`Event::Complete`], which is reported as `Listed` instead.
    Event(Event<O>),
    /// A list is complete, and shows the cluster at this revision.
    Listed(ResourceVersion),
    /// The watch is open again after a failure.
    Resumed,
}

impl<O> Update<O> {
    /// Whether this update means that the objects reported so far may go out of date, because the watch failed or is listing again.
    pub(crate) fn interrupts(&self) -> bool {
        matches!(self, Self::Event(Event::Failed(_) | Event::Listing))
    }
}

/// Lists and watches one resource.
pub(super) struct Reflector<T, W> {
    collection: Collection,
    sender: Sender<T>,
    /// Converts an update to a message, if the receiver wants it.
    wrap: W,
    tracker: WatchTracker,
    backoff: Backoff,
    /// Where to resume. `None` if a list is needed.
    resource_version: Option<String>,
    /// Whether to try a streaming list first. Cleared once a paginated list succeeds where a streaming one has failed.
    tries_streaming_list: bool,
    /// Whether a failure was reported, and no complete list or reopened watch has been reported since.
    has_failed: bool,
}

/// Why a reflector stopped listing or watching.
enum Interruption {
    Failed(ReadError),
    ReceiverDropped,
}

impl From<ReadError> for Interruption {
    fn from(error: ReadError) -> Interruption {
        Interruption::Failed(error)
    }
}

/// A failure without an HTTP status, after which the resource is listed again.
fn failed(message: &str) -> Interruption {
    Interruption::Failed(ReadError::without_response(message))
}

impl<T, W> Reflector<T, W>
where
    W: FnMut(Update<DecodedObject>) -> Option<T>,
{
    pub(super) fn new(collection: Collection, sender: Sender<T>, wrap: W, tracker: WatchTracker) -> Self {
        Reflector {
            collection,
            sender,
            wrap,
            tracker,
            backoff: Backoff::new(INITIAL_BACKOFF),
            resource_version: None,
            tries_streaming_list: true,
            has_failed: false,
        }
    }

    /// Runs until the receiver is dropped.
    pub(super) async fn run(mut self) {
        while let Err(Interruption::Failed(failure)) = self.list_and_watch().await {
            if failure.needs_new_list() {
                self.resource_version = None;
            }

            tracing::debug!(path = self.collection.path(), cause = failure.message, "a watch failed");
            self.has_failed = true;
            self.tracker.failed(&failure);
            if self.send(Update::Event(Event::Failed(failure.clone()))).await.is_err() {
                return;
            }
            self.backoff.wait_after(&failure).await;
        }
    }

    /// Lists if there is no resource version to resume from, and then watches. Returns only when it is interrupted.
    async fn list_and_watch(&mut self) -> Result<Infallible, Interruption> {
        if self.resource_version.is_none() {
            let stream = match self.list().await? {
                Some(stream) => stream,
                None => self.collection.watch(self.resource_version.as_deref()).await?,
            };
            self.follow(stream).await?;
        }

        // The watch is reopened whenever it ends. Meanwhile etcd may have been restored from a backup, which the watch itself would not
        // show. So a second request checks for that each time.
        loop {
            let stream = self.collection.watch(self.resource_version.as_deref()).await?;
            let resumed_from = ResourceVersion::new(self.resource_version.as_deref().unwrap_or_default());
            let restore_detected = detect_restore(self.collection.clone(), resumed_from);
            tokio::select! {
                followed = self.follow(stream) => followed?,
                failure = restore_detected => return Err(Interruption::Failed(failure)),
            }
        }
    }

    /// Lists all objects. Tries a streaming list first, which is cheaper for both sides and leaves a watch open. If that
    /// fails, lists in pages. Returns the open watch, or `None` after a paginated list.
    async fn list(&mut self) -> Result<Option<EventStream>, Interruption> {
        if self.tries_streaming_list {
            match self.list_streaming().await {
                // Fall back to pages, unless we were throttled. Throttling does not mean that streaming lists are unsupported, and another
                // request now would ignore the `Retry-After`.
                Err(Interruption::Failed(failure)) if failure.throttled_for.is_none() => {
                    tracing::debug!(cause = failure.message, "streaming list failed, listing in pages");
                }
                result => return result.map(Some),
            }
        }
        self.list_paginated().await?;
        self.tries_streaming_list = false;
        Ok(None)
    }

    /// Lists by opening a watch that begins with all objects. Returns that watch once they have arrived.
    async fn list_streaming(&mut self) -> Result<EventStream, Interruption> {
        self.begin_list().await?;
        let collection = self.collection.clone().with_response_timeout(STREAMING_LIST_IDLE_TIMEOUT);
        let mut stream = collection.watch(None).await?;
        self.tracker.listing();

        loop {
            let Ok(event) = timeout(STREAMING_LIST_IDLE_TIMEOUT, stream.next()).await else {
                return Err(failed("the streaming list stalled"));
            };
            match event {
                Ok(WatchEvent::Applied(object)) => self.report_listed(object).await?,
                Ok(WatchEvent::Bookmark(bookmark)) => {
                    if bookmark.value.pointer(INITIAL_EVENTS_END).is_some() {
                        self.complete_list(bookmark.resource_version()).await?;
                        return Ok(stream);
                    }
                }

                // The initial events of a streaming list include no deletion, and must end with the bookmark above.
                Ok(WatchEvent::Deleted(_)) | Err(StreamEnd::Closed) => {
                    return Err(failed("the streaming list did not complete"));
                }
                Err(StreamEnd::Broken(failure) | StreamEnd::Failed(failure)) => return Err(failure.into()),
            }
        }
    }

    async fn list_paginated(&mut self) -> Result<(), Interruption> {
        self.begin_list().await?;
        let mut continue_token = None;
        loop {
            let page = self.collection.page(Some(LIST_PAGE_SIZE), continue_token).await?;
            self.tracker.listing();
            for object in page.items {
                self.report_listed(object).await?;
            }
            continue_token = page.continue_token;
            if continue_token.is_none() {
                return self.complete_list(page.resource_version.as_deref()).await;
            }
        }
    }

    /// Reports that a list begins. This is sent before the request is made. So the receiver can rely on the list being at least as new as
    /// anything that it knew before this report.
    async fn begin_list(&mut self) -> Result<(), Interruption> {
        self.send(Update::Event(Event::Listing)).await
    }

    async fn report_listed(&mut self, object: DecodedObject) -> Result<(), Interruption> {
        self.tracker.listing();
        self.send(Update::Event(Event::Listed(object))).await
    }

    /// Reports that a list is complete, and remembers its resource version for the watch.
    async fn complete_list(&mut self, resource_version: Option<&str>) -> Result<(), Interruption> {
        let resource_version = resource_version.ok_or_else(|| failed("the list has no resource version"))?;
        self.resource_version = Some(resource_version.to_owned());
        self.has_failed = false;
        self.send(Update::Listed(ResourceVersion::new(resource_version))).await
    }

    /// Forwards the events of an open watch until it has to be opened again.
    async fn follow(&mut self, mut stream: EventStream) -> Result<(), Interruption> {
        let opened = Instant::now();
        self.tracker.watching();
        if std::mem::take(&mut self.has_failed) {
            self.send(Update::Resumed).await?;
        }

        let mut max_silence = QUIET_WATCH_TIMEOUT;
        let end = loop {
            let Ok(event) = timeout(max_silence, stream.next()).await else {
                self.tracker.reconnecting();
                return Ok(());
            };
            match event {
                Ok(event) => self.forward(event).await?,
                Err(end) => break end,
            }
            // After its first event, a watch gets a bookmark about every minute, so a shorter silence is suspicious. Before that, the API
            // server may send nothing at all.
            max_silence = BOOKMARK_TIMEOUT;
        };

        // A watch that ends at once is reopened only after a backoff, so that it cannot spin.
        let is_short_lived = opened.elapsed() < MIN_WATCH_DURATION;
        if !is_short_lived {
            self.backoff.reset();
        }

        match end {
            StreamEnd::Failed(failure) => return Err(failure.into()),
            StreamEnd::Broken(failure) if is_short_lived => return Err(failure.into()),
            // The API server ends every watch after some minutes. That is routine, and shows that the connection worked until now.
            StreamEnd::Closed => self.tracker.watching(),
            // Load balancers close quiet connections. If the API server itself is gone, the next request fails.
            StreamEnd::Broken(failure) => {
                tracing::debug!(path = self.collection.path(), cause = failure.message, "reopening a watch");
                self.tracker.reconnecting();
            }
        }

        if is_short_lived {
            self.backoff.wait().await;
        }
        Ok(())
    }

    /// Sends an event of an open watch, and remembers its resource version to resume from.
    async fn forward(&mut self, event: WatchEvent) -> Result<(), Interruption> {
        let (WatchEvent::Applied(object) | WatchEvent::Deleted(object) | WatchEvent::Bookmark(object)) =
            &event;
        self.resource_version = object.resource_version().map(str::to_owned);
        if self.resource_version.is_none() {
            return Err(failed("an event has no resource version"));
        }

        self.tracker.watching();
        match event {
            WatchEvent::Applied(object) => self.send(Update::Event(Event::Applied(object))).await,
            WatchEvent::Deleted(object) => self.send(Update::Event(Event::Deleted(object))).await,
            WatchEvent::Bookmark(_) => Ok(()),
        }
    }

    async fn send(&mut self, update: Update<DecodedObject>) -> Result<(), Interruption> {
        let Some(message) = (self.wrap)(update) else { return Ok(()) };
        self.sender.send(message).await.map_err(|_| Interruption::ReceiverDropped)
    }
}

/// Completes with an error if the cluster's revision is lower than the revision that a watch resumes from. Otherwise it never completes.
///
/// That happens after etcd is restored from a backup. The API server accepts such a watch, but sends nothing until it has reached that
/// revision again, so we would silently miss changes. The error has the status 410, which makes the reflector list again.
async fn detect_restore(collection: Collection, resumed_from: ResourceVersion) -> ReadError {
    let mut backoff = Backoff::new(INITIAL_BACKOFF);
    let revision = loop {
        match collection.revision().await {
            Ok(revision) => break revision,
            // Only an outage is worth a retry. Another failure, such as a missing permission, would not go away, so the check is skipped.
            Err(failure) if !failure.is_outage() => break None,
            Err(failure) => backoff.wait_after(&failure).await,
        }
    };

    let has_gone_down = revision
        .is_some_and(|revision| resumed_from.is_provably_newer_than(&ResourceVersion::new(&revision)));
    if has_gone_down {
        return ReadError::with_status(410, "the cluster's resource version went down");
    }
    pending().await
}
