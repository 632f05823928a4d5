//! The working memory of an exchange (one HTTP request and its response), bundled as a `Scratch`. The worker pools these,
//! so that an exchange allocates nothing, and a connection without a request holds none of this memory.

use std::cell::RefCell;
use std::rc::Rc;

use portcullis_http1::{
    BodyDecoder, ChunkLimits, Fields, HeadLimits, RequestHead, ResponseHead, ResponseParser,
};

use crate::budget::Budget;
use crate::buffers::{self, Buffers, InBuf};
use crate::limits::Limits;
use crate::outgoing::Outgoing;

/// The most `Scratch` values that a worker's pool keeps.
const POOL_SIZE: usize = 256;

/// The heads, parsers and buffers of one exchange.
pub(crate) struct Scratch {
    pub(crate) request: RequestHead,
    /// The request's forwarding headers, such as `X-Forwarded-For`, as the client sent them. In `request`, the proxy
    /// replaces them with its own.
    pub(crate) received: Fields,
    /// The request's bytes on their way to the endpoint.
    pub(crate) outgoing: Outgoing,
    /// Parses the endpoint's response head into `response`.
    pub(crate) parser: ResponseParser,
    pub(crate) response: ResponseHead,
    /// Decodes the endpoint's response body.
    pub(crate) decoder: BodyDecoder,
    /// What has been read from the endpoint.
    pub(crate) input: InBuf,
}

/// A worker's pool of unused `Scratch` values.
pub(crate) struct Scratches {
    #[expect(clippy::vec_box, reason = "connections hold one only while they have a request")]
    free: RefCell<Vec<Box<Scratch>>>,
    buffers: Rc<Buffers>,
    body_budget: Rc<Budget>,
    response_head_limits: HeadLimits,
    limits: Limits,
}

impl Scratches {
    pub(crate) fn new(buffers: &Rc<Buffers>, body_budget: &Rc<Budget>, limits: &Limits) -> Scratches {
        let response_head_limits =
            HeadLimits { block: limits.upstream_head_bytes.0, fields: limits.head_fields };
        Scratches {
            free: RefCell::default(),
            buffers: Rc::clone(buffers),
            body_budget: Rc::clone(body_budget),
            response_head_limits,
            limits: limits.clone(),
        }
    }

    /// Takes a scratch from the pool, or allocates one.
    pub(crate) fn take(&self) -> Box<Scratch> {
        let free = self.free.borrow_mut().pop();
        free.unwrap_or_else(|| {
            Box::new(Scratch {
                request: RequestHead::new(),
                received: Fields::new(),
                outgoing: Outgoing::new(&self.buffers, &self.body_budget, &self.limits),
                parser: ResponseParser::new(self.response_head_limits),
                response: ResponseHead::new(),
                decoder: BodyDecoder::for_responses(ChunkLimits::default()),
                input: InBuf::new(&self.buffers),
            })
        })
    }

    /// Frees unused `Scratch` values. `how_many_to_keep` is called with their number.
    pub(crate) fn trim(&self, how_many_to_keep: impl Fn(usize) -> usize) {
        buffers::truncate(&self.free, how_many_to_keep);
    }

    /// Returns a scratch to the pool. A caller that does not want to reuse one, as after a failed exchange, just drops it.
    pub(crate) fn give_back(&self, mut scratch: Box<Scratch>) {
        let mut free = self.free.borrow_mut();
        if free.len() < POOL_SIZE {
            scratch.outgoing.reset();
            scratch.input.clear();
            free.push(scratch);
        }
    }
}
