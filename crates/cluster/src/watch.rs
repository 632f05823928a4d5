//! Lists the objects of a collection and then watches them for changes, with retries.
//!
//! The work is done by a `Reflector`. This module offers three ways to run one: `run` for a plain stream of events, `run_tracked` for the
//! watches of the configuration, whose health is monitored, and `single_object` for one named object.

mod event_stream;
mod reflector;

use crate::collection::Collection;
use crate::decoding::DecodedObject;
use crate::freshness::{Freshness, WatchTracker};
use crate::message::Event;
use crate::outages::FailureFilter;
use crate::raw::RawObject;
pub(crate) use event_stream::EventStream;
use reflector::Reflector;
pub(crate) use reflector::Update;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::watch::{self, Receiver};
use tokio::time::Instant;

/// Watches a collection until the receiver is dropped. Each event is turned into a message by `wrap`, and sent. `O` is the
/// type that objects are converted to.
///
/// Failures are retried with backoff. An interrupted watch resumes where it stopped, and lists again after an outage or
/// if its resource version is no longer valid. Only the failures that pass a [`FailureFilter`] are sent.
pub(crate) async fn run<O: From<DecodedObject>, T>(
    collection: Collection,
    events: Sender<T>,
    wrap: impl Fn(Event<O>) -> T + Send,
) {
    let mut failures = FailureFilter::default();
    let to_message = move |update| {
        let event = event_to_send(update, &mut failures)?;
        Some(wrap(event.convert()))
    };
    // A reflector needs a tracker, to which it reports how up to date it is. Here it gets one that nobody reads.
    let tracker = Freshness::default().register();
    Reflector::new(collection, events, to_message, tracker).run().await;
}

/// The event to send for a reflector's update, if any. `failures` suppresses repeated errors, and is reset whenever the watch works again.
fn event_to_send(
    update: Update<DecodedObject>,
    failures: &mut FailureFilter,
) -> Option<Event<DecodedObject>> {
    match update {
        Update::Event(Event::Failed(failure)) => {
            let passes = failures.passes(Instant::now(), &failure);
            passes.then_some(Event::Failed(failure))
        }
        Update::Event(event) => Some(event),
        Update::Listed(_) => {
            *failures = FailureFilter::default();
            Some(Event::Complete)
        }
        Update::Resumed => {
            *failures = FailureFilter::default();
            None
        }
    }
}

/// Like [`run`], but sends every failure, and also reports the state of the watch.
pub(crate) async fn run_tracked<T>(
    collection: Collection,
    tracker: WatchTracker,
    updates: Sender<T>,
    wrap: impl Fn(Update<RawObject>) -> T + Send,
) {
    let to_message = move |update: Update<DecodedObject>| {
        let update = match update {
            Update::Event(event) => Update::Event(event.convert()),
            Update::Listed(revision) => Update::Listed(revision),
            Update::Resumed => Update::Resumed,
        };
        Some(wrap(update))
    };
    Reflector::new(collection, updates, to_message, tracker).run().await;
}

/// Watches one object on the current runtime, and publishes what `convert` makes of it, until the receiver is dropped. The
/// value is `None` until the API server has responded. `convert` gets `None` if the object does not exist. `subject`
/// names the object in logs.
pub(crate) fn single_object<K, T>(
    collection: Collection,
    name: &str,
    subject: String,
    convert: impl Fn(Option<K>) -> T + Send + Sync + 'static,
) -> Receiver<Option<T>>
where
    K: DeserializeOwned,
    T: Send + Sync + 'static,
{
    let (sender, receiver) = watch::channel(None);
    let (event_sender, mut events) = mpsc::channel(1);
    let watching = run(collection.named(name), event_sender, |event: Event<DecodedObject>| event);
    let sender_clone = sender.clone();

    let publishing = async move {
        let publish = |object: Option<DecodedObject>| {
            let decoded = object.map(|object| serde_json::from_value(object.value)).transpose();
            match decoded {
                Ok(object) => {
                    sender.send_replace(Some(convert(object)));
                }
                // The error is not logged, because it may quote a Secret.
                Err(_) => tracing::warn!("cannot decode {subject}; its previous version stays in use"),
            }
        };
        let mut listed = None;
        while let Some(event) = events.recv().await {
            match event {
                Event::Listing => listed = None,
                Event::Listed(object) => listed = Some(object),
                Event::Complete => publish(listed.take()),
                Event::Applied(object) => publish(Some(object)),
                Event::Deleted(_) => publish(None),
                Event::Failed(failure) => {
                    tracing::warn!(error = %failure.message, "cannot watch {subject}, retrying");
                }
            }
        }
    };

    tokio::spawn(async move {
        tokio::select! {
            () = watching => {}
            () = publishing => {}
            () = sender_clone.closed() => {}
        }
    });
    receiver
}
