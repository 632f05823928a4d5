//! A client for Envoy's admin endpoint, over its Unix socket. It is used to tell when Envoy is ready, to read its statistics, and to drain it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use super::ShutdownTimeouts;
use super::error::HostError;
use crate::bootstrap::METRICS_LISTENER;
use crate::limits;
use crate::scrape::{self, BoxError};

/// A client for Envoy's admin endpoint. Each request uses a connection of its own.
#[derive(Clone, Debug)]
pub struct Admin {
    socket: Arc<Path>,
    request_timeout: Duration,
}

impl Admin {
    /// The endpoint at a Unix socket.
    #[must_use]
    pub fn new(socket: PathBuf) -> Admin {
        Admin { socket: socket.into(), request_timeout: limits::ADMIN_TIMEOUT }
    }

    /// The path of the endpoint's Unix socket.
    #[must_use]
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Sends a GET request, such as `/config_dump` or `/stats?filter=…`.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), HostError> {
        self.request(Method::GET, path).await
    }

    /// Sends a POST request, such as `/healthcheck/fail`.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn post(&self, path: &str) -> Result<(StatusCode, Bytes), HostError> {
        self.request(Method::POST, path).await
    }

    /// Sends a request, and waits at most `request_timeout` for the whole response.
    async fn request(&self, method: Method, path: &str) -> Result<(StatusCode, Bytes), HostError> {
        let result = match timeout(self.request_timeout, self.exchange(method, path)).await {
            Ok(result) => result,
            Err(elapsed) => Err(elapsed.into()),
        };
        result.map_err(|cause| HostError::Admin { path: path.to_owned(), cause })
    }

    /// Connects, sends a request and reads the response, without a timeout.
    async fn exchange(&self, method: Method, path: &str) -> Result<(StatusCode, Bytes), BoxError> {
        let stream = UnixStream::connect(&self.socket).await?;
        scrape::exchange(stream, method, "envoy", path, limits::MAX_ADMIN_RESPONSE_BYTES).await
    }

    /// Fails Envoy's health checks and drains its listeners. Returns once no connection carries traffic, the
    /// timeout expires, or Envoy has exited.
    pub async fn drain(&self, timeouts: ShutdownTimeouts) {
        // Envoy's main thread may be too busy to respond while its workers are still serving. Giving up on a slow request would cut those
        // connections off. So the requests have no timeout of their own, and only `at_most` limits the wait.
        let admin = Admin { request_timeout: Duration::MAX, ..self.clone() };
        let drain_and_wait = async {
            for path in ["/healthcheck/fail", "/drain_listeners?graceful"] {
                if let Err(error) = admin.post(path).await {
                    tracing::warn!(%error, "cannot drain Envoy");
                    return;
                }
            }

            sleep(timeouts.at_least).await;
            while admin.connections().await.is_ok_and(|connections| connections > 0) {
                sleep(limits::POLL_INTERVAL).await;
            }
        };

        if timeout(timeouts.at_most, drain_and_wait).await.is_err() {
            let connections = self.connections().await.unwrap_or_default();
            tracing::warn!(connections, "Envoy did not drain in time; closing its connections");
        }
    }

    /// Whether Envoy has its first configuration and is serving.
    pub(crate) async fn is_ready(&self) -> bool {
        matches!(self.get("/ready").await, Ok((StatusCode::OK, _)))
    }

    /// The number of open client connections. Those of the metrics listener are not counted, because Prometheus and browsers keep theirs open, and
    /// a drain would never finish.
    pub(crate) async fn connections(&self) -> Result<u64, HostError> {
        let (_, listeners) = self.get("/listeners").await?;
        let (_, stats) = self.get("/stats?filter=^listener%5C..*downstream_cx_active$").await?;
        Ok(count_connections(&String::from_utf8_lossy(&listeners), &String::from_utf8_lossy(&stats)))
    }
}

/// Sums the connection gauges in `stats`, except those of the metrics listener and of the admin endpoint.
///
/// `listeners` has lines of `NAME::ADDRESS`, and `stats` has lines of `NAME: VALUE`.
fn count_connections(listeners: &str, stats: &str) -> u64 {
    // A listener's statistics are named after its address, with `_` for `:`.
    let metrics_address =
        listeners.lines().find_map(|line| line.strip_prefix(METRICS_LISTENER)?.strip_prefix("::"));
    let metrics_prefix = metrics_address.map(|address| format!("listener.{}.", address.replace(':', "_")));

    let mut total = 0;
    for line in stats.lines() {
        let is_metrics = metrics_prefix.as_ref().is_some_and(|prefix| line.starts_with(prefix));
        let is_admin = line.starts_with("listener.admin.");
        // Envoy also has a gauge for each worker. Those are already included in the listener's total.
        let is_per_worker = line.contains(".worker_");
        if is_metrics || is_admin || is_per_worker {
            continue;
        }

        if let Some((_, value)) = line.rsplit_once(": ")
            && let Ok(count) = value.parse::<u64>()
        {
            total += count;
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connections_that_carry_traffic_are_counted() {
        let stats = "listener.127.0.0.1_9975.downstream_cx_active: 1\n\
                     listener.[__]_997.downstream_cx_active: 2\n\
                     listener.[__]_9975.downstream_cx_active: 4\n\
                     listener.[__]_9975.worker_0.downstream_cx_active: 4\n\
                     listener.admin.downstream_cx_active: 8\n";
        for (listeners, count) in [
            ("web::[::]:997\nportcullis_observed::127.0.0.1:9975\n", 6),
            ("portcullis_observed::[::]:997\n", 5),
            ("web::[::]:997\n", 7),
        ] {
            assert_eq!(count_connections(listeners, stats), count, "{listeners}");
        }
    }
}
