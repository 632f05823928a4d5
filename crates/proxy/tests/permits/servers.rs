//! Backends and services that stall as a case describes.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{Request, Response};
use portcullis_model::Certificate;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use crate::case::{Behavior, Body, HeldAt, Protocol, Server};
use crate::support::http2_backend::Io;
use crate::support::tls_backend;
use crate::support::websocket::accept_key;
use crate::transfer::{
    PeerError, Progress, discard_http2_body, hold, read_http1_head, send_http1_body, send_http1_head,
    send_http2_body, tcp_socket,
};

/// A server's port. It stays bound while the server is stopped.
pub(crate) struct ServerPort {
    pub(crate) address: SocketAddr,
    socket: socket2::Socket,
    server: Server,
    /// The event that a request's arrival is.
    role: HeldAt,
    tls: TlsAcceptor,
}

/// What the connections of a running server share.
struct ServerContext {
    server: Server,
    role: HeldAt,
    tls: TlsAcceptor,
    progress: Arc<Progress>,
}

impl ServerPort {
    pub(crate) fn bind(server: &Server, role: HeldAt, certificate: &Certificate) -> ServerPort {
        let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let socket = if server.protocol == Protocol::Udp {
            std::net::UdpSocket::bind(loopback).unwrap().into()
        } else {
            let socket = tcp_socket(loopback, matches!(server.behavior, Behavior::ReadAndHang));
            socket.bind(&loopback.into()).unwrap();
            socket.listen(1024).unwrap();
            socket
        };
        socket.set_nonblocking(true).unwrap();

        let mut config = tls_backend::config(certificate, None);
        if server.protocol.is_http2() {
            config.alpn_protocols = vec![b"h2".to_vec()];
        }
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        ServerPort { address, socket, server: server.clone(), role, tls: Arc::new(config).into() }
    }

    /// Serves until the future is dropped, which closes all connections.
    pub(crate) fn serve(&self, progress: &Arc<Progress>) -> impl Future<Output = ()> + use<> {
        let socket = self.socket.try_clone().unwrap();
        let context = Arc::new(ServerContext {
            server: self.server.clone(),
            role: self.role,
            tls: self.tls.clone(),
            progress: Arc::clone(progress),
        });
        async move {
            if context.server.protocol == Protocol::Udp {
                return echo_datagrams(UdpSocket::from_std(socket.into()).unwrap()).await;
            }

            let listener = TcpListener::from_std(socket.into()).unwrap();
            let mut connections = JoinSet::new();
            loop {
                if let Ok((stream, _)) = listener.accept().await {
                    connections.spawn(serve_connection(stream, Arc::clone(&context)));
                }
            }
        }
    }
}

async fn echo_datagrams(socket: UdpSocket) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        socket.send_to(&buffer[..length], client).await.unwrap();
    }
}

async fn serve_connection(stream: TcpStream, context: Arc<ServerContext>) -> Result<(), PeerError> {
    // A FIN would wait behind the data that the proxy does not read.
    socket2::SockRef::from(&stream).set_linger(Some(std::time::Duration::ZERO))?;
    let protocol = context.server.protocol;
    let stream: Box<dyn Io> =
        if protocol.is_tls() { Box::new(context.tls.accept(stream).await?) } else { Box::new(stream) };
    if !protocol.is_http2() {
        return serve_http1(stream, &context).await;
    }

    let mut builder = h2::server::Builder::new();
    builder.initial_connection_window_size(1 << 30).max_header_list_size(1 << 20).enable_connect_protocol();
    let mut connection = builder.handshake(stream).await?;
    let mut streams = JoinSet::new();
    while let Some(accepted) = connection.accept().await {
        let (request, respond) = accepted?;
        streams.spawn(serve_http2(request, respond, Arc::clone(&context)));
    }
    Ok(())
}

async fn serve_http1(mut stream: Box<dyn Io>, context: &ServerContext) -> Result<(), PeerError> {
    let head = read_http1_head(&mut stream).await?;
    context.progress.reach(context.role);

    match &context.server.behavior {
        Behavior::Hang | Behavior::GrpcReply(_) => {}
        Behavior::ReadAndHang => drop(tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?),
        Behavior::Respond(status, response) => {
            let is_tunnel = *status == 101;
            let mut response = response.clone();
            if is_tunnel {
                response = response.header("sec-websocket-accept", &accept_key(&head));
            } else if matches!(response.body, Body::Whole(_)) {
                response = response.header("connection", "close");
            }
            send_http1_head(&mut stream, &format!("HTTP/1.1 {status} X"), &response, is_tunnel).await?;
            send_http1_body(&mut stream, response.body, &context.progress).await?;
        }
    }
    hold().await
}

async fn serve_http2(
    mut request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    context: Arc<ServerContext>,
) -> Result<(), PeerError> {
    context.progress.reach(context.role);

    let _stream = match &context.server.behavior {
        Behavior::Hang => None,
        Behavior::ReadAndHang => {
            discard_http2_body(request.body_mut()).await?;
            None
        }
        Behavior::Respond(status, response) => {
            // RFC 8441 §5: an extended CONNECT succeeds with 200.
            let (status, fields) =
                if *status == 101 { (200, response.headers.clone()) } else { (*status, response.fields()) };
            let mut head = Response::builder().status(status);
            for (name, value) in fields {
                head = head.header(name, value);
            }
            let mut stream = respond.send_response(head.body(())?, false)?;
            send_http2_body(&mut stream, response.body, &context.progress).await?;
            Some(stream)
        }
        Behavior::GrpcReply(message) => {
            request.body_mut().data().await;
            let head = Response::builder().header("content-type", "application/grpc").body(())?;
            let mut stream = respond.send_response(head, false)?;
            let prefix = [0, 0, 0, 0, u8::try_from(message.len())?];
            stream.send_data([&prefix[..], message].concat().into(), false)?;
            Some(stream)
        }
    };
    hold().await
}
