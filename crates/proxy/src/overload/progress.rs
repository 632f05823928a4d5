//! What each open request is doing, so that metrics and the admin endpoint can show which requests are waiting, and for
//! what. It is kept in the request's entry in its route's `Account`.
//!
//! It is rarely read, so keeping it must be cheap. An ordinary request notes only which metrics series it counts in, and one
//! change of activity. Its *details*, such as method, host and path, stay in its task. A reader wakes the task to have it
//! copy them here.

use std::net::SocketAddr;
use std::task::{Context, Waker};
use std::time::Instant;

use portcullis_telemetry::{OpenKey, RequestSummary};

/// A request's entry in its route's account.
#[derive(Default)]
pub(super) struct OpenRequest {
    pub(super) progress: RequestProgress,
    waker: Option<Waker>,
}

impl OpenRequest {
    #[inline]
    pub(super) fn register_waker(&mut self, cx: &Context<'_>) {
        if self.waker.as_ref().is_none_or(|waker| !waker.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
    }

    /// Wakes the request's task to provide its details, if the request is waiting and they are not current.
    pub(super) fn ask_for_details(&mut self) {
        if self.progress.ask_for_details()
            && let Some(waker) = &self.waker
        {
            waker.wake_by_ref();
        }
    }
}

/// What a request is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The request is being processed, or its response has started.
    #[default]
    Running,
    /// The client has not sent the rest of the body.
    Uploading,
    /// The request has no response head yet, and its client is not the cause.
    Waiting(Wait),
    /// The request waits for more of its response. This is not used for a response that may be a stream, where silence is
    /// normal.
    Downloading,
}

/// What a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// An authorization service or an OIDC provider.
    Authorization,
    /// A rate limit service.
    RateLimit,
    /// An external processor.
    Processor,
    /// An InferencePool's endpoint picker.
    Picker,
    /// Anything else that a filter needs, such as keys, a delay or its turn.
    Filter,
    /// A connection to the endpoint.
    Connection,
    /// The end of the backoff before a retry.
    Retry,
    /// The endpoint to read more of the body.
    Send,
    /// The endpoint to respond.
    Response,
}

impl Wait {
    /// The name of the wait in `/tap/waiting`.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Wait::Authorization => "authorization",
            Wait::RateLimit => "rate_limit",
            Wait::Processor => "processor",
            Wait::Picker => "picker",
            Wait::Filter => "filter",
            Wait::Connection => "connection",
            Wait::Retry => "retry",
            Wait::Send => "send",
            Wait::Response => "response",
        }
    }
}

/// What only the request's task knows.
#[derive(Clone)]
pub(crate) struct RequestDetails {
    pub(crate) client: SocketAddr,
    pub(crate) client_pod: Option<Box<str>>,
    /// The request's head. Its query may hold credentials.
    pub(crate) summary: RequestSummary,
    pub(crate) endpoint: Option<Box<str>>,
}

/// The state of an open request.
#[derive(Default)]
pub(crate) struct RequestProgress {
    /// The metrics series in which the request is counted, and the time from which its wait is measured. `None` until the
    /// request reaches a stage at which it can wait. Always `None` for L4 traffic.
    counted: Option<(OpenKey, Instant)>,
    activity: Activity,
    /// The body bytes received as of the last note, to tell whether the body has advanced since. They are the client's bytes
    /// during an upload, and the backend's during a download.
    received: u64,
    pub(crate) details: Option<Box<RequestDetails>>,
    details_state: DetailsState,
}

/// Whether a request's details are up to date.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum DetailsState {
    /// The request has no details, or its endpoint may have changed.
    #[default]
    Stale,
    /// The task has been woken to provide them.
    Wanted,
    Current,
}

impl RequestProgress {
    /// Sets the series in which the request is counted from now on. Its first wait counts from when it `started`.
    #[inline]
    pub(crate) fn count_in(&mut self, key: OpenKey, started: Instant) {
        match &mut self.counted {
            Some((earlier_key, _)) => *earlier_key = key,
            None => self.counted = Some((key, started)),
        }
    }

    pub(crate) fn key(&self) -> Option<&OpenKey> {
        self.counted.as_ref().map(|(key, _)| key)
    }

