//! Starts and stops our own (*native*) proxy inside this process, and reopens its access log for log rotation.

use std::sync::Arc;

use portcullis_proxy::{Drain, InheritedFds, Proxy, ProxyHandle, ProxyOptions, Report, StartError};
use tokio::sync::{mpsc, oneshot};

use crate::FatalError;
use crate::signals::Signals;

/// Starts the proxy. The receiver gets a report for each port that the proxy binds or fails to bind.
pub(crate) fn start(
    options: ProxyOptions,
    inherited: InheritedFds,
) -> Result<(Arc<ProxyHandle>, mpsc::UnboundedReceiver<Report>), FatalError> {
    if !options.proxy_protocol_ports.is_empty() && options.trusted_proxies.is_empty() {
        tracing::warn!(
            "--proxy-protocol without --trusted-proxies: any client that reaches the port can spoof its address; set --trusted-proxies to the load balancers' CIDRs"
        );
    }

    let (proxy, reports) = Proxy::start(options, inherited).map_err(|error| {
        let failure = FatalError::new(error.to_string());
        match error {
            StartError::Admin(..) => failure.hint("choose another address with --admin, or --admin off"),
            StartError::AccessLog(..) => failure.hint("correct the path of --access-log"),
            StartError::Thread(_) => failure.hint("raise the thread limit, or lower --workers"),
        }
    })?;

    // The proxy's channel blocks, so a thread forwards its reports to a channel that the async control loop can await.
    let (sender, receiver) = mpsc::unbounded_channel();
    std::thread::spawn(move || reports.into_iter().try_for_each(|report| sender.send(report)));
    Ok((Arc::new(proxy), receiver))
}

/// Handles SIGHUP by reopening the access log. The configuration is watched and needs no signal.
pub(crate) fn reload(proxy: &ProxyHandle) {
    match proxy.reopen_access_log() {
        Ok(true) => tracing::info!("reopened the access log; resources are watched and need no reload"),
        Ok(false) => tracing::info!("nothing to reload: resources are watched, and no access log is a file"),
        // The log's writer reports the failure itself, and retries.
        Err(_) => {}
    }
}

/// Drains connections. A second signal aborts the drain.
pub(crate) async fn shutdown(proxy: &Arc<ProxyHandle>, drain: Drain, signals: &mut Signals) {
    await_drain(start_drain(proxy, move |proxy| proxy.drain(drain)), signals).await;
}

/// Like [`shutdown`], but accepts connections for as long as it drains.
pub(crate) async fn shutdown_while_accepting(proxy: &Arc<ProxyHandle>, drain: Drain, signals: &mut Signals) {
    await_drain(start_drain(proxy, move |proxy| proxy.drain_while_accepting(drain)), signals).await;
}

/// Waits until the drain has ended, or a second signal arrives.
async fn await_drain(drained: oneshot::Receiver<bool>, signals: &mut Signals) {
    tokio::select! {
        clean = drained => tracing::info!(clean = clean.unwrap_or(false), "drained"),
        () = signals.shutdown() => tracing::warn!("exiting before the drain completed"),
    }
}

/// Starts to drain on a separate thread. The receiver gets whether all connections finished.
///
/// It is a plain thread and not `spawn_blocking`, because the runtime waits for blocking tasks when it shuts down. A second signal could then
/// not end the process early.
fn start_drain(
    proxy: &Arc<ProxyHandle>,
    drain: impl FnOnce(&ProxyHandle) -> bool + Send + 'static,
) -> oneshot::Receiver<bool> {
    tracing::info!(connections = proxy.open_connections(), "draining; a second signal exits immediately");
    let (done, drained) = oneshot::channel();
    let proxy = Arc::clone(proxy);
    std::thread::spawn(move || {
        let clean = drain(&proxy);
        // Dropping the last handle to the proxy waits for its workers to flush their telemetry. If this thread held the last handle, the process
        // could exit in the middle of that, since nothing joins this thread. So we drop ours before the caller goes on to drop its own.
        drop(proxy);
        done.send(clean)
    });
    drained
}
