//! The response path through the chain, observed by a filter that records its calls.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use portcullis_http1::{Framing, ResponseHead, Version};
use portcullis_model::{FormatString, Reason};

use crate::filter::{Response, ResponseHooks};
use crate::registry::FilterState;
use crate::{ActiveFilters, BodyChunk, Formatter, LocalReply, ResponseContext, Stop};

type Calls = Rc<RefCell<Vec<String>>>;

#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    Pass,
    FilterBody,
    /// Filters the body, and returns `Pending` on every other call.
    Wait,
    Reply,
}

pub(crate) struct Probe {
    name: char,
    behaviour: Behaviour,
    is_waiting: bool,
    calls: Calls,
}

impl Probe {
    fn poll(&mut self, hook: &str) -> Poll<Result<(), Stop>> {
        self.calls.borrow_mut().push(format!("{} {hook}", self.name));
        self.is_waiting = self.behaviour == Behaviour::Wait && !self.is_waiting;
        match self.behaviour {
            _ if self.is_waiting => Poll::Pending,
            Behaviour::Reply => Poll::Ready(Err(LocalReply::new(403, Reason::AuthDenied).into())),
            _ => Poll::Ready(Ok(())),
        }
    }
}

impl ResponseHooks for Probe {
    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        if matches!(self.behaviour, Behaviour::FilterBody | Behaviour::Wait) {
            response.filter_body();
        }
        self.poll("head")
    }

    fn poll_response_body(&mut self, _: &mut Context<'_>, _: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        self.poll("body")
    }

    fn on_complete(&mut self, status: Option<u16>) {
        self.calls.borrow_mut().push(format!("{} complete {status:?}", self.name));
    }
}

/// Probes named a, b, c in chain order.
fn probes(behaviours: &[Behaviour]) -> (ActiveFilters, Calls) {
    let (mut active, calls) = (ActiveFilters::default(), Calls::default());
    for (name, &behaviour) in ('a'..).zip(behaviours) {
        let probe = Probe { name, behaviour, is_waiting: false, calls: Rc::clone(&calls) };
        active.states().push(FilterState::Probe(probe));
    }
    (active, calls)
}

struct Verbatim;

impl Formatter for Verbatim {
    fn expand(&self, format: &FormatString, _: Option<&ResponseHead>, _: &str) -> String {
        format.as_str().to_owned()
    }
}

fn poll_head(active: &mut ActiveFilters, status: u16, framing: &mut Framing) -> Poll<Result<(), Stop>> {
    let mut head = ResponseHead::new();
    head.start(Version::Http11, status);
    let request_headers = &portcullis_http1::Fields::new();
    let context =
        ResponseContext { is_local: false, reason: Reason::Ok, formatter: &Verbatim, request_headers };
    active.poll_response_head(&mut Context::from_waker(Waker::noop()), &mut head, framing, context)
}

fn poll_body(active: &mut ActiveFilters) -> Poll<Result<(), Stop>> {
    active.poll_response_body(&mut Context::from_waker(Waker::noop())).map_ok(drop)
}

#[test]
fn response_hooks_run_in_reverse_order_and_resume_at_the_filter_that_waits() {
    let (mut active, calls) = probes(&[Behaviour::Pass, Behaviour::Wait, Behaviour::FilterBody]);
    let mut framing = Framing::Length(5);
    assert!(poll_head(&mut active, 200, &mut framing).is_pending());
    assert!(matches!(poll_head(&mut active, 200, &mut framing), Poll::Ready(Ok(()))));
    assert_eq!(calls.take(), ["c head", "b head", "b head", "a head"]);
    assert_eq!(framing, Framing::Chunked);

    active.receive_response_end(None);
    assert!(poll_body(&mut active).is_pending());
    assert!(matches!(poll_body(&mut active), Poll::Ready(Ok(()))));
    assert_eq!(calls.take(), ["c body", "b body", "b body"]);

    drop(active);
    assert_eq!(calls.take(), ["c complete Some(200)", "b complete Some(200)", "a complete Some(200)"]);
}

#[test]
fn the_reply_of_a_response_hook_bypasses_all_hooks_except_completion() {
    let (mut active, calls) = probes(&[Behaviour::Reply, Behaviour::FilterBody]);
    assert!(matches!(poll_head(&mut active, 200, &mut Framing::Length(5)), Poll::Ready(Err(Stop::Reply(_)))));
    active.discard_response();
    assert!(matches!(poll_head(&mut active, 403, &mut Framing::Length(5)), Poll::Ready(Ok(()))));
    assert!(!active.filters_response_body());
    drop(active);
    assert_eq!(calls.take(), ["b head", "a head", "b complete Some(403)", "a complete Some(403)"]);
}

#[test]
fn a_body_that_no_filter_wants_keeps_its_framing() {
    for (behaviour, before) in [
        (Behaviour::Pass, Framing::Length(5)),
        (Behaviour::FilterBody, Framing::None),
        (Behaviour::FilterBody, Framing::Tunnel),
    ] {
        let (mut active, mut framing) = (probes(&[behaviour]).0, before);
        assert!(poll_head(&mut active, 200, &mut framing).is_ready());
        assert_eq!((framing, active.filters_response_body()), (before, false));
    }
}

#[test]
fn a_cancelled_request_completes_without_a_status() {
    let (active, calls) = probes(&[Behaviour::Pass]);
    drop(active);
    assert_eq!(calls.take(), ["a complete None"]);
}
