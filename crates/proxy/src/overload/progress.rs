//! How far an open request has come. It is kept in the request's account, and read only when somebody looks.
//!
//! An ordinary request notes its series and one change of stage. Its method, host and path stay in its task, which copies
//! them when it is asked to.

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

    /// Wakes its task to describe it, if it waits and has not done so.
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
    /// It is being processed, or its response has started.
    #[default]
    Running,
    /// The client has not sent the rest of the body.
    Uploading,
    /// It has no response head, and its client is not the cause.
    Waiting(Wait),
    /// Its backend owes the rest of a response that is no stream.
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
    /// Its name in `/tap/waiting`.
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
    /// Its query may hold credentials.
    pub(crate) summary: RequestSummary,
    pub(crate) endpoint: Option<Box<str>>,
}

/// The state of an open request.
#[derive(Default)]
pub(crate) struct RequestProgress {
    /// Where it is counted, and since when it waits if it does. `None` until it first can wait, and for L4 traffic.
    counted: Option<(OpenKey, Instant)>,
    activity: Activity,
    /// The body bytes that it had received when it last waited to send them, or from its backend.
    received: u64,
    pub(crate) details: Option<Box<RequestDetails>>,
    details_state: DetailsState,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum DetailsState {
    /// There are none, or their endpoint may have changed.
    #[default]
    Stale,
    /// The task has been woken to provide them.
    Wanted,
    Current,
}

impl RequestProgress {
    /// Says where the request is counted from now on. Its wait includes the time since it `started`.
    #[inline]
    pub(crate) fn count_in(&mut self, key: OpenKey, started: Instant) {
        match &mut self.counted {
            Some((earlier, _)) => *earlier = key,
            None => self.counted = Some((key, started)),
        }
    }

    pub(crate) fn key(&self) -> Option<&OpenKey> {
        self.counted.as_ref().map(|(key, _)| key)
    }

    /// What it waits for, and since when.
    pub(crate) fn wait(&self) -> Option<(Wait, Instant)> {
        match (self.activity, &self.counted) {
            (Activity::Waiting(wait), Some((_, since))) => Some((wait, *since)),
            _ => None,
        }
    }

    /// Since when its backend has sent nothing of a response that is no stream.
    pub(crate) fn silent_since(&self) -> Option<Instant> {
        self.counted.as_ref().filter(|_| self.activity == Activity::Downloading).map(|(_, since)| *since)
    }

    /// Notes that it waits for more of its response, of which it has `received` this much.
    #[inline(never)]
    pub(crate) fn note_download(&mut self, received: u64) {
        let has_moved = self.activity != Activity::Downloading || self.received != received;
        self.activity = Activity::Downloading;
        self.received = received;
        if has_moved && let Some((_, since)) = &mut self.counted {
            *since = Instant::now();
        }
    }

    /// Notes what the request does, having `received` this many body bytes. A wait starts again whenever a body that was
    /// held up moves on, so that a long upload is no long wait.
    #[inline]
    pub(crate) fn note(&mut self, activity: Activity, received: u64) {
        const SENDING: Activity = Activity::Waiting(Wait::Send);
        let earlier = std::mem::replace(&mut self.activity, activity);
        let has_changed = earlier != activity;
        if has_changed && self.details_state == DetailsState::Current {
            self.details_state = DetailsState::Stale;
        }
        let has_sent_more =
            activity == SENDING && std::mem::replace(&mut self.received, received) != received;
        let has_moved = has_sent_more || (has_changed && matches!(earlier, Activity::Uploading | SENDING));
        if has_moved && let Some((_, since)) = &mut self.counted {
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

    /// Sets the current endpoint. `details` is called the first time, so later changes of the head do not show.
    pub(crate) fn describe(&mut self, endpoint: Option<&str>, details: impl FnOnce() -> RequestDetails) {
        self.details.get_or_insert_with(|| Box::new(details())).endpoint = endpoint.map(Into::into);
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