    /// What the request waits for, and since when. `None` if it is not waiting.
    pub(crate) fn wait(&self) -> Option<(Wait, Instant)> {
        match (self.activity, &self.counted) {
            (Activity::Waiting(wait), Some((_, since))) => Some((wait, *since)),
            _ => None,
        }
    }

    /// Since when the backend has sent nothing of a response that is not a stream. `None` in any other activity.
    pub(crate) fn silent_since(&self) -> Option<Instant> {
        if self.activity != Activity::Downloading {
            return None;
        }
        self.counted.as_ref().map(|(_, since)| *since)
    }

    /// Notes that the request waits for more of its response, of which it has `received` this much. The wait restarts
    /// whenever that number changes.
    #[inline(never)]
    pub(crate) fn note_download(&mut self, received: u64) {
        let has_advanced = self.activity != Activity::Downloading || self.received != received;
        self.activity = Activity::Downloading;
        self.received = received;
        if has_advanced && let Some((_, since)) = &mut self.counted {
            *since = Instant::now();
        }
    }

    /// Notes what the request is doing, having `received` this many body bytes from the client.
    ///
    /// The time of the wait restarts whenever the endpoint has taken more of the body, and when uploading or sending ends.
    /// Otherwise a long upload would be shown as a long wait. Any other change of activity leaves that time as it is.
    #[inline]
    pub(crate) fn note(&mut self, activity: Activity, received: u64) {
        const SENDING: Activity = Activity::Waiting(Wait::Send);
        let earlier = std::mem::replace(&mut self.activity, activity);
        let has_changed = earlier != activity;
        if has_changed && self.details_state == DetailsState::Current {
            self.details_state = DetailsState::Stale;
        }

        let has_sent_more = activity == SENDING && self.received != received;
        if has_sent_more {
            self.received = received;
        }
        let was_transferring_body = matches!(earlier, Activity::Uploading | SENDING);
        let has_advanced = has_sent_more || (has_changed && was_transferring_body);
        if has_advanced && let Some((_, since)) = &mut self.counted {
            *since = Instant::now();
        }
    }

    /// Asks a waiting request for its details, unless they are current. True if its task must be woken.
    fn ask_for_details(&mut self) -> bool {
        let must_ask = self.wait().is_some() && self.details_state == DetailsState::Stale;
        if must_ask {
            self.details_state = DetailsState::Wanted;
        }
        must_ask
    }

    #[inline]
    pub(crate) fn wants_details(&self) -> bool {
        self.details_state == DetailsState::Wanted
    }

    /// Updates the request's details with its current endpoint. `details` is called only the first time, so later
    /// changes of the head do not show.
    pub(crate) fn describe(&mut self, endpoint: Option<&str>, details: impl FnOnce() -> RequestDetails) {
        let details = self.details.get_or_insert_with(|| Box::new(details()));
        details.endpoint = endpoint.map(Into::into);
        self.details_state = DetailsState::Current;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Activity::{Running, Uploading, Waiting};
    use super::Wait::{Authorization, Connection, Response, Send};
    use super::*;

    #[test]
    fn a_wait_lasts_from_the_start_or_from_when_the_body_last_moved() {
        let started = Instant::now().checked_sub(Duration::from_secs(1)).unwrap();
        // Each step is an activity and the body bytes so far. The result is whether the wait includes the start.
        let cases: [(&[(Activity, u64)], _); 7] = [
            (&[(Waiting(Authorization), 0), (Waiting(Connection), 0), (Waiting(Response), 9)], Some(true)),
            (&[(Waiting(Connection), 0), (Uploading, 9)], None),
            (&[(Uploading, 1), (Waiting(Response), 9)], Some(false)),
            (&[(Waiting(Send), 0), (Waiting(Send), 0)], Some(true)),
            (&[(Waiting(Send), 0), (Waiting(Send), 9)], Some(false)),
            (&[(Waiting(Send), 0), (Waiting(Response), 0)], Some(false)),
            (&[(Waiting(Response), 0), (Running, 0)], None),
        ];
        for (steps, expected) in cases {
            let mut progress = RequestProgress::default();
            progress.count_in(OpenKey::Filtering(Box::default()), started);
            steps.iter().for_each(|(activity, received)| progress.note(*activity, *received));
            assert_eq!(progress.wait().map(|(_, since)| since == started), expected, "{steps:?}");
        }
    }
}
