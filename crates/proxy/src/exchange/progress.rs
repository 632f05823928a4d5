//! Publishes what a request is doing, such as uploading or waiting for its backend.
//!
//! Each route has an *account* of the memory and connections that its requests use, and a request's `admission` is its
//! entry there. The request keeps its *notes*, a `RequestProgress`, in that entry. The metrics and the admin pages about
//! requests in flight read the notes from there.
//!
//! A request's *details* are its client, head and endpoint. Copying them is costly, so it is put off where possible.

use std::time::Duration;

use portcullis_http1::{Framing, Known, RequestHead, ResponseHead};
use portcullis_telemetry::{OpenKey, RequestSummary, SeriesKey};

use super::route::{RouteMatch, host_and_listener};
use super::{Downstream, Exchange};
use crate::overload::{Activity, RequestDetails, RequestProgress, Wait};
use crate::telemetry::{Record, traffic};

/// The shortest silence of a backend that counts as a stall. If a client leaves after a shorter silence, the backend is
/// probably not the reason.
const MIN_STALL: Duration = Duration::from_secs(1);

/// Prefixes of the media types that are never used for streams. JSON and plain text are missing, because streams use
/// them too.
const NON_STREAMING_TYPES: [&[u8]; 5] = [b"text/html", b"text/css", b"text/javascript", b"image/", b"font/"];

impl<D: Downstream> Exchange<'_, D> {
    /// Updates the request's notes. A request without an `admission` has none, so nothing happens for it.
    #[inline]
    fn update_progress(&self, update: impl FnOnce(&mut RequestProgress)) {
        if let Some(admission) = &self.admission {
            admission.update_progress(update);
        }
    }

    /// Records which backend of its rule the request goes to. From now on the request is counted in that backend's metrics.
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

    /// Notes what the request is doing. The details are added only if a reader of the notes has asked for them by now.
    /// So this suits code that calls it on every poll, and thus notices if a reader asks later. Other code uses
    /// `note_wait`.
    #[inline]
    pub(super) fn note_activity(&self, activity: Activity) {
        self.update_progress(|progress| {
            progress.note(activity, self.record.received);
            if progress.wants_details() {
                self.add_details(progress);
            }
        });
    }

    /// Notes that the request waits for more of its response. `received` increases whenever the response advances.
    ///
    /// If the response may be a stream, such as server-sent events, silence is normal. The request then counts as running.
    #[inline(never)]
    pub(super) fn note_download(&self, received: u64) {
        if is_known_non_streaming(&self.scratch.response) {
            self.update_progress(|progress| progress.note_download(received));
        } else {
            self.note_activity(Activity::Running);
        }
    }

    /// Records whether a request that has failed had been stalled: waiting a long time for the rest of its response.
    #[cold]
    pub(super) fn note_stall(&mut self) {
        let mut silent_since = None;
        self.update_progress(|progress| silent_since = progress.silent_since());
        self.record.has_stalled = silent_since.is_some_and(|since| since.elapsed() >= MIN_STALL);
    }

    /// Notes a wait, and adds the details at once. During such a wait the task would not notice a reader asking for them.
    #[inline(never)]
    pub(super) fn note_wait(&self, wait: Wait) {
        self.update_progress(|progress| {
            progress.note(Activity::Waiting(wait), self.record.received);
            self.add_details(progress);
        });
    }

    /// Counts the request as open for its route while its request filters run. It has no backend yet.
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

    /// Notes what the request does while request filters run. `matched` is the rule that those filters belong to, or `None`
    /// for others, such as a listener's.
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
            self.update_progress(|progress| self.add_details(progress));
        }
    }

    /// Adds the request's details to its notes: the client, the head and the endpoint.
    #[inline(never)]
    fn add_details(&self, progress: &mut RequestProgress) {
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
fn is_known_non_streaming(head: &ResponseHead) -> bool {
    let has_non_streaming_type =
        |media_type: &[u8]| NON_STREAMING_TYPES.iter().any(|start| media_type.starts_with(start));
    matches!(head.framing(), Framing::Length(_))
        || head.fields.known_value(Known::ContentType).is_some_and(has_non_streaming_type)
}
