//! A backend that speaks only plaintext HTTP/2.

use std::net::TcpStream;

/// Serves a connection. It shows each request to `observe`, and responds 204.
pub(crate) fn serve(stream: TcpStream, mut observe: impl FnMut(&http::Request<h2::RecvStream>)) {
    stream.set_nonblocking(true).unwrap();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let stream = tokio::net::TcpStream::from_std(stream).unwrap();
        let Ok(mut connection) = h2::server::handshake(stream).await else { return };
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            observe(&request);
            let _ = respond.send_response(http::Response::builder().status(204).body(()).unwrap(), true);
        }
    });
}
