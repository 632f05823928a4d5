//! The delta ADS client with which a native proxy receives its resources from a controller.
//!
//! [`Client::run`] connects, reports the versions that the proxy has, and passes each response to a [`Taker`],
//! whose rejections become NACKs. It reconnects forever, and the proxy keeps its configuration meanwhile. [`Held`]
//! stores the accepted resources for the next stream and for the cache file.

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

/// The content of one response.
#[derive(Debug)]
pub struct Update {
    /// The type of all its resources.
    pub kind: ResourceType,
    /// New and changed resources.
    pub changed: Vec<Received>,
    /// The names of removed resources.
    pub removed: Vec<String>,
    /// The size of the response in bytes.
    pub bytes: usize,
}

/// Applies the updates that a [`Client`] receives.
pub trait Taker {
    /// The versions that the proxy has. Called whenever a stream opens.
    fn held(&mut self) -> Versions;

    /// Applies an update and returns the rejected resources. The next update waits for it.
    fn take(&mut self, update: Update) -> impl Future<Output = Vec<Refused>>;

    /// The filter kinds that the proxy enforces, announced whenever a stream opens. It is sent no others.
    fn supported_filters(&self) -> FilterKinds {
        FilterKinds::ALL
    }
}

/// The controller address and identity of a proxy.
pub struct Client {
    /// How the proxy identifies itself.
    pub node: Node,
    /// The controllers' DNS name or IP address.
    pub host: String,
    /// Their port.
    pub port: u16,
    /// The client certificate and trusted CAs, or `None` until they are loaded. A change applies to new
    /// connections.
    pub tls: watch::Receiver<Option<Arc<ClientConfig>>>,
}

impl Client {
    /// Passes updates from the controllers to `taker`. Never returns.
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

    /// Logs why a stream ended, unless the reason is the same as last time.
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
