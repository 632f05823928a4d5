//! Publishes what a request is doing, such as uploading or waiting for its backend.
//!
//! A request keeps these notes with its admission, in its route's account. The metrics and the admin pages about
//! requests in flight read them there.

use std::time::Duration;

use portcullis_http1::{Framing, Known, RequestHead, ResponseHead};
use portcullis_telemetry::{OpenKey, RequestSummary, SeriesKey};

use super::route::{RouteMatch, host_and_listener};
use super::{Downstream, Exchange};
use crate::overload::{Activity, RequestDetails, RequestProgress, Wait};
use crate::telemetry::{Record, traffic};

/// The shortest silence of a backend that counts as a stall. A client that leaves sooner has its own reasons.
const MIN_STALL: Duration = Duration::from_secs(1);

/// Prefixes of the media types that are never used for streams. JSON and plain text are missing, because streams use
/// them too.
const FINITE_TYPES: [&[u8]; 5] = [b"text/html", b"text/css", b"text/javascript", b"image/", b"font/"];

impl<D: Downstream> Exchange<'_, D> {
    /// Updates the request's notes. The proxy's own requests have no account, and so note nothing.
    #[inline]
    fn update_progress(&self, update: impl FnOnce(&mut RequestProgress)) {
        if let Some(admission) = &self.admission {
            admission.update_progress(update);
        }
    }

    /// Selects the backend with this index in its rule. The request is counted in that backend's series from now on.
    #[inline]
    pub(super) fn set_backend(&mut self, matched: Option<&RouteMatch>, index: u32) {
        self.record.backend = Some(index);
        if let Some(RouteMatch { listener, entry, .. }) = matched
            && let Some(series) = traffic::series(self.ctx.worker, listener, entry, Some(index))
        {
            let key = OpenKey::Series(series.id());
            self.update_progress(|progress| progress.count_in(key, self.record.started));
        }
    }

    /// Notes what the request is doing. Its details are added only if a reader has asked for them, so this is for a
    /// task that calls it whenever it is polled.
    #[inline]
    pub(super) fn note_activity(&self, activity: Activity) {
        self.update_progress(|progress| {
            progress.note(activity, self.record.received);
            if progress.wants_details() {
                self.describe(progress);
            }
        });
    }

    /// Notes that the request waits for more of its response. `received` increases whenever the response advances. A
    /// response that may be a stream does not count as waiting.
    #[inline(never)]
    pub(super) fn note_download(&self, received: u64) {
        if is_finite(&self.scratch.response) {
            self.update_progress(|progress| progress.note_download(received));
        } else {
            self.note_activity(Activity::Running);
        }
    }

    /// Records whether a request that fails had been waiting for the rest of its response.
    #[cold]
    pub(super) fn note_stall(&mut self) {
        let mut silent_since = None;
        self.update_progress(|progress| silent_since = progress.silent_since());
        self.record.has_stalled = silent_since.is_some_and(|since| since.elapsed() >= MIN_STALL);
    }

    /// Notes a wait during which the task cannot be asked for its details. They are therefore added at once.
    #[inline(never)]
    pub(super) fn note_wait(&self, wait: Wait) {
        self.update_progress(|progress| {
            progress.note(Activity::Waiting(wait), self.record.received);
            self.describe(progress);
        });
    }

    /// Counts the request for its route, but no backend, while it is in the request hooks.
    #[inline(never)]
    pub(super) fn count_for_route(&self, RouteMatch { listener, entry, .. }: &RouteMatch) {
        let key = SeriesKey {
            gateway: Some(listener.id.gateway.clone()),
            route: Some(entry.route().origin.clone()),
            backend: None,
        };
        self.update_progress(|progress| {
            progress.count_in(OpenKey::Filtering(Box::new(key)), self.record.started);
        });
    }

    /// Counts the request for its Gateway while it has no route, unless it is counted already.
    fn count_for_gateway(&self) {
        self.update_progress(|progress| {
            if progress.key().is_some() {
                return;
            }
            let served = self.ctx.served();
            let (_, listener) = host_and_listener(self.ctx, served.as_deref(), &self.scratch.request);
            let gateway = listener.map(|table| table.listener().id.gateway.clone());
            let key = SeriesKey { gateway, ..SeriesKey::default() };
            progress.count_in(OpenKey::Filtering(Box::new(key)), self.record.started);
        });
    }

    /// Notes what the request does while it is in the request hooks. `matched` is `None` unless they are a rule's.
    #[inline(never)]
    pub(super) fn note_filtering(&self, matched: Option<&RouteMatch>, activity: Activity) {
        match matched {
            Some(matched) => self.count_for_route(matched),
            None => self.count_for_gateway(),
        }
        match activity {
            Activity::Waiting(wait) => self.note_wait(wait),
            Activity::Running | Activity::Uploading | Activity::Downloading => self.note_activity(activity),
        }
    }

    /// Adds the request's details to its notes now, before its host or path is rewritten. A logged request needs no
    /// such copy, because its record has the original.
    #[inline(never)]
    pub(super) fn keep_details(&self) {
        if self.record.summary.is_none() {
            self.update_progress(|progress| self.describe(progress));
        }
    }

    /// Adds the request's details to its notes: the client, the head and the endpoint.
    #[inline(never)]
    fn describe(&self, progress: &mut RequestProgress) {
        let endpoint = self.record.endpoint.as_ref().map(|endpoint| endpoint.target.label.as_str());
        progress.describe(endpoint, || RequestDetails {
            client: self.record.client,
            client_pod: self.ctx.worker.pod_label().map(Into::into),
            summary: summary(self.record, &self.scratch.request),
            endpoint: None,
        });
    }
}

/// A summary of the request's head: as it was received if the request is logged, or else as it is now.
fn summary(record: &Record, head: &RequestHead) -> RequestSummary {
    record.summary.clone().unwrap_or_else(|| RequestSummary::of(head))
}

/// Whether a response is known not to be a stream. Only then is silence a sign of trouble.
fn is_finite(head: &ResponseHead) -> bool {
    let has_finite_type = |media_type: &[u8]| FINITE_TYPES.iter().any(|start| media_type.starts_with(start));
    matches!(head.framing(), Framing::Length(_))
        || head.fields.known_value(Known::ContentType).is_some_and(has_finite_type)
}
