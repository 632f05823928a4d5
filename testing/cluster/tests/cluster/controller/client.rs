//! HTTP, WebSocket and TCP clients that tests point at a Gateway, and an echo backend.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::timeout,
};

/// The request timeout.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Requests `http://HOST/PATH` from port 80 of an address. Returns the status and the body.
pub(crate) async fn get(address: &str, host: &str, path: &str) -> Result<(u16, String), String> {
    get_with(address, host, path, "").await
}

/// Like [`get`], with additional CRLF-terminated header lines.
pub(crate) async fn get_with(
    address: &str,
    host: &str,
    path: &str,
    headers: &str,
) -> Result<(u16, String), String> {
    let exchange = async {
        let mut stream = TcpStream::connect((address, 80)).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        Ok::<_, std::io::Error>(String::from_utf8_lossy(&response).into_owned())
    };
    let response = match timeout(TIMEOUT, exchange).await {
        Ok(response) => response.map_err(|error| error.to_string())?,
        Err(_) => return Err(format!("no response within {TIMEOUT:?}")),
    };
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    let body = response.split_once("\r\n\r\n").map_or_default(|(_, body)| body.to_owned());
    status.map(|status| (status, body)).ok_or_else(|| format!("no HTTP: {response:?}"))
}

/// A client that repeats one request, each time on a new connection.
pub(crate) struct TrafficLoop {
    should_stop: Arc<AtomicBool>,
    successes: Arc<AtomicU64>,
    task: JoinHandle<Vec<String>>,
}

impl TrafficLoop {
    /// Starts requesting `http://HOST/` from an address.
    pub(crate) fn start(address: &str, host: &str) -> Self {
        let (should_stop, successes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (stop_flag, count) = (Arc::clone(&should_stop), Arc::clone(&successes));
        let (address, host) = (address.to_owned(), host.to_owned());
        let task = tokio::spawn(async move {
            let (start, mut failures) = (Instant::now(), Vec::new());
            while !stop_flag.load(Ordering::Relaxed) {
                match get(&address, &host, "/").await {
                    Ok((200, _)) => drop(count.fetch_add(1, Ordering::Relaxed)),
                    other => failures.push(format!("after {:?}: {other:?}", start.elapsed())),
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            failures
        });
        Self { should_stop, successes, task }
    }

    /// Stops the client. Returns the failures and the number of successes.
    pub(crate) async fn stop(self) -> (Vec<String>, u64) {
        self.should_stop.store(true, Ordering::Relaxed);
        let failures = self.task.await.unwrap();
        (failures, self.successes.load(Ordering::Relaxed))
    }
}

/// A long-lived connection to an echo backend.
pub(crate) struct EchoConnection {
    stream: TcpStream,
}

impl EchoConnection {
    /// A connection to a port of an address.
    pub(crate) async fn open(address: &str, port: u16) -> Result<Self, String> {
        let stream = TcpStream::connect((address, port)).await.map_err(|error| error.to_string())?;
        Ok(Self { stream })
    }

    /// Opens a WebSocket tunnel through `http://HOST/` on port 80 of an address.
    pub(crate) async fn upgrade(address: &str, host: &str) -> Result<Self, String> {
        let mut connection = Self::open(address, 80).await?;
        let request =
            format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n");
        connection.stream.write_all(request.as_bytes()).await.map_err(|error| error.to_string())?;
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let byte =
                timeout(TIMEOUT, connection.stream.read_u8()).await.map_err(|_| "no response".to_owned())?;
            head.push(byte.map_err(|error| error.to_string())?);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        if head.starts_with("HTTP/1.1 101 ") { Ok(connection) } else { Err(head) }
    }

    /// Sends a word and expects it back.
    pub(crate) async fn echo(&mut self, word: &str) -> Result<(), String> {
        let exchange = async {
            self.stream.write_all(word.as_bytes()).await?;
            let mut response = vec![0; word.len()];
            self.stream.read_exact(&mut response).await?;
            Ok::<_, std::io::Error>(String::from_utf8_lossy(&response).into_owned())
        };
        match timeout(TIMEOUT, exchange).await {
            Ok(Ok(response)) if response == word => Ok(()),
            Ok(Ok(response)) => Err(format!("{word} came back as {response}")),
            Ok(Err(error)) => Err(format!("{word}: {error}")),
            Err(_) => Err(format!("{word} did not come back within {TIMEOUT:?}")),
        }
    }
}

/// Starts a TCP echo server that also accepts an upgrade request, and returns its port.
pub(crate) async fn spawn_echo_server(address: std::net::Ipv4Addr) -> u16 {
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(echo_back(stream));
        }
    });
    port
}

async fn echo_back(mut stream: TcpStream) -> std::io::Result<()> {
    let mut received = vec![0; 4096];
    loop {
        let read = stream.read(&mut received).await?;
        match &received[..read] {
            [] => return Ok(()),
            [b'G', b'E', b'T', ..] => {
                let response =
                    "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n";
                stream.write_all(response.as_bytes()).await?;
            }
            data => stream.write_all(data).await?,
        }
    }
}
