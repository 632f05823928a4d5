//! [`EventStream`]: the events of one open watch.

use std::io;
use std::pin::Pin;

use futures::{AsyncBufRead, AsyncBufReadExt};
use kube::core::Status;

use crate::decoding::{DecodedEvent, DecodedObject, MalformedResponse, decode_event};
use crate::message::ReadError;

/// The events of one open watch. The response's body has one event in each line.
pub(crate) struct EventStream {
    body: Pin<Box<dyn AsyncBufRead + Send>>,
    /// The part of the next line that has arrived.
    line: Vec<u8>,
}

/// An event of a watch.
pub(super) enum WatchEvent {
    /// An object was added or modified.
    Applied(DecodedObject),
    Deleted(DecodedObject),
    /// The watch has reached the resource version of this otherwise empty object.
    Bookmark(DecodedObject),
}

/// Why a watch has no more events.
pub(super) enum StreamEnd {
    /// The API server has ended the watch.
    Closed,
    /// The connection was lost.
    Broken(ReadError),
    /// The API server sent an error, or something that is not an event.
    Failed(ReadError),
}

impl EventStream {
    pub(crate) fn new(body: impl AsyncBufRead + Send + 'static) -> Self {
        Self { body: Box::pin(body), line: Vec::new() }
    }

    /// Waits for the next event. Cancellation safe.
    pub(super) async fn next(&mut self) -> Result<WatchEvent, StreamEnd> {
        self.body.read_until(b'\n', &mut self.line).await.map_err(broken)?;
        // The buffer is taken rather than cleared, which frees its memory. Otherwise each of thousands of quiet watches would keep a buffer
        // as large as its largest object.
        let line = std::mem::take(&mut self.line);

        // `read_until` returns without a newline only at the end of the body.
        if !line.ends_with(b"\n") {
            return Err(StreamEnd::Closed);
        }

        let DecodedEvent { event_type, object } = decode_event(&line).map_err(malformed)?;
        match event_type.as_str() {
            "ADDED" | "MODIFIED" => Ok(WatchEvent::Applied(object)),
            "DELETED" => Ok(WatchEvent::Deleted(object)),
            "BOOKMARK" => Ok(WatchEvent::Bookmark(object)),
            "ERROR" => match serde_json::from_value::<Status>(object.value) {
                Ok(status) => Err(StreamEnd::Failed(ReadError::from(&kube::Error::Api(status.boxed())))),
                Err(_) => Err(malformed(MalformedResponse::Event)),
            },
            _ => Err(malformed(MalformedResponse::Event)),
        }
    }
}

fn broken(error: io::Error) -> StreamEnd {
    StreamEnd::Broken(ReadError::from(&kube::Error::ReadEvents(error)))
}

/// The end of a watch that sent something unreadable. That line may have been a change. The error has no HTTP status, which makes the
/// caller list all objects again, so the change is not missed.
fn malformed(error: MalformedResponse) -> StreamEnd {
    StreamEnd::Failed(ReadError::without_response(error))
}
