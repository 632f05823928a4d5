//! Periodically fetches the documents that filters need, such as the key sets (JWKS) that verify tokens.
//!
//! A fetch takes the same path to a backend as a proxied request, so TLS, load balancing, retries and the restrictions on
//! backend addresses apply. The first worker runs all fetches, so that a document is fetched once per proxy.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use portcullis_filters::BackgroundFetch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::exchange;
use crate::tables::FetchTask;
use crate::tables::rule::{Backend, RoutePolicy};
use crate::worker::Worker;

/// Starts the fetches that a new configuration has added.
pub(crate) fn start_new(worker: &Rc<Worker>) {
    if worker.index != 0 {
        return;
    }

    for FetchTask { fetch, backend, policy, stopped } in worker.shared.config().take_fetch_tasks() {
        let worker = Rc::clone(worker);
        tokio::task::spawn_local(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = fetch_periodically(&worker, &fetch, (&policy, &backend)) => {}
            }
        });
    }
}

/// Fetches a document again and again. To keep a lasting failure from flooding the log, a failure is logged only if its
/// cause differs from that of the previous fetch.
async fn fetch_periodically(
    worker: &Rc<Worker>,
    fetch: &Arc<dyn BackgroundFetch>,
    route: (&RoutePolicy, &Backend),
) {
    let settings = fetch.settings();
    let document = settings.description.as_str();
    let mut last_failure = None;
    loop {
        // `worker.fetches` is a throttle that limits the rate and concurrency of each Kubernetes namespace's fetches.
        let failure = worker.fetches.run(fetch.namespace(), || fetch_once(worker, fetch, route)).await.err();
        match &failure {
            Some(cause) if failure != last_failure => tracing::warn!(document, cause, "a fetch failed"),
            None if last_failure.is_some() => tracing::info!(document, "fetches succeed again"),
            _ => {}
        }

        let pause = if failure.is_some() {
            fetch.on_failure();
            settings.failure_interval
        } else {
            settings.interval
        };
        last_failure = failure;

        // A filter that needs a fresh document now ends the pause early.
        let _ = timeout(pause, fetch.wanted().notified()).await;
    }
}

/// Fetches the document and hands it to its filter. The error says why that failed.
async fn fetch_once(
    worker: &Rc<Worker>,
    fetch: &Arc<dyn BackgroundFetch>,
    route: (&RoutePolicy, &Backend),
) -> Result<(), String> {
    let settings = fetch.settings();
    let request = (settings.head.clone(), Bytes::new());

    // The fetch is charged to its namespace's share of the worker's CPU time, so that it cannot hold up requests. It has no
    // route's overload account (`None`).
    let cpu = worker.filter_budgets.cpu.share(fetch.namespace());
    let response =
        cpu.in_turns(pin!(exchange::send(worker, None, route, request, settings.max_bytes))).await?;

    match response.head.status() {
        // A body that exceeds `max_bytes` also arrives here as an empty one.
        200 if response.body.is_empty() => {
            Err(format!("the body is empty or over {} bytes", settings.max_bytes))
        }
        200 => {
            // Parsing may take long, so it runs on a blocking thread. `worker.parsers` throttles that for each namespace.
            let receiver = Arc::clone(fetch);
            let parse = || spawn_blocking(move || receiver.on_success(&response.body));
            worker.parsers.run(fetch.namespace(), parse).await.map_err(|error| error.to_string())?
        }
        status => Err(format!("status {status}")),
    }
}
