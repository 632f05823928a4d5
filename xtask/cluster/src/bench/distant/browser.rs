//! Headless Chromium at the clients' end of the link, driven by the DevTools protocol.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use portcullis_testkit::CertAndKey;
use serde::Deserialize;
use serde_json::{Value, json};
use xtask::process::{self, Failure};

use super::cases::Workload;
use super::network::{self, SERVER_IP};
use super::proxies::PORT;
use crate::bench::harness::{ServerSlot, source, write};
use crate::bench::site::HOST;

/// Chromium reads commands from descriptor 3 and responds on 4.
const WITH_PIPES: &str = r#"exec chromium --remote-debugging-pipe "$@" 3<&0 4>&1 </dev/null >/dev/null"#;
const FLAGS: &str = "--headless=new --disable-gpu --no-first-run --no-startup-window --no-proxy-server \
    --disable-background-networking --disable-component-update --disable-sync";
/// How long Chromium may take to respond, beyond a workload's own timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Protocol {
    #[value(alias = "h2")]
    Http2,
    #[value(alias = "h3")]
    Http3,
}

/// A browser that uses only one protocol. It is killed on drop.
pub(super) struct Browser {
    pub(super) protocol: Protocol,
    process: Child,
    messages: Receiver<Value>,
    last_id: u64,
    /// `testing/bench/distant/distant.js`.
    script: String,
    _profile: ServerSlot,
}

/// A tab in a browser context of its own, so without earlier connections, TLS sessions or cached responses.
pub(super) struct Tab {
    context: Value,
    session: Value,
}

/// What `measure` in the script returns.
#[derive(Clone, Default, Deserialize)]
pub(super) struct PageReport {
    pub(super) seconds: f64,
    /// Downloaded.
    pub(super) bytes: f64,
    /// The longest wait of a download for its next bytes.
    pub(super) longest_pause_seconds: f64,
    pub(super) timed_out: bool,
    /// One for each request that failed, was incomplete or used another protocol.
    pub(super) failures: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum BrowserError {
    #[error("Chromium has exited")]
    Exited,
    #[error("Chromium did not respond to {method}")]
    Timeout { method: &'static str },
    #[error("Chromium rejected {method}: {error}")]
    Rejected { method: &'static str, error: Value },
    #[error("the page did not load: {0}")]
    Navigation(String),
    #[error("the page's script failed: {0}")]
    Script(Value),
}

impl From<BrowserError> for Failure {
    fn from(error: BrowserError) -> Failure {
        Failure::other(error)
    }
}

impl Protocol {
    pub(super) fn title(self) -> &'static str {
        match self {
            Protocol::Http2 => "HTTP/2",
            Protocol::Http3 => "HTTP/3",
        }
    }

    fn alpn(self) -> &'static str {
        match self {
            Protocol::Http2 => "h2",
            Protocol::Http3 => "h3",
        }
    }
}

impl Browser {
    /// Starts a browser that resolves only the site's name, and trusts the key of its certificate.
    pub(super) fn start(
        protocol: Protocol,
        trusted: &CertAndKey,
        profile: ServerSlot,
    ) -> Result<Browser, Failure> {
        let path = source("distant/distant.js");
        let script = std::fs::read_to_string(&path).map_err(Failure::file(&path))?;

        let mut command = network::client_command("sh");
        command.args(["-c", WITH_PIPES, "sh"]).args(FLAGS.split_whitespace());
        command.arg(format!("--host-resolver-rules=MAP {HOST} {SERVER_IP}, MAP * ~NOTFOUND"));
        command.arg(format!("--ignore-certificate-errors-spki-list={}", key_hash(trusted, &profile)?));
        command.arg(format!("--user-data-dir={}", profile.folder.display())).env("TMPDIR", &profile.folder);
        match protocol {
            Protocol::Http2 => command.arg("--disable-quic"),
            Protocol::Http3 => command.arg(format!("--origin-to-force-quic-on={HOST}:{PORT}")),
        };
        // Chromium does not start its sandbox for root, even for that of a user namespace.
        if process::is_root()? {
            command.arg("--no-sandbox");
        }

        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = process::spawn(&mut command)?;
        let messages = read_messages(process.stdout.take().ok_or(BrowserError::Exited)?);
        Ok(Browser { protocol, process, messages, last_id: 0, script, _profile: profile })
    }

    pub(super) fn version(&mut self) -> Result<String, BrowserError> {
        let product = field(&self.call("Browser.getVersion", &json!({}))?, "product");
        let version = product.as_str().and_then(|product| product.rsplit('/').next());
        Ok(format!("Chromium {}", version.unwrap_or_default()))
    }

