//! An external processor (`envoy.service.ext_proc.v3`) whose behaviour a test supplies.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread;

use envoy_types::pb::envoy::service::ext_proc::v3::external_processor_server::{
    ExternalProcessor, ExternalProcessorServer,
};
use envoy_types::pb::envoy::service::ext_proc::v3::{ProcessingRequest, ProcessingResponse};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

/// What a processor does about one message.
pub enum Reaction {
    /// Sends these messages, possibly none.
    Send(Vec<ProcessingResponse>),
    /// Ends the call with status OK.
    End,
    /// Ends the call with an error.
    Fail,
}

/// Starts a processor. `new_call` makes the handler of each call's messages. It runs until the process exits.
pub fn spawn<H>(new_call: impl Fn() -> H + Send + Sync + 'static) -> SocketAddr
where
    H: FnMut(ProcessingRequest) -> Reaction + Send + 'static,
{
    serve_grpc(Routes::new(ExternalProcessorServer::new(Processor(new_call))))
}

/// Serves gRPC services on loopback, on a thread of their own, until the process exits.
pub fn serve_grpc(services: Routes) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    listener.set_nonblocking(true).unwrap();
    let serve = async move {
        let incoming = TcpIncoming::from(tokio::net::TcpListener::from_std(listener).unwrap());
        Server::builder().add_routes(services).serve_with_incoming(incoming.with_nodelay(Some(true))).await
    };
    thread::spawn(|| {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(serve)
    });
    address
}

struct Processor<F>(F);

#[tonic::async_trait]
impl<F, H> ExternalProcessor for Processor<F>
where
    F: Fn() -> H + Send + Sync + 'static,
    H: FnMut(ProcessingRequest) -> Reaction + Send + 'static,
{
    type ProcessStream = UnboundedReceiverStream<Result<ProcessingResponse, Status>>;

    async fn process(
        &self,
        request: Request<Streaming<ProcessingRequest>>,
    ) -> Result<Response<Self::ProcessStream>, Status> {
        let (mut messages, mut handle) = (request.into_inner(), self.0());
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok(Some(message)) = messages.message().await {
                match handle(message) {
                    Reaction::Send(replies) => {
                        replies.into_iter().for_each(|reply| drop(sender.send(Ok(reply))));
                    }
                    Reaction::End => return,
                    Reaction::Fail => return drop(sender.send(Err(Status::internal("as the test asked")))),
                }
            }
        });
        Ok(Response::new(receiver.into()))
    }
}
