//! The Lua filter: calls a script's functions with the request and the response.
//!
//! `portcullis-lua` runs the script on a copy of the request or response. The changes are applied only after the script has ended,
//! so a script that fails leaves nothing half changed. A script runs in slices, between which other namespaces get the CPU.

mod interpreters;
mod message;
mod suspension;

use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::Framing;
use portcullis_lua::{HeaderMap, Metadata, Phase, Progress, Stream, StreamInfo};
use portcullis_model::{LuaScript, Reason};
use serde_json::Value;

use crate::DynamicMetadata;
use crate::body::BodyBuffer;
use crate::budget::CpuShare;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
pub(crate) use interpreters::free_unused_interpreters;
use interpreters::{ScriptBudget, ScriptCall, SharedScript};

#[derive(Debug)]
pub(crate) struct LuaFilter {
    script: SharedScript,
    route_name: Arc<str>,
    /// The route's namespace, which the CPU time of the script's calls counts against.
    namespace: Arc<str>,
}

/// The state of a request whose script may have `envoy_on_response`.
pub(crate) struct ResponseScript {
    script: SharedScript,
    info: Rc<StreamInfo>,
    cpu: CpuShare,
    budget: ScriptBudget,
    /// Collects the response body if the script asks for it.
    buffer: BodyBuffer,
    /// The call of `envoy_on_response` that is in progress.
    current: Option<ResponseCall>,
    /// Whether the response is sent unchanged if the script cannot be loaded. That is so when the response is the local reply
    /// of an earlier filter, or of this one, so that this filter's request hook has not completed.
    is_optional: bool,
}

/// A call of `envoy_on_response`.
struct ResponseCall {
    running: ScriptCall,
    /// Whether the response is a local reply.
    is_local: bool,
    /// Whether the script is waiting for the whole body.
    needs_body: bool,
}

impl HttpFilter for LuaFilter {
    type Config = Arc<LuaScript>;
    type State = Box<ResponseScript>;

