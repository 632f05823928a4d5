//! An ADS server, an Envoy connected to it, and backends.

use std::fs;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portcullis_ads::{Audience, Event, Generation, ResourceType, Server, SnapshotUpdate};
use portcullis_fleet::host::{Envoy, Options};
use portcullis_model::Model;
use portcullis_xds::{Settings, Translator};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;

use crate::resources::SnapshotBuilder;

/// Longer than any successful operation takes.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Fixture {
    pub(crate) server: Server,
    pub(crate) envoy: Envoy,
    events: UnboundedReceiver<Event>,
    folder: TempDir,
    pub(crate) translator: Translator,
}

impl Fixture {
    /// `None` if Envoy is unavailable and the test may be skipped.
    pub(crate) async fn start() -> Option<Fixture> {
        Fixture::with_settings(Settings::default()).await
    }

    pub(crate) async fn with_settings(settings: Settings) -> Option<Fixture> {
        let program = portcullis_envoy::for_test()?;
        let folder = tempfile::tempdir().unwrap();
        let (server, events) = serve(socket(&folder));
        let mut options = Options::new("test", "tests", socket(&folder));
        options.concurrency = NonZeroU32::new(2);
        let envoy = Envoy::start(&program, options).await.unwrap();
        Some(Fixture { server, envoy, events, folder, translator: Translator::new(settings) })
    }

    /// Replaces a closed server with a new one.
    pub(crate) fn restart_server(&mut self) {
        fs::remove_file(socket(&self.folder)).unwrap();
        (self.server, self.events) = serve(socket(&self.folder));
    }

    pub(crate) fn publish(&self, snapshot: &SnapshotBuilder) -> Generation {
        self.server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(snapshot.build())))
    }

    /// Translates a model, publishes it, and waits until Envoy has accepted all of it.
    pub(crate) async fn apply(&mut self, model: &Model) {
        let snapshot = self.translator.update(&Arc::new(model.clone())).clone();
        for resource in ResourceType::ENVOY.iter().flat_map(|kind| snapshot.of(*kind)) {
            resource.json().expect("the descriptors know every message");
        }
        let generation = self.server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(snapshot)));
        for event in self.settled(generation).await {
            assert!(!matches!(event, Event::Refused { .. } | Event::Dropped { .. }), "{event:?}");
        }
    }

    pub(crate) async fn event(&mut self) -> Event {
        let event = timeout(TIMEOUT, self.events.recv()).await;
        event.expect("timed out waiting for an event").expect("the server was dropped")
    }

    /// Waits until Envoy has every resource of a published snapshot (a generation) that it did not reject. Returns
    /// the earlier events.
    pub(crate) async fn settled(&mut self, awaited: Generation) -> Vec<Event> {
        let mut before = Vec::new();
        loop {
            match self.event().await {
                Event::Settled { generation, .. } if generation == awaited => break,
                event => before.push(event),
            }
        }
        // Envoy acknowledges its first configuration before its workers listen.
        timeout(TIMEOUT, self.envoy.ready()).await.expect("timed out waiting for Envoy").unwrap();
        before
    }
}

fn socket(folder: &TempDir) -> PathBuf {
    folder.path().join("discovery.sock")
}

fn serve(socket: PathBuf) -> (Server, UnboundedReceiver<Event>) {
    let (server, events) = Server::new();
    let listener = UnixListener::bind(socket).unwrap();
    let serving = server.clone();
    tokio::spawn(async move { serving.serve_unix(listener).await });
    (server, events)
}

/// A server that sends the same response to every request.
pub(crate) struct Backend {
    pub(crate) port: u16,
}

impl Backend {
    pub(crate) async fn start(response: &'static str) -> Backend {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond_to_all(stream, response));
            }
        });
        Backend { port }
    }
}

async fn respond_to_all(mut stream: TcpStream, response: &'static str) {
    let mut head = Vec::new();
    while stream.read_buf(&mut head).await.is_ok_and(|read| read > 0) {
        if head.ends_with(b"\r\n\r\n") {
            head.clear();
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{response}", response.len());
            let _ = stream.write_all(response.as_bytes()).await;
        }
    }
}

/// Sends `GET /` and returns the body, or the status line if the status is not 200.
pub(crate) async fn get(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nhost: example.com\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    match head.starts_with("HTTP/1.1 200") {
        true => body.to_owned(),
        false => head.lines().next().unwrap_or_default().to_owned(),
    }
}
