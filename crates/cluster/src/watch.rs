//! List and watch, with retries.

use crate::backoff::Backoff;
use crate::limits::{INITIAL_BACKOFF, STREAMING_LIST_IDLE_TIMEOUT};
use crate::message::{Event, ReadError};
use futures::{Stream, StreamExt};
use kube::core::Resource;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Config};
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::pin::pin;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch::{self, Receiver};
use tokio::time::timeout;

/// Watches all objects of a resource, or those with certain labels, and sends each event through `wrap` until the
/// receiver is dropped. `O` is the type that objects are converted to.
///
/// Failures are retried with backoff. An interrupted watch resumes where it stopped, and lists again only if its
/// resource version has expired (410).
pub(crate) async fn run<K, O, T>(
    api: Api<K>,
    labels: Option<&str>,
    events: Sender<T>,
    wrap: impl Fn(Event<O>) -> T + Send,
) where
    K: Resource + Clone + DeserializeOwned + Debug + Send + Into<O> + 'static,
{
    let mut backoff = Backoff::new(INITIAL_BACKOFF);
    let mut mode = ListMode::Streaming;
    while let WatchEnd::ListModeUnsupported =
        attempt(&api, config(mode, labels), mode, &mut backoff, &events, &wrap).await
    {
        mode = ListMode::Paginated;
    }
}

/// Watches one object on the current runtime and publishes the result of `read`, until the receiver is dropped. The
/// value is `None` until the API server has responded. `read` gets `None` if the object does not exist. `subject`
/// names the object in logs.
pub(crate) fn one<K, T>(
    api: Api<K>,
    name: &str,
    subject: String,
    read: impl Fn(Option<K>) -> T + Send + 'static,
) -> Receiver<Option<T>>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send + Sync + 'static,
{
    let (sender, receiver) = watch::channel(None);
    let mut events = watcher::watch_object(api, name).default_backoff().boxed();
    let task = async move {
        loop {
            let event = tokio::select! {
                event = events.next() => event,
                () = sender.closed() => return,
            };
            match event {
                Some(Ok(object)) => drop(sender.send_replace(Some(read(object)))),
                Some(Err(error)) => tracing::warn!(%error, "cannot watch {subject}, retrying"),
                None => return,
            }
        }
    };
    tokio::spawn(task);
    receiver
}

/// The objects of a resource in all namespaces.
pub(crate) fn all<K>(client: Client, resource: &K::DynamicType) -> Api<K>
where
    K: Resource,
{
    Api::all_with(client, resource)
}

/// How the initial list is fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListMode {
    /// As the first events of the watch. Cheaper for both sides, but not supported by every API server.
    Streaming,
    /// In pages, before the watch.
    Paginated,
}

/// Why a watch ended.
enum WatchEnd {
    /// The API server does not support this list mode.
    ListModeUnsupported,
    /// The receiver was dropped.
    ReceiverDropped,
}

fn config(mode: ListMode, labels: Option<&str>) -> Config {
    let config = Config { label_selector: labels.map(str::to_owned), ..Config::default() };
    match mode {
        ListMode::Streaming => config.streaming_lists(),
        ListMode::Paginated => config,
    }
}

async fn attempt<K, O, T>(
    api: &Api<K>,
    config: Config,
    mode: ListMode,
    backoff: &mut Backoff,
    events: &Sender<T>,
    wrap: &(impl Fn(Event<O>) -> T + Send),
) -> WatchEnd
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + Into<O> + 'static,
{
    let mut stream = pin!(watcher::watcher(api.clone(), config));
    let mut is_listing = false;
    loop {
        let event = match next(&mut stream, is_listing && mode == ListMode::Streaming).await {
            Some(Ok(event)) => event,
            Some(Err(error)) => {
                let failure = ReadError::from(&error);
                if mode == ListMode::Streaming && matches!(failure.code, Some(400 | 422)) {
                    return WatchEnd::ListModeUnsupported;
                }
                if events.send(wrap(Event::Failed(failure.clone()))).await.is_err() {
                    return WatchEnd::ReceiverDropped;
                }
                backoff.wait_after(&failure).await;
                continue;
            }
            None => return WatchEnd::ListModeUnsupported,
        };
        match event {
            watcher::Event::Init if is_listing => backoff.wait().await, // the previous list did not complete
            watcher::Event::Init | watcher::Event::InitApply(_) => {}
            _ => backoff.reset(),
        }
        is_listing = matches!(event, watcher::Event::Init | watcher::Event::InitApply(_));
        if events.send(wrap(translate(event))).await.is_err() {
            return WatchEnd::ReceiverDropped;
        }
    }
}

/// The next event, or `None` if a streaming list stays idle.
async fn next<S: Stream + Unpin>(stream: &mut S, is_streaming_list: bool) -> Option<S::Item> {
    if is_streaming_list {
        timeout(STREAMING_LIST_IDLE_TIMEOUT, stream.next()).await.ok().flatten()
    } else {
        stream.next().await
    }
}

fn translate<K: Into<O>, O>(event: watcher::Event<K>) -> Event<O> {
    match event {
        watcher::Event::Init => Event::Listing,
        watcher::Event::InitApply(object) => Event::Listed(object.into()),
        watcher::Event::InitDone => Event::Complete,
        watcher::Event::Apply(object) => Event::Applied(object.into()),
        watcher::Event::Delete(object) => Event::Deleted(object.into()),
    }
}