    fn compile(script: &Arc<LuaScript>, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let route_name = context.scope.rule_id().map(|id| format!("{}/{}", id.route, id.index));
        let script = SharedScript::new(script, context.scope.registry);
        Ok(LuaFilter {
            script,
            route_name: route_name.unwrap_or_default().into(),
            namespace: context.scope.namespace(),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        let (mut cpu, budget) = self.budgets(host);
        let loaded = cpu.run_slices(host, || self.script.idle_interpreter(&budget)).await?;
        let info = self.stream_info(host);

        if loaded.handles(Phase::Request) {
            let headers = message::request_headers(host.request(), info.is_tls);
            let call = self.script.call(&loaded, Phase::Request, stream(headers, &info))?;
            self.run_on_request(call, &mut cpu, host).await?;
        }

        if loaded.handles(Phase::Response) {
            Ok(Next::ContinueWith(self.response_script(info, cpu, budget, host)))
        } else {
            Ok(Next::Continue)
        }
    }

    fn on_local_reply(&self, host: &mut impl Host, _: bool) -> Option<Self::State> {
        let info = self.stream_info(host);
        let (cpu, budget) = self.budgets(host);
        let mut state = self.response_script(info, cpu, budget, host);
        state.is_optional = true;
        Some(state)
    }
}

impl LuaFilter {
    /// The CPU time of the route's namespace, and the limits of the script's interpreter.
    fn budgets(&self, host: &impl Host) -> (CpuShare, ScriptBudget) {
        let budgets = host.budgets();
        let memory = budgets.scripts.share(self.script.namespace());
        let account = host.script_account(self.script.namespace());
        (budgets.cpu.share(&self.namespace), ScriptBudget { memory, account, time: budgets.script_time })
    }

    /// Runs a call of `envoy_on_request` to its end, and applies its changes to the request.
    async fn run_on_request(
        &self,
        mut running: ScriptCall,
        cpu: &mut CpuShare,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let mut progress = cpu.run_slices(host, || self.script.resume(&mut running)).await?;
        if progress == Progress::NeedsBody {
            let mut buffer = BodyBuffer::new(host);
            let body = poll_fn(|cx| buffer.poll_fill(cx, host)).await?;
            if !body.is_last {
                return Err(Stop::Error { status: 413, reason: Reason::BodyTooLarge });
            }
            running.call.set_body(message::body(body));
            progress = cpu.run_slices(host, || self.script.resume(&mut running)).await?;
        }

        if let Progress::Responded(reply) = progress {
            return Err(message::local_reply(reply).into());
        }

        let Some(Stream { headers, body, .. }) = running.call.take_stream() else { return Ok(()) };
        message::change_request(host.request(), &headers).map_err(|error| self.script.fail(&error))?;

        // If the request has no body and the script reads it, the script gets an empty one. That empty body is not set
        // on the request, unless the script has replaced it.
        let had_body = host.request().framing() != Framing::None;
        match body.filter(|body| had_body || body.is_replaced) {
            Some(body) => host.set_body(message::last_chunk(body)),
            None => Ok(()),
        }
    }

    fn stream_info(&self, host: &mut impl Host) -> Rc<StreamInfo> {
        let protocol = host.request().version().as_str();
        let metadata = Box::new(host.metadata());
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

    fn response_script(
        &self,
        info: Rc<StreamInfo>,
        cpu: CpuShare,
        budget: ScriptBudget,
        host: &impl Host,
    ) -> Box<ResponseScript> {
        Box::new(ResponseScript {
            script: self.script.clone(),
            info,
            cpu,
            budget,
            buffer: BodyBuffer::new(host),
            current: None,
            is_optional: false,
        })
    }
}

impl ResponseHooks for Box<ResponseScript> {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let ResponseScript { script, info, cpu, budget, buffer, current, is_optional } = &mut **self;

        // If the backend fails during a call, this hook is called again with the proxy's error response. Drop the call for the
        // old response then, and start a new one.
        let is_local = response.context.is_local;
        current.take_if(|call| call.is_local != is_local);

        let call = if let Some(call) = current {
            call
        } else {
            buffer.clear();
            let loaded = match ready!(cpu.poll_slices(cx, || script.idle_interpreter(budget))) {
                Ok(loaded) if loaded.handles(Phase::Response) => loaded,
                Err(stop) if !*is_optional => return Poll::Ready(Err(stop)),
                // The script has no `envoy_on_response`, or it cannot be loaded and `is_optional` is set.
                _ => return Poll::Ready(Ok(())),
            };
            let headers = message::response_headers(response.head);
            let running = script.call(&loaded, Phase::Response, stream(headers, info))?;
            current.insert(ResponseCall { running, is_local, needs_body: false })
        };

        loop {
            if call.needs_body {
                let body = ready!(buffer.poll_fill(cx, response))?;
                if !body.is_last {
                    return Poll::Ready(Err(Stop::Error { status: 500, reason: Reason::BodyTooLarge }));
                }
                call.running.call.set_body(message::body(body));
                call.needs_body = false;
            }

            let progress = ready!(cpu.poll_slices(cx, || script.resume(&mut call.running)))?;
            if progress != Progress::NeedsBody {
                return Poll::Ready(self.finish(response));
            }
            call.needs_body = true;
        }
    }
}

impl ResponseScript {
    /// Applies the changes of the call that has ended to the response.
    fn finish(&mut self, response: &mut Response<'_>) -> Result<(), Stop> {
        let stream = self.current.take().and_then(|mut call| call.running.call.take_stream());
        let Some(Stream { headers, body, .. }) = stream else { return Ok(()) };

        if let Some(body) = body {
            if body.is_replaced {
                self.buffer.reserve(body.data.len())?;
            }
            response.set_body(message::last_chunk(body));
        }
        message::change_response(response, &headers).map_err(|error| self.script.fail(&error))
    }
}

/// The message that a script is called with. The body is added when the script asks for it.
fn stream(headers: HeaderMap, info: &Rc<StreamInfo>) -> Stream {
    Stream { headers, body: None, info: Rc::clone(info) }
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
