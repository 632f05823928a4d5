//! Documents that the proxy fetches for filters ahead of requests, such as key sets.

use std::fmt;
use std::time::Duration;

use portcullis_http1::RequestHead;
use tokio::sync::Notify;

/// A document that the proxy starts to fetch as soon as a filter chain needs it. It is fetched again periodically until no
/// chain needs it any more.
///
/// Chains that list the same `Arc` share one series of fetches, whichever workers run them.
pub trait BackgroundFetch: fmt::Debug + Send + Sync {
    /// What to fetch, and when.
    fn settings(&self) -> &FetchSettings;

    /// The namespace that the fetches count against. Each namespace may have only a limited number running.
    fn namespace(&self) -> &str {
        ""
    }

    /// A filter notifies this to have the next fetch start early.
    fn wanted(&self) -> &Notify;

    /// Takes the body of a 200 response. It runs on a thread that may block.
    ///
    /// # Errors
    /// When the body is unusable, with a message for the log. The fetch has then failed.
    fn on_success(&self, body: &[u8]) -> Result<(), String>;

    /// Called after each failed fetch.
    fn on_failure(&self);
}

/// The request and schedule of a [`BackgroundFetch`].
#[derive(Debug)]
pub struct FetchSettings {
    /// What the document is, for the log.
    pub description: String,
    /// The request, which has no body.
    pub head: RequestHead,
    /// The time allowed for one fetch, including its retries.
    pub timeout: Duration,
    /// The limit of the response body, in bytes.
    pub max_bytes: usize,
    /// The time from a successful fetch to the next.
    pub interval: Duration,
    /// The time from a failed fetch to the next.
    pub failure_interval: Duration,
}
