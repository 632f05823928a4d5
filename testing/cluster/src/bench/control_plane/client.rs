//! A client that requests any host of the Gateway over one connection.

use std::{
    fmt::Display,
    net::SocketAddrV4,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Request, StatusCode, header::HOST};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::{Error, bench::READY_TIMEOUT};

/// The pause between two requests for a route that is not served yet, as in the original.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct GatewayClient(SendRequest<Empty<Bytes>>);

/// How a route came to be served.
pub(super) struct FirstSuccess {
    /// From the first request to the first 200.
    pub(super) delay: Duration,
    pub(super) responses: u64,
    /// The earlier responses that were not 404.
    pub(super) errors: Vec<StatusCode>,
}

impl GatewayClient {
    pub(super) async fn connect(address: SocketAddrV4) -> Result<Self, Error> {
        let stream = TcpStream::connect(address).await.map_err(failed)?;
        stream.set_nodelay(true).map_err(failed)?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
        // Its error also fails the next request.
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// Repeats a request until it gets 200.
    pub(super) async fn wait_until_served(&mut self, host: &str, path: &str) -> Result<FirstSuccess, Error> {
        let started = Instant::now();
        let mut responses = 0;
        let mut errors = Vec::new();
        let polling = async {
            loop {
                responses += 1;
                match self.status(host, path).await? {
                    StatusCode::OK => return Ok::<_, Error>(started.elapsed()),
                    StatusCode::NOT_FOUND => {}
                    other => errors.push(other),
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let timed_out = |_| Error::Measurement(format!("{host}{path} is not served after {READY_TIMEOUT:?}"));
        let delay = timeout(READY_TIMEOUT, polling).await.map_err(timed_out)??;
        Ok(FirstSuccess { delay, responses, errors })
    }

    async fn status(&mut self, host: &str, path: &str) -> Result<StatusCode, Error> {
        let request = Request::get(path).header(HOST, host).body(Empty::new()).map_err(failed)?;
        self.0.ready().await.map_err(failed)?;
        let response = self.0.send_request(request).await.map_err(failed)?;
        let status = response.status();
        response.into_body().collect().await.map_err(failed)?;
        Ok(status)
    }
}

fn failed(cause: impl Display) -> Error {
    Error::Measurement(format!("a request to the Gateway: {cause}"))
}
