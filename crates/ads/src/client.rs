//! The other end of discovery: a proxy that takes its resources from a controller, over one stream, incrementally.
//!
//! [`Client::run`] connects, says what is held, and gives each response to a [`Taker`], whose refusals go back. When the
//! stream ends it connects anew, for as long as it takes: what was taken is kept meanwhile. [`Held`] is what was taken, for
//! the next stream and for a file.

mod connection;
mod held;
mod pauses;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_model::FilterKinds;
use rustls::ClientConfig;
use tokio::sync::watch;
use tokio::time::sleep;

pub use held::{Held, Unreadable, Versions};

use crate::received::{Received, Refused};
use crate::resource::ResourceType;
use crate::server::Node;
use pauses::Pauses;
use stream::Ended;

/// What comes in one response.
#[derive(Debug)]
pub struct Update {
    /// The type of all of it.
    pub kind: ResourceType,
    /// What is new or different.
    pub changed: Vec<Received>,
    /// The names of what is no more.
    pub removed: Vec<String>,
    /// How long the response was.
    pub bytes: usize,
}

/// Who takes what comes.
pub trait Taker {
    /// The versions that it has, asked whenever a stream begins.
    fn held(&mut self) -> Versions;

    /// Takes an update; gives what of it is refused, and why. The next one comes only after that.
    fn take(&mut self, update: Update) -> impl Future<Output = Vec<Refused>>;

    /// The filter kinds that the proxy enforces, announced whenever a stream opens. It is sent no others.
    fn supported_filters(&self) -> FilterKinds {
        FilterKinds::ALL
    }
}

/// Where a proxy takes its resources from, and as whom.
pub struct Client {
    /// What it says of itself.
    pub node: Node,
    /// The controllers' name, or an address.
    pub host: String,
    /// Their port.
    pub port: u16,
    /// What is shown to a controller, and which one is trusted; nothing while that is not known. A new one holds for new
    /// connections.
    pub tls: watch::Receiver<Option<Arc<ClientConfig>>>,
}

impl Client {
    /// Has `taker` take what controllers give, for good.
    pub async fn run(&self, taker: &mut impl Taker) -> Infallible {
        let mut pauses = Pauses::default();
        let mut known = None;
        loop {
            let mut begun = false;
            let ended = match self.connect().await {
                Ok(channel) => stream::follow(channel, self, taker, &mut begun).await,
                Err(error) => Ended::from(error),
            };
            if begun {
                (pauses, known) = (Pauses::default(), None);
            }
            self.log(&ended, begun, &mut known);
            sleep(pauses.next()).await;
        }
    }

    /// A fault that goes on is told once.
    fn log(&self, ended: &Ended, begun: bool, known: &mut Option<String>) {
        let said = ended.to_string();
        if known.as_ref() == Some(&said) {
            return;
        }
        let controller = format!("{}:{}", self.host, self.port);
        match (ended, begun) {
            (Ended::Denied(_), _) => {
                tracing::error!(controller, "{said}; what is served goes on, and it is tried again");
            }
            (_, true) => tracing::warn!(controller, "the stream has ended: {said}; what is served goes on"),
            (_, false) => tracing::warn!(controller, "no controller is reached: {said}; it is tried again"),
        }
        *known = Some(said);
    }
}