    pub(super) fn open_tab(&mut self) -> Result<Tab, BrowserError> {
        let context = field(&self.call("Target.createBrowserContext", &json!({}))?, "browserContextId");
        let blank = json!({"url": "about:blank", "browserContextId": context});
        let target = field(&self.call("Target.createTarget", &blank)?, "targetId");
        let attach = json!({"targetId": target, "flatten": true});
        let session = field(&self.call("Target.attachToTarget", &attach)?, "sessionId");

        // The tab's process starts now, and not while a page is timed.
        let tab = Tab { context, session };
        self.evaluate(&tab, "0", RESPONSE_TIMEOUT)?;
        Ok(tab)
    }

    pub(super) fn close_tab(&mut self, tab: &Tab) -> Result<(), BrowserError> {
        self.call("Target.disposeBrowserContext", &json!({"browserContextId": tab.context})).map(drop)
    }

    /// Returns when the response of the workload's page has begun.
    pub(super) fn navigate(&mut self, tab: &Tab, workload: Workload) -> Result<(), BrowserError> {
        let page = json!({"url": format!("https://{HOST}:{PORT}{}", workload.path())});
        let result = self.exchange(Some(tab), "Page.navigate", &page, RESPONSE_TIMEOUT)?;
        match field(&result, "errorText") {
            Value::String(error) => Err(BrowserError::Navigation(error)),
            _ => Ok(()),
        }
    }

    pub(super) fn measure(
        &mut self,
        tab: &Tab,
        workload: Workload,
        timeout_seconds: u32,
    ) -> Result<PageReport, BrowserError> {
        let protocol = self.protocol.alpn();
        let expression =
            format!("{}\nmeasure({}, '{protocol}', {timeout_seconds})", self.script, json!(workload));
        let timeout = Duration::from_secs(timeout_seconds.into()) + RESPONSE_TIMEOUT;

        let report = self.evaluate(tab, &expression, timeout)?;
        PageReport::deserialize(&report).map_err(|_| BrowserError::Script(report))
    }

    /// The value of a JavaScript expression, or that of its promise.
    fn evaluate(&mut self, tab: &Tab, expression: &str, timeout: Duration) -> Result<Value, BrowserError> {
        let parameters = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        let result = self.exchange(Some(tab), "Runtime.evaluate", &parameters, timeout)?;
        match field(&result, "exceptionDetails") {
            Value::Null => Ok(field(&field(&result, "result"), "value")),
            exception => Err(BrowserError::Script(exception)),
        }
    }

    /// Sends a command to the browser itself.
    fn call(&mut self, method: &'static str, parameters: &Value) -> Result<Value, BrowserError> {
        self.exchange(None, method, parameters, RESPONSE_TIMEOUT)
    }

    fn exchange(
        &mut self,
        tab: Option<&Tab>,
        method: &'static str,
        parameters: &Value,
        timeout: Duration,
    ) -> Result<Value, BrowserError> {
        self.last_id += 1;
        let id = self.last_id;
        let command = match tab {
            Some(tab) => json!({"id": id, "method": method, "params": parameters, "sessionId": tab.session}),
            None => json!({"id": id, "method": method, "params": parameters}),
        };
        let input = self.process.stdin.as_mut().ok_or(BrowserError::Exited)?;
        input.write_all(format!("{command}\0").as_bytes()).map_err(|_| BrowserError::Exited)?;

        let deadline = Instant::now() + timeout;
        loop {
            let message = match self.messages.recv_timeout(deadline.saturating_duration_since(Instant::now()))
            {
                Ok(message) => message,
                Err(RecvTimeoutError::Timeout) => return Err(BrowserError::Timeout { method }),
                Err(RecvTimeoutError::Disconnected) => return Err(BrowserError::Exited),
            };
            if field(&message, "id") != id {
                continue;
            }
            return match field(&message, "error") {
                Value::Null => Ok(field(&message, "result")),
                error => Err(BrowserError::Rejected { method, error }),
            };
        }
    }
}

impl Drop for Browser {
    /// Chromium's other processes exit when this one is gone.
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Reads in a thread, so that waiting for a message can time out. Each message ends in a NUL byte.
fn read_messages(output: ChildStdout) -> Receiver<Value> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        for bytes in BufReader::new(output).split(0).map_while(io::Result::ok) {
            let _ = sender.send(serde_json::from_slice(&bytes).unwrap_or_default());
        }
    });
    receiver
}

/// A field of an object, or null.
fn field(object: &Value, name: &str) -> Value {
    object.get(name).cloned().unwrap_or_default()
}

/// The SHA-256 of the certificate's public key, in base64.
fn key_hash(certificate: &CertAndKey, slot: &ServerSlot) -> Result<String, Failure> {
    let key = write(slot.folder.join("public-key.der"), certificate.public_key_info())?;
    let mut command = Command::new("sh");
    command.args(["-c", r#"openssl dgst -sha256 -binary "$1" | openssl base64"#, "sh"]).arg(key);
    Ok(process::output(&mut command)?.trim().to_owned())
}
