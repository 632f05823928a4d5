//! The Lua filter: calls a script's functions with the request and the response.
//!
//! `portcullis-lua` runs the script on a copy of the message. Its changes are applied once it has ended, so nothing is
//! forwarded if it fails.

mod interpreters;
mod message;

use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::Framing;
use portcullis_lua::{Call, HeaderMap, Metadata, Phase, Progress, ScriptError, Stream, StreamInfo};
use portcullis_model::{LuaScript, Reason};
use serde_json::Value;

use crate::DynamicMetadata;
use crate::body::BodyBuffer;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use interpreters::SharedScript;

#[derive(Debug)]
pub(crate) struct LuaFilter {
    script: SharedScript,
    route_name: Arc<str>,
}

/// The state of a request whose script has `envoy_on_response`.
pub(crate) struct ResponseScript {
    script: SharedScript,
    info: Rc<StreamInfo>,
    buffer: BodyBuffer,
    /// The call that waits for the body, and whether that is the body of a local reply.
    waiting: Option<(Call, bool)>,
}

impl HttpFilter for LuaFilter {
    type Config = Arc<LuaScript>;
    type State = Box<ResponseScript>;

    fn compile(script: &Arc<LuaScript>, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let route_name = context.scope.rule_id().map(|id| format!("{}/{}", id.route, id.index));
        let script = SharedScript::new(script, context.scope.registry);
        Ok(LuaFilter { script, route_name: route_name.unwrap_or_default().into() })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        let interpreter = self.script.interpreter().map_err(|error| self.script.fail(&error))?;
        let info = self.stream_info(host);
        if interpreter.handles(Phase::Request) {
            let headers = message::request_headers(host.request(), info.is_tls);
            let call = self.script.start(Phase::Request, headers, &info)?;
            self.run_on_request(call, host).await?;
        }
        Ok(match interpreter.handles(Phase::Response) {
            true => Next::ContinueWith(self.response_script(info, host)),
            false => Next::Continue,
        })
    }

    fn on_local_reply(&self, host: &mut impl Host, _: bool) -> Option<Self::State> {
        let handles_response = self.script.interpreter().is_ok_and(|it| it.handles(Phase::Response));
        handles_response.then(|| self.response_script(self.stream_info(host), host))
    }
}

impl LuaFilter {
    async fn run_on_request(&self, mut call: Call, host: &mut impl Host) -> Result<(), Stop> {
        let fail = |error| self.script.fail(&error);
        let mut progress = call.resume().map_err(fail)?;
        if progress == Progress::NeedsBody {
            let mut buffer = BodyBuffer::new(host);
            let body = poll_fn(|cx| buffer.poll_fill(cx, host)).await?;
            if !body.is_last {
                return Err(Stop::Error { status: 413, reason: Reason::BodyTooLarge });
            }
            call.set_body(message::body(body));
            progress = call.resume().map_err(fail)?;
        }
        if let Progress::Responded(reply) = progress {
            return Err(message::local_reply(reply).into());
        }
        let Some(Stream { headers, body, .. }) = call.take_stream() else { return Ok(()) };
        message::change_request(host.request(), &headers).map_err(fail)?;
        let had_body = host.request().framing() != Framing::None;
        match body.filter(|body| had_body || body.is_replaced) {
            Some(body) => host.set_body(message::last_chunk(body)),
            None => Ok(()),
        }
    }

    fn stream_info(&self, host: &mut impl Host) -> Rc<StreamInfo> {
        let (protocol, metadata) = (host.request().version().as_str(), Box::new(host.metadata()));
        let connection = host.connection();
        Rc::new(StreamInfo {
            protocol,
            route_name: Arc::clone(&self.route_name),
            server_name: connection.server_name.map(Arc::from),
            client_address: host.client_address(),
            peer_address: connection.peer,
            is_tls: connection.is_tls,
            is_mutual_tls: connection.is_mutual_tls,
            metadata,
        })
    }

    fn response_script(&self, info: Rc<StreamInfo>, host: &impl Host) -> Box<ResponseScript> {
        Box::new(ResponseScript {
            script: self.script.clone(),
            info,
            buffer: BodyBuffer::new(host),
            waiting: None,
        })
    }
}

impl ResponseHooks for Box<ResponseScript> {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let ResponseScript { script, info, buffer, waiting } = &mut **self;
        let fail = |error| script.fail(&error);
        // If the backend fails while a call waits for its body, the hook is called again with the error response.
        let is_local = response.context.is_local;
        if waiting.as_ref().is_none_or(|(_, was_local)| *was_local != is_local) {
            buffer.clear();
            let mut call = script.start(Phase::Response, message::response_headers(response.head), info)?;
            if call.resume().map_err(fail)? != Progress::NeedsBody {
                *waiting = None;
                return Poll::Ready(finish_response(call, response).map_err(fail));
            }
            *waiting = Some((call, is_local));
        }
        let body = ready!(buffer.poll_fill(cx, response))?;
        let Some((mut call, _)) = waiting.take().filter(|_| body.is_last) else {
            return Poll::Ready(Err(Stop::Error { status: 500, reason: Reason::BodyTooLarge }));
        };
        call.set_body(message::body(body));
        Poll::Ready(call.resume().and_then(|_| finish_response(call, response)).map_err(fail))
    }
}

fn finish_response(mut call: Call, response: &mut Response<'_>) -> Result<(), ScriptError> {
    let Some(Stream { headers, body, .. }) = call.take_stream() else { return Ok(()) };
    if let Some(body) = body {
        response.set_body(message::last_chunk(body));
    }
    message::change_response(response, &headers)
}

impl SharedScript {
    fn start(&self, phase: Phase, headers: HeaderMap, info: &Rc<StreamInfo>) -> Result<Call, Stop> {
        let stream = Stream { headers, body: None, info: Rc::clone(info) };
        self.interpreter()
            .and_then(|interpreter| interpreter.call(phase, stream))
            .map_err(|error| self.fail(&error))
    }

    /// The client is not told the error, which may have parts of the script.
    fn fail(&self, error: &ScriptError) -> Stop {
        tracing::warn!(script = self.name(), %error, "a Lua script failed: its request gets status 500");
        Stop::Error { status: 500, reason: Reason::LuaFailed }
    }
}

impl Metadata for DynamicMetadata {
    fn namespace(&self, namespace: &str) -> Option<Value> {
        self.get([namespace])
    }

    fn all(&self) -> Value {
        self.read(Clone::clone).into()
    }

    fn insert(&self, namespace: &str, key: &str, value: Value) {
        self.set(namespace, key, value);
    }
}
