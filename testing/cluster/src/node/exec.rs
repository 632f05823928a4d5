//! `kubectl exec`. Each request is passed to a new process of `testing/cluster/exec-server`, which speaks SPDY and
//! runs the command.

use std::{
    collections::BTreeMap,
    io,
    os::{fd::OwnedFd, unix::net::UnixStream},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::{
    body::{Bytes, Incoming},
    client::conn::http1,
    upgrade::{self, OnUpgrade},
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::copy_bidirectional,
    process::{Child, Command},
};

use super::{logs::ContainerKey, probes::Target};

/// Why a command cannot be run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExecError {
    #[error("container {:?} of pod {}/{} is not running", .0.container, .0.namespace, .0.pod)]
    NotRunning(ContainerKey),
    #[error("exec-server: {0}")]
    Io(#[from] io::Error),
    #[error("exec-server: {0}")]
    Http(#[from] hyper::Error),
}

/// Runs commands in the node's containers.
#[derive(Debug)]
pub(crate) struct Executor {
    /// The `exec-server` binary.
    program: PathBuf,
    containers: Mutex<BTreeMap<ContainerKey, Weak<Target>>>,
}

impl Executor {
    pub(crate) fn new(program: PathBuf) -> Self {
        Self { program, containers: Mutex::default() }
    }

    /// Accepts commands for a container until its target is dropped.
    pub(crate) fn register(&self, key: ContainerKey, target: &Arc<Target>) {
        let mut containers = self.containers.lock().unwrap_or_else(PoisonError::into_inner);
        containers.retain(|_, target| target.strong_count() > 0);
        containers.insert(key, Arc::downgrade(target));
    }

    /// Returns the response to a request. If that upgrades the connection, the command runs in the background.
    pub(crate) async fn serve(
        &self,
        key: ContainerKey,
        mut request: Request<Incoming>,
    ) -> Result<Response<Bytes>, ExecError> {
        let (server, stream) = self.start_server(key)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection.with_upgrades());
        let downstream = upgrade::on(&mut request);
        let mut response = sender.send_request(request).await?;
        let upstream = upgrade::on(&mut response);
        let (head, body) = response.into_parts();
        let body = body.collect().await?.to_bytes();
        if head.status == StatusCode::SWITCHING_PROTOCOLS {
            tokio::spawn(async move {
                if let Err(error) = relay(downstream, upstream).await {
                    tracing::debug!(%error, "an exec client disconnected");
                }
                drop(server);
            });
        }
        Ok(Response::from_parts(head, body))
    }

    /// Starts a server for one connection. Dropping the `Child` kills it and its command.
    fn start_server(&self, key: ContainerKey) -> Result<(Child, tokio::net::UnixStream), ExecError> {
        let containers = self.containers.lock().unwrap_or_else(PoisonError::into_inner);
        let enter = containers.get(&key).and_then(Weak::upgrade).ok_or(ExecError::NotRunning(key))?.enter();
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let mut server = Command::new(&self.program);
        server.arg(enter.as_std().get_program()).args(enter.as_std().get_args());
        let server = server.stdin(OwnedFd::from(theirs)).kill_on_drop(true).spawn()?;
        Ok((server, tokio::net::UnixStream::from_std(ours)?))
    }
}

async fn relay(downstream: OnUpgrade, upstream: OnUpgrade) -> Result<(), ExecError> {
    let (downstream, upstream) = futures::try_join!(downstream, upstream)?;
    copy_bidirectional(&mut TokioIo::new(downstream), &mut TokioIo::new(upstream)).await?;
    Ok(())
}
